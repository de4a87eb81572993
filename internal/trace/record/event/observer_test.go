package event

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/memory"
)

// bench is a consumer that only keeps its books.
type bench struct {
	Observer
	state  store.Consumer
	config api.ConsumerConfig
	marks  store.Marks
}

func (b *bench) State() *store.ConsumerState { return b.state.State() }
func (b *bench) Config() *api.ConsumerConfig { return &b.config }
func (b *bench) Marks() *store.Marks         { return &b.marks }

var anna, bert = &core.ClientIdentity{Name: "anna", ConnID: 7}, &core.ClientIdentity{Name: "bert", ConnID: 8}

// newBench returns a consumer that has delivered each of n messages count times to anna.
func newBench(n, count uint64) *bench {
	b := &bench{state: memory.NewConsumer("c"), config: api.ConsumerConfig{AckPolicy: api.AckExplicit}}
	b.Observer = NewObserver(b, new(Shared))
	for seq := uint64(1); seq <= n; seq++ {
		b.deliver(seq, 1, anna)
		for d := uint64(2); d <= count; d++ {
			b.answer(Event{Kind: Nak, Seq: seq})
			b.deliver(seq, d, anna)
		}
	}
	return b
}

func (b *bench) deliver(seq, delivery uint64, to *core.ClientIdentity) {
	if delivery > 1 {
		b.NoteRedelivery(seq, delivery, 10)
	} else {
		b.NoteAdvance(seq)
	}
	b.Observe(&Event{Kind: Delivered, Seq: seq, Delivery: delivery, Time: 10, Client: to}, true)
	b.state.Deliver(store.Delivery{ConsumerSeq: seq, StreamSeq: seq, Count: delivery}, false)
}

// answer reports e, changes the state as a consumer would, and returns the completed event.
func (b *bench) answer(e Event) Event {
	_, isPending := b.State().GetPending(e.Seq)
	e.Time = 25
	b.Observe(&e, isPending)
	if e.Kind != Nak && e.Kind != TimedOut {
		outcome := map[Kind]store.Outcome{GivenUp: store.OutcomeGivenUp, Terminated: store.OutcomeTerminated, Removed: store.OutcomeRemovedPending}[e.Kind]
		if isPending || outcome == 0 {
			b.marks.Apply(&store.MarkChange{Kind: store.SetMark, Mark: store.Mark{First: e.Seq, Last: e.Seq, Outcome: outcome}}, b.State())
		}
		b.state.Ack(e.Seq, false)
	}
	return e
}

func (b *bench) head() Head { return Head{Delivered: b.State().Delivered} }

func (b *bench) describe(seq uint64) api.ConsumerMessageState {
	s := api.ConsumerMessageState{State: api.StateAcknowledged}
	b.AddAttempts(&s, seq, 30)
	return s
}

// [I-90]
func TestAnswerNamesTheClientOfItsDelivery(t *testing.T) {
	b := newBench(1, 1)
	b.answer(Event{Kind: TimedOut, Seq: 1})
	b.deliver(1, 2, bert)
	if e := b.answer(Event{Kind: Acknowledged, Seq: 1, Delivery: 1}); e.Client != anna || e.Took != 15 || e.After.Kind != TimedOut {
		t.Errorf("the event is %+v, want a late one by anna", e)
	}
	if got := b.describe(1).Attempts; got[0].AcknowledgedAfter != 15 || got[1].End != api.AttemptUnknown {
		t.Errorf("the attempts are %+v", got)
	}
}

// [I-90]
func TestImpliedAckHasNoClient(t *testing.T) {
	b := newBench(2, 1)
	b.answer(Event{Kind: Nak, Seq: 1})
	for seq := uint64(1); seq <= 2; seq++ {
		if e := b.answer(Event{Kind: Acknowledged, IsImplied: true, Seq: seq}); e.Client != nil {
			t.Errorf("the acknowledgement of %d is put down to %+v", seq, e.Client)
		}
	}
	if a := b.describe(1).Attempts[0]; a.End != api.AttemptRefused || a.AcknowledgedAfter != 0 {
		t.Errorf("the attempt with the NAK is %+v", a)
	}
	if a := b.describe(2).Attempts[0]; !a.Implied {
		t.Errorf("the attempt without an answer is %+v", a)
	}
	b.answer(Event{Kind: Acknowledged, Seq: 2, Delivery: 1})
	if a := b.describe(2).Attempts[0]; a.Implied {
		t.Errorf("after the client's own acknowledgement, the attempt is %+v", a)
	}
}

// A termination does not undo an acknowledgement, even one whose attempts are forgotten. [I-21]
func TestLateTermination(t *testing.T) {
	for _, policy := range []api.AckPolicy{api.AckExplicit, api.AckAll} {
		const last = maxFirstTries + 3
		b := newBench(last, 1)
		b.config.AckPolicy = policy
		b.answer(Event{Kind: TimedOut, Seq: 1})
		b.deliver(1, 2, bert)
		b.answer(Event{Kind: Acknowledged, Seq: 1, Delivery: 2})
		for seq := uint64(2); seq <= last; seq++ {
			b.answer(Event{Kind: Acknowledged, Seq: seq, Delivery: 1})
		}
		for _, seq := range []uint64{1, 2, last} {
			before := b.describe(seq)
			isNews := b.Observe(&Event{Kind: Terminated, Seq: seq, Delivery: 1}, false)
			if isNews || b.FindEnding(seq) != nil || !reflect.DeepEqual(b.describe(seq), before) {
				t.Errorf("%v: message %d is news: %v, and has the ending %+v", policy, seq, isNews, b.FindEnding(seq))
			}
		}
	}

	b := newBench(1, 1)
	b.config.AckPolicy = api.AckAll
	b.answer(Event{Kind: Acknowledged, IsImplied: true, Seq: 1})
	if !b.Observe(&Event{Kind: Terminated, Seq: 1, Delivery: 1}, false) || !b.FindEnding(1).Is(Terminated) {
		t.Error("an implied acknowledgement hides the termination")
	}
}

// [I-90]
func TestAttemptsAreBounded(t *testing.T) {
	b := newBench(maxAttemptLists+5, maxAttemptsPerList+2)
	if len(b.lists) != maxAttemptLists || len(b.bySeq) != maxAttemptLists || b.listsForgottenUpTo != 5 {
		t.Errorf("%d lists, %d in the index, forgotten up to %d", len(b.lists), len(b.bySeq), b.listsForgottenUpTo)
	}
	if l := b.bySeq[6].attempts; len(l) != maxAttemptsPerList || l[0].delivery != 1 || l[1].delivery != 4 {
		t.Errorf("want the first attempt and the last ones, got %+v", l)
	}

	const maxBytes = 4 << 10
	text := b.AppendTo(nil, b.head(), maxBytes)
	if _, ok := b.Recall(text, b.head(), nil); !ok || len(text) > maxBytes {
		t.Fatalf("%d bytes, valid: %v", len(text), ok)
	}
	if got := b.listsForgottenUpTo + uint64(len(b.lists)); got != maxAttemptLists+5 {
		t.Errorf("%d messages are kept or known to be forgotten", got)
	}
	if id := b.FindHolder(maxAttemptLists + 5); *id != (core.ClientIdentity{Name: "anna"}) {
		t.Errorf("the client is %+v, want its name without its connection", id)
	}
}

// [I-90]
func TestLongestAttemptIsKept(t *testing.T) {
	var l attemptList
	for n := uint64(1); n <= 30; n++ {
		l.add(attempt{delivery: n, start: 1, ended: 2, end: Nak})
		if n == 12 {
			l.last().ended = 2000
		}
	}
	if l.find(1) == nil || l.find(12) == nil || l.find(23) == nil || len(l.attempts) != maxAttemptsPerList {
		t.Errorf("want the first, the longest and the last ones, got %+v", l.attempts)
	}
}

// What is shed is known to be forgotten, and no longer charged. [I-21]
func TestShed(t *testing.T) {
	b := newBench(100, 2)
	for seq := uint64(1); seq <= 100; seq++ {
		b.answer(Event{Kind: Terminated, Seq: seq})
	}
	shared, before := b.shared, b.shared.Bytes
	b.Shed(0.25)
	if b.EndingsForgottenUpTo != 75 || b.listsForgottenUpTo != 75 || !b.FindEnding(76).Is(Terminated) || shared.Bytes > before/3 {
		t.Errorf("forgotten up to %d and %d, with %d of %d bytes left", b.EndingsForgottenUpTo, b.listsForgottenUpTo, shared.Bytes, before)
	}
	b.Close()
	if shared.Bytes != 0 {
		t.Errorf("%d bytes are left", shared.Bytes)
	}
}

// The deliveries that went to an inbox before its new subscriber was known are not put down to the old one. [I-90]
func TestUnnameClient(t *testing.T) {
	b := newBench(0, 0)
	b.runs = []deliveryRun{{1, 1, 10, anna}, {2, 3, 20, anna}}
	b.UnnameClient(anna, 20)
	if b.FindHolder(1) != anna || b.FindHolder(3) != nil {
		t.Errorf("the runs are %+v", b.runs)
	}
}

// After a crash, the saved outcomes are old. What was finished since then is not taken for acknowledged. [I-91]
func TestRecallOldOutcomes(t *testing.T) {
	b := newBench(4, 1)
	b.state.Ack(1, false)
	b.state.Ack(3, false)
	text := b.AppendTo(nil, b.head(), 1<<10)
	b.deliver(5, 1, nil)
	b.deliver(6, 1, nil)
	b.state.Ack(2, false)
	b.state.Ack(6, false)

	b.BeginTerm(1)
	b.Recall(text, b.head(), &b.marks)
	for i, want := range []bool{false, true, false, false, false, true} {
		if got := b.marks.Find(uint64(i+1)).Outcome == store.OutcomeUnknown; got != want {
			t.Errorf("message %d is unknown: %v", i+1, got)
		}
	}
}

// A delivery that waits for its commit can time out before it is sent. It still gets its client and its start. [I-90]
func TestFirstAttemptThatEndsUnsentIsNamed(t *testing.T) {
	b := newBench(0, 0)
	b.state.Deliver(store.Delivery{ConsumerSeq: 1, StreamSeq: 1, Count: 1}, false)
	b.answer(Event{Kind: TimedOut, Seq: 1})
	b.Observe(&Event{Kind: Delivered, Seq: 1, Delivery: 1, Time: 7, Client: anna}, true)
	if got := b.FindDelivery(1, 1); got.Client != anna || got.Start != 7 {
		t.Errorf("the delivery is %+v, want one to anna that starts at 7", got)
	}
}

// A holder may be unknown once the runs are full, but it is never wrong. [I-10] [I-12]
func TestHoldersAreRightAndBounded(t *testing.T) {
	const seed = 1
	t.Log("seed", seed)
	r, b := rand.New(rand.NewPCG(seed, 0)), newBench(0, 0)
	clients := []*core.ClientIdentity{{Name: "a"}, {Name: "b"}, {Name: "c"}}
	want, last := make(map[uint64]*core.ClientIdentity), uint64(0)
	for step := range 20_000 {
		to, old := clients[r.IntN(len(clients))], 1+r.Uint64N(last+1)
		switch n := r.IntN(10); {
		case n < 5:
			last++
			b.deliver(last, 1, to)
			want[last] = to
		case want[old] == nil:
		case n < 7:
			b.Observe(&Event{Kind: Delivered, Seq: old, Delivery: 2, Client: to}, true)
			want[old] = to
		default:
			b.state.Ack(old, false)
			delete(want, old)
		}
		if step%100 != 0 {
			continue
		}
		for seq, holder := range want {
			if got := b.FindReceiver(seq); got != holder && (got != nil || step < 1000) {
				t.Fatalf("step %d: message %d is held by %v, want %v", step, seq, got, holder)
			}
		}
		if n := len(b.runs); n > maxDeliveryRuns {
			t.Fatalf("step %d: %d runs", step, n)
		}
	}
}

// A report says "copied" only of the messages that it covers. [D-40]
func TestCopyReport(t *testing.T) {
	var sent CopyReport
	for seq := uint64(3); seq < 3+2*(maxDiscards+1); seq += 2 {
		sent.Add(Event{Kind: Discarded, Seq: seq, Detail: "duplicate"})
		sent.Add(Event{Kind: Copied, Seq: seq + 1})
	}
	r := ParseCopyReport(sent.String())
	for _, want := range []Event{
		{Kind: Copied, Seq: 3, IsImplied: true}, {Kind: Copied, Seq: 4}, {Kind: Discarded, Seq: 5, Detail: "duplicate"},
		{Kind: Copied, Seq: 99, IsImplied: true},
	} {
		if got := r.EventOf(want.Seq); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	if none := ParseCopyReport(""); !none.EventOf(1).IsImplied {
		t.Error("a response without a report confirms a copy")
	}
}

func FuzzCopyReport(f *testing.F) {
	f.Add("1 9 4:duplicate 5:x")
	f.Fuzz(func(t *testing.T, text string) {
		r := ParseCopyReport(text)
		if again := ParseCopyReport(r.String()); len(r.discards) > maxDiscards || !reflect.DeepEqual(r, again) {
			t.Errorf("%+v has become %+v", r, again)
		}
	})
}
