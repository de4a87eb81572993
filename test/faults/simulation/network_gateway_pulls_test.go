package simulation

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// A client in another cluster closes its connection while it waits for messages. Its successor gets them all. [J-40]
func TestRestartBehindGateway(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		common := "jetstream {max_mem: 1GB, max_file: 1GB, domain: hub}\n" + withAccounts("enabled")
		a := common + inCluster("A", 1, 2, 3) + withGateway("A", "B", 4)
		c := newSystem(t, a, a, a, common+inCluster("B", 4)+asHub+withGateway("B", "A", 1, 2, 3),
			"accounts {APP {users: [{user: app, password: x}]}}\n"+asLeafOf(4))
		time.Sleep(5 * time.Second) // for the links
		for _, leader := range c.nodes[:3] {
			stream := leader.name
			leader.createStream(stream, object{})
			for _, far := range c.nodes[3:] {
				for _, style := range []string{"consume", "fetch", "push"} {
					for _, lifetime := range []time.Duration{100 * time.Millisecond, 3 * time.Second} {
						name := fmt.Sprintf("%s-%s-%v", far.name, style, lifetime)
						config := object{"durable_name": name, "ack_policy": "explicit", "deliver_policy": "new"}
						if style == "push" {
							config["deliver_subject"] = stream + "." + name
						}
						leader.callAPI("CONSUMER.CREATE."+stream+"."+name, object{"stream_name": stream, "config": config})
						time.Sleep(time.Second)
						old, next := far.connect(), far.connect()
						start, restart := prepareReceiver(t, old, stream, name, style), prepareReceiver(t, next, stream, name, style)
						start()
						time.Sleep(lifetime)
						old.Close()
						time.Sleep(100 * time.Millisecond)
						before := next.Stats().InMsgs
						restart()
						time.Sleep(100 * time.Millisecond)
						leader.publish(stream, 10, 1)
						time.Sleep(100 * time.Millisecond)
						if got := next.Stats().InMsgs - before; got != 10 {
							t.Errorf("%s, led by %s: got %d of 10 messages", name, leader.name, got)
						}
						next.Close()
					}
				}
			}
		}
	})
}

// prepareReceiver looks up a consumer, and returns a function that starts to receive its messages.
func prepareReceiver(t *testing.T, nc *nats.Conn, stream, name, style string) (start func()) {
	if style == "push" {
		return func() { testutil.Must(nc.SubscribeSync(stream + "." + name)) }
	}
	c := testutil.Must(testutil.Must(jetstream.NewWithDomain(nc, "hub")).Consumer(t.Context(), stream, name))
	if style == "fetch" {
		return func() { testutil.Must(c.Fetch(100)) }
	}
	return func() { t.Cleanup(testutil.Must(c.Consume(func(jetstream.Msg) {})).Stop) }
}

// A pull overtakes the interest in its inbox, which reaches the leader on another link. [J-40] [G-26]
func TestPullAheadOfGatewayInterest(t *testing.T) {
	const pull = "$JS.API.CONSUMER.MSG.NEXT.S.C"
	inBubble(t, func(t *testing.T) {
		a := withJetStream + withAccounts("enabled") + inCluster("A", 1, 2, 3) + withGateway("A", "B", 4)
		c := newSystem(t, a, a, a, withAccounts("enabled")+withGateway("B", "A", 1, 2, 3))
		time.Sleep(5 * time.Second) // for the links
		far, leader := c.nodes[3], c.nodes[0]
		probe := leader.subscribe("probe")
		release := c.net.Stall(far.ip, leader.ip)
		far.newInbox().send("probe", "")
		if _, err := probe.NextMsg(100 * time.Millisecond); err != nil {
			leader = c.nodes[1] // the far server's messages must enter the cluster elsewhere
		}
		release()
		leader.createQueue(object{})
		expectDelivery := func(b *inbox, text string) {
			t.Helper()
			testutil.Must(ask(leader.client, "s.a", text))
			b.expect(text, 100*time.Millisecond)
		}

		release = c.net.Stall(far.ip, leader.ip)
		b := far.newInbox().send(pull, "2")
		time.Sleep(time.Second)
		expectDelivery(b, "before the interest")
		release()
		time.Sleep(3 * time.Second)
		expectDelivery(b, "after the interest")

		release = c.net.Stall(far.ip, leader.ip)
		b = newInbox(t, far.connect(), nats.NewInbox()).send(pull, "1")
		time.Sleep(50 * time.Millisecond)
		release()
		time.Sleep(50 * time.Millisecond)
		b.client.Close()
		expectDelivery(far.newInbox().send(pull, "1"), "the interest came and went")

		release = c.net.Stall(far.ip, leader.ip)
		b = far.newInbox().send(pull, "1")
		time.Sleep(2500 * time.Millisecond)
		release()
		time.Sleep(time.Second)
		expectDelivery(b, "the interest came late")
	})
}

// A pull from another cluster waits through a step-down, also if it has come through an import. The new leader notices
// when the client leaves. [J-40] [JC-122]
func TestGatewayPullAfterStepDown(t *testing.T) {
	const pull = "$JS.API.CONSUMER.MSG.NEXT.S.C"
	const accounts = `system_account: SYS
		accounts {
			APP {jetstream: enabled, users: [{user: app, password: x}], exports: [{service: "` + pull + `", response: stream}]}
			OTHER {users: [{user: other, password: x}], imports: [{service: {account: APP, subject: "` + pull + `"}, to: next}]}
			SYS {}
		}` + "\n"
	inBubble(t, func(t *testing.T) {
		a := withJetStream + accounts + inCluster("A", 1, 2, 3) + withGateway("A", "B", 4)
		c := newSystem(t, a, a, a, accounts+withGateway("B", "A", 1, 2, 3))
		time.Sleep(5 * time.Second) // for the links
		far, near := c.nodes[3], c.nodes[0]
		near.createQueue(object{})
		imported := newInbox(t, far.connect(nats.UserInfo("other", "x")), nats.NewInbox()).send("next", "1")
		leaving := newInbox(t, far.connect(), nats.NewInbox()).send(pull, "1")
		staying := far.newInbox().send(pull, "1")
		c.nodes[1].takeLead("S")
		time.Sleep(3 * time.Second)
		leaving.client.Close()
		time.Sleep(100 * time.Millisecond)
		for _, b := range []*inbox{imported, staying} {
			testutil.Must(ask(near.client, "s.a", "job"))
			b.expect("job", 100*time.Millisecond)
		}
	})
}
