package tracepage

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/trace"
)

func TestDetailPhrase(t *testing.T) {
	got := ""
	for _, w := range storageDetailPhrase(&trace.Event{
		StreamDetail: trace.StreamDetail{Seq: 7, Duplicate: true, TurnWait: 1000, DiskWait: 2e6, MajorityWait: 3e6, Replicas: "a b"},
	}) {
		got += " " + w.Text
	}
	want := " as a duplicate of sequence 7 after waiting " + wording.Latency(1000) + " for its turn, " + wording.Latency(2e6) + " for the disk, " +
		wording.Latency(3e6) + " for a majority formed by a, b"
	if got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// The page does not claim that a stream has lost a message which it may still store.
func TestUnconfirmedCommitIsNoLoss(t *testing.T) {
	stored := trace.Event{Type: trace.JetStreamType, Stream: "R", StoredSubject: "a"}
	r := report(t,
		message("N1", "", 0, ingressEvent(trace.Client), stored, trace.Event{Type: trace.JetStreamType, Stream: "S", Error: trace.CommitUnconfirmed}))
	if got := Summarize(r).Text.String(); !strings.HasPrefix(got, "Delivered to 1 stream; not confirmed by 1 stream.") {
		t.Error(got)
	}
}
