package core

// This file is on the hot path of message handling.

import (
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
)

// StreamLocator maps subjects to the streams of a JetStream cluster, including streams whose leader is on another
// server. Its methods are called on publishers' goroutines, so they must not block, and must not allocate for each
// message.
type StreamLocator interface {
	// Find returns the name of the stream that captures subject, or "" if there is none.
	Find(acc *Account, subject []byte) string
	// Lookup returns the stream that stores the messages published to subject, or nil if there is none. Unlike Find,
	// it ignores the subjects of pull requests and acknowledgements.
	Lookup(acc *Account, subject []byte) *StreamInfo
	// RecordForwarded records that a message with the given subject and size in bytes was forwarded to other servers.
	// It returns a Throttle that the publisher has to wait for, or nil if the publisher may continue.
	RecordForwarded(acc *Account, subject []byte, size int) Throttle
}

// StreamInfo describes a clustered stream. It is immutable.
type StreamInfo struct {
	Name     string
	Subjects []string // the stream's leader subscribes to exactly these
	// MayBeLedBy reports whether the named server of this cluster could be the stream's leader. The name "" stands for
	// any server outside this cluster.
	MayBeLedBy func(server string) bool
}

// SetStreamLocator sets the index of clustered streams; nil removes it.
func (b *Broker) SetStreamLocator(s StreamLocator) {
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

// isClientOrLeafnode reports whether k is a client or leafnode connection, through which messages first enter the
// cluster or supercluster. Such a connection belongs to one account and carries no replication traffic.
func isClientOrLeafnode(k Kind) bool { return k.IsClient() || k.IsLeafnode() }

// dropIfLeaderless checks whether a clustered stream captures the subject of m, a message that had no receiver. If so,
// it counts and traces m as dropped because the stream has no leader, and returns true.
func (p *Publisher) dropIfLeaderless(m *Msg) bool {
	stream := p.findLeaderlessStream(m.From, m.Account, m.Subject)
	if stream != "" {
		p.DropNoStreamLeader(m, stream)
	}
	return stream != ""
}

// lookupStream returns the clustered stream that should store a message, or nil if there is none. It also returns nil
// for a message from a route or gateway, which the server that first received it has already checked.
func (p *Publisher) lookupStream(from Kind, acc *Account, subject []byte) *StreamInfo {
	if s := p.broker.streams.Load(); s != nil && isClientOrLeafnode(from) {
		return (*s).Lookup(acc, subject)
	}
	return nil
}

// dropIfLeaderNotReached is like dropIfLeaderless, for a message that was offered to the subscriptions in r.
func (p *Publisher) dropIfLeaderNotReached(m *Msg, r *sublist.Result[*Subscription], isDelivered bool) {
	stream := p.lookupStream(m.From, m.Account, m.Subject)
	if stream == nil {
		return
	}
	if !p.mayReachLeader(stream, m.Account, m.Subject, r) {
		p.DropNoStreamLeader(m, stream.Name)
		if isDelivered { // or else its sender counts it
			p.CountLost(m)
		}
		return
	}
	m.recordExpectedStream(stream.Name)
}

// mayReachLeader reports whether a message that matches the subscriptions in r may reach the stream's leader. Another
// server's subscription does not show whether it belongs to a stream or to a client, so it is assumed to be the
// stream's if that server could be the leader.
func (p *Publisher) mayReachLeader(stream *StreamInfo, acc *Account, subject []byte, r *sublist.Result[*Subscription]) bool {
	for _, sub := range r.Plain {
		if sub.viaImport != nil || !slices.Contains(stream.Subjects, sub.subject) {
			continue
		}
		c := sub.conn
		if c == nil || (c.Kind().IsRoute() && stream.MayBeLedBy(c.Name())) {
			return true
		}
		if c.Kind().IsLeafnode() && stream.MayBeLedBy("") {
			return true
		}
	}
	g := p.broker.gateways
	return g != nil && g.HasInterest(acc, subject) && stream.MayBeLedBy("")
}

// DropNoStreamLeader counts and traces m as dropped because the named stream has no leader.
func (p *Publisher) DropNoStreamLeader(m *Msg, stream string) {
	p.dropAtStream(m, trace.NoLeader, droppedMsg{reason: drops.StreamNoLeader, stream: stream})
}

// RecordStreamRefusal counts and traces m as dropped because the named stream has refused it with the given error.
func (p *Publisher) RecordStreamRefusal(m *Msg, stream, errorText string) {
	p.dropAtStream(m, errorText, droppedMsg{reason: drops.StreamRefused, stream: stream, detail: errorText})
	p.CountLost(m)
}

// dropAtStream counts and traces m as dropped. d has what is known besides the message itself.
func (p *Publisher) dropAtStream(m *Msg, traceError string, d droppedMsg) {
	if r := m.Trace; r != nil {
		r.JetStream(d.stream).Complete(trace.Outcome{Error: traceError, Drop: d.reason.String()})
		if r.Only() {
			return
		}
	}
	m.recordDrop(d.reason, nil)
	p.dropCount++
	l := m.Account.ensureDropLedger()
	l.Add(d.reason, 1)
	d.subject, d.header = m.Subject, m.Header()
	p.keepDropRecord(l, &d)
}

// keepBurstRecord adds a record of a message of the current burst, which nobody receives, to the history. It returns
// false if the history takes no more records of the burst. [I-30]
func (p *Publisher) keepBurstRecord(header []byte) bool {
	b, acc := &p.burst, p.burst.account.acc
	d := droppedMsg{reason: drops.NoInterest, account: acc, subject: b.subject, header: header, stream: p.findLeaderlessStream(p.kind, acc, b.subject)}
	if d.stream != "" {
		d.reason = drops.StreamNoLeader
	} else if isForwardedServerEvent(p.kind, acc, b.subject) {
		return false
	}
	return p.keepDropRecord(acc.ensureDropLedger(), &d).Until == 0
}

// countBurstAsDropped counts the messages of the current burst (consecutive messages to one subject) as dropped,
// because nobody receives them. It leaves out the first message, which was published individually.
func (p *Publisher) countBurstAsDropped() {
	b := &p.burst
	if p.findLeaderlessStream(p.kind, b.account.acc, b.subject) != "" {
		b.account.acc.ensureDropLedger().Add(drops.StreamNoLeader, int64(b.repeatCount))
		return
	}
	if !isForwardedServerEvent(p.kind, b.account.acc, b.subject) {
		b.account.stats.noInterest += int64(b.repeatCount)
	}
}

// dropBurstIfLeaderNotReached is like countBurstAsDropped, for a burst that has receivers. It counts the messages only
// if they have missed the leader of their stream.
func (p *Publisher) dropBurstIfLeaderNotReached() {
	b, acc := &p.burst, p.burst.account.acc
	if p.missesLeader(acc, b.subject, b.result) {
		acc.ensureDropLedger().Add(drops.StreamNoLeader, int64(b.repeatCount))
		acc.CountLost(p.conn, b.subject, int(b.repeatCount))
	}
}

// missesLeader reports whether a clustered stream captures subject, and a message to the subscriptions in r cannot
// reach its leader.
func (p *Publisher) missesLeader(acc *Account, subject []byte, r *sublist.Result[*Subscription]) bool {
	stream := p.lookupStream(p.kind, acc, subject)
	return stream != nil && !p.mayReachLeader(stream, acc, subject, r)
}
