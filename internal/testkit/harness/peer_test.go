package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// A peer is identified by its --version, not by its name, and the first directory wins.
func TestFindPeers(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	first, second := filepath.Join(dir, "first"), filepath.Join(dir, "second")
	program := func(parent, name, version string) string {
		path := filepath.Join(parent, name)
		if err := os.MkdirAll(parent, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, fmt.Appendf(nil, "#!/bin/sh\necho '%s'\n", version), 0o755); err != nil {
			t.Fatal(err)
		}
		return path
	}
	old := program(first, "nats-server", "nats-server: v2.9.10")
	program(second, "nats-server-v2.15.3", "nats-server: v2.15.3")
	current := program(second, "nats-server-v2.15.4", "nats-server: v2.15.4")
	program(second, "nats-server", "nats-server: v2.9.25")
	program(second, "nats-server-x", "something else v2.11.0")
	midge := program(second, "midge", "nats-server: v2.12.0")
	if err := os.Symlink(midge, filepath.Join(first, "nats-server-link")); err != nil {
		t.Fatal(err)
	}
	found := findNATSServers([]string{filepath.Join(first, "missing"), first, second})
	if len(found) != 2 || found["2.9"] != old || found["2.15"] != current {
		t.Errorf("found %v, want %s and %s", found, old, current)
	}
}
