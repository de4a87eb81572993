package main

import (
	"path/filepath"
	"testing"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The directory of a memory stream has no messages, and that is no damage. [J-76]
func TestMemoryStreamIsNoStoreToCheck(t *testing.T) {
	dir := filepath.ToSlash(filepath.Join(t.TempDir(), "M"))
	config := &api.StreamConfig{Name: "M", Storage: api.MemoryStorage}
	if err := layout.WriteStream(vfs.OS{}, dir, layout.StreamMeta{Name: "M", Config: config}, ""); err != nil {
		t.Fatal(err)
	}
	if err := metafile.Write(vfs.OS{}, dir, layout.MemoryFile, []byte("{}")); err != nil {
		t.Fatal(err)
	}
	if stores, err := findStores(dir, map[string]bool{}); len(stores) > 0 || err != nil {
		t.Errorf("got %q, %v", stores, err)
	}
}
