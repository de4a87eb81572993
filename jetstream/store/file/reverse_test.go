package file

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A reverse reader returns each remaining message once, wherever it is when its segments are compacted. [I-20]
func TestReverseReaderSurvivesCompaction(t *testing.T) {
	const count = 400
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var want []uint64
	for seq := uint64(count); seq > 0; seq -= 5 {
		want = append(want, seq)
	}
	for _, filter := range []*store.Filter{nil, store.NewFilter("s.0")} {
		for compactAfter := 1; compactAfter < len(want); compactAfter += 7 {
			s, err := Open(Options{FS: vfs.NewMem(), Dir: "x", SegmentBytes: 64 << 10})
			check(s, err)
			for seq := uint64(1); seq <= count; seq++ {
				check(s.Append([]store.Record{{Subject: fmt.Append(nil, "s.", seq%5), Payload: fmt.Appendf(nil, "%01000d", seq), Time: 1}}, false))
				check(nil, s.Commit(seq))
			}
			check(s.Append([]store.Record{{Subject: []byte("other"), Time: 1}}, false)) // so that the filter excludes something
			for i := 1; i < 5; i++ {
				check(s.Purge(store.Purge{Filter: fmt.Sprint("s.", i)}))
			}
			check(nil, s.Commit(count+1))
			var got []uint64
			var rec store.Record
			reader := s.NewReverseReader(filter)
			for upTo := uint64(count); upTo > 0; {
				seq, err := reader.Previous(upTo, &rec)
				if errors.Is(err, store.ErrNotFound) {
					break
				}
				upTo = seq - 1
				if errors.Is(err, store.ErrDeleted) {
					continue
				}
				check(nil, err)
				if string(rec.Payload) != fmt.Sprintf("%01000d", seq) {
					t.Fatalf("message %d has another payload", seq)
				}
				got = append(got, seq)
				if len(got) == compactAfter {
					compactFully(t, s)
				}
			}
			check(nil, s.Close())
			if !slices.Equal(got, want) {
				t.Errorf("with a compaction after %d messages, the reader returns %v", compactAfter, got)
			}
		}
	}
}

// compactFully compacts until there is nothing left to do, and fails if there was nothing at all.
func compactFully(t *testing.T, s *Store) {
	t.Helper()
	for n := 0; ; n++ {
		worked, err := s.Maintain(0)
		if err != nil || (!worked && n == 0) {
			t.Fatalf("compaction %d has failed: %v", n, err)
		} else if !worked {
			return
		}
	}
}
