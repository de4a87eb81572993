package core

// Hot path: this code runs for every message that is dropped.

import (
	"cmp"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Drops returns the ledger that counts the account's dropped messages, or nil if none has been dropped.
func (a *Account) Drops() *drops.Ledger { return a.drops.Load() }

// Drops returns the ledger of dropped messages whose account is not known, such as messages that were queued for a
// link when it closed.
func (b *Broker) Drops() *drops.Ledger { return b.drops }

// History returns the records of all accounts' dropped messages. Those without an account are listed under "". [I-30]
func (b *Broker) History() *drops.History { return b.history }

// EndHistory forgets what has happened in the named account up to the given time: its drops with their counts, the
// results of its watches, and the clients that have left or were refused. The account need not exist. [I-35]
func (b *Broker) EndHistory(account string, at time.Time) {
	a := b.LookupAccount(account)
	if !b.history.End(account, at) || a == nil {
		return
	}
	a.drops.Store(nil)
	if b.witness != nil {
		b.witness.ForgetClients(a)
	}
}

// RecordDropsOn counts n dropped messages of the account, for callers that have no Publisher. It calls describe only if
// the history takes a record of them. subj selects the rate limit, and is nil if it is not known. [I-31]
func (a *Account) RecordDropsOn(subj []byte, r drops.Reason, n int64, describe func() drops.Record) {
	recordDrops(a.ensureDropLedger(), drops.Candidate{Reason: r, Subject: subj, HasHeader: true}, n, func() drops.Record {
		x := describe()
		if s := a.selector(); s != nil {
			s.SelectDrop(r, x)
		}
		return x
	})
}

// KeepSummary adds a record that stands for many messages to the history. The caller limits the rate.
func (a *Account) KeepSummary(r drops.Reason, x drops.Record) { a.ensureDropLedger().Keep(r, x) }

// RecordConnDrop counts one dropped message with the given sender and receiver, either of which may be nil. It takes
// the message's ids from its header block.
func (a *Account) RecordConnDrop(r drops.Reason, subj, header []byte, from, to *Conn) {
	c := drops.Candidate{Reason: r, Subject: subj, HasHeader: len(header) > 0, Sender: from.idOrZero()}
	recordDrops(a.ensureDropLedger(), c, 1, func() drops.Record { return newDropRecord(subj, header, from, to) })
}

func recordDrops(l *drops.Ledger, c drops.Candidate, n int64, describe func() drops.Record) {
	l.Add(c.Reason, n)
	if ok, _ := l.Admit(c, int64(mono.Now())); ok {
		x := describe()
		if x.Time.IsZero() {
			x.Time = time.Now().UTC()
		}
		l.Keep(c.Reason, x)
	}
}

func newDropRecord(subj, header []byte, from, to *Conn) drops.Record {
	x := drops.Record{Subject: string(subj), From: from.DescribeForDrop(), To: to.DescribeForDrop()}
	x.SetIDs(header)
	return x
}

func (c *Conn) idOrZero() uint64 {
	if c == nil {
		return 0
	}
	return c.id
}

// ensureDropLedger returns the account's ledger of dropped messages. The ledger is created on first use, because most
// accounts of a large server never need one.
func (a *Account) ensureDropLedger() *drops.Ledger {
	for {
		if l := a.drops.Load(); l != nil {
			return l
		}
		a.drops.CompareAndSwap(nil, drops.NewLedger(a.name, a.broker.history))
	}
}

// RecordDrop counts m as dropped, in the ledger of m's account, or in the broker's ledger if m has no account. The last
// argument is the intended receiver, or nil if there is none in particular. A trace-only message is not meant to be
// delivered, so it is counted only for the reason drops.NoTraceSupport.
func (p *Publisher) RecordDrop(m *Msg, r drops.Reason, to *Conn) {
	if m.Trace != nil && m.Trace.Only() && r != drops.NoTraceSupport {
		return
	}
	p.noteDrop(m, r, to)
	p.reportDrop(m, r, to)
	m.recordDrop(r, to)
	p.dropCount++
	l := p.broker.drops
	if m.Account != nil {
		l = m.Account.ensureDropLedger()
	}
	l.Add(r, 1)
	header := m.Header()
	if len(header) == 0 && m.originalRequest != nil { // an import has not yet copied the content
		header = m.originalRequest.Header()
	}
	p.keepDropRecord(l, &droppedMsg{reason: r, account: m.Account, subject: m.Subject, header: header, to: to, delivery: m.asDelivery(), unmapped: m.unmapped})
}

// RecordTooLargeDrop counts the drop of a message that exceeds its sender's max_payload. It takes a subject instead of
// a Msg because only the control line of such a message is read. header is the part of the header block that has
// arrived with it.
func (p *Publisher) RecordTooLargeDrop(acc *Account, subject, header []byte) {
	m := p.pushPlaceholderMsg(acc, subject)
	if acc != nil && acc.MayBeWatched(m.Subject) {
		p.conn.RecordIfWatched(m)
	}
	p.recordIfResponse(m)
	if m.Trace != nil {
		m.Trace.Fail(trace.MaxPayload)
	}
	m.SetContent(header, nil)
	p.RecordDrop(m, drops.MaxPayload, nil)
	p.PopFrame()
}

// pushPlaceholderMsg pushes an empty Msg in place of a message whose content was not read.
func (p *Publisher) pushPlaceholderMsg(acc *Account, subject []byte) *Msg {
	m := p.PushFrame()
	m.Account, m.Subject = acc, subject
	m.SetContent(nil, nil)
	return m
}

// droppedMsg is what the record of a dropped message is made from.
type droppedMsg struct {
	reason          drops.Reason
	account         *Account // nil if no rule of a link can be the cause
	subject, header []byte
	to              *Conn  // the intended receiver, or nil
	stream          string // the stream that has missed the message, or ""
	detail          string // the stream's error, or ""
	delivery        *Msg   // the message, if a consumer has sent it
	unmapped        []byte // the subject before a mapping of the account, or nil
	isImported      bool   // a service import has brought the message into the account
}

// asDelivery returns m if a consumer has sent it, and otherwise nil.
func (m *Msg) asDelivery() *Msg {
	if len(m.DeliverSubject) == 0 {
		return nil
	}
	return m
}

// locateDelivery fills in the record x of the dropped JetStream delivery m. It sets the stored subject, and takes
// the stream, consumer and sequence from the ack subject, unless they belong to another account. The subject and
// the stream decide who may see the message's ids. [I-3] [I-30]
func locateDelivery(x *drops.Record, m *Msg) {
	x.StoredSubject = string(m.DeliverSubject)
	if m.crossedAccount {
		return
	}
	reply := TrimGatewayPrefix(m.Reply)
	numbers, isAck := acksubject.Parse(reply)
	if !isAck || len(reply) > MaxConsumerSubjectBytes {
		x.ID, x.TraceID = "", "" // the stream is not known, so its permissions cannot be checked
		return
	}
	stream, consumer := acksubject.Names(reply)
	x.Stream, x.Consumer = string(stream), string(consumer)
	x.Seq = numbers.StreamSeq
}

// keepDropRecord adds a record of a message that p has dropped to the history, if the rate limits allow that. It then
// returns the zero Refusal.
func (p *Publisher) keepDropRecord(l *drops.Ledger, d *droppedMsg) drops.Refusal {
	now := int64(p.BatchStart())
	ok, refusal := l.Admit(drops.Candidate{Reason: d.reason, Subject: d.subject, HasHeader: len(d.header) > 0, Sender: p.conn.idOrZero()}, now)
	if !ok {
		return refusal
	}
	x := newDropRecord(d.subject, d.header, p.conn, d.to)
	x.Time = time.Now().UTC()
	if d.stream != "" {
		x.Stream, x.To = d.stream, &drops.Party{Kind: "Stream", Name: d.stream}
	}
	if d.delivery != nil {
		locateDelivery(&x, d.delivery)
	}
	if d.detail != "" {
		x.SetError(d.detail)
	}
	x.Detail, x.Imported = cmp.Or(d.detail, p.describeLinkRule(d)), d.isImported
	if d.account != nil && len(d.unmapped) > 0 && string(d.unmapped) != string(d.subject) {
		if source, weight := d.account.Mappings().FindRule(d.unmapped, d.subject); source != "" {
			x.Mapping = &drops.Renaming{Subject: string(d.unmapped), Source: source, Weight: weight}
		} else { // a reload has just removed it
			x.Mapping = new(drops.Renaming)
		}
	}
	l.Keep(d.reason, x)
	return drops.Refusal{}
}

// DescribeForDrop describes c as the sender or receiver in the record of a dropped message. It returns nil if c is nil.
func (c *Conn) DescribeForDrop() *drops.Party {
	if c == nil {
		return nil
	}
	party := &drops.Party{Kind: c.Kind().String(), ID: c.id, Name: c.Name()}
	if g := c.Grant(); g != nil && g.Account != nil && isClientOrLeafnode(c.Kind()) {
		party.Account = g.Account.name
		if c.Kind().IsClient() {
			party.User = cmp.Or(g.UserName, g.User)
		}
	}
	return party
}

// countRefusedDelivery counts a message that was not delivered to a connection. The why argument is a
// trace.NotDelivered reason.
func (p *Publisher) countRefusedDelivery(m *Msg, why string, to *Conn) {
	if why == NoMatch {
		return
	}
	r := drops.ReasonFromTrace(why)
	// The server's own API requests are meant for one JetStream domain, and a denied copy is counted with its original.
	isOwnRequest := m.From.IsInternalAccountClient() && m.Trace == nil && subject.HasPrefix(m.Subject, apiPrefix)
	isDenied := r == drops.PublishDenied || why == trace.NotDeliveredSubscriptionDenied
	if isDenied && m.Trace != nil && to.Kind().IsLink() {
		m.traceSendRule(to)
	}
	// A leafnode connection also refuses requests that succeed in their own domain. dropNoInterest counts those
	// that fail.
	isDeniedByLeafnode := isDenied && to.Kind().IsLeafnode()
	if isDeniedByLeafnode && (isOwnRequest || m.intent == IntentState || to.keepsInDomain(m.Subject)) {
		return
	}
	if r == drops.ClientClosed && to.Kind().IsLink() {
		r = drops.LinkDown
	}
	if r == drops.LinkLimit {
		to.warnLinkLimit(m.Account, "message", why)
	}
	p.RecordDrop(m, r, to)
}

// dropNoInterest counts a message that has no receiver. It is called only if the message was not counted as dropped for
// another reason. The server's own messages, such as events, are not counted.
func (p *Publisher) dropNoInterest(m *Msg) {
	// Publishing to nobody has to stay fast, so a client's ordinary message skips the checks of reportNoInterest.
	// [I-31]
	isOrdinary := m.Trace == nil && m.From.IsClient() && p.uncounted != m && !subject.HasPrefix(m.Subject, "$") && p.broker.streams.Load() == nil
	if !isOrdinary && !p.reportNoInterest(m) {
		return
	}
	p.dropCount++
	st := p.currentAccount
	if !st.isFor(m.Account) {
		st = p.switchAccount(m.Account)
	}
	st.stats.noInterest++
	// Asking the history about each message would slow a flood, so the publisher remembers the history's refusals.
	if c := p.conn; c != nil {
		hasHeader, now := m.HdrLen > 0, c.lastRead.Load()
		if st.cache.IsLastSubjectMuted(len(m.Subject), hasHeader, int64(now)) || st.muted.covers(m.Subject, hasHeader, now) {
			return
		}
	}
	p.keepNoInterestRecord(m, st)
}

// reportNoInterest reports whether m, which has no receiver, counts as dropped for that reason. If so, it tells the
// watch and the consumer that m concerns.
func (p *Publisher) reportNoInterest(m *Msg) bool {
	if p.uncounted == m {
		if !p.dropIfLeaderless(m) {
			p.uncounted = nil
		}
		return false
	}
	isOwnMsg := !m.From.IsClient() && !m.From.IsLink()
	if isOwnMsg || isForwardedServerEvent(m.From, m.Account, m.Subject) || p.dropIfLeaderless(m) {
		return false
	}
	isOrdinary := m.Trace == nil && !subject.HasPrefix(m.Subject, "$")
	if !isOrdinary && (p.dropIfKeptByLeafnode(m) || m.IsTraceOnly()) {
		return false
	}
	if subject.HasPrefix(m.Subject, ackPrefix) {
		p.reportDrop(m, drops.NoInterest, nil)
	}
	m.recordDrop(drops.NoInterest, nil)
	return true
}

// keepNoInterestRecord offers m to the history, and notes a refusal in st.
func (p *Publisher) keepNoInterestRecord(m *Msg, st *publisherAccountState) {
	d := droppedMsg{reason: drops.NoInterest, account: m.Account, subject: m.Subject, header: m.Header(), delivery: m.asDelivery()}
	d.unmapped, d.isImported = m.unmapped, m.originalRequest != nil && !subject.HasPrefix(m.Subject, "$") // not the servers' own imports
	r, hasHeader := p.keepDropRecord(m.Account.ensureDropLedger(), &d), m.HdrLen > 0
	if r.PrefixBytes > 0 && r.PrefixBytes <= len(st.muted.prefix) {
		st.muted.batch = p.BatchStart()
		st.muted.hasHeader = hasHeader
		st.muted.length = uint8(copy(st.muted.prefix[:], m.Subject[:r.PrefixBytes]))
	} else {
		st.cache.MuteLastSubject(m.Subject, hasHeader, r.Until)
	}
}

// mutedPrefix is a subject prefix, such as that of all inboxes. The history takes no more records under it in this
// batch.
type mutedPrefix struct {
	batch     mono.Time // the result of Publisher.BatchStart
	hasHeader bool
	length    uint8
	prefix    [22]byte
}

func (x *mutedPrefix) covers(subj []byte, hasHeader bool, batch mono.Time) bool {
	return x.batch == batch && x.hasHeader == hasHeader && len(subj) >= int(x.length) && string(subj[:x.length]) == string(x.prefix[:x.length])
}

// isForwardedServerEvent reports whether a message is an event, a watch result or a message about state that another
// server has published. Such messages keep arriving for a moment after their last subscriber has left.
func isForwardedServerEvent(from Kind, acc *Account, subj []byte) bool {
	switch {
	case !from.IsLink():
		return false
	case IsStateSubject(subj):
		return true
	case !acc.IsSystem():
		return false
	}
	return subject.HasPrefix(subj, "$SYS.TRACE.") || subject.HasPrefix(subj, "$SYS.SERVER.") || subject.HasPrefix(subj, "$SYS.ACCOUNT.")
}

// countUnsentAsDropped counts a drop for each message that was still queued when the connection closed. If a block was
// only partly written, all its messages count as dropped.
func (c *Conn) countUnsentAsDropped(reason protocol.CloseReason) {
	o := &c.outbound
	o.mu.Lock()
	lost := o.sent.Msgs - o.writtenMsgs
	o.mu.Unlock()
	if lost <= 0 {
		return
	}
	why := drops.ClientClosed
	switch {
	case reason == protocol.SlowConsumerPendingBytes || reason == protocol.SlowConsumerWriteDeadline:
		why = drops.SlowConsumer
	case c.Kind().IsLink():
		why = drops.LinkDown
	}
	l, detail := c.broker.drops, ""
	if acc := c.Account(); acc != nil {
		l = acc.ensureDropLedger()
	}
	isOnSystemLink := why == drops.LinkDown && c.carriesOnlySystemAccount()
	if isOnSystemLink {
		detail = drops.OnSystemLink
	}
	recordDrops(l, drops.Candidate{Reason: why, HasHeader: true}, lost, func() drops.Record {
		return drops.Record{Messages: lost, To: c.DescribeForDrop(), Detail: detail, IsOnSystemLink: isOnSystemLink}
	})
}

// DedicatedLink is the [Peer] of a route connection.
type DedicatedLink interface {
	// DedicatedAccount returns the name of the only account that the connection carries, or "" for a pool connection.
	DedicatedAccount() string
}

func (c *Conn) carriesOnlySystemAccount() bool {
	system := c.broker.SystemAccount()
	l, isRoute := c.peer.(DedicatedLink)
	return system != nil && (c.Account() == system || (isRoute && l.DedicatedAccount() == system.name))
}
