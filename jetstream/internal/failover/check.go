package failover

// This file finds a stream's leader, and settles the requests that it does not have. [JC-141] [JC-142] [JC-143]

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
)

const (
	// The delay between two attempts of a check doubles from minRetryDelay to maxRetryDelay. For a stream that stays
	// without a leader it is tickInterval.
	minRetryDelay = 5 * time.Millisecond
	maxRetryDelay = 80 * time.Millisecond
	// unconfirmedDelay is how long held messages wait for a confirmation once their stream subscribes again.
	// Confirmations use the system account's route, which may be the only one that is stalled.
	unconfirmedDelay = 2 * time.Second
	// maxInboxes limits the pull requests that one Question is about.
	maxInboxes = 4096
	// repeatMargin is the part of a stream's duplicate window that must be left when a publish is repeated. It covers
	// the way to the leader, and the difference between the servers' clocks.
	repeatMargin = 10 * time.Second
)

// checkState is the state of the search for one stream's leader. One goroutine runs it, while there is something to
// settle.
type checkState struct {
	isChecking       bool
	isSuspect        bool // a server was lost, and no leader has been confirmed since
	isLeaderless     bool // waiting for a leader was in vain, so nothing is held until one is confirmed
	numLosses        int
	numConfirmations int
	acks             []Ack // for the next leader; see acks.go
}

// doubtLocked starts a check of the stream's requests under way, because a server was lost.
func (s *streamState) doubtLocked() {
	s.numLosses++
	s.missing = nil
	if (s.first == nil && len(s.acks) == 0) || !s.startCheckLocked() {
		return
	}
	s.isSuspect = true
	for q := s.first; q != nil; q = q.next {
		q.isInDoubt = true
		if q.link != nil && q.link.IsDown() && !s.isLeaderless {
			s.blocksPublishes = s.blocksPublishes || (q.kind == kindPublish && q.copy.Size() > 0)
			s.blocksConsumers = s.blocksConsumers || q.kind != kindPublish
		}
	}
	s.updateHoldingLocked()
}

// startCheckLocked returns false if no check runs, because the server is stopping.
func (s *streamState) startCheckLocked() bool {
	if !s.isChecking {
		s.isChecking = s.table.tracker.start("jetstream leader check", s.check)
	}
	return s.isChecking
}

// attempt is one round of a check.
type attempt struct {
	Question
	stream    Stream
	numLosses int
	isEarly   bool // a request was left out, because the question could overtake it
}

func (s *streamState) check() {
	f := s.table.tracker
	since := time.Now()     // when the search for a leader began
	var delay time.Duration // the pause before this attempt
	for a := s.beginAttempt(); a != nil; a = s.beginAttempt() {
		a.MustSettle = a.MustSettle || delay > 0
		deadline := attemptDeadline(since)
		var c *Confirmation
		if a.stream.CanElect && !f.isStopping() {
			c = f.cluster.ConfirmLeader(&a.Question, func() bool { return f.isStopping() || !time.Now().Before(deadline) })
		}
		if c != nil {
			s.table.send(s.settle(a, c))
			s.release(false)
			if a.isEarly {
				f.pause(minRetryDelay)
			}
			since, delay = time.Now(), 0
			continue
		}
		delay = min(max(2*delay, minRetryDelay), maxRetryDelay)
		switch waited := time.Since(since); {
		case waited >= holdTimeout || !a.stream.CanElect || f.isStopping():
			s.table.send(s.giveUp(waited >= holdTimeout || a.stream.ID == ""))
			s.release(true)
			delay = tickInterval
		case waited >= unconfirmedDelay:
			s.unblock()
			s.release(false)
		}
		f.pause(delay)
	}
}

// attemptDeadline returns when an attempt must end, so that the held messages are not kept waiting by it.
func attemptDeadline(since time.Time) time.Time {
	for _, limit := range []time.Duration{unconfirmedDelay, holdTimeout} {
		if time.Since(since) < limit {
			return since.Add(limit)
		}
	}
	return time.Now().Add(holdTimeout)
}

// beginAttempt selects the requests to ask about. It ends the check and returns nil if there is nothing to settle.
func (s *streamState) beginAttempt() *attempt {
	t := s.table
	t.mu.Lock()
	defer t.mu.Unlock()
	s.describeLocked()
	a := &attempt{Question: Question{Account: t.account.Name(), Stream: s.info.Name}, stream: s.Stream, numLosses: s.numLosses}
	a.Acks = s.acks
	now := time.Now()
	for q := s.first; q != nil; q = q.next {
		q.inQuestion = 0
		needsCheck := q.isInDoubt || q.isOverdue(now)
		fits := q.kind != kindPull || len(a.Inboxes) < maxInboxes
		if !needsCheck || !fits {
			continue
		}
		if !q.handoff.IsDone() {
			a.isEarly = true
			continue
		}
		q.inQuestion, a.MustSettle = q.expected, true
		if q.kind == kindPull {
			q.inboxIndex, a.Inboxes = len(a.Inboxes), append(a.Inboxes, bytes.Clone(q.reply))
		}
	}
	awaitsLeader := s.isLeaderless && s.ID != "" && now.Sub(s.usedAt) < maxAge
	hasQuestion := a.MustSettle || a.isEarly || len(a.Acks) > 0
	mustAsk := (hasQuestion || awaitsLeader) && !t.tracker.isStopping()
	if mustAsk || len(s.held) > 0 {
		return a
	}
	s.isChecking = false
	s.isSuspect = false
	s.isLeaderless = false
	s.unblockLocked()
	return nil
}

// settle deals with the requests that the confirmation c shows to be lost. Those that are safe to repeat go in front of
// the held messages. For the others it returns error responses.
func (s *streamState) settle(a *attempt, c *Confirmation) (responses []response) {
	t := s.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if a.numLosses != s.numLosses {
		return nil // the lost server may be the one that has confirmed
	}
	var repeats []*heldMsg
	for q := range s.eachRequestLocked {
		if q.inQuestion == 0 {
			continue
		}
		switch {
		case !q.isLost(c):
			hasNewer := q.expected > q.inQuestion // the confirmation does not cover requests after the question
			q.isInDoubt = q.isInDoubt && s.isSuspect && hasNewer
			q.isUnconfirmed = q.isUnconfirmed && hasNewer
			q.sentAt = t.now
		case !t.hasLocalSubscriber(q.reply): // so a response would not have passed this server
			t.removeLocked(q)
		case s.mayRepeatLocked(q, c):
			repeats = append(repeats, s.takeCopyLocked(q, c))
			t.removeLocked(q)
		default:
			responses = s.appendFailure(responses, q)
			t.removeLocked(q)
		}
	}
	s.held = append(repeats, s.held...)
	for _, h := range repeats {
		s.countHeldLocked(h, 1)
	}
	s.numConfirmations++
	s.acks = nil
	s.isSuspect, s.isLeaderless = false, false
	s.unblockLocked()
	return responses
}

// isLost reports whether a request in question will get no response from the leader that has sent c.
func (q *request) isLost(c *Confirmation) bool {
	outstanding := q.inQuestion - q.received
	if q.kind == kindPull && q.inboxIndex < len(c.Waiting) {
		return outstanding > c.Waiting[q.inboxIndex]
	}
	return outstanding > 0
}

func (t *table) hasLocalSubscriber(reply []byte) bool {
	return slices.ContainsFunc(t.account.Sublist().MatchUncounted(reply).Plain, func(sub *core.Subscription) bool {
		return sub.Conn() == nil || !sub.Conn().Kind().IsRoute()
	})
}

func (s *streamState) mayRepeatLocked(q *request, c *Confirmation) bool {
	switch {
	case q.copy.Size() == 0:
		return false
	case q.kind != kindPublish:
		return true
	}
	// A publish is repeated only straight to the leader. A server in between might deliver it to core subscribers
	// again.
	return c.IsDirect && q.id > s.overtaken && time.Since(q.copiedAt)+repeatMargin < s.DuplicateWindow
}

func (s *streamState) takeCopyLocked(q *request, c *Confirmation) *heldMsg {
	s.table.tracker.copyBytes.Add(-int64(q.copy.Size()))
	h := &heldMsg{HeldMsg: q.copy, kind: q.kind, id: q.id, confirmations: s.numConfirmations, isRepeat: true, streamName: s.info.Name}
	q.copy = core.HeldMsg{}
	if q.kind == kindPublish {
		h.RepeatFor(c.Leader)
	}
	return h
}

// giveUp stops holding messages for a stream without a leader. It returns error responses for the requests whose link
// has closed, and if isFinal is set for those in doubt whose link is unknown. A request in an open link may yet be
// served. Pull requests stay, for the next leader.
func (s *streamState) giveUp(isFinal bool) (responses []response) {
	t := s.table
	t.mu.Lock()
	defer t.mu.Unlock()
	for q := range s.eachRequestLocked {
		isLost := isFinal && q.isInDoubt && !s.IsCongested
		if q.link != nil && s.ID != "" {
			_, isLost = q.link.Closed()
		}
		switch {
		case isLost && q.kind != kindPull:
			responses = s.appendFailure(responses, q)
			t.removeLocked(q)
		case s.ID == "":
			t.removeLocked(q)
		}
	}
	s.isLeaderless, s.acks = true, nil
	s.unblockLocked()
	return responses
}

func (s *streamState) unblock() {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	s.unblockLocked()
}

func (s *streamState) unblockLocked() {
	s.blocksPublishes, s.blocksConsumers = false, false
	s.updateHoldingLocked()
}

// appendFailure appends the responses to a lost request. An acknowledgement gets a 503, because clients take any other
// response for a confirmation.
func (s *streamState) appendFailure(responses []response, q *request) []response {
	r := response{reply: bytes.Clone(q.reply)}
	switch q.kind {
	case kindPull:
		r.header = statusHeader(api.LeadershipChange) // the client's server renews the pull
		return append(responses, r)
	case kindPublish:
		r = unknownOutcome(r.reply, s.info.Name)
	case kindAck:
		r.header = statusHeader("503 Acknowledgement Not Confirmed")
	case kindGet:
		r.header = statusHeader("503 No Current Replica")
	}
	n := q.expected - q.received
	if q.inQuestion > q.received {
		n = q.inQuestion - q.received
	}
	return append(responses, slices.Repeat([]response{r}, int(min(n, maxRequests)))...)
}

// errUnknownOutcome is not the "no responders" status, on which clients publish again.
var errUnknownOutcome = &api.Error{
	Code: api.ErrClusterNotAvail.Code, ErrCode: api.ErrClusterNotAvail.ErrCode,
	Description: "the stream's leader was lost; the message may or may not have been stored",
}

func unknownOutcome(reply []byte, stream string) response {
	return response{reply: reply, payload: EncodeUnknownOutcome(stream)}
}

// EncodeUnknownOutcome returns the response to a publish that was lost with the leader of a stream.
func EncodeUnknownOutcome(stream string) []byte {
	name, _ := json.Marshal(stream) // a string always encodes
	return (&api.PubAck{Error: errUnknownOutcome, Stream: name}).AppendJSON(nil)
}
