package reserve

import (
	"testing"

	"github.com/midge-nats/midge/internal/logtest"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The room that was given up for a write stays free for a whole tick, however soon the next one comes.
func TestReleasedRoomIsNotTakenBackAtOnce(t *testing.T) {
	disk := vfs.NewMem()
	if err := disk.MkdirAll("data"); err != nil {
		t.Fatal(err)
	}
	r := New(disk, "data", 1000, new(logtest.Log))
	if r.Hold(); !r.Release() {
		t.Fatal("there is no reserve to give up")
	}
	if r.Update(); !r.IsMissing() {
		t.Error("the first tick takes the room back")
	}
	if r.Update(); r.IsMissing() || r.IsGone() {
		t.Error("the second tick makes no reserve")
	}
}
