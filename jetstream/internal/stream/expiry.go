package stream

import (
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// maxExpiredPerTurn is how many messages may expire before the stream commits and returns to its inbox.
	maxExpiredPerTurn = 1024
	// minExpiryInterval is the minimum time between two expiry checks. [J-26]
	minExpiryInterval = 50 * time.Millisecond
)

// expireMessages removes expired messages and leaves delete markers if configured. [J-26] [J-97] [J-98]
func (s *Stream) expireMessages() {
	c := s.Config()
	if c.Sealed || (c.MaxAge <= 0 && !c.AllowMsgTTL) { // sealing ends TTLs as it ends max_age
		s.clock.StopTimer(&s.expiryTimer)
		return
	}
	if len(s.longRemovals) > 0 { // a message that is about to be removed must leave no marker
		s.clock.SetTimer(&s.expiryTimer, s.clock.Now()+int64(minExpiryInterval))
		return
	}
	s.ingester.appendAccepted()
	if c.MaxAge > 0 {
		s.recordArrival(c.MaxAge)
	}
	due, next := s.Messages.Expired(s.clock.Now(), maxExpiredPerTurn, nil)
	switch {
	case len(due) == maxExpiredPerTurn:
		s.clock.SetTimer(&s.expiryTimer, s.clock.Now()+1)
	case next > 0:
		s.clock.SetTimer(&s.expiryTimer, max(next, s.clock.Now()+int64(minExpiryInterval)))
	default:
		s.clock.StopTimer(&s.expiryTimer)
	}
	// Expire messages only after the timer has been set above. Storing a delete marker may move the timer to an earlier
	// time, which must not be overwritten.
	s.removeExpired(due)
	if len(due) < maxExpiredPerTurn && len(s.longRemovals) == 0 {
		s.removeExpired(s.findOverdue())
	} else {
		s.clock.SetTimerIfEarlier(&s.expiryTimer, s.clock.Now()+int64(minExpiryInterval))
	}
}

// removeExpired removes the given expired messages.
func (s *Stream) removeExpired(due []uint64) {
	if len(due) == 0 {
		return
	}
	var markerHeader []byte
	if ttl := s.Config().SubjectDeleteMarkerTTL; ttl > 0 {
		markerHeader = fmt.Appendf(nil, api.HeaderVersion+"\r\nNats-Marker-Reason: MaxAge\r\nNats-TTL: %v\r\nNats-Rollup: sub\r\n\r\n", ttl)
		slices.Sort(due) // the latest message of a subject decides whether it leaves a marker
	}
	reader := store.NewFilter() // reads ahead, because most messages expire in the order of their sequences
	for _, seq := range due {
		s.expireMessage(seq, reader, markerHeader)
	}
	s.mustCommit = true
	s.notifyRemoved()
	s.ingester.appendAccepted()
}

// expireMessage removes one expired message. If markerHeader is not nil and no message is left on the subject,
// expireMessage admits a delete marker with that header.
func (s *Stream) expireMessage(seq uint64, reader *store.Filter, markerHeader []byte) {
	var sub store.SubjectState
	if markerHeader != nil {
		if at, err := s.Messages.Next(reader, seq, &s.scratch); err == nil && at == seq && !headers.IsDeleteMarker(s.scratch.Header) {
			sub = s.Messages.SubjectState(string(s.scratch.Subject))
		}
	}
	s.TraceMessageAtSeq(events.Expire, seq, "", 0)
	s.removeMessage(seq, s.findExpiryCause(seq, reader))
	if sub.Messages != 1 {
		return
	}
	marker := incomingMessage{origin: fromMarker, subject: []byte(sub.Subject), header: markerHeader}
	marker.headers.Parse(markerHeader)
	if why := s.ingester.admit(&marker); why != nil {
		s.logFailure(why.err)
	}
}

// findExpiryCause returns which has ended first for an expired message: its TTL or the stream's max_age.
func (s *Stream) findExpiryCause(seq uint64, reader *store.Filter) store.RemovalCause {
	c := s.Config()
	if c.MaxAge <= 0 {
		return store.CauseTTL
	}
	if c.AllowMsgTTL {
		if at, err := s.Messages.Next(reader, seq, &s.scratch); err == nil && at == seq && s.scratch.TTL > 0 && s.scratch.TTL <= c.MaxAge {
			return store.CauseTTL
		}
	}
	return store.CauseMaxAge
}

// setExpiryTimer makes sure that the expiry timer fires within max_age. It is called after each append.
func (s *Stream) setExpiryTimer() {
	if age := s.Config().MaxAge; age > 0 {
		s.recordArrival(age)
		s.clock.SetTimerIfEarlier(&s.expiryTimer, store.Later(s.clock.Now(), age))
	}
}

// setTTLTimer makes sure that the expiry timer fires when the TTL of a new message ends.
func (s *Stream) setTTLTimer(r *store.Record) {
	at := r.Expires()
	if s.clock.IsFuture(r.Time) { // as in a mirror whose origin's clock is ahead
		at = store.Later(s.clock.Now(), r.TTL)
		s.expiryBounds.ttls.Add(at, r.Seq)
	}
	s.clock.SetTimerIfEarlier(&s.expiryTimer, at)
}
