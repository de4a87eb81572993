package consumer

import (
	"encoding/hex"
	"testing"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/memory"
)

// deafStream takes events, and does nothing else.
type deafStream struct{ Stream }

func (deafStream) Observe(*Consumer, event.Event) {}

func (deafStream) Config() *api.StreamConfig { return new(api.StreamConfig) }

// newBareConsumer returns a consumer that can only keep its books.
func newBareConsumer() *Consumer {
	account := core.New(new(group.Group), new(testutil.Log)).Account("A")
	c := &Consumer{
		stream: deafStream{}, name: "c", startSeq: 1, cfg: &api.ConsumerConfig{AckPolicy: api.AckExplicit}, state: memory.NewConsumer("c"),
		env: &Env{Clock: new(clock.Clock), Account: account, Messages: memory.Open(store.Limits{}, 1)},
	}
	c.unstoredMarks = new(store.Marks)
	c.observer = event.NewObserver(c, &c.env.Shared)
	return c
}

func (c *Consumer) deliverBare(seq uint64, to *core.ClientIdentity) {
	c.RecordSent(Sending{delivery: delivery{seq, 1}, standIn: to}, nil, c.env.Clock.Now())
	c.observer.NoteAdvance(seq)
	c.state.Deliver(store.Delivery{ConsumerSeq: seq, StreamSeq: seq, Count: 1}, false)
}

func newConsumerWithEvidence() *Consumer {
	c := newBareConsumer()
	for seq := uint64(1); seq <= 3; seq++ {
		c.deliverBare(seq, &core.ClientIdentity{Name: "anna"})
		c.observe(event.Event{Kind: event.Nak, Seq: seq})
	}
	c.observe(event.Event{Kind: event.Terminated, Seq: 3, Detail: "no handler"})
	c.RecordLoss("max_msgs", false, 4, 1, 0)
	c.evidence.ensureTroubles().lateness.Record(c.now(), 2, 1, true)
	return c
}

// [I-12]
func TestEvidenceAllocatesNothing(t *testing.T) {
	c, seq := newBareConsumer(), uint64(0)
	clients := []*core.ClientIdentity{{Name: "a"}, {Name: "b"}}
	work := func() {
		for i := range 1000 {
			seq += 2 // as if every other message did not match the filter
			c.recordArrivals(1)
			c.deliverBare(seq, clients[i%2])
			c.recordAnswer(seq)
			c.observe(event.Event{Kind: event.Acknowledged, Seq: seq, Delivery: 1})
			c.state.Ack(seq, false)
		}
	}
	work()
	if n := testing.AllocsPerRun(10, work); n != 0 {
		t.Errorf("%v allocations for 1,000 messages", n)
	}
}

// After a crash, a trouble may have ended since it was saved. A loss stays one. [I-12]
func TestRecallOldEvidence(t *testing.T) {
	for _, hasMoved := range []bool{false, true} {
		c := newConsumerWithEvidence()
		c.env.SavedOutcomes = map[string][]byte{"c": c.AppendOutcomes(nil, 1<<10)}
		if hasMoved {
			c.state.Ack(1, false)
		}
		c.evidence, c.incidents = evidence{}, nil
		c.recallOutcomes(nil)
		if c.incidents == nil || (c.evidence.troubles == nil) != hasMoved {
			t.Errorf("moved: %v, incidents %+v, troubles %+v", hasMoved, c.incidents, c.evidence.troubles)
		}
	}
}

func FuzzOutcomes(f *testing.F) {
	f.Add(newConsumerWithEvidence().AppendOutcomes(nil, 1<<10))
	f.Fuzz(func(t *testing.T, text []byte) {
		c := newConsumerWithEvidence()
		c.env.SavedOutcomes = map[string][]byte{"c": text}
		c.recallOutcomes(c.Marks())
		if _, ok := c.observer.Recall(c.AppendOutcomes(nil, 1<<20), c.describeHead(), nil); !ok {
			t.Error("the outcomes cannot be read after they were saved again")
		}
	})
}

// outcomesOf060 is what 0.6.0 has saved after anna had terminated message 2, and sent a NAK for both deliveries of 3.
const outcomesOf060 = "" +
	"d687eddd8ab7fffb180105070100070105000000000000000202010100c183c90c0104616e6e6100014e0a6e6f2068616e646c657203020001f1a6f60c01000001018582a10c" +
	"f5b5ab0c010004020101058fdbbf0cd5ccc70c00010302010281efd40cffffdc0c00010204c1a7ed0c9db0f50c00010402010289c1860da3938d0d0001020187f0980db185a0" +
	"0d000105010102e7c3ab0de7c9b50d000141000000010664656c657465000100078da7d70d01040300b7d5b60d00b7d5b60df7dfaa0dc7cda00d000000000000f7dfaa0d0000" +
	"00000000000000000000000000"

// Releases read each other's outcomes. [I-91]
func TestOutcomesKeepTheirFormat(t *testing.T) {
	text, _ := hex.DecodeString(outcomesOf060)
	v := store.Varints{Rest: text}
	c := newBareConsumer()
	c.created, c.exclusiveSeq = clock.UnixTime(int64(v.Uint())), v.Uint()
	c.state.Deliver(store.Delivery{ConsumerSeq: 7, StreamSeq: 5, Count: 1}, false)
	marks := new(store.Marks)
	head, ok := c.observer.Recall(text, c.describeHead(), marks)
	if marks.Find(2).Outcome != store.OutcomeTerminated || marks.Find(3).Outcome != store.OutcomeGivenUp || marks.NumFailed() != 2 {
		t.Errorf("the marks are %+v", marks)
	}
	if e := c.observer.FindEnding(2); !ok || !e.Is(event.Terminated) || e.Reason != "no handler" || e.Client.Name != "anna" {
		t.Fatalf("the ending of 2 is %+v", e)
	}
	if e := c.observer.FindEnding(3); !e.Is(event.GivenUp) || e.After.Kind != event.Nak || e.Deliveries != 2 {
		t.Errorf("the ending of 3 is %+v", e)
	}
	var seen savedEvidence
	var again event.Codec
	seen.transfer(event.NewReader([]byte(head.Evidence)))
	seen.transfer(&again)
	if string(again.Output) != head.Evidence || seen.losses[0].Cause != api.RemovedByDelete || seen.lastNak == 0 {
		t.Errorf("the evidence is %+v, and %x when saved again", seen, again.Output)
	}
}
