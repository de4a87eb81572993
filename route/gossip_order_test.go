package route

import (
	"bufio"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/protocol"
)

// A connection has its slot before this server has sent its own INFO on it. Gossip must not overtake that INFO, because
// the other server would register the connection as one of the announced server, and then refuse that server's own.
//
func TestGossipDoesNotPrecedeOwnInfo(t *testing.T) {
	m := &Manager{deps: Deps{Broker: core.New(new(group.Group), new(testutil.Log))}}
	m.currentSettings.Store(&Settings{MaxPending: 1 << 20, WriteDeadline: time.Minute})
	ours, theirs := netx.Pipe()
	defer theirs.Close()
	opening := m.newConn(ours, nil)
	m.peerSnapshot.Store(&[]*peer{{id: "opening", slots: []*Conn{opening}, dedicated: map[string]*Conn{"SYS": opening}}})

	for _, account := range []string{"", "SYS"} {
		m.gossipNewServer(&Conn{dedicatedAccount: account}, &protocol.Info{ServerID: "third", IP: "nats-route://127.0.0.1:1/"}, true)
	}
	const own = "INFO {}\r\n"
	opening.conn.Send([]byte(own))
	if line, err := bufio.NewReader(theirs).ReadString('\n'); line != own {
		t.Errorf("the first line is %q: %v", line, err)
	}
}
