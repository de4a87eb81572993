package core

// Hot path.

import (
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/trace"
)

// Streams knows the subjects of all clustered streams, wherever their leaders are. Its methods run on
// publishers' goroutines: they must not block, and must not allocate for each message.
type Streams interface {
	// Find returns the name of the stream that has a subject, "" if none has.
	Find(acc *Account, subject []byte) string
	// Forwarded counts size bytes that were sent to other servers. It returns what their publisher has
	// to wait for, nil for nothing.
	Forwarded(acc *Account, subject []byte, size int) Throttle
}

// SetStreams sets the clustered streams, nil for none.
func (b *Broker) SetStreams(s Streams) {
	if s == nil {
		b.streams.Store(nil)
		return
	}
	b.streams.Store(&s)
}

// FindStream returns the name of the clustered stream that has a subject, "" if none has.
func (b *Broker) FindStream(acc *Account, subject []byte) string {
	if s := b.streams.Load(); s != nil {
		return (*s).Find(acc, subject)
	}
	return ""
}

// findLeaderless returns the stream that should have taken a message which reached nobody, "" for
// none. Only the server where the message enters the system can tell: what comes by a route or a
// gateway may have reached the leader by another one.
func (p *Publisher) findLeaderless(from Kind, acc *Account, subject []byte) string {
	if !entersSystem(from) {
		return ""
	}
	return p.broker.FindStream(acc, subject)
}

// entersSystem reports whether a connection of this kind brings messages that no other server of the
// system has seen. Such a connection has one account, and carries no replication.
func entersSystem(k Kind) bool { return k.IsClient() || k.IsLeafnode() }

// dropLeaderless counts and traces a message without any receiver if a stream has its subject, and
// reports whether one has.
func (p *Publisher) dropLeaderless(m *Msg) bool {
	stream := p.findLeaderless(m.From, m.Account, m.Subject)
	if stream == "" {
		return false
	}
	if r := m.Trace; r != nil {
		r.JetStream(stream).Complete(trace.Outcome{Error: trace.NoLeader})
		if r.Only() {
			return true
		}
	}
	p.dropped++
	l := m.Account.ledger()
	l.Add(drops.StreamNoLeader, 1)
	if now := p.batchStart(); l.WantsExample(drops.StreamNoLeader, now) {
		l.Keep(drops.StreamNoLeader, &drops.Example{
			Time: time.Unix(0, now).UTC(), Subject: string(m.Subject), From: p.conn.party(), To: &drops.Party{Kind: "Stream", Name: stream},
		})
	}
	return true
}

// dropRepeats counts the messages after the first of a burst that has no receiver.
func (p *Publisher) dropRepeats() {
	b := &p.burst
	if p.findLeaderless(p.kind, b.account.acc, b.subject) != "" {
		b.account.acc.ledger().Add(drops.StreamNoLeader, int64(b.repeats))
		return
	}
	b.account.stats.unwanted += int64(b.repeats)
}
