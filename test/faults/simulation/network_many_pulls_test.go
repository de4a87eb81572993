package simulation

import (
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// manyPulls is a client's pulls for one message each, with an inbox each.
type manyPulls struct {
	inboxes []string
	msgs    chan *nats.Msg
}

func openManyPulls(nc *nats.Conn, n int) *manyPulls {
	p := &manyPulls{msgs: make(chan *nats.Msg, 2*n)}
	for i := range n {
		p.inboxes = append(p.inboxes, "in."+strconv.Itoa(i))
	}
	p.subscribe(nc)
	for _, inbox := range p.inboxes {
		nc.PublishRequest(pullSubject, inbox, []byte("1"))
	}
	time.Sleep(time.Second)
	return p
}

func (p *manyPulls) subscribe(nc *nats.Conn) {
	for _, inbox := range p.inboxes {
		testutil.Must(nc.ChanSubscribe(inbox, p.msgs))
	}
}

// expectOneMessageEach publishes more messages than there are pulls.
func (p *manyPulls) expectOneMessageEach(t *testing.T, publisher *nats.Conn) {
	t.Helper()
	for range len(p.inboxes) + 10 {
		publisher.Publish("S", []byte("job"))
	}
	time.Sleep(5 * time.Second)
	numMessages, statuses := 0, make(map[string]int)
	for range len(p.msgs) {
		if m := <-p.msgs; len(m.Data) > 0 {
			numMessages++
		} else {
			statuses[m.Header.Get("Status")+" "+m.Header.Get("Description")]++
		}
	}
	if numMessages != len(p.inboxes) || len(statuses) > 0 {
		t.Errorf("%d pulls get %d messages and the statuses %v", len(p.inboxes), numMessages, statuses)
	}
}

// The link to the leader is so slow that taking all pulls back lasts longer than the timeout for one. [JC-161]
func TestManyPullsStayOpenThroughAStop(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t, withJetStream)
		c.nodes[2].createPulled(true, object{})
		leaving := c.nodes[0]
		pulls := openManyPulls(leaving.connect(), 500)
		leaving.net.Limit(leaving.ip, c.nodes[2].ip, simnet.Shape{BytesPerSecond: 40_000})
		leaving.server.DrainAndShutdown()
		pulls.expectOneMessageEach(t, c.nodes[2].client)
	})
}

// The link to the client's next server is so slow that the pulls are still on it when the stop could end. [JC-161]
func TestStopWaitsUntilManyPullsHaveArrived(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t, withJetStream)
		c.nodes[2].createPulled(true, object{"max_waiting": 2000, "max_ack_pending": -1})
		leaving := c.nodes[0]
		pulls := openManyPulls(leaving.connect(), 2000)
		leaving.net.Limit(leaving.ip, c.nodes[1].ip, simnet.Shape{BytesPerSecond: 300_000})
		leaving.server.DrainAndShutdown()
		leaving.net.Freeze(leaving.ip) // what is under way is lost, as after a reset
		time.Sleep(time.Second)
		pulls.expectOneMessageEach(t, c.nodes[2].client)
	})
}

// The client is seen on its next server long before it has subscribed to the inboxes of its pulls. [JC-161]
func TestManyPullsWaitForASlowSubscriber(t *testing.T) {
	const numPulls = 4200 // more than a stream keeps in any case
	inBubble(t, func(t *testing.T) {
		c := newTrio(t, withJetStream)
		c.nodes[2].createPulled(true, object{"max_waiting": numPulls, "max_ack_pending": -1})
		isGone := make(chan struct{}, 2)
		old := c.nodes[0].connect(nats.NoReconnect(), nats.DisconnectErrHandler(func(*nats.Conn, error) { isGone <- struct{}{} }))
		testutil.Must(old.SubscribeSync("responses.*"))
		pulls := openManyPulls(old, numPulls)
		go c.nodes[0].server.DrainAndShutdown()
		<-isGone
		next := c.nodes[1].connect()
		testutil.Must(next.SubscribeSync("responses.*"))
		c.nodes[0].server.WaitForShutdown()
		pulls.subscribe(next)
		time.Sleep(time.Second)
		pulls.expectOneMessageEach(t, c.nodes[2].client)
	})
}
