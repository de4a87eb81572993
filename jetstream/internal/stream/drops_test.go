package stream

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

func newUnlimitedBench(t *testing.T) *bench {
	return newBench(t, &api.StreamConfig{
		Name: "S", Subjects: []string{"a"}, Storage: api.FileStorage, MaxMsgs: -1, MaxBytes: -1, MaxMsgSize: -1, MaxMsgsPerSubject: -1,
	})
}

func (b *bench) expectDropped(t *testing.T, why drops.Reason, want int64) {
	t.Helper()
	counts := make(map[string]int64)
	if l := b.account.Drops(); l != nil {
		l.AddCountsTo(counts)
	}
	if counts[why.String()] != want {
		t.Errorf("dropped %v, want %d for %v", counts, want, why)
	}
}

// When a leader steps down, the messages that it has proposed may still be committed. Those in its inbox are lost.
// [D-23]
func TestStepDownLeavesProposedMessagesUnconfirmed(t *testing.T) {
	b := newUnlimitedBench(t)
	defer b.stop()
	b.replicate(t)
	old := b.stream
	b.publish("a", "", "", "untraced")
	r := b.publishTraced("", "")
	b.publish("a", "", "", "queued")
	if err := b.stepDownAndElect(true); err != nil {
		t.Fatal(err)
	}
	old.input = old.inbox.takeAll(old.reusableTurnInput())
	old.runTurn()
	if got := r.Summarize().StreamDrops; !slices.Equal(got, []string{"stream_unconfirmed"}) {
		t.Errorf("the trace has the drops %v", got)
	}
	b.expectDropped(t, drops.StreamUnconfirmed, 2)
	b.expectDropped(t, drops.StreamNoLeader, 1)
}

func TestFailedCommitCountsItsPublishes(t *testing.T) {
	for why, err := range map[drops.Reason]error{drops.StreamLimits: store.ErrFull, drops.StreamUnconfirmed: errors.New("I/O error")} {
		b := newUnlimitedBench(t)
		for range 3 {
			b.stream.ingester.processPublish(&inboxItem{subject: []byte("a")})
		}
		b.stream.ingester.appendAccepted()
		b.stream.handleCommitFailure(err)
		b.expectDropped(t, why, 3)
		b.stop()
	}
}

// The refusal of a publish that finds the inbox full comes from the stream. If it came from the route that the publish
// arrived on, it would not be sent back. [J-30]
func TestInboxOverflowIsAnsweredByTheStream(t *testing.T) {
	b := newRemovalBench(t, api.StreamConfig{})
	var senders []core.Kind
	if _, err := b.account.AddHandler("refusals", "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		senders = append(senders, m.From)
		return true
	}); err != nil {
		t.Fatal(err)
	}
	route := b.broker.NewPublisher(core.KindRoute)
	for range b.stream.Env.MaxBufferedMsgs + 1 {
		route.PublishToUserSubject(b.account, []byte("s.a"), []byte("refusals"), nil, nil, nil)
	}
	if len(senders) == 0 || senders[0] != core.KindJetStream {
		t.Errorf("the refusals come from %v", senders)
	}
}

// A stream with interest retention may discard most of its messages, so reporting that must not allocate.
func TestDropAllocs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // time stands still, so the history of drops soon takes no more records
		b := newUnlimitedBench(t)
		defer b.stop()
		it := &inboxItem{subject: []byte("a")}
		const n = 10_000 // more than the history takes at once
		drop := func() {
			for range n {
				b.stream.reportDropOf(&incomingMessage{subject: it.subject, item: it}, &event.Drop{Reason: drops.StreamNoInterest})
			}
		}
		if allocs := testing.AllocsPerRun(1, drop); allocs != 0 {
			t.Errorf("%d drops allocate %v times", n, allocs)
		}
		b.expectDropped(t, drops.StreamNoInterest, 2*n) // AllocsPerRun warms up with one call
	})
}
