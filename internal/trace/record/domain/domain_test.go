package domain_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/coretest"
	"github.com/midge-nats/midge/internal/testkit/tracetest"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/trace"
)

// Reports may overtake each other, come twice, and come from a server whose clock is wrong. [D-5] [D-7]
func TestOpaqueTraceWaitsForAllReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, start := tracetest.NewEntry(t), time.Now()
		b.Client.Receive("far", "", tracetest.TracedToOut, "")
		k := b.TakeMarks().Domain
		for range 2 {
			b.Report(k, report.Report{Hop: "1.1", Exits: []report.DomainExit{{Time: start.Add(time.Hour), Kind: trace.Leaf, Name: "L", Hop: "123456789"}}})
		}
		if len(b.Published) > 0 {
			t.Fatal("published before the first server has reported")
		}
		b.Report(k, report.Report{Hop: "1", Forwarded: []string{"1.1"}, Receivers: 5, FirstDelivery: start.Add(-time.Hour)})
		var m trace.Message
		b.TakePublished(&m)
		if time.Since(start) != 0 || !m.IsOpaque() || m.Hops != 1 || len(m.Events) != 3 || m.Events[1].Name != "hub" || m.Events[2].Name != "L" {
			t.Fatalf("after %v: %+v", time.Since(start), m)
		}
		if !m.Events[1].Time.Equal(start) || !m.Events[2].Time.Equal(start) || b.Reports.Domains.Bytes() != 0 {
			t.Errorf("%d bytes are left, events %+v", b.Reports.Domains.Bytes(), m.Events)
		}
	})
}

// [D-5]
func TestOpaqueTraceWithoutReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, start := tracetest.NewEntry(t), time.Now()
		b.Client.Receive("far", "", tracetest.TracedToOut, "")
		k := b.TakeMarks().Domain
		<-b.Published
		if time.Since(start) != time.Second {
			t.Errorf("published after %v", time.Since(start))
		}
		b.Report(k, report.Report{Hop: "1"})
		if len(b.Published) > 0 {
			t.Error("a late report caused a second trace message")
		}
		b.Reports.Domains.MaxBytes = 0
		b.Client.Receive("far", "", tracetest.TracedToOut, "")
		k = b.TakeMarks().Domain
		if k.View != trace.ViewOpaque || k.Inbox != "" || len(b.Published) != 1 {
			t.Errorf("with a full table: mark %+v, %d trace messages", k, len(b.Published))
		}
	})
}

// Only a server of the domain can say that a view is full. [D-4]
func TestForgedDomainMarks(t *testing.T) {
	b, full := tracetest.NewEntry(t), coretest.Envelope([]byte(mark.Set{Domain: new(mark.Trace)}.Encode()))
	leaf := b.Join(core.KindLeafHub, "A")
	leaf.SetPeerIsMidge(true)
	leaf.SetTracePeer(core.TracePeer{Domain: "hub", Watches: true})
	for c, opaque := range map[*coretest.Conn]bool{leaf: true, b.Route: false} {
		var m trace.Message
		c.Receive("near", "", tracetest.TracedToOut, "", full)
		b.TakePublished(&m)
		if m.IsOpaque() != opaque {
			t.Errorf("from a %v: %+v", c.Kind(), m.Server)
		}
	}
	b.Route.Receive("near", "", tracetest.TracedToOut, "")
	if len(b.Published) > 0 {
		t.Error("a message from inside without a mark was traced")
	}
	if err := b.Route.AddInterest(b.Client.Account(), []byte("far"), full, nil, []byte("q"), 1); err != nil {
		t.Fatal(err)
	}
	b.Client.Receive("far", "", tracetest.TracedToOut, "")
	if k := b.TakeMarks().Domain; k.View != trace.ViewOpaque {
		t.Errorf("a queue group's name set the view to %v", k.View)
	}
}
