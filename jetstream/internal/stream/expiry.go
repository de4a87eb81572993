package stream

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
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
	if c.MaxAge <= 0 && !c.AllowMsgTTL {
		s.clock.StopTimer(&s.expiryTimer)
		return
	}
	s.appendAcceptedMessages()
	due, next := s.Messages.Expired(s.clock.Now(), maxExpiredPerTurn, nil)
	before := s.Messages.State()
	switch {
	case len(due) == maxExpiredPerTurn:
		s.clock.SetTimer(&s.expiryTimer, s.clock.Now()+1)
	case next > 0:
		s.clock.SetTimer(&s.expiryTimer, max(next, s.clock.Now()+int64(minExpiryInterval)))
	default:
		s.clock.StopTimer(&s.expiryTimer)
	}
	for _, seq := range due {
		// Expire messages only after the timer has been set above. Storing a delete marker may move the timer to an
		// earlier time, which must not be overwritten.
		s.expireMessage(seq, c)
	}
	if len(due) > 0 {
		s.mustCommit = true
		s.onMessagesRemoved(before)
	}
}

// expireMessage removes one expired message. If the stream uses delete markers and the message was the last on its
// subject, expireMessage stores a marker.
func (s *Stream) expireMessage(seq uint64, c *api.StreamConfig) {
	marker := false
	subj := ""
	if c.SubjectDeleteMarkerTTL > 0 && s.Messages.Load(seq, &s.scratch) == nil {
		subj = string(s.scratch.Subject)
		marker = s.Messages.SubjectState(subj).Last == seq && !headers.IsDeleteMarker(s.scratch.Header)
	}
	s.TraceMessageAtSeq(events.Expire, seq, "", 0)
	s.removeMessage(seq)
	s.notifyRemoved(seq)
	if marker {
		s.storeDeleteMarker(subj, c.SubjectDeleteMarkerTTL)
	}
}

// storeDeleteMarker stores a marker for a subject whose last message has expired.
func (s *Stream) storeDeleteMarker(subj string, ttl time.Duration) {
	header := fmt.Sprintf(api.HeaderVersion+"\r\nNats-Marker-Reason: MaxAge\r\nNats-TTL: %v\r\nNats-Rollup: sub\r\n\r\n", ttl)
	s.mustCommit = true
	s.recs = append(s.recs, store.Record{Time: s.nextTimestamp(), TTL: ttl, Subject: []byte(subj), Header: []byte(header), Rollup: store.RollupSubject})
	s.pendingAcks = append(s.pendingAcks, pendingAck{})
	s.lastSeq++
	s.appendAcceptedMessages()
}

// setExpiryTimer makes sure that the expiry timer fires within max_age.
func (s *Stream) setExpiryTimer() {
	if age := s.Config().MaxAge; age > 0 {
		s.clock.SetTimerIfEarlier(&s.expiryTimer, store.Later(s.clock.Now(), age))
	}
}

// setMessageTimers arms the timers for a new message's TTL and schedule.
func (s *Stream) setMessageTimers(r *store.Record) {
	if at := r.Expires(); at > 0 {
		s.clock.SetTimerIfEarlier(&s.expiryTimer, at)
	}
	if s.Config().AllowMsgSchedules {
		s.updateSchedules(r)
	}
}

// raiseTTLToDeleteMarkerTTL makes sure that a message's TTL, if it has one, is at least the stream's delete marker TTL.
// [jetstream-api.md 8.8]
func (s *Stream) raiseTTLToDeleteMarkerTTL(p *incomingMessage) {
	c := s.Config()
	m := c.SubjectDeleteMarkerTTL
	if m <= 0 || c.MaxMsgsPerSubject == 1 || p.ttl <= 0 || p.ttl >= m {
		return
	}
	p.ttl = m
	p.header = protocol.AppendWithHeader(nil, p.header, "Nats-TTL", fmt.Sprint(int64(m/time.Second)))
}
