package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The disk space that midge's streams already use counts toward the space available to streams. The files of a
// nats-server in the same directory do not count.
func TestStreamBytes(t *testing.T) {
	dir := t.TempDir()
	for name, size := range map[string]int{
		"jetstream/A/S/stream.meta": 1, "jetstream/A/S/msgs/1.seg": 1 << 20, "jetstream/A/streams/T/msgs/1.blk": 4 << 20, "reserve": 4 << 20,
	} {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(strings.Repeat("x", size)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := streamDiskUsage(dir); got < 1<<20 || got > 1<<20+64<<10 {
		t.Errorf("streams use %d bytes, want about %d", got, 1<<20)
	}
}
