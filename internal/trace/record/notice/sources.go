package notice

// This file decides when a consumer gets a notice. It is on the hot path of drops and of JetStream deliveries.

import (
	"hash/maphash"
	"maps"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/rate"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
)

const (
	// noticeInterval is the least time between two notices of one kind about the drops of one consumer.
	noticeInterval = 250 * time.Millisecond
	// UnreportedInterval is that time for Unreported.
	UnreportedInterval = 2 * time.Second
	// maxQuietConsumers is well above the number of consumers that these limits let be within their interval.
	maxQuietConsumers = 4096
)

var (
	// accountNoticeLimit applies to an account's notices about drops, and separately to those of Unreported.
	accountNoticeLimit = rate.Limit{Interval: 2 * time.Millisecond, Burst: 500}

	// A server says who has received the deliveries from a link for only a few of them. Redeliveries have a budget of
	// their own, because they are the ones that people ask about, and so has the first delivery to a subscription,
	// which speaks for the rest.
	receiptLimit           = rate.Limit{Interval: 500 * time.Millisecond, Burst: 32}
	redeliveryReceiptLimit = rate.Limit{Interval: 50 * time.Millisecond, Burst: 32}
	firstReceiptLimit      = rate.Limit{Interval: 20 * time.Millisecond, Burst: 256}
)

// NoteReceiver implements core.LinkWitness.
func (w *linkWitness) NoteReceiver(sub *core.Subscription, m *core.Msg) {
	now := w.publisher.BatchStart()
	isFirst := sub != w.lastSubscription && w.firstReceipts.HasRoom(now, firstReceiptLimit) && isUnused(sub)
	w.lastSubscription = sub
	if !isFirst && !w.receipts.HasRoom(now, receiptLimit) && !w.redeliveryReceipts.HasRoom(now, redeliveryReceiptLimit) {
		return
	}
	reply := core.TrimGatewayPrefix(m.Reply)
	names := findConsumerNames(Received, reply)
	numbers, _ := acksubject.Parse(reply)
	budget, limit := &w.redeliveryReceipts, redeliveryReceiptLimit
	if isFirst {
		budget, limit = &w.firstReceipts, firstReceiptLimit
	} else if numbers.Deliveries == 1 {
		budget, limit = &w.receipts, receiptLimit
	}
	if names == nil || !budget.HasRoom(now, limit) {
		return
	}
	if sub.IsEavesdropper() || m.IsImported() || sub.Conn().Account() != m.Account {
		return
	}
	if sub.Subject() != string(m.Subject) && isBystander(w.publisher, m, sub.Conn()) {
		return
	}
	if !m.Account.HidesTopology() && !core.IsStateSubject(reply) && budget.TryAdd(now, limit) {
		id := sub.Conn().Identify()
		n := &Notice{Kind: Received, Subject: string(reply), Client: id, Server: id.Server}
		if sub.Queue() == "" && len(m.Subject) <= core.MaxConsumerSubjectBytes {
			n.Inbox = string(m.Subject)
		}
		fateOf(id).addConsumer(names, n.Subject)
		sendNotice(m.Account, n)
	}
}

// isUnused reports whether the client's subscription s has had no message yet.
func isUnused(s *core.Subscription) bool {
	delivered, _ := s.Original().DeliveryCounts()
	return delivered == 0
}

// NoteUnreported implements core.LinkWitness. The consumer must not take the absence of notices for good news. [I-1]
func (w *linkWitness) NoteUnreported(m *core.Msg) {
	inbox, now := maphash.Bytes(noticeSeed, m.Subject), w.publisher.BatchStart()
	if inbox == w.unreportedInbox && now.Sub(w.unreportedAt) < noticeInterval {
		return
	}
	w.unreportedInbox, w.unreportedAt = inbox, now
	reply := core.TrimGatewayPrefix(m.Reply)
	if names := findConsumerNames(Unreported, reply); names != nil && claimNotice(m.Account, Unreported, names, now) {
		sendNotice(m.Account, &Notice{Kind: Unreported, Subject: string(reply)})
	}
}

// NoteDrop implements core.Witness. It sends a notice if m is a delivery, an acknowledgement or a pull request.
func (Witness) NoteDrop(p *core.Publisher, m *core.Msg, r drops.Reason, to *core.Conn) {
	kind := AckDropped
	subj := core.TrimGatewayPrefix(m.Subject)
	client := p.Conn()
	isDenied := r == drops.PublishDenied || r == drops.SubscriptionDenied
	switch {
	case len(m.DeliverSubject) > 0:
		isReported := isDenied || r == drops.SlowConsumer || r == drops.LinkLimit || r == drops.InjectedFault
		if !isReported || isBystander(p, m, to) {
			return
		}
		kind = DeliveryDropped
		subj = core.TrimGatewayPrefix(m.Reply)
		client = to
	case to != nil && !to.Kind().IsLink():
		return // somebody who merely listens
	case !isDenied && r != drops.NoInterest:
		return
	case !subject.HasPrefix(subj, protocol.AckPrefix):
		kind = PullDenied
		if !isDenied || to != nil {
			return
		}
	}
	names := findConsumerNames(kind, subj)
	if names == nil || (kind == AckDropped && isBystander(p, m, to)) {
		return
	}
	if !claimNotice(m.Account, kind, names, p.BatchStart()) {
		return
	}
	n := &Notice{Kind: kind, Subject: string(subj), Reason: r.String(), Server: m.Account.Broker().ServerName()}
	describeRefusal(p, n, m, isDenied, client, to)
	sendNotice(m.Account, n)
}

// describeRefusal fills in who has refused m, and by which rule. client is the consumer's client, unless it is nil or a
// link.
func describeRefusal(p *core.Publisher, n *Notice, m *core.Msg, isDenied bool, client, to *core.Conn) {
	refuser := to
	if to == nil && isDenied {
		refuser = p.Conn()
	}
	n.IsAtLink = refuser != nil && refuser.Kind().IsLink()
	if client != nil && client.Kind().IsClient() {
		n.IsForeign = client.Account() != m.Account
		if n.IsForeign {
			n.hideOrigin()
			return
		}
		n.Client = client.Identify()
	}
	if !isDenied && refuser == nil && n.Kind == AckDropped {
		n.Rule = nameSettingThatHidesHub(m.Account, n.Subject)
		n.IsAtLink = n.Rule != ""
	}
	if !isDenied || refuser == nil {
		return
	}
	switch b := refuser.Broker(); {
	case n.IsAtLink:
		n.Rule = nameDenyingSetting(refuser, string(core.TrimGatewayPrefix(m.Subject)), refuser == to)
	case n.Kind == DeliveryDropped:
		n.Rule = b.LocateRule(refuser.Grant(), string(m.DeliverSubject), false)
	default:
		n.Rule = b.LocateRule(refuser.Grant(), n.Subject, true)
	}
}

// nameSettingThatHidesHub returns the setting that keeps subj from being sent to one of the account's hubs, or "". A
// hub does not announce its interest in such a subject.
func nameSettingThatHidesHub(acc *core.Account, subj string) string {
	for _, c := range acc.Leafnodes() {
		if !c.Kind().IsSpoke() {
			continue
		}
		if setting := nameDenyingSetting(c, subj, true); setting != "" {
			return setting
		}
	}
	return ""
}

// nameDenyingSetting returns the setting that keeps subj from being sent over the link c, or from being received, or
// "".
func nameDenyingSetting(c *core.Conn, subj string, isSent bool) string {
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

// isBystander reports whether m is meant for somebody else than the connection c, which may be nil: another
// subscription matches it more closely than those of c.
func isBystander(p *core.Publisher, m *core.Msg, c *core.Conn) bool {
	if c == nil {
		return false
	}
	own, other := 0, 0
	measure := func(subs []*core.Subscription) {
		for _, s := range subs {
			if s.Conn() == c {
				own = max(own, len(s.Subject()))
			} else {
				other = max(other, len(s.Subject()))
			}
		}
	}
	r := p.Match(m.Account, m.Subject)
	measure(r.Plain)
	for i := range r.Queues {
		measure(r.Queues[i].Members)
	}
	return own > 0 && other > own
}

var noticeSeed = maphash.MakeSeed()

// claimNotice reports whether a notice about a consumer is due.
func claimNotice(a *core.Account, kind Kind, names []byte, now mono.Time) bool {
	n, key := stateOf(a), maphash.Bytes(noticeSeed, names)+uint64(kind)
	interval, budget := noticeInterval, &n.dropBudget
	if kind == Unreported {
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
