package core

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/internal/flows"
)

// Idle clients and subscriptions have no meter and no flow.
func TestIdleClientHasNoMeter(t *testing.T) {
	b := newBench(t)
	b.broker.CountFlows(true)
	c := b.join(KindClient, "A")
	c.sub("idle 1")
	var samples []flows.Sample
	b.broker.TakeFlows(func(taken []flows.Sample) { samples = append(samples, taken...) })
	if len(samples) > 0 || c.meter != nil {
		t.Errorf("got %v and the meter %v", samples, c.meter)
	}
}

// BenchmarkTakeFlowsOfIdleClients times one step with 10,000 clients and a million subscriptions.
func BenchmarkTakeFlowsOfIdleClients(b *testing.B) {
	w := newBench(b)
	w.broker.CountFlows(true)
	for client := range 10_000 {
		c := w.join(KindClient, "A")
		for sid := range 100 {
			c.sub(fmt.Sprintf("device.%d.%d %[2]d", client, sid))
		}
	}
	b.ReportAllocs()
	for b.Loop() {
		w.broker.TakeFlows(func([]flows.Sample) {})
	}
}
