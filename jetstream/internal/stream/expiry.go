package stream

import (
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// maxExpiredPerTurn is how many messages may expire before the stream commits and returns to its inbox.
	maxExpiredPerTurn = 1024
	// minExpiryInterval is the minimum time between two expiry checks. [J-26]
	minExpiryInterval = 50 * time.Millisecond
)

// expirer finds the messages whose time has come, has the remover remove them, and passes their delete markers to the
// ingester.
type expirer struct {
	stream *Stream
	timer  clock.Timer // removes messages that exceed max_age or their TTL
	bounds expiryBounds
	// catchUpTo is the time up to which messages must expire before the stream serves requests again, or 0.
	catchUpTo int64
}

// catchUp is like expireMessages, for when any number of messages may be due: after an update, a restart or a leader
// change. If they are many, they go in steps, like a long removal. Otherwise a request could see them, or save them by
// raising max_age again. The steps need no stored description, because the next leader catches up too.
func (ex *expirer) catchUp() {
	s := ex.stream
	ex.expireMessages()
	if s.Config().MaxAge <= 0 {
		return
	}
	_, next := s.Messages.Expired(s.clock.Now(), 0, nil)
	if len(s.remover.longRemovals) > 0 || (next > 0 && next <= s.clock.Now()) {
		ex.catchUpTo = s.clock.Now()
		s.isRemoving.Store(true)
	}
}

// continueCatchUp runs a step of catchUp.
func (ex *expirer) continueCatchUp() {
	s := ex.stream
	s.ingester.appendAccepted()
	st, until := s.Messages.State(), min(ex.catchUpTo, s.clock.Now())
	due, next := s.Messages.Expired(until, int(countMessagesPerStep(&st)), nil)
	ex.removeExpired(due)
	isStuck := len(due) > 0 && len(s.Messages.DropRemoved(due)) == len(due) // the store removes nothing
	if next > 0 && next <= until && !isStuck {
		return
	}
	ex.catchUpTo = 0
	s.mustCommit = s.mustCommit || s.hasStagedChanges
	s.remover.endRemoval(true)
	ex.expireMessages()
}

// expireMessages removes expired messages and leaves delete markers if configured. [J-26] [J-97] [J-98]
func (ex *expirer) expireMessages() {
	s := ex.stream
	c := s.Config()
	if c.Sealed || (c.MaxAge <= 0 && !c.AllowMsgTTL) { // sealing ends TTLs as it ends max_age
		s.clock.StopTimer(&ex.timer)
		return
	}
	if s.remover.isBusy() { // a message that is about to be removed must leave no marker
		s.clock.SetTimer(&ex.timer, s.clock.Now()+int64(minExpiryInterval))
		return
	}
	s.ingester.appendAccepted()
	if c.MaxAge > 0 {
		ex.recordArrival(c.MaxAge)
	}
	now := s.clock.Now()
	due, next := s.Messages.Expired(now, maxExpiredPerTurn, nil)
	hasMore := len(due) == maxExpiredPerTurn || (next > 0 && next <= now)
	switch {
	case hasMore:
		s.clock.SetTimer(&ex.timer, s.clock.Now()+1)
	case next > 0:
		s.clock.SetTimer(&ex.timer, max(next, s.clock.Now()+int64(minExpiryInterval)))
	default:
		s.clock.StopTimer(&ex.timer)
	}
	// Expire messages only after the timer has been set above. Storing a delete marker may move the timer to an earlier
	// time, which must not be overwritten.
	ex.removeExpired(due)
	if !hasMore && len(s.remover.longRemovals) == 0 {
		ex.removeExpired(ex.findOverdue())
	} else {
		s.clock.SetTimerIfEarlier(&ex.timer, s.clock.Now()+int64(minExpiryInterval))
	}
}

// removeExpired removes the given expired messages.
func (ex *expirer) removeExpired(due []uint64) {
	s := ex.stream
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
		ex.expireMessage(seq, reader, markerHeader)
	}
	// Catching up would spend most of its time in syncs. Only followers need each step as an entry of its own.
	s.mustCommit = s.mustCommit || ex.catchUpTo == 0 || s.isReplicated()
	s.remover.notifyRemoved()
	s.ingester.appendAccepted()
}

// expireMessage removes one expired message. If markerHeader is not nil and no message is left on the subject,
// expireMessage admits a delete marker with that header.
func (ex *expirer) expireMessage(seq uint64, reader *store.Filter, markerHeader []byte) {
	s := ex.stream
	var sub store.SubjectState
	if markerHeader != nil {
		if at, err := s.Messages.Next(reader, seq, &s.scratch); err == nil && at == seq && !headers.IsDeleteMarker(s.scratch.Header) {
			sub = s.Messages.SubjectState(string(s.scratch.Subject))
		}
	}
	traced, cause := s.loadIfTraced(seq), ex.findExpiryCause(seq, reader)
	if s.remover.removeMessage(seq, cause) && traced != nil {
		s.reportRemoval(seq, cause, traced)
	}
	if sub.Messages != 1 {
		return
	}
	marker := incomingMessage{origin: fromMarker, subject: []byte(sub.Subject), header: markerHeader, replacedSeq: seq}
	marker.headers.Parse(markerHeader)
	if why := s.ingester.admit(&marker); why != nil {
		s.logFailure(why.err)
	}
}

// findExpiryCause returns which has ended first for an expired message: its TTL or the stream's max_age.
func (ex *expirer) findExpiryCause(seq uint64, reader *store.Filter) store.RemovalCause {
	s := ex.stream
	c := s.Config()
	if c.MaxAge <= 0 {
		return store.CauseTTL
	}
	if c.AllowMsgTTL {
		at, err := s.Messages.Next(reader, seq, &s.scratch)
		isLoaded := err == nil && at == seq
		if isLoaded && s.scratch.TTL > 0 && s.scratch.TTL <= c.MaxAge {
			return store.CauseTTL
		}
	}
	return store.CauseMaxAge
}

// setMaxAgeTimer makes sure that the expiry timer fires within max_age. It is called after each append.
func (ex *expirer) setMaxAgeTimer() {
	s := ex.stream
	if age := s.Config().MaxAge; age > 0 {
		ex.recordArrival(age)
		s.clock.SetTimerIfEarlier(&ex.timer, store.Later(s.clock.Now(), age))
	}
}

// setTTLTimer makes sure that the expiry timer fires when the TTL of a new message ends.
func (ex *expirer) setTTLTimer(r *store.Record) {
	s := ex.stream
	at := r.Expires()
	if s.clock.IsFuture(r.Time) { // as in a mirror whose origin's clock is ahead
		at = store.Later(s.clock.Now(), r.TTL)
		ex.bounds.ttls.Add(at, r.Seq)
	}
	s.clock.SetTimerIfEarlier(&ex.timer, at)
}
