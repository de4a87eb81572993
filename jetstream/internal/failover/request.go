package failover

// This file tracks the requests under way. It is on the hot path of message handling. [JC-141]

import (
	"bytes"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
)

const (
	// maxRequests limits the requests that are tracked for one account. Pull requests may take half.
	maxRequests = 1 << 16
	// maxCopyBytes limits the copies that a server keeps in order to repeat requests.
	maxCopyBytes = 64 << 20
	// overdueAge is the age at which a publish or acknowledgement is checked although no server was lost. A leader may
	// have been deposed, or the request may have arrived after the leader had unsubscribed.
	overdueAge = time.Second
	// maxAge is how long a request is tracked. A pull request that waits for longer is known to the stream's followers.
	maxAge = time.Minute
)

// request stands for the requests under way that have one reply subject. Only pull requests commonly share one.
type request struct {
	stream     *streamState
	prev, next *request
	key        uint64
	reply      []byte
	kind       kind
	id         uint64
	sentAt     time.Time    // of the latest
	link       *core.Conn   // see receivers.link
	copy       core.HeldMsg // zero unless the request may be repeated
	copiedAt   time.Time
	handoff    core.Handoff // of the latest

	expected, received int64 // responses, or messages of pull requests
	inQuestion         int64 // the value of expected when a check's present attempt began; 0 if that does not ask about it
	inboxIndex         int   // of a pull request in question, in Question.Inboxes
	isInDoubt          bool  // a server was lost while it was under way
	isUnconfirmed      bool  // it has left through a gateway, and no leader has said since that it has arrived
}

// trackLocked records a message that is about to be delivered, if its response will pass this server.
func (s *streamState) trackLocked(p *core.Publisher, k kind, m *core.Msg, to *receivers) core.Steering {
	t := s.table
	if k == kindPublish && to.isLive && (to.isLocal || s.isChecking) {
		s.overtaken = t.lastID
	}
	if !s.mayTrackLocked(k, m, to) {
		return core.SteerOn
	}
	q := s.ensureRequestLocked(k, m.Reply)
	if q == nil {
		return core.SteerOn
	}
	isFirst := q.expected == 0
	if isFirst || q.link == nil || !q.link.IsDown() {
		q.link = to.link
	}
	q.sentAt, q.isUnconfirmed = t.now, to.viaGateway
	q.expected += countResponses(k, m)
	t.freeCopy(q)
	isRepetition := s.isRepeating && p.IsReplaying(m)
	if isFirst && !isRepetition && isSafeToRepeat(k, m) {
		t.keepCopy(q, p, m)
	}
	// Keep a pull request from a frozen former leader. That server would serve or end it when it wakes up. [JC-150]
	hasFrozenLeader := to.isLive && to.hasDown
	skipsDown := hasFrozenLeader && k == kindPull && subject.HasPrefix(m.Subject, pullPrefix)
	isUnreachable := !to.isLive || (to.link != nil && to.link.IsDown())
	isLeaderUncertain := s.isSuspect || (skipsDown && !to.isLocal)
	if isUnreachable || isLeaderUncertain {
		q.isInDoubt = true
		s.startCheckLocked()
	}
	if k == kindPull && !to.isLive {
		return core.SteerOn // it stays in the table although it is refused
	}
	q.handoff = p.CurrentHandoff()
	if skipsDown {
		return core.SteerPastDown
	}
	return core.SteerTracked
}

func (s *streamState) mayTrackLocked(k kind, m *core.Msg, to *receivers) bool {
	staysHere := to.isLocal && !to.isRemote
	switch {
	case staysHere || len(m.Reply) == 0 || core.IsGatewayReply(m.Reply):
		return false
	case k == kindPull && !to.isLive:
		// After "no responders", a client that pulls continuously waits for two heartbeats. A status from the next
		// leader ends that wait. [JC-144]
		return s.isLeaderless && pullmsg.Summarize(m.Payload()).Heartbeat > 0
	case k == kindPublish && (s.NoAck || bytes.HasSuffix(m.Reply, []byte(".$FI"))): // a fast batch has few acknowledgements
		return false
	}
	// A publish with core subscribers is not held during an election; see mustHoldLocked.
	skipsElection := k == kindPublish && to.hasOthers && !s.isLeaderless
	return to.isLive || skipsElection
}

// ensureRequestLocked returns the entry for a reply subject. It returns nil if the table is full, or if the subject is
// in use for another purpose.
func (s *streamState) ensureRequestLocked(k kind, reply []byte) *request {
	t := s.table
	key := t.tracker.hash(reply)
	if q := t.requests[key]; q != nil {
		if q.stream != s || q.kind != k || !bytes.Equal(q.reply, reply) {
			return nil
		}
		return q
	}
	if len(t.requests) >= maxRequests || (k == kindPull && t.numPulls >= maxRequests/2) {
		return nil
	}
	q := t.free
	if q == nil {
		q = new(request)
	}
	t.free = q.next
	t.lastID++
	q.stream = s
	q.prev = s.last
	q.next = nil
	q.key = key
	q.kind = k
	q.id = t.lastID
	q.reply = append(q.reply[:0], reply...)
	q.expected = 0
	q.received = 0
	q.inQuestion = 0
	q.isInDoubt = false
	if s.last == nil {
		s.first = q
	} else {
		s.last.next = q
	}
	s.last, t.requests[key] = q, q
	if k == kindPull {
		t.numPulls++
	}
	return q
}

func (t *table) findLocked(key uint64, reply []byte) *request {
	if q := t.requests[key]; q != nil && bytes.Equal(q.reply, reply) {
		return q
	}
	return nil
}

func (t *table) removeLocked(q *request) {
	s := q.stream
	if q.prev == nil {
		s.first = q.next
	} else {
		q.prev.next = q.next
	}
	if q.next == nil {
		s.last = q.prev
	} else {
		q.next.prev = q.prev
	}
	if q.kind == kindPull {
		t.numPulls--
	}
	delete(t.requests, q.key)
	t.freeCopy(q)
	q.handoff = core.Handoff{}
	q.stream = nil
	q.link = nil
	q.prev = nil
	q.next = t.free
	t.free = q
}

// keepCopy gives q a copy of m to repeat, if there is space.
func (t *table) keepCopy(q *request, p *core.Publisher, m *core.Msg) {
	if all := &t.tracker.copyBytes; all.Used() < min(maxCopyBytes, all.Free()/4) {
		q.copy, q.copiedAt = p.CopyMsg(m), t.now
		t.tracker.copyBytes.Add(int64(q.copy.Size()))
	}
}

func (t *table) freeCopy(q *request) {
	if size := q.copy.Size(); size > 0 {
		t.tracker.copyBytes.Add(-int64(size))
		q.copy.Free()
	}
}

// Observe implements core.ResponseObserver.
func (t *table) Observe(m *core.Msg) {
	key, status := t.tracker.hash(m.Subject), statusOf(m)
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.findLocked(key, m.Subject)
	if subject.HasPrefix(status, api.LeadershipChange) && t.numHolding > 0 && len(t.endedInboxes) < maxRequests {
		t.endedInboxes[key] = t.lastID
	}
	if q == nil {
		return
	}
	switch {
	case q.kind == kindPublish:
		q.stream.overtaken = max(q.stream.overtaken, q.id)
		q.received++
	case q.kind != kindPull || status == nil:
		q.received++
	case isEndOfPull(status):
		q.endPull(m.Header())
	}
	if q.received >= q.expected {
		t.removeLocked(q)
	}
}

// isEndOfPull reports whether a status ends the tracking of a pull request. A heartbeat does not. Nor does "no
// responders", because a refused pull is renewed at the next leader; see mayTrackLocked.
func isEndOfPull(status []byte) bool {
	return !subject.HasPrefix(status, "100") && !subject.HasPrefix(status, "503")
}

// endPull handles a status that ends a pull request. One that does not say how much was left stands for all requests of
// the inbox.
func (q *request) endPull(header []byte) {
	if left, ok := pullmsg.ParsePendingCounts(header); ok {
		q.received += min(int64(left.Msgs), maxBatch)
	} else {
		q.received = q.expected
	}
}

// Awaits implements core.ResponseObserver.
func (t *table) Awaits(subj []byte) bool {
	key := t.tracker.hash(subj)
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.findLocked(key, subj) != nil
}

// Forget implements core.ResponseObserver.
func (t *table) Forget(m *core.Msg) {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.findLocked(t.tracker.hash(m.Reply), m.Reply)
	if q == nil || q.kind == kindPull { // a refused pull request stays, so that it is renewed when there is a leader
		return
	}
	q.received++
	if q.received >= q.expected {
		t.removeLocked(q)
	}
}

// expireRequestsLocked forgets old requests, and starts a check if one is overdue.
func (s *streamState) expireRequestsLocked() {
	t := s.table
	for q := range s.eachRequestLocked {
		switch {
		case t.now.Sub(q.sentAt) > maxAge:
			t.removeLocked(q)
		case q.isOverdue(t.now):
			s.startCheckLocked()
		}
	}
}

// isOverdue reports whether the leader should have responded by now. Pull requests wait by design, and any replica may
// have a get. Those are checked only if they have left through a gateway, because the loss of a server behind it takes
// seconds to show.
func (q *request) isOverdue(now time.Time) bool {
	hasDeadline := q.kind == kindPublish || q.kind == kindAck || q.isUnconfirmed
	return hasDeadline && now.Sub(q.sentAt) > overdueAge
}

// eachRequestLocked yields the stream's requests, oldest first. The caller may remove the one that it was given.
func (s *streamState) eachRequestLocked(yield func(*request) bool) {
	for q := s.first; q != nil; {
		next := q.next
		if !yield(q) {
			return
		}
		q = next
	}
}
