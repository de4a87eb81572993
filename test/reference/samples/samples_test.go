package samples

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// Tests choose samples by their names, so the names have to be right.
func TestSamplesAreOfTheirKind(t *testing.T) {
	content := map[Kind]string{Store: "jetstream", Cluster: "n3/jetstream", Backup: "backup"}
	Each(t, func(t *testing.T, s Sample) {
		var want struct{ Kind Kind }
		s.DecodeExpectation(t, &want)
		if want.Kind != s.Kind {
			t.Errorf("its name makes it a %s, it is a %s", s.Kind, want.Kind)
		}
		if entries, err := os.ReadDir(filepath.Join(s.Dir, content[s.Kind])); len(entries) == 0 {
			t.Errorf("%s is empty: %v", content[s.Kind], err)
		}
	}, Store, Cluster, Backup)
}

// The samples must stay small, because every clone of the repository contains them.
func TestSamplesStaySmall(t *testing.T) {
	const limitBytes = 3_000_000
	names, err := fs.Glob(archives, "testdata/*")
	if err != nil {
		t.Fatal(err)
	}
	total := 0
	for _, name := range names {
		archive, err := archives.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		total += len(archive)
	}
	if total > limitBytes {
		t.Errorf("the samples have %d bytes, the limit is %d", total, limitBytes)
	}
}
