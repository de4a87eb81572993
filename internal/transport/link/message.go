package link

// This file is on the hot path: it runs for every message received from another server.

import (
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
)

// Receiver is the part of handling an incoming message that differs between kinds of links.
type Receiver interface {
	// StartTrace is called for a message whose headers request a trace, and decides whether to trace it. It returns
	// false if the message must be dropped.
	StartTrace(m *core.Msg, p *protocol.Parser) (process bool)
	// Admit reports whether the message is to be published on this server. It must return false if the message has no
	// account. An error closes the connection.
	Admit(m *core.Msg, p *protocol.Parser) (publish bool, err error)
}

// Receive delivers a message from another server to this server's plain subscriptions, and to one member of each
// queue group that the message lists. acc is nil if the account is unknown. [R-33] [R-34] [G-21] [G-22] [L-9]
func Receive(c *core.Conn, acc *core.Account, p *protocol.Parser, r Receiver) error {
	if c.ReceiveCall(p) {
		return nil
	}
	pub := c.Publisher()
	m := pub.PushFrame()
	m.Account, m.Subject = acc, p.Subject
	m.SetReply(p.Reply)
	arrival := pub.DecodeQueueNames(m, p.Queues)
	if arrival == core.ConsumedArrival {
		pub.PopFrame()
		return nil
	}
	m.Origin = p.Origin
	m.Wire, m.SizeText = p.Wire, p.SizeText
	if p.HdrLen > 0 {
		m.HdrLen, m.HdrText = p.HdrLen, p.HdrText
	}
	if arrival == core.KeptArrival {
		c.ReceiveKept(m)
		pub.PopFrame()
		return nil
	}
	pub.CheckPullRest(m)
	if arrival == core.MarkedArrival {
		c.RecordIfWatchedUpstream(m)
	}
	if acc != nil && acc.MayBeWatched(m.Subject) {
		c.RecordIfWatched(m)
	}
	process := m.HdrLen == 0 || !m.WantsTrace() || r.StartTrace(m, p)
	var err error
	if process {
		if acc != nil {
			pub.CountReceived(acc, m.Size())
		}
		process, err = r.Admit(m, p)
		if process {
			pub.AwaitHolds(m)
			pub.Publish(m)
			pub.StartBurst(m, p.Lead())
		} else if acc == nil {
			pub.RecordDrop(m, drops.UnknownAccount, nil)
		}
	}
	pub.PopFrame()
	return err
}

// IsForbiddenTraceDest reports whether dest is forbidden as the destination for traces of messages in acc. Gateway
// reply subjects are always forbidden, and Raft subjects are forbidden outside the system account. [T-15]
func IsForbiddenTraceDest(dest string, acc, system *core.Account) bool {
	return protocol.ForGateways(dest) || (strings.HasPrefix(dest, protocol.GroupPrefix) && acc != system)
}

// AccountCache looks up the account that a control line names. It caches the most recent account, because consecutive
// messages usually belong to the same one.
type AccountCache struct{ last *core.Account }

// Find returns the named account, or nil if there is none.
func (a *AccountCache) Find(b *core.Broker, name []byte) *core.Account {
	if a.last == nil || a.last.Name() != string(name) {
		a.last = b.LookupAccount(string(name))
	}
	return a.last
}
