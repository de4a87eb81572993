package core

// This file has the steps that Publish adds for a message that is more than Core NATS. It is on the hot path of message
// handling.

import (
	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// isSpecial reports whether something about m, its subject, its account or its sender may need a step of
// publishSpecial. The reply subjects of gateways and those of acknowledgements look like reserved subjects.
func (p *Publisher) isSpecial(m *Msg) bool {
	switch {
	case m.Trace != nil, m.intent == IntentState, m.readers != "", reserved.MayBeListed(m.Subject) && !m.isOrdinaryServiceResponse():
		return true
	case m.Account.awaited.Load() != nil: // m may be the response to a traced request
		return true
	case m.Account.isNumbering():
		return true
	}
	return p.conn != nil && p.conn.gatewayReplies.MayHaveEntries() // m may be a response for another cluster
}

// isOrdinaryServiceResponse reports whether m has the reply subject of a service import, and needs no more steps than a
// response to an inbox. In the system account such subjects are private, and a measured request needs a report.
func (m *Msg) isOrdinaryServiceResponse() bool {
	return subject.HasPrefix(m.Subject, replyPrefix) && !m.isOnlyForImport && !m.Account.IsSystem() && !isLatencyReply(m.Subject)
}

// hasClusteredStreams reports whether the server belongs to a JetStream cluster.
func (b *Broker) hasClusteredStreams() bool {
	return b.failover.Load() != nil || b.streams.Load() != nil
}

// mayConcernStream reports whether m, which is not special and matches the subscriptions in r, may need a step of
// publishPossiblyToStream. Most messages that have a subscriber and no reply subject need none.
func mayConcernStream(m *Msg, r *sublist.Result[*Subscription]) bool {
	switch {
	case len(m.Reply) > 0, m.isRepeat, m.intent != intentPeer, m.Account.hasLeaderlessStream():
		return true
	case m.From.IsLink() && m.Account.ResponseObserver() != nil: // m may be the response of a stream
		return true
	}
	return mayMissLeader(m, r)
}

// publishSpecial is the slow path of Publish, and handles any message. It runs the steps that may refuse or
// redirect m before it reaches the subscribers of its subject.
func (p *Publisher) publishSpecial(m *Msg) (delivered bool) {
	if m.Account.isNumbering() {
		p.addSerial(m)
	}
	if m.Account.mayAwaitResponse(m.Subject) {
		if done, delivered := p.publishPossibleResponse(m); done {
			return delivered
		}
	}
	if c := p.conn; c != nil && m.From == p.kind {
		p.identifySender(m)
		if m.Trace != nil && !p.IsReplaying(m) {
			if o := m.Observation(); o != nil && o.Watch != nil {
				o.Watch.NotePublish(p, m)
			}
			if s := p.broker.sandbox; s != nil {
				if done, delivered := s.InterceptPublish(p, m); done {
					return delivered
				}
			}
		}
		if t := c.requestTimes.Load(); t != nil {
			c.reportResponseTime(t, m)
		}
	}
	m.admittedBy = nil // after the sandbox, which may have published m as a duplicate
	var entry *reserved.Entry
	if reserved.MayBeListed(m.Subject) || m.intent == IntentState {
		entry = m.Account.lookupReserved(m.Subject)
		if !p.admitReserved(m, entry) {
			// If a server created the message, report it as delivered anyway, because a JetStream consumer would
			// otherwise retry forever.
			return m.intent != intentPeer
		}
	}
	dropped := p.dropCount
	if done, delivered := p.forwardGatewayReply(m); done {
		if !delivered && p.dropCount == dropped {
			// The response could not be forwarded to the cluster that the request came from.
			p.RecordDrop(m, drops.LinkDown, nil)
		}
		return delivered
	}
	if entry != nil {
		if prefix := m.privatePrefix(entry); prefix != nil {
			return p.publishToServersOnly(m, entry, prefix)
		}
		p.setMinReadPosition(m)
	}
	r := m.matched.resultFor(m.Subject)
	if r == nil {
		r = p.Match(m.Account, m.Subject)
	}
	if m.readers != "" {
		r = p.keepReaders(m, r)
	}
	if subject.HasPrefix(m.Subject, ackPrefix) {
		p.keepFromNamesakes(m, r)
		if m.From.IsLink() && p.conn != nil && !p.conn.PeerIsMidge() {
			p.countUnseenAck(m)
		}
	}
	return p.publishPossiblyToStream(m, r)
}

// publishPossiblyToStream delivers m to the subscriptions in r, with the steps that a message for a stream or
// consumer needs.
func (p *Publisher) publishPossiblyToStream(m *Msg, r *sublist.Result[*Subscription]) (delivered bool) {
	dropped, steering := p.dropCount, SteerOn
	if f := p.broker.failover.Load(); f != nil {
		steering, r = p.steer(*f, m, r)
		if steering == SteerHeld || steering == SteerRefused {
			return steering == SteerHeld
		}
	}
	delivered, forwarded := p.deliverToMatches(m, r)
	if forwarded && p.MayThrottle(m) {
		p.throttleForwarded(m)
	}
	if steering == SteerTracked {
		p.endHandoff(m, delivered)
	}
	if !delivered && p.dropCount == dropped {
		p.dropNoInterest(m)
	} else if m.Trace != nil || m.Account.hasLeaderlessStream() {
		p.dropIfLeaderNotReached(m, r, delivered)
	}
	isClientAck := subject.HasPrefix(m.Subject, ackPrefix) && m.From.IsClient()
	if isClientAck && delivered && p.dropCount == dropped {
		p.reportIfOnlyOverheard(m, r.Plain)
	}
	return delivered
}
