package core

// This file is on the hot path of message handling.

import (
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/sublist"
)

// findBurstReceivers looks up the receivers of a burst (consecutive messages to one subject). It reports whether the
// messages can be delivered together.
func (p *Publisher) findBurstReceivers() bool {
	b := &p.burst
	mayBeTrackedResponse := p.conn.gatewayReplies.MayHaveEntries() || p.conn.hasAllowResponses.Load() || IsGatewayReply(b.subject)
	if mayBeTrackedResponse || p.broker.protocolLog.Load() != nil {
		return false
	}
	if p.isRelayingFence() || p.conn.isIntercepted() || b.account.acc.isNumbering() {
		return false
	}
	if !b.account.acc.isUnrestrictedSubject(b.subject) || p.failoverPreventsBurst() {
		return false
	}
	r := p.Match(b.account.acc, b.subject)
	mayMissLeader := b.hasHeaders && len(r.Plain) > 0 && b.account.acc.hasLeaderlessStream()
	if mayMissLeader && p.missesLeader(b.account.acc, b.subject, r) {
		return false // each message may have an id, which its record needs
	}
	if b.hasHeaders && slices.ContainsFunc(r.Plain, (*Subscription).HasPulls) {
		return false // each message may be a status
	}
	if len(r.Queues) > 0 && !b.skipQueues {
		return false
	}
	class := classifyBurstReceivers(r)
	// A leafnode connection may refuse to carry a message out of its JetStream domain. Only Publish can tell
	// whether that counts as a drop.
	if class == needsOneByOne || (class == hasLinks && leadsToDomainBorder(r, b.subject)) {
		return false
	}
	b.result, b.clientCount = r, len(r.Plain)
	if class == hasLinks || p.broker.gateways != nil {
		p.findBurstLinks()
	}
	return true
}

// leadsToDomainBorder reports whether a leafnode connection in r refuses to carry subj out of the JetStream domain.
// r must have no internal subscriptions.
func leadsToDomainBorder(r *sublist.Result[*Subscription], subj []byte) bool {
	for _, sub := range r.Plain {
		if sub.conn.keepsInDomain(subj) {
			return true
		}
	}
	return false
}

// These classes describe the subscriptions that match a subject, and decide whether a burst can be delivered to them as
// a whole. classifyBurstReceivers caches the class in sublist.Result.Memo.
const (
	onlyClients   uint32 = iota + 1 // only local clients, each with one matching subscription
	hasLinks                        // links, and possibly local clients with one matching subscription each
	needsOneByOne                   // messages have to be delivered one by one
)

// classifyBurstReceivers returns the class of the receivers in r, and caches it in r. If a client has two matching
// subscriptions, the messages have to be delivered one by one, because the client must get each message on both
// subscriptions before it gets the next.
func classifyBurstReceivers(r *sublist.Result[*Subscription]) uint32 {
	if note := r.Memo.Load(); note != 0 {
		return note
	}
	note := onlyClients
	seen := make(map[*Conn]bool, len(r.Plain))
	for _, sub := range r.Plain {
		switch c := sub.conn; {
		case c != nil && c.Kind().IsLink() && sub.viaImport == nil:
			note = hasLinks
		case c == nil || !c.Kind().IsClient() || c.mqtt != nil || seen[c]:
			r.Memo.Store(needsOneByOne)
			return needsOneByOne
		default:
			seen[c] = true
		}
	}
	r.Memo.Store(note)
	return note
}

// findBurstLinks adds to p.links the routes, gateways and leafnodes that must receive the buffered messages.
func (p *Publisher) findBurstLinks() {
	b := &p.burst
	m := p.pushBurstMsg()
	for _, sub := range b.result.Plain {
		if sub.conn.Kind().IsLink() {
			b.clientCount--
			if p.mayForward(sub, m) {
				p.addLinkTarget(0, m, sub, "")
			}
		}
	}
	p.addGatewayTargets(m, nil)
	p.PopFrame()
}

// pushBurstMsg pushes a Msg onto the publisher's message stack, and fills in the fields that all messages of the
// burst share.
func (p *Publisher) pushBurstMsg() *Msg {
	b, m := &p.burst, p.PushFrame()
	m.Account = b.account.acc
	m.Subject = b.subject
	m.Origin = b.origin
	m.QueuesOnly = b.skipQueues
	return m
}
