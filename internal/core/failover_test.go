package core

import (
	"testing"

	"github.com/midge-nats/midge/internal/pubsub/sublist"
)

// panickingFailover tracks each message, and panics if it reaches nobody.
type panickingFailover struct {
	Failover
	ResponseObserver
	handoff Handoff
}

func (f *panickingFailover) Steer(p *Publisher, _ *Msg, _ *sublist.Result[*Subscription]) Steering {
	f.handoff = p.CurrentHandoff()
	return SteerTracked
}

func (*panickingFailover) Forget(*Msg) { panic("planted") }

// Otherwise none of the publisher's later handoffs would ever be done.
func TestPanicEndsTheHandoff(t *testing.T) {
	b, f := newBench(t), new(panickingFailover)
	client := b.join(KindClient, "")
	b.broker.SetFailover(f)
	client.Account().SetResponseObserver(f)
	err := client.Publisher().RunWithRecovery("a publish", "orders", func() { client.pubInBatch("orders", "reply", "") })
	if err == nil || f.handoff == (Handoff{}) || !f.handoff.IsDone() {
		t.Errorf("after %v, the handoff %v is not done", err, f.handoff)
	}
}
