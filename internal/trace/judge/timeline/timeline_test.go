package timeline

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

const ms = time.Millisecond

var start = time.Date(2026, 12, 20, 9, 30, 0, 0, time.UTC)

// storedTrace returns the trace of a message that the stream has stored 400µs after its publish at the given time.
func storedTrace(at time.Duration, publisher, subject, stream string) *link.Node {
	return &link.Node{Message: &trace.Message{Server: trace.ServerInfo{Name: "hub"}, Events: []trace.Event{
		{Type: trace.InType, Time: start.Add(at), Name: publisher, Subject: subject},
		{Type: trace.JetStreamType, Time: start.Add(at + 400*time.Microsecond), Stream: stream, StoredSubject: subject},
	}}}
}

func event(typ trace.LifeType, at time.Duration, consumer string, deliveries uint64, client string) trace.Life {
	var info trace.LifeClientInfo
	if client != "" {
		info = trace.LifeClientInfo{Name: client, Server: "hub"}
	}
	return trace.Life{
		Type: typ, Time: start.Add(at), Stream: "ORDERS", Seq: 7, Consumer: consumer, Deliveries: deliveries,
		Client: info, Feed: "f", Acknowledged: true,
	}
}

func storedEvent(consumers ...string) trace.Life {
	e := event(trace.LifeStored, 300*time.Microsecond, "", 0, "")
	e.Matches = &trace.LifeMatches{}
	for _, name := range consumers {
		e.Matches.Consumers = append(e.Matches.Consumers, trace.LifeConsumer{Name: name})
	}
	return e
}

func with(e trace.Life, change func(*trace.Life)) trace.Life {
	change(&e)
	return e
}

func buildOrder(events ...trace.Life) *Message {
	return Build(storedTrace(0, "shop", "orders.new", "ORDERS"), events, 3*time.Second)
}

func lateOrder() []trace.Life {
	return []trace.Life{
		storedEvent("audit", "billing", "shipping"),
		event(trace.LifeDeliver, ms, "billing", 1, "worker-1"), event(trace.LifeDeliver, ms, "shipping", 1, ""),
		event(trace.LifeAck, 5*ms, "shipping", 1, "packer"), event(trace.LifeNak, 20*ms, "billing", 1, "worker-1"),
		event(trace.LifeRedeliver, 100*ms, "billing", 2, "worker-2"), event(trace.LifeAck, 1100*ms, "billing", 2, "worker-2"),
	}
}

// [D-44]
func TestLateOrder(t *testing.T) {
	var b strings.Builder
	if err := WriteText(&b, []*Message{buildOrder(lateOrder()...)}, ""); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(b.String(), "\n")
	for i, want := range []string{
		"Acknowledged by 2 of 3 consumers in 1.1s; `audit` has not pulled it.",
		"The slowest was `billing`, with 2 attempts: client `worker-2` had it for 1s.",
		"client waited took",
		"stream ORDERS #7 stored 400µs ━",
		"audit still waiting 3s",
		"billing attempt 1 worker-1 NAK 600µs 19ms",
		"attempt 2 worker-2 acknowledged 80ms 1s",
		"shipping packer acknowledged 600µs 4ms",
	} {
		if i >= len(lines) || !strings.HasPrefix(strings.Join(strings.Fields(lines[i]), " "), want) {
			t.Fatalf("line %d does not begin with %q:\n%s", i+1, want, b.String())
		}
	}
	t.Log("\n" + b.String())
}

// Only a message with which all is done is green, and what is not known is said to be unknown. [D-44]
func TestHeadlines(t *testing.T) {
	deliver, ack := event(trace.LifeDeliver, ms, "a", 1, "w"), event(trace.LifeAck, 2*ms, "a", 1, "w")
	timeout := event(trace.LifeTimeout, time.Second, "a", 1, "w")
	withCopy := with(storedEvent(), func(e *trace.Life) {
		e.Matches.Consumers = []trace.LifeConsumer{{Name: "m", IsCopy: true, To: "BACKUP"}}
	})
	implied := func(e *trace.Life) { e.Implied = true }
	asJob := func(e *trace.Life) { e.Matches.IsWorkQueue = true }
	because := func(reason string) func(*trace.Life) { return func(e *trace.Life) { e.Reason = reason } }
	copied, replaced := event(trace.LifeCopy, ms, "m", 1, ""), with(event(trace.LifeRemove, ms, "", 0, ""), because("max_msgs_per_subject"))
	for _, c := range []struct {
		status outcome.Status
		text   string
		events []trace.Life
	}{
		{outcome.Unknown, "Stored in `ORDERS`; what consumers did with it is unknown.", nil},
		{outcome.Done, "Stored in `ORDERS`; no consumer matches it.", []trace.Life{storedEvent()}},
		{outcome.Done, "Acknowledged by 1 of 1 consumer in 2ms.", []trace.Life{storedEvent("a"), deliver, ack}},
		{outcome.Done, "Sent or acknowledged by 1 of 1 consumer in 1ms.",
			[]trace.Life{storedEvent("a"), with(deliver, func(e *trace.Life) { e.Acknowledged = false })}},
		{outcome.Done, "Acknowledged by 1 of 1 consumer in 2s.",
			[]trace.Life{storedEvent("a"), deliver, timeout, event(trace.LifeAck, 2*time.Second, "a", 1, "")}},
		{outcome.Unknown, "Acknowledged by 1 of 1 consumer in 2ms; what other consumers of `ORDERS` did with it is unknown.", []trace.Life{deliver, ack}},
		{outcome.Unknown, "Acknowledged by 1 of 3 consumers in 2ms; what 2 others did is unknown.",
			[]trace.Life{with(storedEvent("a"), func(e *trace.Life) { e.Matches.Omitted = 2 }), deliver, ack}},
		{outcome.UnderWay, "Acknowledged by 0 of 5 consumers; `a`, `b`, `c` and 2 more have not pulled it.",
			[]trace.Life{storedEvent("a", "b", "c", "d", "e")}},
		{outcome.UnderWay, "Acknowledged by 0 of 1 consumer; `a` has not delivered it.",
			[]trace.Life{with(storedEvent("a"), func(e *trace.Life) { e.Matches.Consumers[0].IsHeldBack = true })}},
		{outcome.UnderWay, "Acknowledged by 0 of 1 consumer; `a` has not acknowledged it yet (client `w`).", []trace.Life{storedEvent("a"), deliver}},
		{outcome.UnderWay, "Acknowledged by 0 of 1 consumer; `a` has let it time out (client `w`).", []trace.Life{storedEvent("a"), deliver, timeout}},
		{outcome.Failed, "Acknowledged by 0 of 1 consumer; `a` has given it up after max deliveries (client `w`).",
			[]trace.Life{storedEvent("a"), deliver, timeout, event(trace.LifeMaxDeliveries, time.Second, "a", 1, "")}},
		{
			outcome.Failed, "Acknowledged by 0 of 1 consumer; `a` has terminated it (client `w`).",
			[]trace.Life{storedEvent("a"), deliver, event(trace.LifeTerm, 2*ms, "a", 1, "")},
		},
		{
			outcome.Failed, "Acknowledged by 0 of 1 consumer; `a` had not acknowledged it when it was removed.",
			[]trace.Life{storedEvent("a"), event(trace.LifeRemove, ms, "", 0, "")},
		},
		{outcome.Unknown, "Acknowledged by 0 of 1 consumer; `a` was deleted or moved past it.",
			[]trace.Life{storedEvent("a"), event(trace.LifeSkip, ms, "a", 0, "")}},
		{outcome.Unknown, "Acknowledged by 0 of 1 consumer; `a` has not pulled it; what happened after 1s is unknown, because the stream's leader changed.",
			[]trace.Life{storedEvent("a"), with(event(trace.LifeEnd, time.Second, "", 0, ""), func(e *trace.Life) { e.Reason = trace.FollowLeaderChange })}},
		{
			outcome.UnderWay, "Stored in `ORDERS`; it is not yet copied to `BACKUP`.",
			[]trace.Life{withCopy, event(trace.LifeDeliver, ms, "m", 1, "")},
		},
		{outcome.Unknown, "Stored in `ORDERS`; what consumers of `BACKUP` did with it is unknown.", []trace.Life{withCopy, copied}},
		{outcome.Unknown, "Stored in `ORDERS`; whether it was copied to `BACKUP` is unknown.", []trace.Life{withCopy, with(copied, implied)}},
		{
			outcome.Failed, "Stored in `ORDERS`; `BACKUP` has discarded the copy (duplicate).",
			[]trace.Life{withCopy, with(event(trace.LifeDiscard, ms, "m", 1, ""), because("duplicate")), copied},
		},
		{
			outcome.Unknown, "Acknowledged by 0 of 1 consumer; for `a`, ack_policy only implies an acknowledgement.",
			[]trace.Life{storedEvent("a"), deliver, with(ack, implied)},
		},
		{
			outcome.Failed,
			"Acknowledged by 0 of 1 consumer; `a` will not redeliver it after its NAK, " +
				"because a later message was acknowledged with ack_policy all (client `w`).",
			[]trace.Life{storedEvent("a"), deliver, event(trace.LifeNak, ms, "a", 1, ""), with(ack, implied)},
		},
		{outcome.UnderWay, "Stored in `ORDERS`; it waits in the work queue `ORDERS`, where no consumer matches it.", []trace.Life{with(storedEvent(), asJob)}},
		{
			outcome.Failed, "Acknowledged by 0 of 1 consumer; `a` had not acknowledged it when it was removed.",
			[]trace.Life{with(storedEvent("a"), asJob), replaced},
		},
		{
			outcome.Unknown, "Acknowledged by 0 of 1 consumer; `a` had not acknowledged it when a newer message replaced it.",
			[]trace.Life{storedEvent("a"), replaced},
		},
		{
			outcome.Unknown, "Stored in `ORDERS`; it was a schedule and has fired; what became of the message that it produced is unknown.",
			[]trace.Life{storedEvent(), event(trace.LifeFire, ms, "", 0, "")},
		},
	} {
		if h := buildOrder(c.events...).Headline(); h.Text.String() != c.text || h.Status != c.status {
			t.Errorf("got  %s: %s\nwant %s: %s", h.Status, h.Text, c.status, c.text)
		}
	}
}

// The acknowledgement of a client whose attempt has timed out is not put down to the client of the next attempt.
func TestLateAcknowledgement(t *testing.T) {
	m := buildOrder(storedEvent("a"), event(trace.LifeDeliver, ms, "a", 1, "anna"), event(trace.LifeTimeout, 2*ms, "a", 1, ""),
		event(trace.LifeRedeliver, 3*ms, "a", 2, "bert"), event(trace.LifeAck, 4*ms, "a", 1, ""))
	var got []string
	for _, r := range NewChart([]*Message{m}).Rows[1:] {
		got = append(got, r.Client+" "+r.End)
	}
	if want := []string{"anna timed out", "bert end unknown", "anna acknowledged late"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLateTermination(t *testing.T) {
	m := buildOrder(storedEvent("a"), event(trace.LifeDeliver, ms, "a", 1, "anna"), event(trace.LifeTimeout, 2*ms, "a", 1, ""),
		event(trace.LifeRedeliver, 3*ms, "a", 2, "bert"), event(trace.LifeTerm, 4*ms, "a", 1, ""))
	c := NewChart([]*Message{m})
	if last := c.Rows[len(c.Rows)-1]; last.Client != "anna" || !strings.HasSuffix(c.Headline.Text.String(), "terminated it (client `anna`).") {
		t.Errorf("headline %q, last row %+v", c.Headline.Text, last)
	}
}

// A client is blamed only for time that it is known to have taken. [D-44]
func TestSlowestClient(t *testing.T) {
	events := []trace.Life{storedEvent("a")}
	var at time.Duration
	for n := uint64(1); n <= 30; n++ {
		client, took := "quick", ms
		if n == 12 {
			client, took = "slow", 2*time.Second
		}
		events = append(events, event(trace.LifeDeliver, at, "a", n, client), event(trace.LifeNak, at+took, "a", n, client))
		at += took
	}
	events[len(events)-1].Type = trace.LifeAck
	m := buildOrder(events...)
	expect := func(want string) {
		t.Helper()
		if got := m.Headline().Slowest.String(); got != "The slowest was `a`, with 30 attempts"+want {
			t.Errorf("got %q, want the end %q", got, want)
		}
	}
	expect(": client `slow` had it for 2s.")
	rows := NewChart([]*Message{m}).Rows
	if rows[3].Client != "slow" || !rows[3].IsSlowest || rows[len(rows)-1].Waited != "at once" {
		t.Errorf("the rows are %+v", rows)
	}
	c := m.Stored[0].Consumers[0]
	c.Attempts[11].Client.Server = "leaf"
	expect(": an attempt with client `slow` took 2s, including the way there and back.")
	c.Attempts = slices.Delete(c.Attempts, 1, 21)
	expect(".")
}

// The times of a stream whose clock is an hour behind are still right, and a copy is not drawn before its original.
func TestClocksDiffer(t *testing.T) {
	events := lateOrder()
	events = append(events, with(event(trace.LifeMirror, -time.Minute, "", 0, ""), func(e *trace.Life) { e.Stream = "BACKUP" }))
	for i := range events {
		events[i].Time = events[i].Time.Add(-time.Hour)
	}
	c := NewChart([]*Message{buildOrder(events...)})
	copied := c.Rows[len(c.Rows)-1]
	if !strings.Contains(c.Headline.Text.String(), " in 1.1s") || copied.Name != "BACKUP" || copied.Took != "" || len(c.Notes) != 1 {
		t.Errorf("headline %q, copy %+v, notes %q", c.Headline.Text, copied, c.Notes)
	}
}

// [D-44]
func TestJoin(t *testing.T) {
	context := func(span byte) trace.SpanContext {
		return trace.SpanContext{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{span}}
	}
	publish := func(at time.Duration, publisher string, span byte) *Message {
		m := Build(storedTrace(at, publisher, "e", "EVENTS"), nil, 0)
		m.Context = context(span)
		return m
	}
	order := buildOrder(lateOrder()...)
	order.Context, order.Spans = context(1), []trace.SpanID{{2}}
	passedOn, named := publish(time.Second, "worker-2", 1), publish(-time.Hour, "early clock", 2)
	sibling, unnamed := publish(ms, "shop", 1), publish(2*time.Second, "worker-2", 3)
	roots := Join([]*Message{unnamed, passedOn, sibling, named, order})
	if !slices.Equal(roots, []*Message{order, sibling, unnamed}) || !slices.Equal(order.Effects, []*Message{named, passedOn}) {
		t.Errorf("%d roots, and the order has %d effects", len(roots), len(order.Effects))
	}
	named.Spans = []trace.SpanID{{1}}
	if roots := Join([]*Message{order, named}); len(roots) != 1 {
		t.Errorf("a circle has %d roots", len(roots))
	}
}

// Microseconds and minutes each have a fair share of one axis. [D-44]
func TestAxis(t *testing.T) {
	times := []time.Duration{40 * time.Microsecond, 5 * ms, 2 * time.Second, 4 * time.Minute}
	a, before := NewAxis(times...), 0.0
	for _, at := range times {
		if x := a.Position(at); x-before < 0.1 || x > 1 {
			t.Errorf("%v is at %.2f, after %.2f", at, x, before)
		}
		before = a.Position(at)
	}
	a = NewAxis(9 * ms)
	if len(a.Sections) != 1 || len(a.Ticks) != maxTicks {
		t.Errorf("one time gives %+v", a)
	}
}

func TestChartLimits(t *testing.T) {
	events := []trace.Life{storedEvent()}
	for n := range uint64(30) {
		at := time.Duration(n+1) * ms
		events = append(events, event(trace.LifeDeliver, at, "again", n+1, "w"), event(trace.LifeNak, at, "again", n+1, "w"))
	}
	for i := range 150 {
		events = append(events, event(trace.LifeDeliver, ms, fmt.Sprint(i), 1, "w"), event(trace.LifeAck, 2*ms, fmt.Sprint(i), 1, "w"))
	}
	rows := NewChart([]*Message{buildOrder(events...)}).Rows
	if len(rows) != 1+MaxAttempts+2+(MaxConsumers-1)+1 || rows[2].End != "20 attempts not shown" || rows[len(rows)-1].Before != "51 more consumers" {
		t.Errorf("%d rows, the last is %+v", len(rows), rows[len(rows)-1])
	}
}

// Any client may publish events to a trace destination.
func FuzzBuild(f *testing.F) {
	seed, err := json.Marshal(lateOrder())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Add([]byte(`[{"type":"mirror","stream":"B","ts":"9999-01-01T00:00:00Z"},{"type":"ack","stream":"B","consumer":"\u001b[2J"},` +
		`{"type":"copy"},{"type":"end"}]`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var events []trace.Life
		if json.Unmarshal(text, &events) != nil {
			return
		}
		var b strings.Builder
		if err := WriteText(&b, []*Message{buildOrder(events...)}, ""); err != nil || strings.Contains(b.String(), "\x1b") {
			t.Errorf("%v: %q", err, b.String())
		}
		if err := WriteText(io.Discard, []*Message{Build(nil, events, 0)}, ""); err != nil {
			t.Error(err)
		}
	})
}

func TestAckWaitIsNotTheTimeOfTheClient(t *testing.T) {
	for acked, want := range map[uint64]string{1: "client `anna` had it for 2s.", 2: "client `anna` timed out after 1.5s."} {
		m := buildOrder(storedEvent("a"), event(trace.LifeDeliver, ms, "a", 1, "anna"), event(trace.LifeTimeout, 1501*ms, "a", 1, ""),
			event(trace.LifeRedeliver, 1501*ms, "a", 2, "bert"), event(trace.LifeAck, 2001*ms, "a", acked, ""))
		if got := m.Headline().Slowest.String(); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want the end %q", got, want)
		}
	}
}

// The delay of a NAK must not read as the time that the attempt took.
func TestRefusalWithDelay(t *testing.T) {
	nak := with(event(trace.LifeNak, 2*ms, "a", 1, ""), func(e *trace.Life) { e.Delay = 500 * ms })
	m := buildOrder(storedEvent("a"), event(trace.LifeDeliver, ms, "a", 1, ""), nak)
	if row := NewChart([]*Message{m}).Rows[1]; row.End != "NAK, asking to wait 500ms" || row.Took != "1ms" {
		t.Errorf("got %+v", row)
	}
}
