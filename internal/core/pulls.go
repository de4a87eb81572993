package core

// This file counts what a client's pulls still ask for, as the client's library does. It is on the hot path of message
// handling.
//
// Libraries react differently to a status that ends a pull early, and some stop for good. So the client's server keeps
// such a status from the client, and the PullKeeper sends what is left of the pull again. [JC-143]

import (
	"bytes"
	"math"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

const (
	// maxPullsPerInbox limits the reply subjects with open pulls that are recorded for one subscription. Records of
	// complete pulls are reused once the subscription has minPullsPerInbox records.
	maxPullsPerInbox = 256
	minPullsPerInbox = 4
	// maxRecordedPullBytes limits the body of a recorded pull. A longer one is recorded without its spaces and unknown
	// keys.
	maxRecordedPullBytes = 1024
	// maxExpiry keeps the time of an expiry from overflowing.
	maxExpiry = math.MaxInt64 / 2
	// expirySlack is how long after a pull's expiry its status may still arrive.
	expirySlack = 5 * time.Second
	// maxInheritingAge is how long a new subscription may take over a pull from its client's previous connection.
	maxInheritingAge = 15 * time.Second
)

// Pull counts the pull requests of a client that share one reply subject.
//
// The server holds a pull while it moves it to another leader or server. The client's further requests are then added
// to the counts, but not published. The holder must call Release.
//
// The connection's Outbound.mu guards it, because a delivery has that lock anyway. The subjects do not change while it
// is held.
type Pull struct {
	inbox          *Subscription
	next           *Pull // of the same inbox, and older
	subject, reply []byte
	body           []byte // of the latest request
	pinID          []byte // of the latest delivery

	left      pullmsg.Size // what the client still expects
	latest    pullmsg.Size // what the latest request asks for
	window    pullmsg.Size // the most that one request has asked for
	expiresAt mono.Time    // of the latest request; 0 for never
	heardAt   mono.Time    // when the client has last got something, or has begun to wait
	heartbeat time.Duration

	isHeld      bool
	isLostAgain bool // it was reported lost while it was held
	isInherited bool // it comes from the client's previous connection, and the client has not pulled since
	isRefused   bool // the client has got "no responders", and may have given the pull up
	hasGroup    bool // it may be pinned
	isShared    bool // several consumers send to the reply subject, so it is not counted any more
}

// connPulls is the state of a connection's pulls that belongs to no subscription. Outbound.mu guards it.
type connPulls struct {
	spare       *Pull // for reuse, because a client may use each inbox only once
	lacksMemory bool  // at the latest pull request; an inbox then gets only minPullsPerInbox records
	isLeaving   bool  // see Conn.HoldPullsForGood
	leaving     []*Pull
	uncounted   []UncountedPull

	lastSubject []byte // of the latest pull request
}

// SetPullKeeper sets the broker's PullKeeper. Call it before the broker has clients.
func (b *Broker) SetPullKeeper(k PullKeeper) { b.pullKeeper = k }

// recordPull records a pull request of the client c. It returns nil if its deliveries cannot be counted, and reports
// whether the request must not be published.
func (c *Conn) recordPull(r *connPulls, subj, reply, body []byte) (pull *Pull, isHeld bool) {
	if _, isEnd := pullmsg.ParseEndRequest(body); isEnd || c.broker.pullKeeper == nil {
		return nil, false
	}
	if len(body) > maxRecordedPullBytes {
		request, _, err := pullmsg.Decode(body)
		if err != nil {
			return nil, false
		}
		body = request.Encode()
	}
	inbox := c.FindInbox(reply)
	summary := pullmsg.Summarize(body)
	now, lacksMemory := c.lastRead.Load(), memlimit.ExceedsSlack(int64(len(reply))*maxPullsPerInbox, memlimit.None)
	c.outbound.mu.Lock()
	r.lacksMemory = lacksMemory
	r.lastSubject = append(r.lastSubject[:0], subj...)
	if inbox != nil && len(body) <= maxRecordedPullBytes {
		pull = r.ensurePullLocked(inbox, subj, reply, now)
	}
	if pull == nil {
		c.outbound.mu.Unlock()
		return nil, c.recordUncountedPull(r, inbox, subj, reply, summary.Size)
	}
	mustRenew := pull.addRequestLocked(body, summary, now) && pull.holdLocked()
	isHeld = pull.isHeld
	c.outbound.mu.Unlock()
	if mustRenew {
		c.broker.pullKeeper.RenewPull(pull)
	}
	return pull, isHeld
}

// recordAckNext records the pull request in an acknowledgement with "+NXT", and reports whether it has.
//
// Renewing the pull needs the pull subject, which the acknowledgement lacks. It cannot be derived, because an import or
// a domain may change it. So it is taken from an earlier pull for the same consumer: one with this reply subject, or
// else the client's latest.
func (c *Conn) recordAckNext(r *connPulls, m *Msg) bool {
	body, isNext := cutPrefix(m.Payload(), "+NXT")
	if !isNext || !subject.HasPrefix(m.Subject, ackPrefix) {
		return false
	}
	inbox := c.FindInbox(m.Reply)
	c.outbound.mu.Lock()
	subj := r.lastSubject
	if p := inbox.findPullLocked(m.Reply); p != nil && namesSameConsumer(p.subject, m.Subject) {
		subj = p.subject
	}
	var buf [128]byte
	subj = append(buf[:0], subj...)
	c.outbound.mu.Unlock()
	if !namesSameConsumer(subj, m.Subject) {
		return false
	}
	if pull, isHeld := c.recordPull(r, subj, m.Reply, body); pull != nil && isHeld {
		// The acknowledgement is published all the same, so the holder must take the pull back once more.
		c.outbound.mu.Lock()
		pull.isLostAgain = pull.isHeld
		c.outbound.mu.Unlock()
	}
	return true
}

func namesSameConsumer(pullSubject, ackSubject []byte) bool {
	_, names, isPull := bytes.Cut(pullSubject, []byte(pullmsg.Infix))
	pulledStream, pulledConsumer, _ := bytes.Cut(names, []byte("."))
	stream, consumer := acksubject.Names(ackSubject)
	return isPull && bytes.Equal(stream, pulledStream) && bytes.Equal(consumer, pulledConsumer)
}

// ensurePullLocked returns the record for the reply subject, and adds one if needed. It returns nil if there is no
// space, or if the reply subject is in use for another consumer.
func (r *connPulls) ensurePullLocked(inbox *Subscription, subj, reply []byte, now mono.Time) *Pull {
	pull := inbox.findPullLocked(reply)
	switch {
	case inbox.closed.Load():
		return nil
	case pull == nil:
		pull = r.addPullLocked(inbox, now)
	case bytes.Equal(pull.subject, subj) && !pull.isShared:
		return pull
	case pull.isInUseLocked(now):
		return nil
	}
	if pull == nil {
		return nil
	}
	*pull = Pull{
		inbox: inbox, next: pull.next, subject: append(pull.subject[:0], subj...), reply: append(pull.reply[:0], reply...),
		body: pull.body[:0], pinID: pull.pinID[:0], isHeld: r.isLeaving,
	}
	if r.isLeaving {
		r.leaving = append(r.leaving, pull)
	}
	return pull
}

// addPullLocked puts an unused record at the front of the inbox's list. It returns nil if the list is full.
func (r *connPulls) addPullLocked(inbox *Subscription, now mono.Time) (pull *Pull) {
	var unused **Pull
	n := 0
	for at := &inbox.pulls; *at != nil; at = &(*at).next {
		n++
		if !(*at).isInUseLocked(now) {
			unused = at
		}
	}
	switch {
	case unused != nil && n >= minPullsPerInbox:
		pull = *unused
		*unused = pull.next
	case n >= maxPullsPerInbox, n >= minPullsPerInbox && r.lacksMemory:
		return nil
	case r.spare != nil:
		pull, r.spare = r.spare, nil
	default:
		pull = new(Pull)
	}
	pull.next, inbox.pulls = inbox.pulls, pull
	inbox.hasPulls.Store(true)
	return pull
}

// findPullLocked returns nil if s is nil, or has no record for the reply subject.
func (s *Subscription) findPullLocked(reply []byte) *Pull {
	if s == nil {
		return nil
	}
	pull := s.pulls
	for pull != nil && !bytes.Equal(pull.reply, reply) {
		pull = pull.next
	}
	return pull
}

func (p *Pull) isOpenLocked(now mono.Time) bool {
	return p.left.Msgs > 0 && (p.expiresAt == 0 || now.Sub(p.expiresAt) < expirySlack)
}

func (p *Pull) isInUseLocked(now mono.Time) bool {
	return p.isHeld || p.isShared || p.isOpenLocked(now)
}

// addRequestLocked adds a request to the counts. It reports whether the request replaces a pull from the client's
// previous connection. The caller must then renew the pull, because the consumer may still have the old one.
func (p *Pull) addRequestLocked(body []byte, summary pullmsg.Summary, now mono.Time) (replaces bool) {
	// A library starts afresh after two missed heartbeats, and some do after a reconnect.
	replaces = p.isInherited && p.left.Msgs > 0 && summary.Covers(p.window)
	isGivenUp := p.heartbeat > 0 && now.Sub(p.heardAt)/2 >= p.heartbeat
	hasExpiredHere := p.isHeld && p.expiresAt != 0 && now > p.expiresAt
	startsAfresh := replaces || isGivenUp || p.isRefused
	hasEnded := hasExpiredHere || !p.isOpenLocked(now)
	if startsAfresh || hasEnded {
		p.left, p.heardAt = pullmsg.Size{}, now
	}
	p.isInherited, p.isRefused = false, false
	p.addLocked(summary.Size, summary.Size)
	p.setBodyLocked(body, summary, now)
	return replaces
}

func (p *Pull) addLocked(size, window pullmsg.Size) {
	p.latest = size
	p.left = p.left.Add(size)
	p.window = p.window.Max(window)
}

func (p *Pull) setBodyLocked(body []byte, summary pullmsg.Summary, now mono.Time) {
	p.body = append(p.body[:0], body...)
	p.heartbeat, p.hasGroup = summary.Heartbeat, summary.HasGroup
	p.expiresAt = 0
	if summary.Expires > 0 {
		p.expiresAt = now.Add(min(summary.Expires, maxExpiry))
	}
}

func (p *Pull) subtractLocked(size pullmsg.Size) {
	hasByteLimit := p.left.Bytes > 0
	p.left = pullmsg.Size{Msgs: p.left.Msgs - size.Msgs, Bytes: max(p.left.Bytes-size.Bytes, 0)}
	if p.left.Msgs <= 0 || (hasByteLimit && p.left.Bytes == 0) {
		p.left = pullmsg.Size{}
	}
}

// holdLocked holds the pull. It returns false if somebody else holds it already.
func (p *Pull) holdLocked() bool {
	wasHeld := p.isHeld
	p.isHeld = true
	return !wasHeld
}

// countDeliveryLocked records a consumer's message for the inbox s. reply is the reply subject as the client sees it.
func (s *Subscription) countDeliveryLocked(m *Msg, reply []byte, now mono.Time) {
	p := s.findPullLocked(m.Subject)
	if p == nil {
		return
	}
	p.subtractLocked(pullmsg.Size{Msgs: 1, Bytes: len(m.DeliverSubject) + len(reply) + m.Size()})
	p.heardAt, p.isRefused = now, false
	if p.hasGroup {
		p.pinID = append(p.pinID[:0], protocol.HeaderValue(m.Header(), "Nats-Pin-Id")...)
	}
}

// takePullStatus records a message without payload for the inbox s, and reports whether the client must not get it.
func (s *Subscription) takePullStatus(m *Msg) (isTaken bool) {
	c := s.conn
	status, isStatus := cutPrefix(m.Header(), pullmsg.StatusPrefix)
	if !isStatus || c.broker.pullKeeper == nil || s.viaImport != nil {
		return false
	}
	var rest *pullmsg.Rest
	if m.hasPullRest {
		rest = s.admitPullRest(m)
	}
	r, now := &c.ensureOpenRequests().pulls, mono.Now()
	c.outbound.mu.Lock()
	if rest != nil && (m.From.IsLink() || !r.isLeaving) { // a server does not inherit what it hands over
		r.inheritLocked(s, rest, now)
	}
	p := s.findPullLocked(m.Subject)
	if p == nil || p.isShared {
		c.outbound.mu.Unlock()
		return false
	}
	if !pullmsg.IsLoss(m.Header()) {
		if subject.HasPrefix(status, "503") { // from a stream that takes the pulls of all its consumers
			c.noteIfPull(p.subject)
		}
		p.countStatusLocked(status, m.Header(), now)
		c.outbound.mu.Unlock()
		return false
	}
	// A status with counts answers the holder's EndRequest. One without reports a new loss.
	_, isAnswer := pullmsg.ParsePendingCounts(m.Header())
	if p.isHeld && !isAnswer {
		p.isLostAgain = true
	}
	mustRenew := p.isOpenLocked(now) && p.holdLocked()
	c.outbound.mu.Unlock()
	if mustRenew {
		c.broker.pullKeeper.RenewPull(p)
	}
	return true
}

func (p *Pull) countStatusLocked(status, header []byte, now mono.Time) {
	p.heardAt = now
	if subject.HasPrefix(status, "100") { // a heartbeat
		return
	}
	size, hasCounts := pullmsg.ParsePendingCounts(header)
	switch {
	case hasCounts:
		p.subtractLocked(size)
	case subject.HasPrefix(status, "503") && p.heartbeat > 0:
		p.isRefused = true // a library that pulls continuously goes on waiting [JC-144]
	case subject.HasPrefix(status, "409 Consumer Deleted"):
		p.left = pullmsg.Size{}
	default:
		p.subtractLocked(p.latest)
	}
}

// inheritLocked adds the rest of a pull that the client has sent on its previous connection. It drops the rest if the
// client has already sent an equally large request on this connection, because its library has then started afresh.
func (r *connPulls) inheritLocked(inbox *Subscription, rest *pullmsg.Rest, now mono.Time) {
	if p := inbox.findPullLocked(rest.Reply); p != nil && p.window.Covers(rest.Window) {
		return
	}
	p := r.ensurePullLocked(inbox, []byte(rest.Subject), rest.Reply, now)
	if p == nil {
		return
	}
	body := rest.Request.Encode()
	summary := pullmsg.Summarize(body)
	if len(p.body) == 0 {
		p.setBodyLocked(body, summary, now)
		p.heardAt, p.isInherited = now, true
	}
	p.addLocked(summary.Size, rest.Window)
}

// forgetPulls is called when the subscription s is removed. A client that is leaving keeps its pulls beyond its
// connection.
func (r *connPulls) forgetPulls(s *Subscription) {
	c := s.conn
	c.outbound.mu.Lock()
	if !r.isLeaving || c.closeReason.Load() == 0 {
		for p := s.pulls; p != nil; p = p.next {
			p.left = pullmsg.Size{}
		}
	}
	if p := s.pulls; p != nil && !p.isHeld && p.next == nil {
		r.spare = p
	}
	s.pulls = nil
	c.outbound.mu.Unlock()
}

// HasPulls reports whether the client has sent a pull request for its subscription s. The request may have ended.
func (s *Subscription) HasPulls() bool { return s.hasPulls.Load() }

// Inbox returns the client's subscription.
func (p *Pull) Inbox() *Subscription { return p.inbox }

// Subject returns the subject of a held pull, which the caller must not modify.
func (p *Pull) Subject() []byte { return p.subject }

// Reply returns the reply subject of a held pull, which the caller must not modify.
func (p *Pull) Reply() []byte { return p.reply }
