package core

// This file is on the hot path of message handling.

import (
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/trace"
)

// Streams maps subjects to the streams of a JetStream cluster, including streams whose leader is on another server.
// Its methods are called on publishers' goroutines, so they must not block, and must not allocate for each message.
type Streams interface {
	// Find returns the name of the stream that captures subject, or "" if there is none.
	Find(acc *Account, subject []byte) string
	// RecordForwarded records that a message with the given subject and size in bytes was forwarded to other servers.
	// It returns a Throttle that the publisher has to wait for, or nil if the publisher may continue.
	RecordForwarded(acc *Account, subject []byte, size int) Throttle
}

// SetStreams sets the index of clustered streams; nil removes it.
func (b *Broker) SetStreams(s Streams) {
	if s == nil {
		b.streams.Store(nil)
		return
	}
	b.streams.Store(&s)
}

// FindStream returns the name of the clustered stream that captures subject, or "" if there is none.
func (b *Broker) FindStream(acc *Account, subject []byte) string {
	if s := b.streams.Load(); s != nil {
		return (*s).Find(acc, subject)
	}
	return ""
}

// findLeaderlessStream is called for a message that had no receiver. It returns the name of the clustered stream whose
// leader should have received the message, or "" if there is none. Only the server that first received a message can
// tell that no leader got it, so the result is always "" for a message from a route or gateway.
func (p *Publisher) findLeaderlessStream(from Kind, acc *Account, subject []byte) string {
	if !isClientOrLeafnode(from) {
		return ""
	}
	return p.broker.FindStream(acc, subject)
}

// isClientOrLeafnode reports whether k is a client or leafnode connection, through which messages first enter the cluster
// or supercluster. Such a connection belongs to one account and carries no replication traffic.
func isClientOrLeafnode(k Kind) bool { return k.IsClient() || k.IsLeafnode() }

// dropIfLeaderless checks whether a clustered stream captures the subject of m, a message that had no receiver. If so,
// it counts and traces m as dropped because the stream has no leader, and returns true.
func (p *Publisher) dropIfLeaderless(m *Msg) bool {
	stream := p.findLeaderlessStream(m.From, m.Account, m.Subject)
	if stream == "" {
		return false
	}
	if r := m.Trace; r != nil {
		r.JetStream(stream).Complete(trace.Outcome{Error: trace.NoLeader, Drop: drops.StreamNoLeader.String()})
		if r.Only() {
			return true
		}
	}
	m.recordDrop(drops.StreamNoLeader, nil)
	p.dropCount++
	l := m.Account.dropLedger()
	l.Add(drops.StreamNoLeader, 1)
	if now := p.batchStart(); l.WantsExample(drops.StreamNoLeader, now) {
		l.KeepExample(drops.StreamNoLeader, &drops.Example{
			Time: time.Unix(0, now).UTC(), Subject: string(m.Subject), From: p.conn.describeForDrop(), To: &drops.Party{Kind: "Stream", Name: stream},
		})
	}
	return true
}

// countBurstAsDropped counts the messages of the current burst (consecutive messages to one subject) as dropped,
// because nobody receives them. It leaves out the first message, which was published individually.
func (p *Publisher) countBurstAsDropped() {
	b := &p.burst
	if p.findLeaderlessStream(p.kind, b.account.acc, b.subject) != "" {
		b.account.acc.dropLedger().Add(drops.StreamNoLeader, int64(b.repeatCount))
		return
	}
	b.account.stats.noInterest += int64(b.repeatCount)
}
