package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// The client's server cannot tell whether the deliveries on a stalled route are late or lost, so it renews the pull
// without them. If they do arrive, the client gets them too. Dropping them could lose them for good. [JC-143]
func TestPullGetsTheDeliveriesOfAStalledRoute(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		leader, next := c.nodes[0], c.nodes[2]
		entry := c.nodes[1]
		leader.createQueue(object{"max_deliver": 1})
		publish := func(first, last int) {
			for i := first; i <= last; i++ {
				testutil.Must(ask(next.client, "s.a", strconv.Itoa(i)))
			}
		}
		pull := entry.newInbox().send(pullSubject, "5")
		pull.expectNothing()

		endStall := c.net.Stall(leader.ip, entry.ip)
		publish(1, 2)
		next.takeLead("S")
		publish(3, 20)
		pull.expectOnly(3, 7)
		endStall()
		pull.expectOnly(1, 2)

		// The surplus does not count against the next pull, not even when that is renewed.
		pull.send(pullSubject, "15").expectOnly(8, 20)
		next.kill()
		for _, body := range []string{"21", "22", "23"} {
			entry.newInbox().send("s.a", body).expect(`"seq":`+body, killLimit)
		}
		pull.expectOnly(21, 22)
	})
}

// Only the requester's server knows where the responses through an import go, so they end with that server. Until then
// the parts come in order and without a gap, and no status pretends that the response is complete. [C-28]
func TestStopEndsAResponseInPartsThroughAnImport(t *testing.T) {
	const accounts = `accounts {
		APP {users: [{user: app, password: x}], exports: [{service: parts, response_type: stream}]}
		OTHER {users: [{user: other, password: x}], imports: [{service: {account: APP, subject: parts}}]}
	}` + "\n"
	forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
		config := shortLameDuck + accounts + inCluster("C", 1, 2, 3)
		c := prepareForStops(newSystem(t, config, config, config))
		service := newInbox(t, c.nodes[2].connect(), "parts")
		caller := newInbox(t, c.nodes[0].connect(nats.UserInfo("other", "x")), nats.NewInbox()).send("parts", "first")
		request := service.expect("first", time.Second)
		var sent, got []string
		for i := range 200 {
			if i == 10 {
				go stop(c.nodes[0].server)
			}
			sent = append(sent, fmt.Sprint("part ", i))
			request.Respond([]byte(sent[i]))
			time.Sleep(20 * time.Millisecond)
		}
		c.nodes[0].server.WaitForShutdown()
		for range len(caller.msgs) {
			got = append(got, describe(<-caller.msgs))
		}
		if len(got) < 10 || len(got) > len(sent) || !slices.Equal(got, sent[:len(got)]) {
			t.Errorf("the caller gets %q", got)
		}

		caller.send("parts", "again")
		service.expect("again", time.Second).Respond([]byte("1"))
		caller.expectOnly(1, 1)
	})
}
