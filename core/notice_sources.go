package core

// This file decides when a consumer gets a notice; see notice.go. It is on the hot path of drops and of JetStream deliveries.

import (
	"bytes"
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

const (
	// noticeInterval is the least time between two notices of one kind about the drops of one consumer.
	noticeInterval = 250 * time.Millisecond
	// noticeSlots limits an account's notices about drops in each noticeInterval.
	noticeSlots = 256

	// A server says who has received the deliveries from a link for only a few of them. Redeliveries have a budget of their
	// own, because they are the ones that people ask about.
	receiptBurst              = 32
	receiptInterval           = 500 * time.Millisecond
	redeliveryReceiptInterval = 50 * time.Millisecond

	// maxConsumersOfSlowClient limits the consumers that are told about one slow client.
	maxConsumersOfSlowClient = 64
)

// noticeBudget allows an event every so often, and saves up for a burst. It is the time, in Unix nanoseconds, up to which it
// has been spent.
type noticeBudget int64

func (b *noticeBudget) hasAny(now int64, interval time.Duration) bool {
	return int64(*b)+int64(interval) <= now
}

func (b *noticeBudget) take(now int64, interval time.Duration, burst int64) bool {
	if !b.hasAny(now, interval) {
		return false
	}
	*b = noticeBudget(max(int64(*b), now-burst*int64(interval)) + int64(interval))
	return true
}

// noticeState is what a publisher keeps for notices.
type noticeState struct {
	receiver *Subscription // that a stream's last delivery has reached; see TakeReceiver

	// Only for the publisher of a link.
	deliveryAccount                        *Account // of the last delivery that has arrived
	receipts, redeliveryReceipts, incoming noticeBudget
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
	now := p.batchStartNanos()
	if !m.From.IsLink() || (!s.receipts.hasAny(now, receiptInterval) && !s.redeliveryReceipts.hasAny(now, redeliveryReceiptInterval)) {
		return
	}
	reply := TrimGatewayPrefix(m.Reply)
	names, numbers := cutConsumerNames(NoticeReceived, reply)
	budget, interval := &s.redeliveryReceipts, redeliveryReceiptInterval
	if subject.HasPrefix(numbers, "1.") {
		budget, interval = &s.receipts, receiptInterval
	}
	if names == nil || !budget.hasAny(now, interval) || sub.isEavesdropper() || m.crossedAccount || sub.conn.Account() != m.Account {
		return
	}
	if !m.Account.HidesTopology() && !IsStateSubject(reply) && budget.take(now, interval, receiptBurst) {
		id := sub.conn.identify()
		m.Account.sendNotice(&ConsumerNotice{Kind: NoticeReceived, Subject: string(reply), Client: id, Server: id.Server})
	}
}

// isEavesdropper reports whether s is too wide to be the subscription of a consumer's own client.
func (s *Subscription) isEavesdropper() bool { return s.subject == ">" || s.subject == "_INBOX.>" }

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
	if names == nil || (to != nil && kind == NoticeAckDropped && p.isBystander(m, to)) || !m.Account.claimNoticeSlot(kind, names, p.batchStartNanos()) {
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

// SetRuleLocator sets the function that returns the file and line of the rule which denies a user to publish to a subject, or
// to receive it. It returns "" if that is unknown, and must not block. Call SetRuleLocator before the first connection is created.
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

// claimNoticeSlot reports whether a notice about a consumer is due. Consumers whose names have the same hash share their slot.
func (a *Account) claimNoticeSlot(kind NoticeKind, names []byte, now int64) bool {
	slots := a.notices.slots.Load()
	if slots == nil {
		a.notices.slots.CompareAndSwap(nil, new([noticeSlots]atomic.Int64))
		slots = a.notices.slots.Load()
	}
	slot := &slots[(maphash.Bytes(noticeSeed, names)+uint64(kind))%noticeSlots]
	last := slot.Load()
	return time.Duration(now-last).Abs() >= noticeInterval && slot.CompareAndSwap(last, now)
}

// discardForSlowConsumerLocked is like Outbound.discardLocked, but first tells the consumers whose deliveries are in the queue.
// Searching the queue afterwards spares each delivery the work of keeping track. unwritten is the block that was being
// written, or nil. The outbound lock is released meanwhile.
func (c *Conn) discardForSlowConsumerLocked(unwritten []byte) {
	o := &c.outbound
	o.flags |= outClosed
	var blocks [][]byte
	taken := o.takenMsgs // a write in progress still needs the current value
	for b := o.popBlockLocked(); b != nil; b = o.popBlockLocked() {
		blocks = append(blocks, b)
	}
	o.takenMsgs = taken
	o.discardLocked()
	o.mu.Unlock()
	defer o.mu.Lock()
	told := make(map[string]bool)
	c.noticeUnsentDeliveries(unwritten, told)
	for _, b := range blocks {
		c.noticeUnsentDeliveries(b, told)
		bufpool.Put(b)
	}
}

// noticeUnsentDeliveries sends a notice for the first delivery of each consumer in a block of the outbound queue, unless the
// consumer is in told. It ignores routes and gateways, whose queues have the messages of many accounts.
func (c *Conn) noticeUnsentDeliveries(block []byte, told map[string]bool) {
	acc := c.Account()
	if acc == nil || (!c.Kind().IsClient() && !c.Kind().IsLeafnode()) {
		return
	}
	for len(told) < maxConsumersOfSlowClient {
		at := bytes.Index(block, []byte(ackPrefix))
		if at < 0 {
			return
		}
		reply := block[at:min(len(block), at+maxNoticeSubjectBytes)]
		if end := bytes.IndexAny(reply, " \r\n"); end >= 0 {
			reply = reply[:end]
		}
		block = block[at+len(reply):]
		if end := indexDeliverSeparator(reply); end >= 0 {
			reply = reply[:end]
		}
		names, _ := cutConsumerNames(NoticeDeliveryDropped, reply)
		if names == nil || told[string(names)] {
			continue
		}
		told[string(names)] = true
		n := &ConsumerNotice{Kind: NoticeDeliveryDropped, Subject: string(reply), Reason: drops.SlowConsumer.String(), Server: c.broker.serverName()}
		if n.IsAtLink = c.Kind().IsLink(); !n.IsAtLink {
			n.Client = c.identify()
		}
		acc.sendNotice(n)
	}
}
