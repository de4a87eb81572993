package replica

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/jetstream/api"
)

// ackWait is the AckWait of the readers' consumers.
const ackWait = 2 * time.Second

// reader is a client of a consumer. It receives deliveries from all three servers, and sends its requests to the
// leader.
type reader struct {
	*trio
	name       string
	pulls      bool
	deliveries chan delivery
}

type delivery struct{ text, reply string }

// addReader makes a consumer on the first server, which leads.
func (x *trio) addReader(name string, pulls bool) *reader {
	x.t.Helper()
	r := &reader{trio: x, name: name, pulls: pulls, deliveries: make(chan delivery, 100)}
	for _, b := range x.brokers {
		_, err := b.account.AddHandler(name, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			if _, ok := acksubject.Parse(m.Reply); ok {
				r.deliveries <- delivery{string(m.Payload()), string(m.Reply)}
			}
			return true
		})
		if err != nil {
			x.t.Fatal(err)
		}
	}
	cfg := &api.ConsumerConfig{Durable: name, AckPolicy: api.AckExplicit, AckWait: ackWait, MaxDeliver: -1}
	if !pulls {
		cfg.DeliverSubject = name
	}
	s := x.brokers[0].stream
	if err := cfg.Prepare(&api.ConsumerEnv{Stream: s.Config()}, false); err != nil {
		x.t.Fatal(err)
	}
	var err error
	if gone := s.Call(func() { _, err = s.AddConsumer(name, cfg) }); gone != nil || err != nil {
		x.t.Fatal(gone, err)
	}
	return r
}

// send publishes a message on a server.
func (x *trio) send(server int, subject, reply, text string) {
	b := x.brokers[server]
	b.client.PublishWithIntent(core.IntentServer, b.account, []byte(subject), []byte(reply), nil, []byte(text))
	b.client.EndBatch()
}

// expect returns the next delivery, and fails the test unless its payload is text. For a pull consumer it first sends a
// pull request to the leader.
func (r *reader) expect(leader int, text string) delivery {
	r.t.Helper()
	if r.pulls {
		r.send(leader, api.Prefix+api.PullPrefix+"S."+r.name, r.name, `{"batch":1}`)
	}
	select {
	case d := <-r.deliveries:
		if d.text != text {
			r.t.Fatalf("consumer %s delivers %q, want %q", r.name, d.text, text)
		}
		return d
	case <-time.After(2 * ackWait):
		r.t.Fatalf("consumer %s has stopped: %q does not come", r.name, text)
		return delivery{}
	}
}

// The leader of a stream steps down a hundred times. Each time a pull and a push consumer have delivered two
// messages, and one of them is acknowledged. The next leader redelivers the other one without any new publish,
// and continues with new messages. [JC-40]
func TestConsumersGoOnThroughStepDowns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := startTrio(t)
		defer func() {
			for i := range x.nodes {
				x.stop(i)
			}
		}()
		<-time.After(10 * time.Second) // all replicas have joined
		readers := []*reader{x.addReader("PULL", true), x.addReader("PUSH", false)}
		for round := range 100 {
			leader, next := round%3, (round+1)%3
			done, open := fmt.Sprint("done ", round), fmt.Sprint("open ", round)
			x.publish(done)
			x.publish(open)
			for _, r := range readers {
				x.send(leader, r.expect(leader, done).reply, "", "+ACK")
				r.expect(leader, open)
			}
			synctest.Wait()
			if err := x.replicas[leader].TransferLeadership(fmt.Sprint("N", next)); err != nil {
				t.Fatal(err)
			}
			if !x.replicas[next].AwaitLeadership(time.Second) {
				t.Fatalf("N%d does not become leader in round %d", next, round)
			}
			for _, r := range readers {
				x.send(next, r.expect(next, open).reply, "", "+ACK")
			}
		}
	})
}
