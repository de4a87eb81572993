package leafnode

import (
	"net"
	"testing"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// A hub closes all its leafnodes at once. Withdrawing the interest of each from all others would take quadratic time.
func TestClosedLeafnodeIsNotToldOfInterest(t *testing.T) {
	var goroutines group.Group
	broker := core.New(&goroutines, new(testutil.Log))
	defer goroutines.Wait()
	defer broker.CloseAll(protocol.ServerShutdown)
	m := New(Deps{Broker: broker}, new(Settings))
	broker.AddSubscriptionObserver(m)
	acc := broker.Account("APP")
	join := func() *Conn {
		socket, peer := net.Pipe()
		peer.Close()
		c := &Conn{manager: m, account: acc, sentInterest: make(link.InterestCounts)}
		c.conn = broker.NewConn(socket, core.KindLeafHub, c)
		m.peers[acc] = append(m.peers[acc], c)
		m.everRegistered.Store(true)
		return c
	}
	open, closed := join(), join()
	closed.conn.Close(protocol.ServerShutdown)
	if _, err := acc.AddHandler("a", "", func(*core.Publisher, *core.Subscription, *core.Msg) bool { return true }); err != nil {
		t.Fatal(err)
	}
	if len(open.sentInterest) != 1 || len(closed.sentInterest) != 0 {
		t.Errorf("the open leafnode is told of %v and the closed one of %v, want only the open one told", open.sentInterest, closed.sentInterest)
	}
}
