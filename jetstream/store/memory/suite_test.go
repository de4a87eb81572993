package memory

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/internal/store/storetest"
	"github.com/midge-nats/midge/jetstream/store"
)

var _ store.TimedStream = (*Store)(nil)

// TestSuite runs the common store test suite, which the file store must also pass. [J-76]
func TestSuite(t *testing.T) {
	storetest.Run(t, storetest.Options{
		Volatile: true,
		Size:     store.MemoryMsgBytes,
		Open: func(_ testing.TB, _ string, limits store.Limits, first uint64) store.TimedStream {
			return Open(limits, first)
		},
	})
}

// TestLimitsFreeMemory checks that a stream at its message limit releases the memory of removed messages: its blocks
// and per-subject sequence lists do not grow with further appends. [J-75]
func TestLimitsFreeMemory(t *testing.T) {
	s := Open(store.Limits{MaxMsgs: 5000}, 1)
	recs := make([]store.Record, 1)
	i := 0
	add := func() {
		recs[0] = store.Record{Time: int64(i), Subject: fmt.Appendf(nil, "s.%d", i%10), Payload: make([]byte, 100)}
		if _, err := s.Append(recs, false); err != nil {
			t.Fatal(err)
		}
		i++
	}
	for range 100000 {
		add()
	}
	if n := len(s.blocks); n > 7 {
		t.Errorf("%d blocks for 5000 messages", n)
	}
	for id := range s.seqsBySubject {
		if n := cap(s.seqsBySubject[id].seqs); n > 2000 {
			t.Errorf("postings of 500 messages have capacity for %d", n)
		}
	}
	if st := s.State(); st.Messages != 5000 || st.FirstSeq != 95001 {
		t.Errorf("state %+v", st)
	}
}
