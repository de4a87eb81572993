package consumer

// This file remembers the deliveries of messages, for searches. It is on the hot path of acknowledgements. [I-90]

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/investigate/notice"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// A consumer remembers the attempts of its share of maxAttemptListsPerStream messages, within the two other limits.
	minAttemptLists          = 16
	maxAttemptLists          = 1000
	maxAttemptListsPerStream = 16 * maxAttemptLists
	// maxAttemptsPerList keeps the first attempt of a message, the last ones, and the longest in between.
	// An attempt takes 48 bytes.
	maxAttemptsPerList = 10
	// maxFirstTries is how many of the messages that were acknowledged at their first attempt a consumer remembers.
	maxFirstTries = 64
)

// attemptEnd is how a delivery has ended. The values are stored; see AppendOutcomes.
type attemptEnd uint8

const (
	attemptOpen attemptEnd = iota
	attemptAcknowledged
	attemptRefused
	attemptTimedOut
	attemptGivenUp
	attemptTerminated
	attemptUnknown
	numAttemptEnds
)

var apiAttemptEnds = [numAttemptEnds]api.AttemptEnd{
	api.AttemptOpen, api.AttemptAcknowledged, api.AttemptRefused, api.AttemptTimedOut, api.AttemptGivenUp,
	api.AttemptTerminated, api.AttemptUnknown,
}

// attempt is one delivery. It lasts from when it was sent until its answer has reached this server, so that no commit
// counts against the client. Its times are in the stream's time, and 0 if unknown.
type attempt struct {
	delivery     uint64
	start, ended int64
	lateAck      int64                // when it was acknowledged, if that was after it had failed
	client       *core.ClientIdentity // see isNamed
	end          attemptEnd
	isUnsent     bool // RecordSent has yet to be called for it
	isAckDenied  bool // it is not saved
}

// duration returns how long the attempt took, or 0 if that is unknown.
func (a *attempt) duration() int64 {
	if a.start == 0 {
		return 0
	}
	return max(a.ended-a.start, 0)
}

// attemptList has the attempts of a message whose first one has not simply been acknowledged.
type attemptList struct {
	seq      uint64
	attempts []attempt // not empty; sorted by delivery
}

func (l *attemptList) last() *attempt { return &l.attempts[len(l.attempts)-1] }

// find returns the attempt with a delivery count, or nil. l may be nil.
func (l *attemptList) find(delivery uint64) *attempt {
	for i := 0; l != nil && i < len(l.attempts); i++ {
		if l.attempts[i].delivery == delivery {
			return &l.attempts[i]
		}
	}
	return nil
}

// add appends an attempt, which ends the one before it.
func (l *attemptList) add(a attempt) {
	if len(l.attempts) > 0 && l.last().end == attemptOpen {
		l.last().end = attemptUnknown
	}
	if len(l.attempts) == maxAttemptsPerList {
		shorter := 1
		if l.attempts[2].duration() < l.attempts[1].duration() {
			shorter = 2
		}
		l.attempts = slices.Delete(l.attempts, shorter, shorter+1)
	}
	l.attempts = append(l.attempts, a)
}

// firstTry is the only attempt of an acknowledged message.
type firstTry struct {
	seq          uint64
	start, ended int64
	client       *core.ClientIdentity
}

// attemptLog holds the latest attempts of a consumer. Ordinary messages have a ring of their own, so that they need no
// allocation and do not displace the others.
type attemptLog struct {
	lists         []*attemptList // the oldest first
	bySeq         map[uint64]*attemptList
	forgottenUpTo uint64 // the highest sequence whose list was dropped for lack of room

	firstTries   []firstTry // a ring
	nextFirstTry int        // where the next one goes once the ring is full
}

// addList adds a list, and drops the oldest ones beyond the limit.
func (g *attemptLog) addList(l *attemptList, limit int) {
	for len(g.lists) >= limit {
		seq := g.lists[0].seq
		g.forgottenUpTo = max(g.forgottenUpTo, seq)
		delete(g.bySeq, seq)
		g.lists[0] = nil
		g.lists = g.lists[1:]
	}
	if g.bySeq == nil {
		g.bySeq = make(map[uint64]*attemptList)
	}
	g.bySeq[l.seq] = l
	g.lists = append(g.lists, l)
}

func (g *attemptLog) addFirstTry(t firstTry) {
	if len(g.firstTries) < maxFirstTries {
		g.firstTries = append(g.firstTries, t)
		return
	}
	g.firstTries[g.nextFirstTry] = t
	g.nextFirstTry = (g.nextFirstTry + 1) % maxFirstTries
}

func (g *attemptLog) findFirstTry(seq uint64) *firstTry {
	if i := slices.IndexFunc(g.firstTries, func(t firstTry) bool { return t.seq == seq }); i >= 0 {
		return &g.firstTries[i]
	}
	return nil
}

// orderFirstTries rotates the ring so that the oldest is first.
func (g *attemptLog) orderFirstTries() {
	if g.nextFirstTry > 0 {
		g.firstTries = slices.Concat(g.firstTries[g.nextFirstTry:], g.firstTries[:g.nextFirstTry])
		g.nextFirstTry = 0
	}
}

func (c *Consumer) attemptListLimit() int {
	share := maxAttemptListsPerStream / max(c.env.NumConsumers, 1)
	return min(max(share, minAttemptLists), maxAttemptLists)
}

// currentAttempt returns what is known of the last delivery of the pending message p.
func (c *Consumer) currentAttempt(p store.Pending) attempt {
	count := c.countDeliveries(p.StreamSeq)
	if a := c.attempts.bySeq[p.StreamSeq].find(count); a != nil {
		return *a
	}
	run := c.holders.find(p.StreamSeq)
	a := attempt{delivery: count, client: run.holder}
	if count == 1 {
		a.start = run.firstDelivered // the stored time is moved by the client's answers
	}
	return a
}

// ensureAttempt returns the entry for the last delivery of a message. It returns nil if the message is not pending.
func (c *Consumer) ensureAttempt(seq uint64) *attempt {
	p, isPending := c.state.State().GetPending(seq)
	if !isPending {
		return nil
	}
	a, l := c.currentAttempt(p), c.attempts.bySeq[seq]
	if l == nil {
		l = &attemptList{seq: seq}
		c.attempts.addList(l, c.attemptListLimit())
	}
	if l.find(a.delivery) == nil {
		l.add(a)
	}
	c.env.noteOutcome()
	return l.last()
}

// beginAttempt is called before Stream.ReportReceiver.
func (c *Consumer) beginAttempt(d delivery) {
	if d.count > 1 && c.ensureAttempt(d.seq) != nil {
		c.attempts.bySeq[d.seq].add(attempt{delivery: d.count, start: c.env.Clock.Now(), isUnsent: true})
	}
}

// markRepeatSent records who has got the earliest redelivery of a message that was still to be sent, and when.
func (g *attemptLog) markRepeatSent(seq uint64, to *core.ClientIdentity, now int64) {
	l := g.bySeq[seq]
	for i := 0; l != nil && i < len(l.attempts); i++ {
		if a := &l.attempts[i]; a.isUnsent {
			a.client = to
			a.start = now
			a.isUnsent = false
			return
		}
	}
}

// nameHolder records who has got the last delivery of a pending message.
func (c *Consumer) nameHolder(seq uint64, client *core.ClientIdentity) {
	c.holders.setHolder(c.state.State(), seq, client)
	if a := c.attempts.bySeq[seq].find(c.countDeliveries(seq)); a != nil {
		a.client = client
	}
}

// nameEndedAttempt takes a notice of who has got the delivery t, which the client's answer may have overtaken.
func (c *Consumer) nameEndedAttempt(t AckTokens, n *notice.Notice) {
	g := &c.attempts
	var client **core.ClientIdentity
	if a := g.bySeq[t.StreamSeq].find(t.Deliveries); a != nil {
		client = &a.client
	} else if first := g.findFirstTry(t.StreamSeq); first != nil && t.Deliveries == 1 {
		client = &first.client
	}
	if client != nil && !isNamed(*client) && c.isOwnAckSubject(n.Subject, t.StreamSeq) {
		*client = n.Client
	}
}

// recordDeniedAck takes a notice that permissions have refused the answer t.
func (c *Consumer) recordDeniedAck(t AckTokens) {
	c.ensureAttempt(t.StreamSeq)
	if a := c.attempts.bySeq[t.StreamSeq].find(t.Deliveries); a != nil {
		a.isAckDenied = true
	}
}

// findHolder returns who has got the last delivery of a message, or nil.
func (c *Consumer) findHolder(seq uint64) *core.ClientIdentity {
	if l := c.attempts.bySeq[seq]; l != nil {
		return l.last().client
	}
	return c.holders.find(seq).holder
}

// findFirstDelivery returns when a pending message was first delivered, or 0 if that is unknown. The stored time does
// not tell, because the client's answers move it. Only the attempts outlast a restart. [I-91]
func (c *Consumer) findFirstDelivery(seq uint64) int64 {
	if a := c.attempts.bySeq[seq].find(1); a != nil && a.start != 0 {
		return a.start
	}
	return c.holders.find(seq).firstDelivered
}

// ClientOf returns the client that has got the last delivery of a message, or nil if that is not known. With
// ack_policy none, call it only for the message of the latest RecordSent.
func (c *Consumer) ClientOf(seq uint64) *api.ClientIdentity {
	if c.cfg.AckPolicy == api.AckNone {
		return c.showClient(c.holders.last, true)
	}
	return c.showClient(c.findHolder(seq), true)
}

// endAttempt ends the last delivery of a pending message, unless it has ended before.
func (c *Consumer) endAttempt(seq uint64, end attemptEnd, at int64) {
	if a := c.ensureAttempt(seq); a != nil && a.end == attemptOpen {
		a.end, a.ended = end, at
	}
}

// answerAttempt is like endAttempt, for the answer t of a client. The answer to an earlier delivery ends the last one
// too, but says nothing about the client that has it.
func (c *Consumer) answerAttempt(t AckTokens, end attemptEnd, arrived int64) {
	if t.Deliveries != c.countDeliveries(t.StreamSeq) {
		end = attemptUnknown
	}
	c.endAttempt(t.StreamSeq, end, arrived)
}

// timeOutAttempt ends the last delivery of a message that has become due, perhaps while the stream had no leader.
func (c *Consumer) timeOutAttempt(seq uint64, how failure) {
	wasKnown := c.attempts.bySeq[seq].find(c.countDeliveries(seq)) != nil
	a := c.ensureAttempt(seq)
	if a == nil || a.end != attemptOpen {
		return
	}
	if how == failedByTimeout || wasKnown { // a NAK would have ended a known one
		p, _ := c.state.State().GetPending(seq)
		a.end, a.ended = attemptTimedOut, min(c.redelivery.dueAt(c, p), c.env.Clock.Now())
	} else {
		a.end = attemptUnknown
	}
}

// giveUpAttempt marks the last delivery of a message, which has failed before, as the last of all.
func (c *Consumer) giveUpAttempt(seq uint64) {
	if a := c.ensureAttempt(seq); a != nil {
		a.end = attemptGivenUp
	}
}

// acknowledgeAttempts is called before the acknowledgement t changes the state.
func (c *Consumer) acknowledgeAttempts(t AckTokens, p store.Pending, isPending bool, arrived int64) {
	switch {
	case IsForMirrorOrSource(c.cfg):
		return
	case c.acksAreCumulative():
		for earlier := range c.state.State().EachPending {
			if earlier.StreamSeq >= t.StreamSeq {
				break
			}
			c.acknowledgePending(earlier, 0, arrived)
		}
	}
	if isPending {
		c.acknowledgePending(p, t.Deliveries, arrived)
	} else {
		c.acknowledgeListed(t.StreamSeq, t.Deliveries, arrived)
	}
}

// acknowledgePending takes the acknowledgement of a delivery of p. The number of the delivery is 0 if it is not known.
func (c *Consumer) acknowledgePending(p store.Pending, delivery uint64, arrived int64) {
	a := c.currentAttempt(p)
	start := cmp.Or(a.start, p.Time)
	if a.delivery == 1 && c.attempts.bySeq[p.StreamSeq] == nil {
		c.attempts.addFirstTry(firstTry{p.StreamSeq, a.start, arrived, a.client})
	} else {
		c.ensureAttempt(p.StreamSeq)
		if acked := c.acknowledgeListed(p.StreamSeq, cmp.Or(delivery, a.delivery), arrived); acked != nil {
			start = cmp.Or(acked.start, start)
		}
		c.endAttempt(p.StreamSeq, attemptUnknown, arrived)
	}
	c.env.Latencies.Acknowledgement.Observe(time.Duration(arrived - start))
}

// acknowledgeListed records the acknowledgement of one delivery, and returns its attempt or nil.
func (c *Consumer) acknowledgeListed(seq, delivery uint64, arrived int64) *attempt {
	a := c.attempts.bySeq[seq].find(delivery)
	switch {
	case a == nil:
		return nil
	case a.end == attemptOpen || a.end == attemptUnknown:
		a.end, a.ended = attemptAcknowledged, arrived
	case a.end != attemptAcknowledged && a.lateAck == 0:
		a.lateAck = arrived
	}
	c.env.noteOutcome()
	return a
}

// forgetAttemptsFrom forgets the attempts of the messages that will be delivered as if for the first time.
func (c *Consumer) forgetAttemptsFrom(seq uint64) {
	g := &c.attempts
	g.orderFirstTries()
	g.firstTries = slices.DeleteFunc(g.firstTries, func(t firstTry) bool { return t.seq >= seq })
	g.forgottenUpTo = min(g.forgottenUpTo, seq-1)
	g.deleteLists(func(l *attemptList) bool { return l.seq >= seq })
}

func (g *attemptLog) deleteLists(isObsolete func(*attemptList) bool) {
	g.lists = slices.DeleteFunc(g.lists, func(l *attemptList) bool {
		if isObsolete(l) {
			delete(g.bySeq, l.seq)
		}
		return g.bySeq[l.seq] == nil
	})
}

// matchAttemptsToState drops the attempts that a state does not have which has just been loaded or rolled back.
func (c *Consumer) matchAttemptsToState() {
	st := c.state.State()
	c.forgetAttemptsFrom(st.Delivered.Stream + 1)
	c.attempts.deleteLists(func(l *attemptList) bool {
		if _, isPending := st.GetPending(l.seq); isPending {
			count := c.countDeliveries(l.seq)
			l.attempts = slices.DeleteFunc(l.attempts, func(a attempt) bool { return a.delivery > count })
			if len(l.attempts) > 0 && l.last().delivery < count {
				l.add(attempt{delivery: count, end: attemptUnknown})
			}
		}
		for i := range l.attempts {
			l.attempts[i].isUnsent = false
		}
		return len(l.attempts) == 0
	})
}

// shiftOpenAttempts keeps the durations of the open attempts right after a step of the clock.
func (g *attemptLog) shiftOpenAttempts(step time.Duration) {
	for _, l := range g.lists {
		if a := l.last(); a.end == attemptOpen && a.start != 0 {
			a.start += int64(step)
		}
	}
}

// unnameClient makes the client of the deliveries since a time unknown, if they were put down to standIn.
func (c *Consumer) unnameClient(standIn *core.ClientIdentity, since int64) {
	unname := func(client **core.ClientIdentity, start int64) {
		if *client == standIn && (start >= since || start == 0) {
			*client = nil
		}
	}
	for i := range c.holders.runs {
		r := &c.holders.runs[i]
		if l := c.attempts.bySeq[r.first]; l != nil && r.first == r.last {
			unname(&r.holder, l.last().start)
		} else {
			unname(&r.holder, r.firstDelivered)
		}
	}
	for i := range c.attempts.firstTries {
		t := &c.attempts.firstTries[i]
		unname(&t.client, t.start)
	}
	for _, l := range c.attempts.lists {
		for i := range l.attempts {
			unname(&l.attempts[i].client, l.attempts[i].start)
		}
	}
}

// AddAttempts adds what is known of the deliveries of the message at seq to its state.
func (c *Consumer) AddAttempts(s *api.ConsumerMessageState, seq uint64) {
	if s.State == api.StateFiltered || s.State == api.StateBeforeStart || s.State == api.StateWaiting {
		return
	}
	g := &c.attempts
	p, isPending := c.state.State().GetPending(seq)
	l, t := g.bySeq[seq], g.findFirstTry(seq)
	var list []attempt
	switch {
	case l != nil:
		list = l.attempts
	case isPending:
		list = []attempt{c.currentAttempt(p)}
	case t != nil:
		list = []attempt{{delivery: 1, start: t.start, ended: t.ended, client: t.client, end: attemptAcknowledged}}
	case s.State == api.StateAcknowledged && seq <= g.forgottenUpTo:
		s.Holder = nil
		s.Detail = cmp.Or(s.Detail, "the consumer no longer knows how often it was delivered")
	}
	for _, a := range list {
		s.Attempts = append(s.Attempts, c.describeAttempt(a, isPending))
		if a.delivery > 1 && s.State != api.StateSettled { // a settled message may have had more
			s.Deliveries = max(s.Deliveries, a.delivery)
		}
	}
}

func (c *Consumer) describeAttempt(a attempt, isPending bool) api.Attempt {
	switch {
	case a.end == attemptOpen && isPending:
		a.ended = c.env.Clock.Now()
	case a.end == attemptOpen:
		a.end = attemptUnknown
	}
	shown := api.Attempt{Delivery: a.delivery, Client: c.showClient(a.client, true), End: apiAttemptEnds[a.end]}
	shown.AckDenied = a.isAckDenied
	if a.start != 0 {
		shown.Start = clock.UnixTime(a.start)
		shown.Duration = time.Duration(a.duration())
		shown.AcknowledgedAfter = time.Duration(max(a.lateAck-a.start, 0))
	}
	return shown
}
