package trace

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// A truncated trace message keeps the egresses to other servers, and counts the events and headers that it omits.
// [T-59]
func TestCutKeepsLinksAndCounts(t *testing.T) {
	r := record(t, Ingress{Kind: Route, Account: "A", Subject: "s"}, "Big: "+strings.Repeat("<", 50_000), "Small: 1", "Nats-Trace-Hop: 7")
	for i := range 1000 {
		r.Egress(Egress{Kind: Client, CID: uint64(i), Subscription: "s"})
	}
	r.Egress(Egress{Kind: Client, CID: 1000, Error: NotDeliveredNoEcho})
	r.JetStream("S")
	for _, kind := range []Kind{Route, Gateway, Leaf} {
		r.Egress(Egress{Kind: kind, Hop: r.NextHop()})
	}
	for limit := 2000; limit < 120_000; limit += 997 {
		text, ok := r.AppendCut(nil, &Server{Name: "S"}, 1, time.Now(), limit)
		m, err := Parse(text, "")
		if !ok || err != nil || len(text) > limit {
			t.Fatalf("limit %d: %d bytes, %v, %v", limit, len(text), ok, err)
		}
		var last []string
		for _, e := range m.Events[len(m.Events)-5:] {
			last = append(last, fmt.Sprint(e.Error, e.Stream, e.Hop))
		}
		if want := []string{NotDeliveredNoEcho, "S", "7.1", "7.2", "7.3"}; !slices.Equal(last, want) {
			t.Fatalf("limit %d: the last events are %q", limit, last)
		}
		if len(m.Events)+m.OmittedEvents != r.Events() || (m.OmittedEvents > 0 && len(text) < limit-300) {
			t.Fatalf("limit %d: %d events in %d bytes, %d omitted", limit, len(m.Events), len(text), m.OmittedEvents)
		}
		if m.Hop() != "7" || m.Hops != 3 || m.OmittedHeaders != 1 || len(m.Request.Header["Small"]) != 1 {
			t.Fatalf("limit %d: hop %q, %d hops, %d headers omitted", limit, m.Hop(), m.Hops, m.OmittedHeaders)
		}
	}
	if text, ok := r.AppendCut(nil, &Server{Name: "S"}, 1, time.Now(), 400); ok || len(text) > 0 {
		t.Errorf("cut to less than its links: %s", text)
	}
}
