package jetstream_test

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/test/reference/samples"
)

// natsServerFiles are what a nats-server leaves in its store_dir: the account's streams, templates, restores in
// progress, and a cluster's logs.
var natsServerFiles = []string{
	"$G/streams/ORDERS/meta.inf", "$G/streams/ORDERS/meta.sum",
	"$G/streams/ORDERS/msgs/1.blk", "$G/streams/ORDERS/msgs/index.db", "$G/streams/ORDERS/msgs/2.idx",
	"$G/streams/ORDERS/obs/worker/meta.inf", "$G/streams/ORDERS/obs/worker/o.dat",
	"$G/streams/.GONE/msgs/1.blk",
	"$G/templates/T/meta.inf", "$G/__snapshots__/x/meta.inf",
	"SHOP/streams/KV_settings/meta.inf", "SHOP/streams/KV_settings/msgs/1.blk",
	"$SYS/_js_/_meta_/msgs/1.blk", "$SYS/_js_/_meta_/peers.idx", "$SYS/_js_/S-R3F-abc/tav.idx",
}

// A server that is started where a nats-server kept its streams changes none of its files and directories, whatever it
// stores and deletes itself.
func TestNATSServerDirectoryStays(t *testing.T) {
	dir := t.TempDir()
	for _, name := range natsServerFiles {
		name = filepath.Join(dir, "jetstream", name)
		check(t, os.MkdirAll(filepath.Dir(name), 0o700))
		check(t, os.WriteFile(name, []byte("of "+name), 0o600))
	}
	for _, empty := range []string{"$G/streams/EMPTY/obs", "NONE/streams"} {
		check(t, os.MkdirAll(filepath.Join(dir, "jetstream", empty), 0o700))
	}
	expectExistingFilesUnchanged(t, dir)
}

// A server also leaves unchanged the sample directories that several releases of nats-server have written.
func TestNATSServerSamplesStay(t *testing.T) {
	samples.Each(t, func(t *testing.T, s samples.Sample) {
		if s.Kind == samples.Store {
			expectExistingFilesUnchanged(t, s.Dir)
			return
		}
		for _, server := range []string{"n1", "n2", "n3"} {
			t.Run(server, func(t *testing.T) { expectExistingFilesUnchanged(t, filepath.Join(s.Dir, server)) })
		}
	}, samples.Store, samples.Cluster)
}

// expectExistingFilesUnchanged runs a server on a directory twice, with streams of its own, and compares every file
// that was there before.
func expectExistingFilesUnchanged(t *testing.T, dir string) {
	t.Helper()
	before := checksums(t, dir)
	config := fmt.Sprintf(`
		jetstream { store_dir: %q }
		accounts {
			SHOP { jetstream: enabled, users: [{user: shop, password: shop}] }
			NONE { jetstream: enabled, users: [{user: none, password: none}] }
		}`, dir)
	logged := ""
	for _, c := range []string{fmt.Sprintf("jetstream { store_dir: %q }", dir), config} {
		srv := harness.StartEmbedded(t, c)
		if c != config {
			ctx, js := open(t, srv)
			for _, name := range []string{"OWN", "streams", "templates"} {
				_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{name}})
				if err != nil && name == "OWN" {
					t.Error(err)
				}
				if err == nil {
					must[*jetstream.PubAck](t)(js.Publish(ctx, name, nil))
					check(t, js.DeleteStream(ctx, name))
				}
			}
		}
		srv.Stop(t)
		logged += srv.Log()
		after := checksums(t, dir)
		for name, sum := range before {
			if after[name] != sum {
				t.Errorf("%s was %.20q and is %.20q", name, sum, after[name])
			}
		}
	}
	if !strings.Contains(logged, "left alone") {
		t.Errorf("the log does not name the directory:\n%s", logged)
	}
}

// checksums lists the directories and files in dir, files with their checksum.
func checksums(t *testing.T, dir string) map[string]string {
	t.Helper()
	sums := make(map[string]string)
	check(t, filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			sums[name] = "directory"
			return err
		}
		b, err := os.ReadFile(name)
		sums[name] = fmt.Sprintf("%x", sha256.Sum256(b))
		return err
	}))
	return sums
}

// A server without store_dir warns that its directory is temporary.
func TestTemporaryDirectoryIsLogged(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	const warning = "Temporary storage directory used, data could be lost on system reboot"
	for config, want := range map[string]bool{"jetstream: enabled": true, withStreams(t): false} {
		if srv := harness.StartEmbedded(t, config); strings.Contains(srv.Log(), warning) != want {
			t.Errorf("%s: the log says\n%s", config, srv.Log())
		}
	}
}
