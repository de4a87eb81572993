package simulation

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// newSpokeOfTrio starts a cluster whose third server leads the stream S, and a fourth server as a leafnode that knows
// all three.
func newSpokeOfTrio(t *testing.T) (c *cluster, hub, spoke *node) {
	const sharesAPI = `default_js_domain {APP: ""}` + "\n"
	inHub := withJetStream + withAccounts("enabled") + inCluster("C", 1, 2, 3) + asHub + sharesAPI
	remote := "leafnodes {remotes: [{account: APP, no_randomize: true, urls: " + urls("app:x@", 7422, []int{1, 2, 3}) + "}]}\n"
	c = newSystem(t, inHub, inHub, inHub, "accounts {APP {users: [{user: app, password: x}]}}\n"+remote+sharesAPI)
	c.nodes[2].createQueue(object{})
	time.Sleep(5 * time.Second)
	return c, c.nodes[3].findHub(), c.nodes[3]
}

func (n *node) findHub() *node {
	for _, nc := range n.net.Conns() {
		for _, other := range n.nodes {
			if nc.RemoteAddr().String() == other.ip+":7422" {
				return other
			}
		}
	}
	n.t.Fatal("the spoke has no hub")
	return nil
}

// [L-40]
func TestRequestsUnderWayToAKilledHub(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, hub, spoke := newSpokeOfTrio(t)
		serve(hub.client, "echo", "", 0)
		spoke.newInbox().send("echo", "core").expect("core", time.Second)
		first := spoke.newInbox().send("s.a", "first")
		first.expect(`"seq":1`, time.Second)
		delivery := spoke.newInbox().send(pullSubject, "1").expect("first", time.Second)
		var publish, info, ack, get, pull, core *inbox
		hub.killDuring(func() {
			publish, info = spoke.newInbox().send("s.b", "lost"), spoke.newInbox().send("$JS.API.STREAM.INFO.S", "")
			ack, get = spoke.newInbox().send(delivery.Reply, "+ACK"), spoke.newInbox().send("$JS.API.DIRECT.GET.S", `{"seq":1}`)
			pull, core = spoke.newInbox().send(pullSubject, "10"), spoke.newInbox().send("echo", "")
		})
		publish.expect("may or may not have taken effect", time.Second)
		info.expect(`"err_code":10008`, time.Second)
		ack.expect("503", time.Second)
		get.expect("503", time.Second)
		// The spoke has no hub yet, but does not say "no responders".
		during := spoke.newInbox().send("s.c", "second")
		during.expect(`"seq":2`, killLimit)
		pull.expect("second", killLimit)
		for _, b := range []*inbox{first, publish, info, pull, core} {
			b.expectNothing()
		}
		for _, n := range c.nodes[:3] {
			if n != hub {
				n.expectStored("first", "second")
			}
		}
	})
}

// Requests that nobody answers fill the table, and give way to later ones. [L-40]
func TestUnansweredRequestsGiveWay(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		_, hub, spoke := newSpokeOfTrio(t)
		if _, err := hub.client.Subscribe("silent", func(*nats.Msg) {}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		for i := range 5000 {
			spoke.client.PublishRequest("silent", fmt.Sprint("reply.", i), nil)
		}
		var info *inbox
		hub.killDuring(func() { info = spoke.newInbox().send("$JS.API.STREAM.INFO.S", "") })
		info.expect(`"err_code":10008`, time.Second)
	})
}
