package core

// This file is on the hot path of message handling.

import (
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/trace"
)

// publishToQueueGroups offers m to one member of each queue group, and reports whether any member on this server
// accepted it. If the chosen member is on another server, its link is added to p.links[first:], and sendToLinks sends
// the message later. Subscriptions with the same queue name form one group, even if their subjects differ,
// unless they are of MQTT clients. [P-17]
func (p *Publisher) publishToQueueGroups(groups []sublist.Group[*Subscription], m *Msg, first int) (delivered bool) {
	remote := m.Account.remoteQueueMembers.Load() > 0
	mayBeStored := m.HdrLen > 0 && !m.isHandover && !p.isFromNATSClient(m) && m.hasMQTTQoS()
	mayHaveShares := mayBeStored || m.Account.mqttShareMembers.Load() > 0
	for i := range groups {
		g := &groups[i]
		if m.QueuesOnly && !ContainsQueue(m.Queues, g.Name) {
			continue
		}
		var served, here, isDivided bool
		if mayHaveShares {
			served, here, isDivided = p.tryMQTTShares(g, m, first, mayBeStored)
		}
		switch {
		case isDivided:
		case remote:
			served, here = p.tryWeightedMembers(g, m, first)
		default:
			served, here = p.deliverToQueueGroup(g, m, first)
		}
		if p.refusal.reason != "" {
			if !served {
				p.countRefusedByClient(m, p.refusal.reason, p.refusal.member)
			}
			p.refusal = queueMemberRefusal{}
		}
		delivered = delivered || here
		if served && p.broker.gateways != nil {
			p.servedQueues = append(p.servedQueues, g.Name)
		}
	}
	if mayBeStored {
		p.passOnQueueName(m, first, takenSharesPrefix)
	}
	return delivered
}

// queueMemberRefusal records why a queue group member did not accept a message. The message is counted as dropped only
// if no other member accepts it.
type queueMemberRefusal struct {
	reason string // a trace.NotDelivered reason
	member *Subscription
}

// deliverToQueueGroup is a quicker tryWeightedMembers for an account without members on other servers. It starts at a
// random member to spread the load evenly. A member is skipped if it is closed, may not receive the message, or is the
// sender and has echo disabled. [P-16]
func (p *Publisher) deliverToQueueGroup(g *sublist.Group[*Subscription], m *Msg, first int) (served, here bool) {
	n := len(g.Members)
	at := 0
	if n > 1 {
		at = p.randomBelow(n)
	}
	for range n {
		sub := g.Members[at]
		if sub.conn != nil && sub.conn.Kind().IsLink() {
			// The account's count of such members does not change together with the match that g is from.
			return p.tryWeightedMembers(g, m, first)
		}
		if p.tryQueueMember(sub, m) {
			return true, true
		}
		at++
		if at == n {
			at = 0
		}
	}
	return false, false
}

// randomBelow returns a random number from 0 to n-1.
func (p *Publisher) randomBelow(n int) int {
	return int(uint64(uint32(p.random.Uint64())) * uint64(n) >> 32)
}

// tryQueueMember delivers m to a local queue group member and reports whether the member accepted it.
func (p *Publisher) tryQueueMember(sub *Subscription, m *Msg) bool {
	if sub.conn == nil {
		return sub.handler(p, sub, m)
	}
	if m.crossedAccount && sub.viaImport != nil {
		return false
	}
	refused := p.tryDeliverToClient(sub, m)
	switch refused {
	case "":
	case trace.NotDeliveredInjectedFault: // lost on its way to this member, so no other gets it
		p.countRefusedByClient(m, refused, sub)
	default:
		p.refusal = queueMemberRefusal{refused, sub}
		return false
	}
	return true
}

// tryWeightedMembers offers m to one member of a queue group that may have members on other servers. Each subscription
// is chosen in proportion to its weight, the number of members that it represents. Local members are not preferred, and
// members behind leafnodes or on silent servers are a last resort. It reports whether a member was found, and whether
// that member is on this server. [P-18]
func (p *Publisher) tryWeightedMembers(g *sublist.Group[*Subscription], m *Msg, first int) (served, here bool) {
	total := 0
	for _, sub := range g.Members {
		if sub.isPreferred && p.tryQueueMember(sub, m) {
			return true, true
		}
		if p.isEligibleMember(sub, m) && !sub.isLastResort() {
			total += int(sub.weight.Load())
		}
	}
	if total > 0 {
		served, here = p.tryQueueMembersFrom(g, m, first, p.drawMember(g, m, total, false), false)
		if served {
			return served, here
		}
	}
	lastResorts := 0
	for _, sub := range g.Members {
		if p.isEligibleMember(sub, m) && sub.isLastResort() {
			lastResorts += int(sub.weight.Load())
		}
	}
	if lastResorts > 0 {
		return p.tryQueueMembersFrom(g, m, first, p.drawMember(g, m, lastResorts, true), true)
	}
	return total == 0 && p.conn != nil && p.redirectQueueMessage(g, m, first), false
}

// APIQueueGroup is the queue group in which the JetStream servers of a cluster subscribe to the API. A server sends all
// its messages for this group to the same member, so that a client's requests stay in order. [JC-21]
const APIQueueGroup = "api-proxies"

// drawMember returns the draw argument of tryQueueMembersFrom for members with the given total weight.
func (p *Publisher) drawMember(g *sublist.Group[*Subscription], m *Msg, total int, lastResort bool) (draw int) {
	if g.Name != APIQueueGroup {
		return p.randomBelow(total)
	}
	// Choose the oldest link, so that a server that connects takes no requests away from another.
	var oldest *Conn
	weight := 0
	for _, sub := range g.Members {
		if !p.isEligibleMember(sub, m) || sub.isLastResort() != lastResort {
			continue
		}
		if c := sub.conn; c != nil && (oldest == nil || c.id < oldest.id) {
			oldest, draw = c, weight
		}
		weight += int(sub.weight.Load())
	}
	return draw
}

// redirectQueueMessage forwards a queue group's message that arrived over a route to a member on another server of
// the cluster. This is needed when the local member has unsubscribed since the message was sent. The message cannot
// loop: by the time a server redirects, it has already announced that it has no members. [R-33] [route.md 12.2]
func (p *Publisher) redirectQueueMessage(g *sublist.Group[*Subscription], m *Msg, first int) bool {
	var chosen *Subscription
	total := 0
	for _, sub := range g.Members {
		if !p.mayRedirectTo(sub, m) {
			continue
		}
		if chosen != nil && sub.isLastResort() && !chosen.isLastResort() {
			continue
		}
		if chosen != nil && chosen.isLastResort() && !sub.isLastResort() {
			// The members seen so far are a last resort, and this member is not. Discard them.
			total = 0
		}
		n := int(sub.weight.Load())
		total += n
		if p.randomBelow(total) < n {
			chosen = sub
		}
	}
	if chosen == nil {
		return false
	}
	p.addLinkTarget(first, m, chosen, g.Name)
	return true
}

// mayRedirectTo reports whether m may be redirected to the queue group member sub. The member must not be on the
// server that sent m, nor on a server that has already been sent m for its plain subscriptions.
func (p *Publisher) mayRedirectTo(sub *Subscription, m *Msg) bool {
	c := sub.conn
	if c == nil || !mayRedirectQueueMsg(m.From, c.Kind()) {
		return false
	}
	leadsBack := p.arrivedOver(c, m) || c.Name() == p.conn.Name() || (len(m.Origin) > 0 && sub.origin.String() == string(m.Origin))
	if leadsBack {
		return false
	}
	if m.isHandover && c.PeerIsMidge() {
		return true
	}
	return !slices.ContainsFunc(p.Match(m.Account, m.Subject).Plain, func(o *Subscription) bool { return o.conn == c })
}

// tryQueueMembersFrom offers m to the eligible members of g in turn until one accepts it. The draw argument, a random
// number below the members' total weight, selects the member to start at. If lastResort is set, only members of
// last resort are considered; otherwise only the other members are. It reports whether a member was found, and whether
// that member is on this server.
func (p *Publisher) tryQueueMembersFrom(g *sublist.Group[*Subscription], m *Msg, first, draw int, lastResort bool) (served, here bool) {
	start := 0
	for i, sub := range g.Members {
		if !p.isEligibleMember(sub, m) || sub.isLastResort() != lastResort {
			continue
		}
		draw -= int(sub.weight.Load())
		if draw < 0 {
			start = i
			break
		}
	}
	for k := range g.Members {
		sub := g.Members[(start+k)%len(g.Members)]
		if !p.isEligibleMember(sub, m) || sub.isLastResort() != lastResort {
			continue
		}
		if sub.conn != nil && sub.conn.Kind().IsLink() {
			p.addLinkTarget(first, m, sub, g.Name)
			return true, false
		}
		if p.tryQueueMember(sub, m) {
			return true, true
		}
	}
	return false, false
}

// isEligibleMember reports whether m may be sent to the queue group member sub. This is checked before a member is
// chosen, so that the group does not lose the message by choosing a member that cannot receive it.
func (p *Publisher) isEligibleMember(sub *Subscription, m *Msg) bool {
	if c := sub.conn; c != nil && c.Kind().IsLink() {
		return !(m.crossedAccount && sub.viaImport != nil) && p.mayForward(sub, m) &&
			c.sendDeniedReason(p.importedSubject(sub.viaImport, m.Subject), sub.queue) == ""
	}
	return sub.conn == nil || m.From.MayDeliverTo(sub.conn.Kind())
}

// ContainsQueue reports whether queues contains name.
func ContainsQueue(queues [][]byte, name string) bool {
	for _, q := range queues {
		if string(q) == name {
			return true
		}
	}
	return false
}
