package sandbox_test

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/sandbox"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// [B-6]
func TestDropDelivery(t *testing.T) {
	c := startCluster(t, 3)
	nc := c.connect(0, "app", nats.NoEcho())
	subscribe(t, nc, "a")
	unlucky, other := subscribe(t, c.connect(1, "unlucky"), "a"), subscribe(t, c.connect(1, "other"), "a")
	c.inject(sandbox.Fault{Subject: "a", Action: sandbox.DropDelivery, Client: "app"})
	c.inject(sandbox.Fault{Subject: "a", Action: sandbox.DropDelivery, Client: "unlucky", Count: 2})
	publish(t, nc, "a", "123")
	expect(t, "received by the one", receive(t, unlucky, 1), "3")
	expect(t, "received by the other", receive(t, other, 3), "123")
	expect(t, "hits without echo", c.Faults.List()[0].Hits, 0)
	m := c.recorded("a", 3)[0]
	expect(t, "recorded fault", m.Fault, sandbox.DropDelivery)
	expect(t, "recorded deliveries", len(m.Deliveries), 1)
	expectContains(t, m.Drops, "injected_fault")
}

// The message is lost on its way to the chosen member, so no other member gets it, and the requester notices nothing.
func TestDropDeliveryToQueueGroup(t *testing.T) {
	c := startCluster(t, 1)
	nc, got := c.connect(0, "app"), make(chan *nats.Msg, 10)
	for range 2 {
		testutil.Must(nc.ChanQueueSubscribe("a", "q", got))
	}
	inbox := subscribe(t, nc, "inbox")
	c.inject(sandbox.Fault{Subject: "a", Action: sandbox.DropDelivery, Count: 1})
	check(t, nc.PublishRequest("a", "inbox", []byte("1")))
	publish(t, nc, "a", "2")
	expect(t, "first message", string((<-got).Data), "2")
	responses, _, _ := inbox.Pending()
	expect(t, "responses", responses, 0)
	expectContains(t, c.recorded("a", 2)[0].Drops, "injected_fault")
}

func TestDelayDelivery(t *testing.T) {
	c := startCluster(t, 1)
	nc := c.connect(0, "app")
	slow, other := subscribe(t, c.connect(0, "slow"), "a"), subscribe(t, nc, "a")
	c.inject(sandbox.Fault{Subject: "a", Action: sandbox.DelayDelivery, Client: "slow", Delay: time.Hour, Count: 1})
	c.inject(sandbox.Fault{Subject: "a", Action: sandbox.DelayDelivery, Client: "slow", Delay: 50 * time.Millisecond})
	began := time.Now()
	publish(t, nc, "a", "0123")
	expect(t, "received late", receive(t, slow, 3), "123")
	expect(t, "waited for the delay", time.Since(began) >= 50*time.Millisecond, true)
	expect(t, "received by the other", receive(t, other, 4), "0123")
	expect(t, "hits", c.Faults.List()[1].Hits, 3)
	c.Reset() // discards the first delivery
	publish(t, nc, "a", "4")
	expect(t, "received after a reset", receive(t, slow, 1), "4")
}

func TestDelayDeliveryOfConsumer(t *testing.T) {
	c := startCluster(t, 3)
	c.addJob("")
	c.inject(sandbox.Fault{Subject: "s.*", Action: sandbox.DelayDelivery, Delay: time.Millisecond})
	got := make(chan *nats.Msg, 1)
	c.work(500, func(_ int32, m *nats.Msg) { got <- m })
	m := <-got
	expect(t, "subject", m.Subject, "s.job")
	check(t, m.AckSync(nats.AckWait(timeout)))
	expect(t, "hits", c.Faults.List()[0].Hits, 1)
}

func TestDeliveryFaultsOnMQTTSubscriber(t *testing.T) {
	c := startMQTT(t)
	d := c.connectDevice(t, harness.MQTTOptions{Version: 5, ID: "lamp"})
	d.subscribe("a")
	c.inject(sandbox.Fault{Subject: "a", Action: sandbox.DropDelivery, Client: "lamp", Count: 1})
	c.inject(sandbox.Fault{Subject: "a", Action: sandbox.DelayDelivery, Client: "lamp", Delay: time.Millisecond})
	publish(t, c.connect(0, "app"), "a", "12")
	expect(t, "first message", testutil.Must(d.Expect(harness.MQTTPublish)).Payload, "2")
}

// [B-6]
func TestDeliveryFaultsSpareStoredCopies(t *testing.T) {
	c := startMQTT(t)
	d, pub := c.connectDevice(t, harness.MQTTOptions{Version: 5, ID: "lamp", Resume: true}), c.connectDevice(t, harness.MQTTOptions{Version: 5, ID: "switch"})
	d.subscribe("a")
	c.inject(sandbox.Fault{Subject: "a", Action: sandbox.DropDelivery, Client: "lamp"})
	for qos := range byte(3) {
		pub.send("a", qos, uint16(qos))
		pub.awaitAck(qos, uint16(qos), 0)
	}
	d.expectMessages("12")
	expect(t, "hits", c.Faults.List()[0].Hits, 1)
}

// [B-6]
func TestDeliveryFaultsOnNoResponders(t *testing.T) {
	c := startCluster(t, 1)
	nc := c.connect(0, "app", nats.NoEcho())
	inbox := subscribe(t, nc, "inbox.*")
	c.inject(sandbox.Fault{Subject: "inbox.lost", Action: sandbox.DropDelivery})
	c.inject(sandbox.Fault{Subject: "inbox.held", Action: sandbox.DelayDelivery, Delay: time.Hour})
	c.inject(sandbox.Fault{Subject: "inbox.late", Action: sandbox.DelayDelivery, Delay: time.Millisecond})
	for _, reply := range []string{"inbox.lost", "inbox.held", "inbox.late"} {
		check(t, nc.PublishRequest("nobody", reply, nil))
	}
	_, err := inbox.NextMsg(timeout)
	expect(t, "response", err, nats.ErrNoResponders)
	check(t, nc.Flush())
	pending, _, _ := inbox.Pending()
	expect(t, "further responses", pending, 0)
	for _, f := range c.Faults.List() {
		expect(t, "hits on "+f.Subject, f.Hits, 1)
	}
}

// [B-5]
func TestRejectionIsAStatusWhereJSONIsAMessage(t *testing.T) {
	c := startCluster(t, 1)
	nc := c.connect(0, "app")
	for _, test := range []struct {
		subject string
		errCode int
		status  string
	}{
		{"$JS.API.CONSUMER.MSG.NEXT.S.C", 10008, "503"}, {"$JS.API.CONSUMER.MSG.NEXT.S.C", 10014, "409"},
		{"$JS.hub.API.CONSUMER.MSG.NEXT.S.C", 10003, "409"}, {"imported.DIRECT.GET.S", 10059, "500"},
		{"$JS.API.DIRECT.GET.S.s.a", 10037, "404"}, {"$JS.ACK.S.C.1.1.1.1.0", 10014, "503"},
		{"$JS.API.STREAM.MSG.GET.S", 10037, ""},
	} {
		c.inject(sandbox.Fault{Subject: ">", Action: sandbox.Reject, ErrCode: test.errCode, Count: 1})
		replies := make(chan *nats.Msg, 1) // a channel gets each status unchanged
		inbox := testutil.Must(nc.ChanSubscribe(nats.NewInbox(), replies))
		check(t, nc.PublishRequest(test.subject, inbox.Subject, nil))
		m := <-replies
		expect(t, "status for "+test.subject, m.Header.Get("Status"), test.status)
		expect(t, "JSON for "+test.subject, strings.HasPrefix(string(m.Data), `{"error":`), test.status == "")
		expect(t, "payload for "+test.subject, len(m.Data) > 0, test.status == "")
	}
}
