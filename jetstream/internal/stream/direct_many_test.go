package stream

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/memory"
)

// readCountingStore counts the calls that read a message.
type readCountingStore struct {
	store.TimedStream
	reads int
}

func (s *readCountingStore) Load(seq uint64, into *store.Record) error {
	s.reads++
	return s.TimedStream.Load(seq, into)
}

func (s *readCountingStore) Next(f *store.Filter, from uint64, into *store.Record) (uint64, error) {
	s.reads++
	return s.TimedStream.Next(f, from, into)
}

// A view that removals have disturbed is corrected by reading only the messages that take their place. [J-20]
func TestViewIsCorrectedNotReadAgain(t *testing.T) {
	const keys, replaced = 200, 5
	for _, q := range []*api.MsgGetRequest{{MultiLast: []string{"k.*"}}, {Batch: 1000}, {Batch: 100, NextFor: "k.*"}, {Batch: 1000, MaxBytes: 500}} {
		s := &readCountingStore{TimedStream: memory.Open(store.Limits{MaxMsgsPerSubject: 1}, 1)}
		put := func(n, stride int) {
			for i := range n {
				if _, err := s.Append([]store.Record{{Subject: fmt.Appendf(nil, "k.%03d", i*stride), Payload: fmt.Append(nil, stride)}}, false); err != nil {
					t.Fatal(err)
				}
			}
		}
		put(keys, 1)
		f := viewFilter(q)
		earlier := readView(s, q, f, new(s.State()), &view{})
		put(replaced, 7)
		want := readView(s, q, viewFilter(q), new(s.State()), &view{})
		s.reads = 0
		got := readView(s, q, f, new(s.State()), &earlier)
		if !reflect.DeepEqual(got.messages, want.messages) || got.numPending != want.numPending || len(got.messages) < 50 || s.reads > replaced+1 {
			t.Errorf("%+v: %d messages and %d pending after %d reads, want %d and %d",
				q, len(got.messages), got.numPending, s.reads, len(want.messages), want.numPending)
		}
	}
}
