package core

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/tracereport"
	"github.com/midge-nats/midge/internal/pubsub/watch"
	"github.com/midge-nats/midge/trace"
)

// entryBench is the entry server of an opaque domain, with a client and a route that subscribes to "far".
type entryBench struct {
	*bench
	client, route *benchConn
	published     chan []byte // trace messages and results of watches
}

func newEntryBench(t *testing.T) *entryBench {
	b := &entryBench{bench: newBench(t), published: make(chan []byte, 100)}
	b.broker.SetTraceServerInfo(&trace.Server{Name: "ENTRY", ID: "NID"})
	b.broker.SetTracePolicy(TracePolicy{Domain: "hub", View: trace.ViewOpaque})
	system := b.broker.Account("SYS")
	system.MarkSystem()
	if _, err := b.broker.SubscribeToTraceReports(system); err != nil {
		t.Fatal(err)
	}
	for _, acc := range []*Account{system, b.broker.Account("A")} {
		if _, err := acc.AddHandler("out", "", func(_ *Publisher, _ *Subscription, m *Msg) bool {
			b.published <- bytes.Clone(m.Payload())
			return true
		}); err != nil {
			t.Fatal(err)
		}
	}
	b.client, b.route = b.join(KindClient, "A"), b.addRouteWithInterest("A", "far", true)
	b.route.SetTracePeer(TracePeer{Domain: "hub", Watches: true})
	b.route.SetPeerEnvelopeSupport(true)
	return b
}

const tracedToOut = "NATS/1.0\r\nNats-Trace-Dest: out\r\n\r\n"

// receive handles a message as the connection's read loop would.
func (m *benchConn) receive(subj, header string, queues ...[]byte) {
	p := m.Publisher()
	msg := p.PushFrame()
	msg.Account, msg.Subject, msg.Queues = m.Account(), []byte(subj), queues
	msg.SetContent([]byte(header), nil)
	if m.RecordIfWatched(msg); m.StartTrace(msg, TraceOptions{}) {
		p.Publish(msg)
	}
	p.PopFrame()
	p.EndBatch()
}

// takeMark returns the mark of the message that the route was sent.
func (b *entryBench) takeMark(tag byte) (traceMark, bool) {
	b.awaitWrites()
	e := b.route.readEnvelope(bytes.Fields(b.route.sock.take()))
	if k := map[byte]*traceMark{tagDomain: e.domain, tagWatch: e.watch}[tag]; k != nil {
		return *k, true
	}
	return traceMark{}, false
}

func (b *entryBench) report(k traceMark, r tracereport.Report) {
	r.ID = k.id
	p := b.broker.NewPublisher(KindSystem)
	(&traceReporter{Report: r, inbox: k.inbox}).sendReport(p)
	p.EndBatch()
}

func (b *entryBench) takePublished(v any) {
	b.t.Helper()
	if err := json.Unmarshal(<-b.published, v); err != nil {
		b.t.Fatal(err)
	}
}

// Reports may overtake each other, come twice, and come from a server whose clock is wrong. [D-5] [D-7]
func TestOpaqueTraceWaitsForAllReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, start := newEntryBench(t), time.Now()
		b.client.receive("far", tracedToOut)
		k, _ := b.takeMark(tagDomain)
		for range 2 {
			b.report(k, tracereport.Report{Hop: "1.1", Exits: []tracereport.DomainExit{{Time: start.Add(time.Hour), Kind: trace.Leaf, Name: "L", Hop: "123456789"}}})
		}
		if len(b.published) > 0 {
			t.Fatal("published before the first server has reported")
		}
		b.report(k, tracereport.Report{Hop: "1", Forwarded: []string{"1.1"}, Receivers: 5, FirstDelivery: start.Add(-time.Hour)})
		var m trace.Message
		b.takePublished(&m)
		if time.Since(start) != 0 || !m.IsOpaque() || m.Hops != 1 || len(m.Events) != 3 || m.Events[1].Name != "hub" || m.Events[2].Name != "L" {
			t.Fatalf("after %v: %+v", time.Since(start), m)
		}
		if !m.Events[1].Time.Equal(start) || !m.Events[2].Time.Equal(start) || b.broker.domainReports.bytes != 0 {
			t.Errorf("%d bytes are left, events %+v", b.broker.domainReports.bytes, m.Events)
		}
	})
}

// [D-5]
func TestOpaqueTraceWithoutReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, start := newEntryBench(t), time.Now()
		b.client.receive("far", tracedToOut)
		k, _ := b.takeMark(tagDomain)
		if <-b.published; time.Since(start) != time.Second {
			t.Errorf("published after %v", time.Since(start))
		}
		if b.report(k, tracereport.Report{Hop: "1"}); len(b.published) > 0 {
			t.Error("a late report caused a second trace message")
		}
		b.broker.domainReports.maxBytes = 0
		b.client.receive("far", tracedToOut)
		if k, _ = b.takeMark(tagDomain); k.view != trace.ViewOpaque || k.inbox != "" || len(b.published) != 1 {
			t.Errorf("with a full table: mark %+v, %d trace messages", k, len(b.published))
		}
	})
}

// Only a server of the domain can say that a view is full. [D-4]
func TestForgedDomainMarks(t *testing.T) {
	b, full := newEntryBench(t), (&envelope{traceMarks: traceMarks{domain: new(traceMark)}}).appendName(nil)
	leaf := b.join(KindLeafHub, "A")
	leaf.SetPeerEnvelopeSupport(true)
	leaf.SetTracePeer(TracePeer{Domain: "hub", Watches: true})
	for c, opaque := range map[*benchConn]bool{leaf: true, b.route: false} {
		var m trace.Message
		c.receive("near", tracedToOut, full)
		if b.takePublished(&m); m.IsOpaque() != opaque {
			t.Errorf("from a %v: %+v", c.Kind(), m.Server)
		}
	}
	if b.route.receive("near", tracedToOut); len(b.published) > 0 {
		t.Error("a message from inside without a mark was traced")
	}
	if err := b.route.AddInterest(b.client.Account(), []byte("far"), full, nil, []byte("q"), 1); err != nil {
		t.Fatal(err)
	}
	b.client.receive("far", tracedToOut)
	if k, _ := b.takeMark(tagDomain); k.view != trace.ViewOpaque {
		t.Errorf("a queue group's name set the view to %v", k.view)
	}
}

// A message whose report is missing may have been slow, so a watch for slow messages keeps it. [D-23]
func TestSlowerKeepsUnreportedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newEntryBench(t)
		b.broker.StartWatch(WatchConfig{Spec: watch.Spec{Account: "A", Subject: "*", Rate: 1, Slower: watch.ReportTimeout / 2}, Dest: "out"})
		b.client.receive("far", "")
		var r watch.Result
		if b.takePublished(&r); r.Missing != 1 {
			t.Errorf("%d reports are missing, want 1", r.Missing)
		}
	})
}

// What a filter discards does not count against the rate, even if only another server knows the outcome. [D-23]
func TestWatchFiltersBeforeItCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newEntryBench(t)
		w := b.broker.StartWatch(WatchConfig{Spec: watch.Spec{Account: "A", Subject: "*", Rate: 1, Failed: true}, Dest: "out"})
		for range 5 {
			b.client.receive("far", "")
			k, _ := b.takeMark(tagWatch)
			b.report(k, tracereport.Report{Hop: k.hop, Receivers: 1})
		}
		b.client.receive("far", "") // never reported
		b.client.receive("nobody", "")
		b.client.receive("nobody", "")
		var lost, missing watch.Result
		b.takePublished(&lost)
		b.takePublished(&missing)
		if !slices.Equal(lost.Drops, []string{"no_interest"}) || missing.Missing != 1 || missing.Duration != 0 {
			t.Errorf("results %+v and %+v", lost, missing)
		}
		if got := w.Stats(); got != (watch.Stats{Reported: 2, Filtered: 5, Skipped: 1}) {
			t.Errorf("%+v", got)
		}
	})
}

// A message whose control line has no space for the mark is sent all the same. [D-21]
func TestWatchNeverOverflowsAControlLine(t *testing.T) {
	b := newEntryBench(t)
	b.broker.StartWatch(WatchConfig{Spec: watch.Spec{Account: "A", Subject: ">", Rate: 1}, Dest: "out"})
	b.route.peerLimits.lineBytes.Store(40)
	b.client.receive("far", "")
	b.awaitWrites()
	if sent, result := b.route.sock.take(), <-b.published; string(sent) != "RMSG A far 0\r\n\r\n" || !bytes.Contains(result, []byte(trace.DeliveredWatchLimit)) {
		t.Errorf("sent %q, result %s", sent, result)
	}
}

// The quick check never rules out a subject that matches, also where * and > are ordinary characters.
func TestWatchMayMatch(t *testing.T) {
	for pattern, subj := range map[string]string{
		">": "a", "*": "a", "a": "a", "*.new": "a.new", "a.*.c": "a.b.c", "*.b.>": "a.b.c", "a*b.*": "a*b.c", "*.a>b": "x.a>b",
		"ab.cd.>": "ab.cd.e", "*.*.c": "a.b.c", "a.*.c.*": "a.bb.c.d", "a*b.c.>": "a*b.c.d",
	} {
		b := newBench(t).broker
		w := b.StartWatch(WatchConfig{Spec: watch.Spec{Account: "LATER", Subject: pattern}})
		if !b.Account("LATER").MayBeWatched([]byte(subj)) {
			t.Errorf("%s alone rules out %s", pattern, subj)
		}
		b.StartWatch(WatchConfig{Spec: watch.Spec{Account: "LATER", Subject: "*.z.z"}})
		if acc, s := b.Account("LATER"), []byte(subj); !acc.MayBeWatched(s) || !w.mayMatch(s) || (w.infix != "" && !w.mayHaveInfix(s)) {
			t.Errorf("%s rules out %s", pattern, subj)
		}
	}
}

// A subject that is cached as unwatched is compared again when another watch starts. [D-25]
func TestNewWatchSeesCachedSubject(t *testing.T) {
	b := newEntryBench(t)
	b.broker.StartWatch(WatchConfig{Spec: watch.Spec{Account: "A", Subject: "*.eu.>"}})
	b.client.receive("stock.us.1", "")
	w := b.broker.StartWatch(WatchConfig{Spec: watch.Spec{Account: "A", Subject: "*.us.>"}, Dest: "nobody"})
	b.client.receive("stock.us.1", "")
	if s := w.Stats(); s.Skipped != 1 {
		t.Errorf("%+v, want 1 match", s)
	}
}

// Publish does not reuse the subscriptions that RecordIfWatched looked up if the subject has been mapped since. [D-21]
func TestWatchKeepsReceiversOfMappedSubject(t *testing.T) {
	b := newEntryBench(t)
	b.broker.StartWatch(WatchConfig{Spec: watch.Spec{Account: "A", Subject: "*.eu.>"}})
	p := b.client.Publisher()
	m := p.PushFrame()
	m.Account, m.Subject = b.client.Account(), []byte("old")
	m.SetContent(nil, nil)
	b.client.RecordIfWatched(m)
	if m.Subject = []byte("out"); !p.Publish(m) {
		t.Error("the message did not reach the subscriber of its new subject")
	}
	p.PopFrame()
	p.EndBatch()
}
