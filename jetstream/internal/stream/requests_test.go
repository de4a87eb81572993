package stream

import (
	"testing"

	"github.com/midge-nats/midge/jetstream/internal/proxy"
)

// After a crash, the log is the only source of the records between the last checkpoint and the store's applied index.
func TestReplayRestoresRequestRecords(t *testing.T) {
	b := newUnlimitedBench(t)
	defer b.stop()
	b.replicate(t)
	rec := proxy.Record{Ticket: proxy.Ticket{ID: proxy.ID{Run: 1, Seq: 1}, Try: 1, Floor: 1}, Done: true, Result: 7}
	entry, _, err := encodeMetadataEntry([]metadataChange{{Kind: metadataAttempt, Attempt: &rec}}, 0)
	if err != nil {
		t.Fatal(err)
	}
	s := b.follower()
	if err := (&StateMachine{stream: s}).Replay(entry); err != nil {
		t.Fatal(err)
	}
	if verdict, result := s.CheckRequest(rec.Ticket); verdict != proxy.Done || result != rec.Result {
		t.Errorf("the verdict is %d with the result %d, want done with %d", verdict, result, rec.Result)
	}
}
