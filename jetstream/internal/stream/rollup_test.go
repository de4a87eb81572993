package stream

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

const rollupSize = 4 * stepMessages

// newRollupBench returns a stream with one message on s.b.0, followed by rollupSize on s.a.0. Its consumer A waits for
// the acknowledgement of the last but one, so that no early step of a rollup reaches that message.
func newRollupBench(t *testing.T, cfg api.StreamConfig) *bench {
	t.Helper()
	b := newRemovalBench(t, cfg)
	b.fill(1, "", func(int) string { return "s.b.0" })
	b.fill(rollupSize, "", func(int) string { return "s.a.0" })
	b.addPushConsumer(t, api.ConsumerConfig{
		Durable: "A", FilterSubject: "s.a.*", DeliverPolicy: api.DeliverByStartSequence, OptStartSeq: rollupSize,
	}, 1)
	return b
}

// countSteps runs the remaining steps of the long removals, and returns their number.
func (b *bench) countSteps() (n int) {
	for ; b.stream.hasRemovalWork(); n++ {
		b.stream.continueRemovals()
	}
	return n
}

// A follower has a rollup's whole effect as soon as it has its message, while the leader has not run a step.
func TestFollowerAppliesRollupAtOnce(t *testing.T) {
	b := newRollupBench(t, api.StreamConfig{})
	b.replicate(t)
	b.send("s.a.0", rollupHeader, "x")
	if !IsEntrySlow(b.changes[len(b.changes)-1].bytes) {
		t.Error("a follower would apply the rollup on the goroutine of all Raft groups")
	}
	if err := b.commit(); err != nil {
		t.Fatal(err)
	}
	s := b.stream
	if got := b.follower().Messages.State().Messages; got != 2 || s.Messages.State().Messages != rollupSize+2 || s.isStoreCommitted() {
		t.Fatalf("the follower has %d messages, and the leader %d", got, s.Messages.State().Messages)
	}
	if metadata := withTotals([]metadataChange{{Kind: metadataTotals}}, s.FileStore()); len(metadata) > 0 {
		t.Error("the followers are asked to compare their totals with those of an unfinished rollup")
	}
	if err := b.stepDownAndElect(true); err != nil {
		t.Fatal(err)
	}
	b.finishSteps(t, 2) // which also finds a consumer that still waits for a removed message
}

// A leader that sends a snapshot first finishes its rollup, whose entry the receiver will never see.
func TestSnapshotDuringRollup(t *testing.T) {
	b := newRollupBench(t, api.StreamConfig{})
	b.replicate(t)
	b.send("s.a.0", rollupHeader, "x")
	if err := b.commit(); err != nil {
		t.Fatal(err)
	}
	s := b.stream
	if _, err := s.FileStore().Snapshot(); err == nil {
		t.Error("the store gives a snapshot of an unfinished rollup")
	}
	_, _ = (&StateMachine{stream: s}).Snapshot(s.index, nil) // the consumer's change may need a commit first
	if got := s.Messages.State().Messages; got != 2 {
		t.Errorf("the leader has %d messages", got)
	}
	b.finishSteps(t, 2)
}

// To a publish between its steps, a rollup has already happened, and none of these publishes has to wait for all steps.
func TestPublishDuringRollup(t *testing.T) {
	expect := fmt.Sprintf("NATS/1.0\r\nNats-Expected-Last-Subject-Sequence: %d\r\n\r\n", rollupSize+2)
	for name, c := range map[string]struct {
		cfg    api.StreamConfig
		header string
		want   uint64
	}{
		"max_msgs":          {api.StreamConfig{MaxMsgs: rollupSize + 1}, "", 3},
		"discard new":       {api.StreamConfig{MaxMsgs: rollupSize + 1, Discard: api.DiscardNew}, "", 3},
		"per-subject limit": {api.StreamConfig{MaxMsgsPerSubject: rollupSize}, "", 3},
		"expected sequence": {header: expect, want: 3},
		"another rollup":    {header: rollupHeader, want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			b := newRollupBench(t, c.cfg)
			b.run(func() {
				b.publish("s.a.0", "", rollupHeader, "x")
				b.publish("s.a.0", "", c.header, "x")
			})
			if steps := b.countSteps(); steps < 3 {
				t.Errorf("only %d steps were left", steps)
			}
			b.finishSteps(t, c.want)
			if b.stream.Messages.State().FirstSeq != 1 || b.stream.lastSeq != rollupSize+3 {
				t.Errorf("the state is %+v", b.stream.Messages.State())
			}
		})
	}
}

func TestLargeRollupInAtomicBatch(t *testing.T) {
	b := newRollupBench(t, api.StreamConfig{AllowAtomicPublish: true})
	var acks []string
	b.watch = func(m *core.Msg) { acks = append(acks, string(m.Payload())) }
	b.send("s.a.0", "NATS/1.0\r\nNats-Batch-Id: b\r\nNats-Batch-Sequence: 1\r\nNats-Rollup: sub\r\n\r\n", "x")
	b.send("s.a.0", "NATS/1.0\r\nNats-Batch-Id: b\r\nNats-Batch-Sequence: 2\r\nNats-Batch-Commit: 1\r\n\r\n", "x")
	isAcked := slices.ContainsFunc(acks, func(ack string) bool { return strings.Contains(ack, `"count":2`) })
	if steps := b.countSteps(); !isAcked || steps < 4 {
		t.Errorf("%d steps after the responses %q", steps, acks)
	}
	b.finishSteps(t, 3)
}

// A full disk undoes a rollup together with its message, or else leaves all of it in effect.
func TestFullDiskDuringRollup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRollupBench(t, api.StreamConfig{})
		b.setDiskFull(true)
		b.send("s.a.0", rollupHeader, "refused")
		b.setDiskFull(false)
		b.finishSteps(t, rollupSize+1)
		b.send("s.a.0", rollupHeader, "x")
		b.stream.continueRemovals()
		b.setDiskFull(true)
		b.send("s.b.0", "", "refused")
		if got := b.stream.Messages.State().Messages; got != 2 {
			t.Errorf("%d messages are left", got)
		}
		b.setDiskFull(false)
		<-time.After(2 * removalRetryDelay)
		b.run(func() {})
		b.finishSteps(t, 2)
	})
}

func TestLargeRollupOfEverything(t *testing.T) {
	b := newRollupBench(t, api.StreamConfig{})
	b.replicate(t)
	b.send("s.a.1", "NATS/1.0\r\nNats-Rollup: all\r\n\r\n", "x")
	if steps := b.countSteps(); steps > 0 {
		t.Errorf("it took %d steps", steps)
	}
	b.finishSteps(t, 1)
	for _, s := range b.replicas {
		if st := s.Messages.State(); st.FirstSeq != rollupSize+2 || st.Subjects != 1 || s.Messages.Load(st.FirstSeq, new(store.Record)) != nil {
			t.Errorf("the state is %+v", st)
		}
	}
}
