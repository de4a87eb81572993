package event

// This file remembers the deliveries of messages, for searches. It is on the hot path of acknowledgements. [I-90]

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/jetstream/api"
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

var apiAttemptEnds = [...]api.AttemptEnd{
	0: api.AttemptUnknown, Delivered: api.AttemptOpen, Acknowledged: api.AttemptAcknowledged, Nak: api.AttemptRefused,
	TimedOut: api.AttemptTimedOut, GivenUp: api.AttemptGivenUp, Terminated: api.AttemptTerminated,
}

// attempt is one delivery. It lasts from when it was sent until its answer has reached this server, so that no commit
// counts against the client. Its times are in the stream's time, and 0 if unknown.
type attempt struct {
	delivery     uint64
	start, ended int64
	lateAck      int64                // when it was acknowledged, if that was after it had failed
	client       *core.ClientIdentity // see IsNamed
	end          Kind                 // Delivered while it is open, and 0 if it has ended in an unknown way
	isImplied    bool                 // it has ended with the acknowledgement of a later message
	isAckDenied  bool                 // it is not saved
}

// finish takes an event about a, which may be nil, and completes the event. It reports whether a has changed.
func (a *attempt) finish(e *Event) (isChanged bool) {
	if a == nil {
		return false
	}
	if !e.IsImplied {
		e.Client = a.client
	}
	if a.start != 0 {
		e.Took = time.Duration(max(e.Time-a.start, 0))
	}
	isOwnAck := e.Kind == Acknowledged && !e.IsImplied
	switch {
	case e.Kind == GivenUp: // it has failed before
		a.end = GivenUp
	case a.end == Delivered, a.isImplied && !e.IsImplied, a.end == 0 && isOwnAck:
		a.end, a.ended = e.Kind, e.Time
		a.isImplied = e.IsImplied
	case isOwnAck && a.end != Acknowledged && a.lateAck == 0:
		a.lateAck = e.Time
		if a.end == Nak || a.end == TimedOut {
			e.After.Kind = a.end
		}
	default:
		return false
	}
	return true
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
	if len(l.attempts) > 0 && l.last().end == Delivered {
		l.last().end = 0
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
	isImplied    bool
}

func (t *firstTry) asAttempt() attempt {
	return attempt{delivery: 1, start: t.start, ended: t.ended, client: t.client, end: Acknowledged, isImplied: t.isImplied}
}

// attemptLog holds the latest attempts of a consumer. Ordinary messages have a ring of their own, so that they need no
// allocation and do not displace the others.
type attemptLog struct {
	lists              []*attemptList // the oldest first
	bySeq              map[uint64]*attemptList
	longestList        int    // the most attempts that a list has had
	listsForgottenUpTo uint64 // the highest sequence whose list was dropped for lack of room

	firstTries   []firstTry // a ring
	nextFirstTry int        // where the next one goes once the ring is full
}

// findList is a lookup in bySeq that costs no call while all messages are ordinary.
func (g *attemptLog) findList(seq uint64) *attemptList {
	if len(g.bySeq) == 0 {
		return nil
	}
	return g.bySeq[seq]
}

// keepLatestLists returns the latest n lists, and notes the others as forgotten.
func (g *attemptLog) keepLatestLists(n int) []*attemptList {
	return keepLatest(g.lists, n, &g.listsForgottenUpTo, func(l *attemptList) uint64 { return l.seq })
}

// dropOldLists drops all but the latest n lists.
func (g *attemptLog) dropOldLists(n int) {
	kept := g.keepLatestLists(n)
	for i := range len(g.lists) - len(kept) {
		delete(g.bySeq, g.lists[i].seq)
		g.lists[i] = nil
	}
	g.lists = kept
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

func (o *Observer) attemptListLimit() int {
	share := maxAttemptListsPerStream / max(o.shared.NumConsumers, 1)
	return min(max(share, minAttemptLists), maxAttemptLists)
}

// countDeliveries returns how many times a pending message has been delivered.
func (o *Observer) countDeliveries(seq uint64) uint64 {
	if counts := o.consumer.State().Redelivered; len(counts) > 0 { // even a lookup in an empty map is a call
		return max(counts[seq], 1)
	}
	return 1
}

// currentAttempt returns what is known of the last delivery of a pending message.
func (o *Observer) currentAttempt(seq uint64) attempt {
	count := o.countDeliveries(seq)
	if a := o.bySeq[seq].find(count); a != nil {
		return *a
	}
	run := o.findRun(seq)
	a := attempt{delivery: count, client: run.holder, end: Delivered}
	if count == 1 {
		a.start = run.firstDelivered // the stored time is moved by the client's answers
	}
	return a
}

// ensureList returns the list of a pending message, which then ends with its last delivery.
func (o *Observer) ensureList(seq uint64) *attemptList {
	a, l := o.currentAttempt(seq), o.bySeq[seq]
	if l == nil {
		l = o.addList(seq)
	}
	if l.find(a.delivery) == nil {
		l.add(a)
	}
	o.longestList = max(o.longestList, min(len(l.attempts)+1, maxAttemptsPerList))
	o.noteChange()
	return l
}

// addList returns a new list, to which the caller has to add an attempt.
func (o *Observer) addList(seq uint64) *attemptList {
	o.dropOldLists(limitGrowth(o.attemptListLimit(), len(o.lists)) - 1)
	if o.bySeq == nil {
		o.bySeq = make(map[uint64]*attemptList)
	}
	l := &attemptList{seq: seq}
	o.bySeq[seq], o.lists = l, append(o.lists, l)
	return l
}

// NoteRedelivery is called before the state counts a further delivery of a message, which may then wait for a commit
// until it is sent. The message is pending, unless it is retried.
func (o *Observer) NoteRedelivery(seq, delivery uint64, now int64) {
	l := o.bySeq[seq]
	if _, isPending := o.consumer.State().GetPending(seq); isPending {
		l = o.ensureList(seq)
	} else if l == nil {
		l = o.addList(seq)
	} else if e := o.FindEnding(seq); e.Is(GivenUp) && l.last().end == GivenUp { // which is no longer the end
		l.last().end = e.After.Kind
	}
	l.add(attempt{delivery: delivery, start: now, end: Delivered})
}

// NoteDue is called for a pending message that has become due at the given time, if no timeout was seen. It may have
// had a NAK under an earlier leader.
func (o *Observer) NoteDue(seq uint64, at int64, how Failure) {
	wasKnown := o.bySeq[seq].find(o.countDeliveries(seq)) != nil
	switch a := o.ensureList(seq).last(); {
	case a.end != Delivered:
	case wasKnown && how.Kind != Nak: // a NAK would have ended a known one
		a.end, a.ended = TimedOut, at
	default:
		a.end = 0
	}
}

// NoteDeniedAck notes that permissions have refused the answer to a delivery.
func (o *Observer) NoteDeniedAck(seq, delivery uint64) {
	if _, isPending := o.consumer.State().GetPending(seq); isPending {
		o.ensureList(seq)
	}
	if a := o.bySeq[seq].find(delivery); a != nil {
		a.isAckDenied = true
	}
}

// NameClient records who has got a delivery. The client's answer may have overtaken that news.
func (o *Observer) NameClient(seq, delivery uint64, client *core.ClientIdentity) {
	if a := o.bySeq[seq].find(delivery); a != nil {
		a.client = client
	} else if t := o.findFirstTry(seq); t != nil && delivery == 1 {
		t.client = client
	}
	st := o.consumer.State()
	if _, isPending := st.GetPending(seq); isPending && delivery == o.countDeliveries(seq) {
		o.setHolder(st, seq, client)
	}
}

// UnnameClient makes the client of the deliveries since a time unknown, if they were put down to standIn.
func (o *Observer) UnnameClient(standIn *core.ClientIdentity, since int64) {
	unname := func(client **core.ClientIdentity, start int64) {
		if *client == standIn && (start >= since || start == 0) {
			*client = nil
		}
	}
	for i := range o.runs {
		r := &o.runs[i]
		if l := o.bySeq[r.first]; l != nil && r.first == r.last {
			unname(&r.holder, l.last().start)
		} else {
			unname(&r.holder, r.firstDelivered)
		}
	}
	for i := range o.firstTries {
		unname(&o.firstTries[i].client, o.firstTries[i].start)
	}
	for _, l := range o.lists {
		for i := range l.attempts {
			unname(&l.attempts[i].client, l.attempts[i].start)
		}
	}
}

// Delivery is what is known of one delivery. It is zero if nothing is.
type Delivery struct {
	Client *core.ClientIdentity // see IsNamed
	Start  int64                // unlike the stored time, it is not moved by the client's answers
	IsOpen bool
}

// FindDelivery returns a delivery of a message, 1 for the first. It may have ended.
func (o *Observer) FindDelivery(seq, delivery uint64) Delivery {
	l := o.bySeq[seq]
	if a := l.find(delivery); a != nil {
		return Delivery{a.client, a.start, a.end == Delivered}
	}
	_, isPending := o.consumer.State().GetPending(seq)
	if isPending && delivery == o.countDeliveries(seq) {
		a := o.currentAttempt(seq)
		return Delivery{a.client, a.start, true}
	}
	if l != nil || delivery > 1 {
		return Delivery{}
	}
	if t := o.findFirstTry(seq); t != nil {
		return Delivery{Client: t.client, Start: t.start}
	}
	return Delivery{Start: o.findRun(seq).firstDelivered}
}

// FindHolder returns who has got the last delivery of a message, or nil.
func (o *Observer) FindHolder(seq uint64) *core.ClientIdentity {
	if l := o.bySeq[seq]; l != nil {
		return l.last().client
	}
	return o.FindReceiver(seq)
}

// FindReceiver is like FindHolder, but only for a delivery of this term.
func (o *Observer) FindReceiver(seq uint64) *core.ClientIdentity { return o.findRun(seq).holder }

// forgetFrom forgets the course of the messages that will be delivered as if for the first time.
func (o *Observer) forgetFrom(seq uint64) {
	o.orderFirstTries()
	o.firstTries = slices.DeleteFunc(o.firstTries, func(t firstTry) bool { return t.seq >= seq })
	o.listsForgottenUpTo = min(o.listsForgottenUpTo, seq-1)
	o.forget(func(s uint64) bool { return s >= seq }, func(l *attemptList) bool { return l.seq >= seq })
}

// forget undoes the endings of the messages that will be delivered again, and deletes obsolete lists.
func (o *Observer) forget(isRepeated func(seq uint64) bool, isObsolete func(*attemptList) bool) {
	for i := range o.Endings {
		if e := &o.Endings[i]; isRepeated(e.Seq) {
			e.End = End{}
		}
	}
	o.lists = slices.DeleteFunc(o.lists, func(l *attemptList) bool {
		if isObsolete(l) {
			delete(o.bySeq, l.seq)
		}
		return o.bySeq[l.seq] == nil
	})
}

// matchToState forgets what a state does not have which has just been loaded or rolled back.
func (o *Observer) matchToState() {
	st := o.consumer.State()
	isPending := func(seq uint64) bool {
		_, ok := st.GetPending(seq)
		return ok
	}
	o.forgetFrom(st.Delivered.Stream + 1)
	o.forget(isPending, func(l *attemptList) bool {
		if isPending(l.seq) {
			count := o.countDeliveries(l.seq)
			l.attempts = slices.DeleteFunc(l.attempts, func(a attempt) bool { return a.delivery > count })
			if len(l.attempts) > 0 && l.last().delivery < count {
				l.add(attempt{delivery: count})
			}
		}
		return len(l.attempts) == 0
	})
	o.charge()
}

// FollowClockStep keeps the durations of the open attempts and the ages of the endings right after a step of the clock.
func (o *Observer) FollowClockStep(step time.Duration) {
	for _, l := range o.lists {
		if a := l.last(); a.end == Delivered && a.start != 0 {
			a.start += int64(step)
		}
	}
	for i := range o.Endings {
		o.Endings[i].Time += int64(step)
	}
}

// AddAttempts adds what is known of the deliveries of the message at seq to its state.
func (o *Observer) AddAttempts(s *api.ConsumerMessageState, seq uint64, now int64) {
	if s.State == api.StateFiltered || s.State == api.StateBeforeStart || s.State == api.StateWaiting {
		return
	}
	_, isPending := o.consumer.State().GetPending(seq)
	var list []attempt
	switch l, t := o.bySeq[seq], o.findFirstTry(seq); {
	case l != nil:
		list = l.attempts
	case isPending:
		list = []attempt{o.currentAttempt(seq)}
	case t != nil:
		list = []attempt{t.asAttempt()}
	case s.State == api.StateAcknowledged && seq <= o.listsForgottenUpTo:
		s.Holder, s.MayBeRedelivered = nil, true
		s.Detail = cmp.Or(s.Detail, "the consumer no longer knows how often it was delivered")
	}
	for _, a := range list {
		if a.end == Delivered && isPending {
			a.ended = now
		} else if a.end == Delivered {
			a.end = 0
		}
		s.Attempts = append(s.Attempts, a.describe())
		if a.delivery > 1 && s.State != api.StateSettled { // a settled message may have had more
			s.Deliveries = max(s.Deliveries, a.delivery)
		}
	}
}

func (a *attempt) describe() api.Attempt {
	shown := api.Attempt{
		Delivery: a.delivery, Client: ShowClient(a.client, disclosure.Operator()), End: apiAttemptEnds[a.end],
		Implied: a.isImplied, AckDenied: a.isAckDenied,
	}
	if a.start != 0 {
		shown.Start = time.Unix(0, a.start).UTC()
		shown.Duration = time.Duration(a.duration())
		shown.AcknowledgedAfter = time.Duration(max(a.lateAck-a.start, 0))
	}
	return shown
}
