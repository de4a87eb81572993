package core

// This file divides a queue group into the shared subscriptions of MQTT. It is on the hot path of message handling.
//
// In NATS, a queue name alone makes a group. In MQTT, the name and the filter do, so each such share gets its own copy
// of a message. NATS members belong to the share that has their subject. Those without one remain a group.
//
// The members of a share that have QoS 1 get a stored message from their consumer, and the others get the live one.
// The publisher's server draws which it is before it stores the message; see TakeMQTTShares.
//
// A server tells the next what it has chosen by further queue names, which match no group.

import (
	"bytes"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/protocol"
)

// The beginnings of those queue names.
const (
	chosenSharePrefix = "$share:" // followed by the ID of a share for which the receiver has been chosen
	takenSharesPrefix = "$taken:" // followed by the value of protocol.MQTTTakenHeader
)

// mqttShare identifies a share among those of one queue name. The zero value stands for the remaining NATS members.
type mqttShare struct {
	subject  string
	isParent bool // the filter is the subject followed by "/#"
}

// shareMember is a member of a queue group or, for a link, those of its members that are of one kind.
type shareMember struct {
	sub         *Subscription
	share       mqttShare
	weight      int
	hasConsumer bool // set only for a link; see getsStoredCopy
}

// indicatesMQTTShare reports whether the account's queue groups may have to be divided because of s.
func (s *Subscription) indicatesMQTTShare() bool {
	return s.queue != "" && ((s.conn != nil && s.conn.mqtt != nil) || strings.HasPrefix(s.subject, protocol.MQTTDeliverPrefix))
}

// TakeMQTTShares draws a member of each share that matches m, an MQTT message of QoS 1 or 2 that is about to be stored
// and published. It returns the value of protocol.MQTTTakenHeader for the copy, or nil if there is none. The caller
// must pass it to SetTakenMQTTShares before it publishes the message.
//
// It also lists the NATS groups that have no MQTT member now, because a session that is away may be in them.
func (p *Publisher) TakeMQTTShares(m *Msg) (taken []byte) {
	groups := p.Match(m.Account, m.Subject).Queues
	for i := range groups {
		g, base := &groups[i], len(p.shareMembers)
		var buf [8]mqttShare
		members, shares := p.divideIntoShares(g, m, buf[:0])
		for _, share := range shares {
			taken = p.appendIfTaken(taken, g.Name, share, members, m)
		}
		p.truncateShareMembers(base)
	}
	return taken
}

// appendIfTaken draws one of the members of a share, and appends the share's ID if that member needs the live message.
func (p *Publisher) appendIfTaken(taken []byte, queue string, share mqttShare, members []shareMember, m *Msg) []byte {
	if share == (mqttShare{}) {
		if slices.ContainsFunc(members, func(x shareMember) bool { return x.share == share && x.hasConsumer }) {
			return taken
		}
		last := ""
		for i := range members {
			if x := &members[i]; x.share == share && x.sub.Original().subject != last && p.takesLiveMessage(x, m) {
				last = x.sub.Original().subject
				taken = protocol.AppendMQTTShareID(taken, queue, last, false)
				taken = protocol.AppendMQTTShareID(taken, queue, last, true)
			}
		}
		return taken
	}
	drawn := p.tryInDrawnOrder(members, share, func(*shareMember) bool { return true })
	if drawn != nil && p.takesLiveMessage(drawn, m) {
		return protocol.AppendMQTTShareID(taken, queue, share.subject, share.isParent)
	}
	return taken
}

// SetTakenMQTTShares makes m go to members without a consumer in the shares that TakeMQTTShares has returned.
func (m *Msg) SetTakenMQTTShares(taken []byte) {
	if taken != nil {
		m.Queues = [][]byte{append([]byte(takenSharesPrefix), taken...)}
	}
}

// takesLiveMessage reports whether x has no consumer, and can be expected to accept m.
func (p *Publisher) takesLiveMessage(x *shareMember, m *Msg) bool {
	c := x.sub.conn
	if c == nil || x.hasConsumer || x.sub.closed.Load() {
		return false
	}
	if _, isClosing := c.Closed(); isClosing || c.Kind().IsLink() {
		return !isClosing
	}
	return c.mayReceive(p.deliverySubject(x.sub, m), x.sub.queue) && (c.mqtt == nil || c.mqtt.TakesLiveMessage(p, x.sub, m))
}

// getsStoredCopy reports whether x gets m from the consumer of its share.
func (p *Publisher) getsStoredCopy(x *shareMember, m *Msg) bool {
	if c := x.sub.conn; c != nil && c.mqtt != nil {
		return c.mqtt.ReceivesViaConsumer(p, x.sub, m)
	}
	return x.hasConsumer
}

// divideIntoShares appends the members of g that may get m to p.shareMembers, and the distinct shares to buf. It
// returns both lists.
func (p *Publisher) divideIntoShares(g *sublist.Group[*Subscription], m *Msg, buf []mqttShare) (members []shareMember, shares []mqttShare) {
	base := len(p.shareMembers)
	for _, sub := range g.Members {
		switch c := sub.conn; {
		case !p.isEligibleMember(sub, m):
		case c != nil && c.Kind().IsLink():
			p.addMembersBehindLink(sub)
		case c != nil && c.mqtt != nil:
			share := mqttShare{sub.Original().subject, strings.HasSuffix(sub.sid, protocol.MQTTParentSuffix)}
			p.shareMembers = append(p.shareMembers, shareMember{sub: sub, share: share, weight: 1})
		default:
			p.shareMembers = append(p.shareMembers, shareMember{sub: sub, weight: 1})
		}
	}
	members, shares = p.shareMembers[base:], buf
	for i := range members {
		if share := members[i].share; share.subject != "" && !slices.Contains(shares, share) {
			shares = append(shares, share)
		}
	}
	for i := range members {
		if x := &members[i]; x.share.subject == "" {
			x.share = findShareOfSubject(shares, x.sub.Original().subject)
			if !slices.Contains(shares, x.share) {
				shares = append(shares, x.share)
			}
		}
	}
	return members, shares
}

// findShareOfSubject returns the share that a NATS member with the given subject belongs to.
func findShareOfSubject(shares []mqttShare, subj string) mqttShare {
	for _, share := range [...]mqttShare{{subj, false}, {subj, true}} {
		if slices.Contains(shares, share) {
			return share
		}
	}
	return mqttShare{}
}

// addMembersBehindLink adds an entry for each kind of member that a link's queue subscription stands for. See
// protocol.AppendMQTTGroupSubject.
func (p *Publisher) addMembersBehindLink(sub *Subscription) {
	own := sub.Original()
	var buf [64]byte
	subj := protocol.AppendMQTTGroupSubject(buf[:0], own.queue, own.subject)
	isOfLink := func(s *Subscription) bool {
		return s.conn == own.conn && s.origin == own.origin && s.subject == string(subj)
	}
	r := own.acc.subs.MatchUncounted(subj)
	isStored := sub.viaImport == nil
	leadsToConsumer := isStored && slices.ContainsFunc(r.Plain, isOfLink)
	// Any other link may lead through a nats-server, which would choose among all members behind it.
	isDirect := !sub.IsBehindLeafnode()
	numOthers, hasKinds := int(sub.weight.Load()), false
	for _, g := range r.Queues {
		i := slices.IndexFunc(g.Members, isOfLink)
		if i < 0 {
			continue
		}
		kind, hasConsumer := strings.CutSuffix(g.Name, protocol.MQTTConsumerSuffix)
		x := shareMember{sub: sub, share: mqttShare{own.subject, kind == protocol.MQTTParentMember}, weight: int(g.Members[i].weight.Load())}
		x.hasConsumer = (isStored && hasConsumer) || (leadsToConsumer && !isDirect)
		p.shareMembers = append(p.shareMembers, x)
		numOthers -= x.weight
		hasKinds = true
	}
	if numOthers > 0 {
		p.shareMembers = append(p.shareMembers, shareMember{sub: sub, weight: numOthers, hasConsumer: leadsToConsumer && !(isDirect && hasKinds)})
	}
}

func (p *Publisher) truncateShareMembers(n int) {
	clear(p.shareMembers[n:])
	p.shareMembers = p.shareMembers[:n]
}

// tryInDrawnOrder calls try for the members of a share until it returns true, and returns that member or nil. The order
// is that of tryWeightedMembers.
func (p *Publisher) tryInDrawnOrder(members []shareMember, share mqttShare, try func(*shareMember) bool) *shareMember {
	for _, lastResort := range [...]bool{false, true} {
		isCandidate := func(x *shareMember) bool { return x.share == share && x.sub.isLastResort() == lastResort }
		start, total := 0, 0
		for i := range members {
			if x := &members[i]; isCandidate(x) {
				total += x.weight
				if p.randomBelow(total) < x.weight {
					start = i
				}
			}
		}
		for k := 0; total > 0 && k < len(members); k++ {
			if x := &members[(start+k)%len(members)]; isCandidate(x) && try(x) {
				return x
			}
		}
	}
	return nil
}

// tryMQTTShares offers m to one member of each share of g, and reports the results of tryWeightedMembers. If g has no
// MQTT member, it does nothing, and isDivided is false.
func (p *Publisher) tryMQTTShares(g *sublist.Group[*Subscription], m *Msg, first int, mayBeStored bool) (served, here, isDivided bool) {
	defer p.truncateShareMembers(len(p.shareMembers))
	var buf [8]mqttShare
	members, shares := p.divideIntoShares(g, m, buf[:0])
	if !slices.ContainsFunc(members, func(x shareMember) bool { return x.share.subject != "" || x.hasConsumer }) {
		return false, false, false
	}
	isChosen := func(share mqttShare) bool {
		var name [32]byte
		return slices.ContainsFunc(m.Queues, func(q []byte) bool {
			return subject.HasPrefix(q, chosenSharePrefix) && bytes.Equal(q, share.appendName(name[:0], g.Name))
		})
	}
	// The sender may know nothing of shares. A handover is for one share, however, and the others have had the message.
	isForAll := !slices.ContainsFunc(shares, isChosen)
	isForNATS := m.isHandover && m.findQueueName(chosenSharePrefix) != nil
	for _, share := range shares {
		isDue := isForAll && (!isForNATS || share.subject == "")
		if !isDue && !isChosen(share) {
			continue
		}
		x := p.tryMQTTShare(g.Name, share, members, m, first, mayBeStored)
		if x != nil {
			served, here = true, here || x.sub.conn == nil || !x.sub.conn.Kind().IsLink()
		} else if p.refusal.reason != "" && (!m.isHandover || m.From.IsLink()) { // the caller of a handover keeps the message
			p.countRefusedByClient(m, p.refusal.reason, p.refusal.member)
		}
		p.refusal = queueMemberRefusal{}
	}
	return served, here, true
}

// tryMQTTShare offers m to one member of a share, and returns that member or nil. It prefers those that get the stored
// copy, or the others if the share is taken, because the share would otherwise get m twice.
func (p *Publisher) tryMQTTShare(queue string, share mqttShare, members []shareMember, m *Msg, first int, mayBeStored bool) *shareMember {
	var buf [32]byte
	name := share.appendName(buf[:0], queue)
	offer := func(x *shareMember) bool {
		c := x.sub.conn
		if c == nil || !c.Kind().IsLink() {
			return p.tryQueueMember(x.sub, m)
		}
		if !slices.ContainsFunc(p.links[first:], func(t linkTarget) bool { return t.conn == c && ContainsQueue(t.queues, queue) }) {
			p.addLinkTarget(first, m, x.sub, queue)
		}
		p.addLinkTarget(first, m, x.sub, string(name))
		return true
	}
	if !mayBeStored {
		return p.tryInDrawnOrder(members, share, offer)
	}
	isTaken := bytes.Contains(m.findQueueName(takenSharesPrefix), name[len(chosenSharePrefix):])
	if x := p.tryInDrawnOrder(members, share, func(x *shareMember) bool { return p.getsStoredCopy(x, m) != isTaken && offer(x) }); x != nil {
		return x
	}
	// If the share is taken, the member that was drawn has left. The others must not wait for the copy.
	m.isHandover = isTaken
	defer func() { m.isHandover = false }()
	return p.tryInDrawnOrder(members, share, offer)
}

// appendName appends the queue name by which a server learns that it has been chosen for the share.
func (s mqttShare) appendName(dst []byte, queue string) []byte {
	return protocol.AppendMQTTShareID(append(dst, chosenSharePrefix...), queue, s.subject, s.isParent)
}

// findQueueName returns the first of m.Queues that has the prefix, or nil.
func (m *Msg) findQueueName(prefix string) []byte {
	for _, name := range m.Queues {
		if subject.HasPrefix(name, prefix) {
			return name
		}
	}
	return nil
}

// passOnQueueName adds m's queue name with the given prefix, if it has one, to the links that get m for a queue group.
func (p *Publisher) passOnQueueName(m *Msg, first int, prefix string) {
	name := m.findQueueName(prefix)
	for i := first; name != nil && i < len(p.links); i++ {
		if t := &p.links[i]; len(t.queues) > 0 && t.conn.PeerIsMidge() {
			t.addQueue(string(name))
		}
	}
}

// PublishToMQTTShare delivers m to one member of a share alone, and reports whether there was one. Members in other
// clusters come last. A server without envelopes would also deliver m to its plain subscriptions, so it is considered
// only if it has none.
func (p *Publisher) PublishToMQTTShare(queue, subj string, isParent bool, m *Msg) bool {
	r, first := m.Account.subs.Match(m.Subject), len(p.links)
	m.Queues = [][]byte{[]byte(queue), mqttShare{subj, isParent}.appendName(nil, queue)}
	m.QueuesOnly = true
	m.isHandover = true
	hasPlain := make(map[*Conn]bool)
	for _, sub := range r.Plain {
		hasPlain[sub.conn] = true
	}
	for _, g := range r.Queues {
		if g.Name != queue {
			continue
		}
		g.Members = slices.DeleteFunc(slices.Clone(g.Members), func(sub *Subscription) bool {
			c := sub.conn
			return sub.viaImport != nil || c == nil || sub.subject != subj || (c.Kind().IsLink() && !c.PeerIsMidge() && hasPlain[c])
		})
		_, here, isDivided := p.tryMQTTShares(&g, m, first, false)
		if !isDivided {
			_, here = p.tryWeightedMembers(&g, m, first)
		}
		p.refusal = queueMemberRefusal{}
		p.passOnQueueName(m, first, chosenSharePrefix)
		if p.sendToLinks(first, m) || here {
			return true
		}
	}
	p.addGatewayTargets(m, nil)
	p.passOnQueueName(m, first, chosenSharePrefix)
	return p.sendToLinks(first, m)
}
