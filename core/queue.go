package core

// Hot path.

import (
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/sublist"
)

// publishQueues offers m to one member of each queue group and reports whether one on
// this server took it; for members elsewhere sendToLinks does. Subscriptions with the
// same queue name are one group, whatever their patterns. [P-17]
func (p *Publisher) publishQueues(groups []sublist.Group[*Subscription], m *Msg, first int) (delivered bool) {
	remote := m.Account.remoteMembers.Load() > 0
	for i := range groups {
		g := &groups[i]
		if m.QueuesOnly && !HasName(m.Queues, g.Name) {
			continue
		}
		var served, here bool
		if remote {
			served, here = p.offerWeighted(g, m, first)
		} else {
			here = p.offerGroup(g.Members, m)
			served = here
		}
		if p.refusal.why != "" {
			if !served {
				p.dropRefused(m, p.refusal.why, p.refusal.by)
			}
			p.refusal = refusal{}
		}
		delivered = delivered || here
		if served && p.broker.gateways != nil {
			p.servedQueues = append(p.servedQueues, g.Name)
		}
	}
	return delivered
}

// refusal is why a member of a queue group did not take a message, which counts as a drop
// only if no other member takes it.
type refusal struct {
	why string // a trace.NotDelivered reason
	by  *Conn
}

// offerGroup tries the members from a random one on until one takes m: each gets its share, and one that is
// closed, denied or its own publisher is skipped. All of them are this server's own. [P-16]
func (p *Publisher) offerGroup(members []*Subscription, m *Msg) bool {
	n := len(members)
	at := 0
	if n > 1 {
		at = p.randomBelow(n)
	}
	for range n {
		if p.offerMember(members[at], m) {
			return true
		}
		if at++; at == n {
			at = 0
		}
	}
	return false
}

// randomBelow returns a random number from 0 to n-1.
func (p *Publisher) randomBelow(n int) int {
	return int(uint64(uint32(p.random.Uint64())) * uint64(n) >> 32)
}

// offerMember delivers m to a member on this server and reports whether it took it.
func (p *Publisher) offerMember(sub *Subscription, m *Msg) bool {
	if sub.conn == nil {
		return sub.handler(p, sub, m)
	}
	if m.imported && sub.imported != nil {
		return false
	}
	refused := p.offerClient(sub, m)
	if refused != "" {
		p.refusal = refusal{refused, sub.conn}
	}
	return refused == ""
}

// offerWeighted chooses among members here and on other servers, each subscription
// with its weight, the number of members that it stands for: local members are not
// preferred, and those behind leafnodes are a last resort. It reports whether the
// group is served, and whether by a member here. [P-18]
func (p *Publisher) offerWeighted(g *sublist.Group[*Subscription], m *Msg, first int) (served, here bool) {
	total := 0
	for _, sub := range g.Members {
		if p.eligible(sub, m) && !sub.behindLeafnode() {
			total += int(sub.weight.Load())
		}
	}
	if total > 0 {
		if served, here = p.offerFrom(g, m, first, p.randomBelow(total), false); served {
			return served, here
		}
	}
	leafs := 0
	for _, sub := range g.Members {
		if p.eligible(sub, m) && sub.behindLeafnode() {
			leafs += int(sub.weight.Load())
		}
	}
	if leafs > 0 {
		return p.offerFrom(g, m, first, p.randomBelow(leafs), true)
	}
	return total == 0 && p.conn != nil && p.redirectQueueMessage(g, m, first), false
}

// redirectQueueMessage sends a message from a route on to a member on another server of the cluster:
// the member here has left since the message was sent. It cannot go in circles, since servers
// announce that they have no member before they redirect. [R-33] [route.md 12.2]
func (p *Publisher) redirectQueueMessage(g *sublist.Group[*Subscription], m *Msg, first int) bool {
	var chosen *Subscription
	total := 0
	for _, sub := range g.Members {
		if !p.mayRedirectTo(sub, m) || chosen != nil && sub.behindLeafnode() && !chosen.behindLeafnode() {
			continue
		}
		if chosen != nil && chosen.behindLeafnode() && !sub.behindLeafnode() {
			total = 0 // a leafnode's member is not needed
		}
		n := int(sub.weight.Load())
		if total += n; p.randomBelow(total) < n {
			chosen = sub
		}
	}
	if chosen == nil {
		return false
	}
	p.addLinkTarget(first, m, chosen, g.Name)
	return true
}

// mayRedirectTo reports whether m may be redirected to a member: it is on a third server,
// which has not already been sent the message for plain subscriptions.
func (p *Publisher) mayRedirectTo(sub *Subscription, m *Msg) bool {
	c := sub.conn
	if c == nil || !mayRedirect(m.From, c.Kind()) || p.isSender(c, m) || c.Name() == p.conn.Name() || len(m.Origin) > 0 && sub.origin == string(m.Origin) {
		return false
	}
	return !slices.ContainsFunc(p.match(m.Account, m.Subject).Plain, func(o *Subscription) bool { return o.conn == c })
}

// offerFrom begins at the member that a random draw selects and continues until one takes m. Its results are
// those of offerWeighted.
func (p *Publisher) offerFrom(g *sublist.Group[*Subscription], m *Msg, first, draw int, leafs bool) (served, here bool) {
	start := 0
	for i, sub := range g.Members {
		if !p.eligible(sub, m) || sub.behindLeafnode() != leafs {
			continue
		}
		if draw -= int(sub.weight.Load()); draw < 0 {
			start = i
			break
		}
	}
	for k := range g.Members {
		sub := g.Members[(start+k)%len(g.Members)]
		if !p.eligible(sub, m) || sub.behindLeafnode() != leafs {
			continue
		}
		if sub.conn != nil && sub.conn.Kind().IsLink() {
			p.addLinkTarget(first, m, sub, g.Name)
			return true, false
		}
		if p.offerMember(sub, m) {
			return true, true
		}
	}
	return false, false
}

// eligible reports whether a member may get m at all, so that no other member loses the
// message to one that cannot be sent it.
func (p *Publisher) eligible(sub *Subscription, m *Msg) bool {
	if c := sub.conn; c != nil && c.Kind().IsLink() {
		return !(m.imported && sub.imported != nil) && p.mayForward(sub, m) && c.sendDenied(p.localSubject(sub.imported, m.Subject), sub.queue) == ""
	}
	return sub.conn == nil || mayReach(m.From, sub.conn.Kind())
}

// HasName reports whether a list has a queue group's name.
func HasName(queues [][]byte, name string) bool {
	for _, q := range queues {
		if string(q) == name {
			return true
		}
	}
	return false
}
