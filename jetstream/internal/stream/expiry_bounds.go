package stream

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// arrivalsPerMaxAge sets the precision of expiryBounds.arrivals, which has at most two entries for each such part
	// of max_age.
	arrivalsPerMaxAge = 64
	// minArrivalInterval is the finest precision.
	minArrivalInterval = 250 * time.Millisecond
)

// expiryBounds makes messages expire whose timestamps are too late, because a clock was ahead or has been set back. A
// message is at least as old as the time for which this leader has had it. The bounds are not stored: this clock may be
// the wrong one, and the next leader must not remove a message early because of it. [J-171]
//
// Times are the stream's, in Unix nanoseconds, and move with each step of the clock.
type expiryBounds struct {
	arrivals []arrival // oldest first
	ageFrom  uint64    // the messages below this sequence have been checked against arrivals

	ttls    store.ExpiryHeap // the messages whose TTL ends earlier than their timestamps say
	unread  []arrival        // more such messages, whose TTL has yet to be read
	ownFrom uint64           // from this sequence on, the messages were stored by this leader since the last step
}

// arrival says that the stream had the messages up to seq at a certain time.
type arrival struct {
	seq uint64
	at  int64
}

// recordArrival notes that the stream has all messages up to its last sequence. They must have been appended.
func (ex *expirer) recordArrival(maxAge time.Duration) {
	s := ex.stream
	b, now := &ex.bounds, s.clock.Now()
	n, interval := len(b.arrivals), int64(max(maxAge/arrivalsPerMaxAge, minArrivalInterval))
	if s.lastSeq < b.ageFrom || (n > 0 && b.arrivals[n-1].seq == s.lastSeq) {
		return
	}
	if n > 1 && now-b.arrivals[n-2].at <= interval {
		b.arrivals[n-1] = arrival{s.lastSeq, now}
	} else {
		b.arrivals = append(b.arrivals, arrival{s.lastSeq, now})
	}
}

// resetBounds starts over, for a new leader or after a rollback.
func (ex *expirer) resetBounds() {
	ex.bounds = expiryBounds{ageFrom: 1, ownFrom: ex.stream.lastSeq + 1}
	ex.boundTTLs(0)
}

// shiftBounds follows a step of the clock.
func (ex *expirer) shiftBounds(step time.Duration) {
	s := ex.stream
	b := &ex.bounds
	for _, list := range [][]arrival{b.arrivals, b.unread} {
		for i := range list {
			list[i].at += int64(step)
		}
	}
	for i := range b.ttls {
		b.ttls[i].Expires = store.Later(b.ttls[i].Expires, step)
	}
	if step < 0 {
		ex.boundTTLs(step)
	}
	b.ownFrom = s.lastSeq + 1
	if ex.timer.IsSet() {
		s.clock.SetTimerIfEarlier(&ex.timer, s.clock.Now())
	}
}

// boundTTLs adds the messages with a TTL whose timestamps are too late. step is by how much the clock was just set
// back, if it was.
func (ex *expirer) boundTTLs(step time.Duration) {
	s := ex.stream
	b := &ex.bounds
	c := s.Config()
	now := s.clock.Now()
	if !c.AllowMsgTTL {
		return
	}
	firstFuture := s.Messages.SeqByTime(now + int64(clock.Tolerance) + 1)
	if step == 0 && firstFuture > s.lastSeq {
		return
	}
	isBounded := make(map[uint64]bool)
	for _, e := range b.ttls {
		isBounded[e.Seq] = true
	}
	for _, a := range b.unread {
		isBounded[a.seq] = true
	}
	for _, e := range s.Messages.ListTTLs() {
		if isBounded[e.Seq] {
			continue
		}
		switch {
		case e.Seq >= b.ownFrom && c.Mirror == nil: // a mirror's timestamps are by another clock
			b.ttls.Add(store.Later(e.Expires, step), e.Seq)
		case e.Seq >= firstFuture:
			b.unread = append(b.unread, arrival{e.Seq, now})
		}
	}
	slices.SortFunc(b.unread, func(x, y arrival) int { return cmp.Compare(x.seq, y.seq) })
}

// findOverdue returns the messages that have passed their bounds, and sets the expiry timer for the next. The caller
// must remove them.
func (ex *expirer) findOverdue() []uint64 {
	s := ex.stream
	reader := store.NewFilter()
	ex.readBoundedTTLs(reader)
	due := ex.findOverdueByAge(reader)
	b := &ex.bounds
	for len(b.ttls) > 0 && b.ttls[0].Expires <= s.clock.Now() && len(due) < maxExpiredPerTurn {
		due = append(due, b.ttls.Pop().Seq)
	}
	switch {
	case len(b.unread) > 0 || len(due) == maxExpiredPerTurn:
		s.clock.SetTimerIfEarlier(&ex.timer, s.clock.Now()+1)
	case len(b.ttls) > 0:
		s.clock.SetTimerIfEarlier(&ex.timer, max(b.ttls[0].Expires, s.clock.Now()+int64(minExpiryInterval)))
	}
	slices.Sort(due)
	return s.Messages.DropRemoved(slices.Compact(due))
}

// readBoundedTTLs moves some messages from expiryBounds.unread to expiryBounds.ttls. One that cannot be read expires by
// its timestamp.
func (ex *expirer) readBoundedTTLs(reader *store.Filter) {
	s := ex.stream
	b := &ex.bounds
	n := min(len(b.unread), maxExpiredPerTurn)
	for _, a := range b.unread[:n] {
		seq, err := s.Messages.Next(reader, a.seq, &s.scratch)
		if err == nil && seq == a.seq && s.scratch.TTL > 0 {
			b.ttls.Add(store.Later(a.at, s.scratch.TTL), seq)
		}
	}
	b.unread = b.unread[n:]
	if len(b.unread) == 0 {
		b.unread = nil
	}
}

// findOverdueByAge returns messages that the stream has had for max_age, and sets the expiry timer for the next.
func (ex *expirer) findOverdueByAge(reader *store.Filter) (due []uint64) {
	s := ex.stream
	b := &ex.bounds
	maxAge := s.Config().MaxAge
	now := s.clock.Now()
	for budget := maxExpiredPerTurn; maxAge > 0 && len(b.arrivals) > 0; b.arrivals = b.arrivals[1:] {
		a := b.arrivals[0]
		if end := store.Later(a.at, maxAge); end > now {
			if ex.timer.IsSet() { // otherwise no message is left to expire
				s.clock.SetTimerIfEarlier(&ex.timer, max(end, now+int64(minExpiryInterval)))
			}
			break
		}
		// If all timestamps are right, this passes over the arrival's messages without reading them.
		b.ageFrom = max(b.ageFrom, min(s.Messages.SeqByTime(now-int64(maxAge)+1), a.seq+1))
		for ; b.ageFrom <= a.seq; budget-- {
			if budget == 0 {
				s.clock.SetTimerIfEarlier(&ex.timer, now+1)
				return due
			}
			seq, err := s.Messages.Next(reader, b.ageFrom, &s.scratch)
			if s.retryIfUnreadable(&ex.timer, err) {
				return due
			}
			if seq == 0 || seq > a.seq {
				seq = a.seq
			} else if err == nil && s.scratch.TTL != store.TTLNever {
				due = append(due, seq)
			}
			b.ageFrom = seq + 1
		}
	}
	return due
}

// retryIfUnreadable reports whether err is a temporary read failure. If so, it sets the given timer to fire in one
// second.
func (s *Stream) retryIfUnreadable(retry *clock.Timer, err error) bool {
	unreadable := errors.Is(store.ReadFailure(err), store.ErrUnreadable)
	if unreadable {
		s.clock.SetTimer(retry, s.clock.Now()+int64(time.Second))
	}
	return unreadable
}
