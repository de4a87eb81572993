// Package samples holds stores and backups that releases of nats-server wrote, and
// unpacks them for tests. README.md describes them.
//
// It is not part of internal/testkit/harness, which imports the server: the tests of the
// server's own packages use it too.
package samples

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"embed"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Kind is the type of a sample: a single store, a cluster's stores, or a backup.
type Kind string

// The kinds, with what their directories hold.
const (
	Store   Kind = "store"   // jetstream/ of one server
	Cluster Kind = "cluster" // n1/jetstream/ to n3/jetstream/
	Backup  Kind = "backup"  // backup/, as "nats account backup" writes it
)

// ExpectFile is the file that lists a sample's contents as nats-server reported them.
const ExpectFile = "expect.json"

//go:embed testdata/*.tar.gz
var archives embed.FS

// Sample is an unpacked copy of a sample archive. The test may modify its files.
type Sample struct {
	Name string // such as 2.15-plain
	Kind Kind
	Dir  string
}

// Each runs a parallel subtest for each sample of the given kinds.
func Each(t *testing.T, test func(t *testing.T, s Sample), kinds ...Kind) {
	t.Helper()
	entries, err := archives.ReadDir("testdata")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		name := strings.TrimSuffix(entry.Name(), ".tar.gz")
		if kind := KindOf(name); slices.Contains(kinds, kind) {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				test(t, Unpack(t, name))
			})
		}
	}
}

// KindOf returns the kind of the named sample: [Cluster] or [Backup] if the name ends in "-cluster" or "-backup", and
// otherwise [Store].
func KindOf(name string) Kind {
	for _, kind := range []Kind{Cluster, Backup} {
		if strings.HasSuffix(name, "-"+string(kind)) {
			return kind
		}
	}
	return Store
}

// Unpack extracts the named sample into a temporary directory, which is removed when the test ends.
func Unpack(t testing.TB, name string) Sample {
	t.Helper()
	s := Sample{Name: name, Kind: KindOf(name), Dir: t.TempDir()}
	archive, err := archives.ReadFile("testdata/" + name + ".tar.gz")
	if err == nil {
		err = extract(archive, s.Dir)
	}
	if err != nil {
		t.Fatalf("unpack sample %s: %v", name, err)
	}
	return s
}

// DecodeExpectation decodes the sample's [ExpectFile].
func (s Sample) DecodeExpectation(t testing.TB, into any) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(s.Dir, ExpectFile))
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	if err != nil {
		t.Fatalf("sample %s: %v", s.Name, err)
	}
}

func extract(archive []byte, dir string) error {
	plain, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		return err
	}
	for files := tar.NewReader(plain); ; {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := extractFile(files, header, filepath.Join(dir, filepath.FromSlash(header.Name))); err != nil {
			return err
		}
	}
}

func extractFile(content io.Reader, header *tar.Header, name string) error {
	if header.Typeflag == tar.TypeDir {
		return os.MkdirAll(name, 0o700)
	}
	data, err := io.ReadAll(content)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	return os.WriteFile(name, data, 0o600)
}
