package core

import (
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/pubsub/sublist"
)

// listingFailover lists the payloads of the messages that it sees.
type listingFailover struct {
	Failover
	ResponseObserver
	seen []string
}

func (f *listingFailover) Observe(m *Msg) { f.seen = append(f.seen, string(m.Payload())) }

func (f *listingFailover) Steer(_ *Publisher, m *Msg, _ *sublist.Result[*Subscription]) Steering {
	f.Observe(m)
	return SteerOn
}

func TestFailoverSeesOnlyWhatMayConcernAStream(t *testing.T) {
	b := newBench(t)
	client := b.join(KindClient, "")
	route := b.join(KindRoute, "")
	b.join(KindClient, "").sub("orders 1")
	f := new(listingFailover)
	b.broker.SetFailover(f)
	defer b.broker.SetFailover(nil)
	client.Account().SetResponseObserver(f)

	client.pubInBatch("orders", "reply", "request")
	client.pub("orders", "ordinary")
	client.pub("other", "no subscriber")
	route.pub("orders", "possible response")
	client.Account().SetHoldsMessages(true)
	client.pub("orders", "behind held messages")

	want := []string{"request", "no subscriber", "possible response", "behind held messages"}
	if !slices.Equal(f.seen, want) {
		t.Errorf("the Failover has seen %q, want %q", f.seen, want)
	}
}
