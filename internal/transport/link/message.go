package link

// Hot path.

import (
	"strings"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/protocol"
)

// Receiver is the part of handling an incoming message that differs between kinds of links.
type Receiver interface {
	// StartTrace decides whether a message whose headers ask for a trace is traced, and
	// returns false if it is to be dropped.
	StartTrace(m *core.Msg, p *protocol.Parser) (process bool)
	// Admit reports whether to publish a message here; it must return false if the message has no
	// account. An error closes the connection.
	Admit(m *core.Msg, p *protocol.Parser) (publish bool, err error)
}

// Receive delivers a message from another server to the plain subscriptions here, and to one member
// of each queue group that it names. acc is nil for an unknown account. [R-33] [R-34] [G-21] [G-22]
// [L-9]
func Receive(c *core.Conn, acc *core.Account, p *protocol.Parser, r Receiver) error {
	pub := c.Publisher()
	m := pub.Push()
	m.Account, m.Subject = acc, p.Subject
	m.SetReply(p.Reply)
	pub.SetQueues(m, p.Queues)
	m.Origin = p.Origin
	m.Wire, m.SizeText = p.Wire, p.SizeText
	process := true
	if p.HdrLen > 0 {
		m.HdrLen, m.HdrText = p.HdrLen, p.HdrText
		process = !m.WantsTrace() || r.StartTrace(m, p)
	}
	var err error
	if process {
		if acc != nil {
			pub.CountReceived(acc, m.Size())
		}
		if process, err = r.Admit(m, p); process {
			pub.Publish(m)
			pub.StartBurst(m, p.Lead())
		} else if acc == nil {
			pub.Drop(m, drops.UnknownAccount, nil)
		}
	}
	pub.Pop()
	return err
}

// ReservedForTraces reports whether no traces of an account's messages may go to a subject: gateway reply
// subjects, and Raft subjects outside of the system account. [T-15]
func ReservedForTraces(dest string, acc, system *core.Account) bool {
	return protocol.ForGateways(dest) || strings.HasPrefix(dest, protocol.GroupPrefix) && acc != system
}

// AccountCache finds the account that a control line names. Messages of one account
// come in a row, so the last one is kept.
type AccountCache struct{ last *core.Account }

// Find returns the account of a name, nil if there is none.
func (a *AccountCache) Find(b *core.Broker, name []byte) *core.Account {
	if a.last == nil || a.last.Name() != string(name) {
		a.last = b.LookupAccount(string(name))
	}
	return a.last
}
