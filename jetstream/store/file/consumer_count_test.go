package file

import (
	"errors"
	"testing"

	"github.com/midge-nats/midge/jetstream/vfs"
)

func TestNumConsumersLeavesOutCursors(t *testing.T) {
	opt := Options{FS: vfs.NewMem(), Dir: "s"}
	for _, isReopened := range []bool{false, true} {
		s, err := Open(opt)
		if err != nil {
			t.Fatal(err)
		}
		if !isReopened {
			for _, name := range []string{"a", "b", "cursor 1", "cursor 1", "cursor 2", "cursor 3"} {
				_, failed := s.Consumer(name)
				err = errors.Join(err, failed)
			}
			err = errors.Join(err, s.RemoveConsumer("b"), s.RemoveConsumer("cursor 2"), s.Commit(0))
		}
		if s.NumConsumers() != 1 || !s.HasConsumer("a") || s.HasConsumer("b") || s.HasConsumer("cursor 1") {
			t.Errorf("reopened %t: the store counts %d consumers among %q", isReopened, s.NumConsumers(), s.Consumers())
		}
		if err := errors.Join(err, s.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
