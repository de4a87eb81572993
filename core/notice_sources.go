package core

// This file decides when a consumer gets a notice; see notice.go. It is on the hot path of drops and of JetStream deliveries.

import (
	"hash/maphash"
	"maps"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/rate"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

const (
	// noticeInterval is the least time between two notices of one kind about the drops of one consumer.
	noticeInterval = 250 * time.Millisecond
	// UnreportedInterval is that time for NoticeUnreported.
	UnreportedInterval = 2 * time.Second
	// maxQuietConsumers is well above the number of consumers that these limits let be within their interval.
	maxQuietConsumers = 4096
)

var (
	// accountNoticeLimit applies to an account's notices about drops, and separately to those of NoticeUnreported.
	accountNoticeLimit = rate.Limit{Interval: 2 * time.Millisecond, Burst: 500}

	// A server says who has received the deliveries from a link for only a few of them. Redeliveries have a budget of their
	// own, because they are the ones that people ask about, and so has the first delivery to a subscription, which speaks for the rest.
	receiptLimit           = rate.Limit{Interval: 500 * time.Millisecond, Burst: 32}
	redeliveryReceiptLimit = rate.Limit{Interval: 50 * time.Millisecond, Burst: 32}
	firstReceiptLimit      = rate.Limit{Interval: 20 * time.Millisecond, Burst: 256}
)

// noticeState is what a publisher keeps for notices.
type noticeState struct {
	receiver *Subscription // that a stream's last delivery has reached; see TakeReceiver
	// The hash of the last subject that noteLinkDelivery has looked at, and when it did.
	unreportedInbox uint64
	unreportedAt    mono.Time

	// Only for the publisher of a link.
	deliveryAccount                                       *Account      // of the last delivery that has arrived
	lastSubscription                                      *Subscription // that got it
	receipts, redeliveryReceipts, firstReceipts, incoming rate.Bucket
}

// noteReceiver is called for each JetStream delivery m that is about to be queued for a client's subscription.
func (p *Publisher) noteReceiver(sub *Subscription, m *Msg) {
	s := &p.notices
	if p.conn == nil {
		if s.receiver == nil || len(sub.subject) >= len(s.receiver.subject) {
			s.receiver = sub
		}
		return
	}
	now := p.batchStart()
	if !m.From.IsLink() {
		return
	}
	isFirst := sub != s.lastSubscription && s.firstReceipts.HasRoom(now, firstReceiptLimit) && sub.isUnused()
	s.lastSubscription = sub
	if !isFirst && !s.receipts.HasRoom(now, receiptLimit) && !s.redeliveryReceipts.HasRoom(now, redeliveryReceiptLimit) {
		return
	}
	reply := TrimGatewayPrefix(m.Reply)
	names, numbers := cutConsumerNames(NoticeReceived, reply)
	budget, limit := &s.redeliveryReceipts, redeliveryReceiptLimit
	if isFirst {
		budget, limit = &s.firstReceipts, firstReceiptLimit
	} else if subject.HasPrefix(numbers, "1.") {
		budget, limit = &s.receipts, receiptLimit
	}
	if names == nil || !budget.HasRoom(now, limit) || sub.isEavesdropper() || m.crossedAccount || sub.conn.Account() != m.Account {
		return
	}
	if !m.Account.HidesTopology() && !IsStateSubject(reply) && budget.TryAdd(now, limit) {
		id := sub.conn.identify()
		n := &ConsumerNotice{Kind: NoticeReceived, Subject: string(reply), Client: id, Server: id.Server}
		if sub.queue == "" && len(m.Subject) <= maxNoticeSubjectBytes {
			n.Inbox = string(m.Subject)
		}
		id.fate.addConsumer(names, n.Subject)
		m.Account.sendNotice(n)
	}
}

// isUnused reports whether the client's subscription s has had no message yet.
func (s *Subscription) isUnused() bool {
	s.conn.outbound.mu.Lock()
	defer s.conn.outbound.mu.Unlock()
	return s.originalOrSelf().delivered == 0
}

// noteLinkDelivery is called for each JetStream delivery m that is about to be sent over the link c. If the other server sends no
// notices, the consumer must not take their absence for good news. [I-1]
func (p *Publisher) noteLinkDelivery(c *Conn, m *Msg) {
	if c.PeerTakesCalls() || m.intent.isAboutState() {
		return
	}
	s, inbox, now := &p.notices, maphash.Bytes(noticeSeed, m.Subject), p.batchStart()
	if inbox == s.unreportedInbox && now.Sub(s.unreportedAt) < noticeInterval {
		return
	}
	s.unreportedInbox, s.unreportedAt = inbox, now
	reply := TrimGatewayPrefix(m.Reply)
	if names, _ := cutConsumerNames(NoticeUnreported, reply); names != nil && m.Account.claimNotice(NoticeUnreported, names, now) {
		m.Account.sendNotice(&ConsumerNotice{Kind: NoticeUnreported, Subject: string(reply)})
	}
}

// noticeIfOnlyOverheard sends a notice if only listeners have received a client's acknowledgement m, which is therefore not
// counted as dropped. subs are the plain subscriptions that match it.
func (p *Publisher) noticeIfOnlyOverheard(m *Msg, subs []*Subscription) {
	for _, s := range subs {
		switch c := s.conn; {
		case c == nil: // the consumer, or an import
			return
		case s.viaImport != nil || !c.Kind().IsLink() || !strings.HasPrefix(s.subject, protocol.StreamPrefix):
		case c.Kind().IsLeafnode() || strings.Count(s.subject, ".") >= ackSubjectDots: // routes announce no imports
			return
		}
	}
	if g := p.broker.gateways; !m.IsTraceOnly() && (g == nil || !g.HasInterest(m.Account, m.Subject)) {
		p.noticeDrop(m, drops.NoInterest, nil)
	}
}

// isEavesdropper reports whether s is too wide to be the subscription of a consumer's own client.
func (s *Subscription) isEavesdropper() bool {
	return s.subject == ">" || s.subject == "_INBOX.>" || s.subject == "_INBOX.*" || s.subject == "_INBOX.*.*"
}

// TakeReceiver returns the client of acc on this server that has received the delivery which p has just published, or nil.
// Call it after each delivery.
func (p *Publisher) TakeReceiver(acc *Account) *ClientIdentity {
	if p.publishState == nil {
		return nil
	}
	sub := p.notices.receiver
	if sub == nil {
		return nil
	}
	if p.notices.receiver = nil; sub.isEavesdropper() || sub.conn.Account() != acc {
		return nil
	}
	return sub.conn.identify()
}

// noticeDrop sends a notice if the dropped message m is a delivery, an acknowledgement or a pull request. to is the connection
// that has refused m, or nil.
func (p *Publisher) noticeDrop(m *Msg, r drops.Reason, to *Conn) {
	if m.Account == nil || m.intent.isAboutState() {
		return
	}
	kind, subj, client := NoticeAckDropped, TrimGatewayPrefix(m.Subject), p.conn
	isDenied := r == drops.PublishDenied || r == drops.SubscriptionDenied
	switch {
	case len(m.DeliverSubject) > 0:
		if (!isDenied && r != drops.SlowConsumer && r != drops.LinkLimit && r != drops.InjectedFault) || p.isBystander(m, to) {
			return
		}
		kind, subj, client = NoticeDeliveryDropped, TrimGatewayPrefix(m.Reply), to
	case to != nil && !to.Kind().IsLink():
		return // somebody who merely listens
	case !isDenied && r != drops.NoInterest:
		return
	case !subject.HasPrefix(subj, ackPrefix):
		if kind = NoticePullDenied; !isDenied || to != nil {
			return
		}
	}
	names, _ := cutConsumerNames(kind, subj)
	if names == nil || (to != nil && kind == NoticeAckDropped && p.isBystander(m, to)) || !m.Account.claimNotice(kind, names, p.batchStart()) {
		return
	}
	n := &ConsumerNotice{Kind: kind, Subject: string(subj), Reason: r.String(), Server: p.broker.serverName()}
	p.describeRefusal(n, m, isDenied, client, to)
	m.Account.sendNotice(n)
}

// describeRefusal fills in who has refused m, and by which rule. client is the consumer's client, unless it is nil or a link.
func (p *Publisher) describeRefusal(n *ConsumerNotice, m *Msg, isDenied bool, client, to *Conn) {
	refuser := to
	if to == nil && isDenied {
		refuser = p.conn
	}
	n.IsAtLink = refuser != nil && refuser.Kind().IsLink()
	if client != nil && client.Kind().IsClient() {
		if n.IsForeign = client.Account() != m.Account; n.IsForeign {
			n.hideOrigin()
			return
		}
		n.Client = client.identify()
	}
	switch locate := p.broker.locateRule; {
	case !isDenied || refuser == nil:
	case n.IsAtLink:
		n.Rule = refuser.nameDenyingSetting(string(TrimGatewayPrefix(m.Subject)), refuser == to)
	case locate != nil && n.Kind == NoticeDeliveryDropped:
		n.Rule = locate(refuser.Grant(), string(m.DeliverSubject), false)
	case locate != nil:
		n.Rule = locate(refuser.Grant(), n.Subject, true)
	}
}

// nameDenyingSetting returns the setting that keeps subj from being sent over the link c, or from being received, or "".
func (c *Conn) nameDenyingSetting(subj string, isSent bool) string {
	all := c.LinkRules()
	if all == nil {
		return ""
	}
	rules := all.Receive
	if isSent {
		rules = all.Send
	}
	if rule := access.FindDenyingRule(rules, subj); rule != nil {
		return rule.Option.String()
	}
	return ""
}

// SetRuleLocator sets the function that returns the file and line, or the JWT, of the rule which denies a user to publish to a
// subject, or to receive it. It returns "" if that is unknown, and must not block. Call it before the first connection is created.
func (b *Broker) SetRuleLocator(locate func(g *Grant, subject string, isPublish bool) string) {
	b.locateRule = locate
}

// isBystander reports whether m is meant for somebody else than the connection c, which may be nil: another subscription
// matches it more closely than those of c.
func (p *Publisher) isBystander(m *Msg, c *Conn) bool {
	if c == nil {
		return false
	}
	own, other := 0, 0
	measure := func(subs []*Subscription) {
		for _, s := range subs {
			if s.conn == c {
				own = max(own, len(s.subject))
			} else {
				other = max(other, len(s.subject))
			}
		}
	}
	r := p.match(m.Account, m.Subject)
	measure(r.Plain)
	for i := range r.Queues {
		measure(r.Queues[i].Members)
	}
	return own > 0 && other > own
}

var noticeSeed = maphash.MakeSeed()

// claimNotice reports whether a notice about a consumer is due.
func (a *Account) claimNotice(kind NoticeKind, names []byte, now mono.Time) bool {
	n, key := &a.notices, maphash.Bytes(noticeSeed, names)+uint64(kind)
	interval, budget := noticeInterval, &n.dropBudget
	if kind == NoticeUnreported {
		interval, budget = UnreportedInterval, &n.unreportedBudget
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if now < n.quietUntil[key] || !budget.TryAdd(now, accountNoticeLimit) {
		return false
	}
	if n.quietUntil == nil {
		n.quietUntil = make(map[uint64]mono.Time)
	} else if len(n.quietUntil) >= maxQuietConsumers {
		maps.DeleteFunc(n.quietUntil, func(_ uint64, until mono.Time) bool { return until <= now })
	}
	n.quietUntil[key] = now.Add(interval)
	return true
}
