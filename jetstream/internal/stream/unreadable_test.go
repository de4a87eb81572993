package stream

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// unreadableStore is a store whose reads fail.
type unreadableStore struct {
	store.TimedStream
	t     *testing.T
	reads int
}

func (u *unreadableStore) Next(*store.Filter, uint64, *store.Record) (uint64, error) {
	u.reads++
	if u.reads > 100 {
		u.t.Fatal("it is read over and over")
	}
	return 0, errors.New("input/output error")
}

// The search for unneeded messages gives up when the store's reads fail.
func TestRetentionGivesUpOnReadErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, &api.StreamConfig{
			Name: "S", Subjects: []string{"s.>"}, Storage: api.FileStorage, Retention: api.WorkQueueRetention,
			MaxMsgs: -1, MaxBytes: -1, MaxMsgsPerSubject: -1, MaxMsgSize: -1,
		})
		defer b.stop()
		b.send("s.1", "", "text")
		messages := b.stream.Messages
		b.stream.Messages = &unreadableStore{TimedStream: messages, t: t}
		b.stream.remover.startUnneededRemoval(removeUnneeded, []string{">"})
		b.stream.Messages = messages
		if n := messages.State().Messages; n != 1 {
			t.Errorf("%d messages are left, want 1", n)
		}
	})
}
