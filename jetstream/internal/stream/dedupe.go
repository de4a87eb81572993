package stream

// This file is on the hot path of message handling.

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/msgid"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/protocol"
)

// findDuplicate returns the sequence of the message that was already stored under id, if any.
func (in *ingester) findDuplicate(id []byte) (uint64, bool) {
	s := in.stream
	s.dedupe.Expire(s.clock.Now())
	if seq, _ := s.dedupe.Find(id, s.clock.Now()); seq == 0 {
		return 0, false
	}
	// The original message may still be queued for the store. Append it now, so that it has its final sequence.
	in.appendAccepted()
	seq, _ := s.dedupe.Find(id, s.clock.Now())
	return seq, seq != 0
}

// The limits of the ids that a work queue or interest stream keeps beyond its duplicate window. [I-20]
const (
	maxKeptIDs    = 100_000
	maxKeptIDsAge = 7 * 24 * time.Hour
)

// configureMsgIDs sets how long the stream has the ids of its messages.
func (s *Stream) configureMsgIDs(cfg *api.StreamConfig) {
	ids := &s.dedupe
	if cfg.Duplicates > ids.Window { // what has left the window does not come back
		ids.Shed(0)
	}
	ids.Window, ids.MaxKept = cfg.Duplicates, 0
	s.limitAgeOfKeptIDs()
	if cfg.Retention != api.LimitsRetention && !strings.HasPrefix(cfg.Name, "$MQTT_") {
		ids.MaxKept = maxKeptIDs
	}
}

// limitAgeOfKeptIDs follows the history's max_age, which a reload may change. An id may be personal.
func (s *Stream) limitAgeOfKeptIDs() {
	s.dedupe.KeptFor = min(cmp.Or(s.Env.Broker.History().MaxAge(), maxKeptIDsAge), maxKeptIDsAge)
}

// maxSpareIDs limits the capacity of Stream.spareIDs.
const maxSpareIDs = 256

// addLoggedMsgIDs sorts the ids of a log entry by sequence and records them. leader converts their timestamps, and is
// nil if they are not from a new entry. The caller must not use rows afterwards.
func (s *Stream) addLoggedMsgIDs(rows []msgid.Record, now int64, leader *leaderClock) {
	slices.SortStableFunc(rows, func(a, b msgid.Record) int { return cmp.Compare(a.Seq, b.Seq) })
	s.dedupe.LimitTimes(now)
	for _, r := range rows {
		at := min(r.At, now)
		if leader != nil {
			at = leader.convertTime(r.At, now)
		}
		id := []byte(r.ID)
		s.dedupe.Expire(at)
		if isErased := s.dedupe.Restore(id, r.Seq, at, r.TraceID); isErased {
			s.dedupe.SetLast(msgid.AppendDigest(nil, id))
		} else {
			s.dedupe.SetLast(id)
		}
	}
	clear(rows)
	if cap(rows) <= maxSpareIDs {
		s.spareIDs = rows[:0]
	}
}

// rollBackMsgIDs resets the stream's last sequence to seq after a rollback, and forgets the ids of the later messages.
func (s *Stream) rollBackMsgIDs(seq uint64) {
	before := s.lastSeq
	s.lastSeq = seq
	s.dedupe.RemoveAfter(s.lastSeq)
	if s.lastSeq != before {
		_ = s.recoverLastMsgID() // the duplicate window has been searched all the same
	}
}

// recoverLastMsgID finds the id of the last message, in the duplicate window or else in the store. It fails only on a
// temporary resource shortage.
func (s *Stream) recoverLastMsgID() error {
	lastSeq := s.Messages.State().LastSeq
	id := s.dedupe.FindID(min(lastSeq, s.lastSeq))
	var err error
	if id == nil {
		err = s.Messages.Load(lastSeq, &s.scratch)
		if err == nil {
			id = protocol.HeaderValue(s.scratch.Header, "Nats-Msg-Id")
		}
	}
	s.dedupe.SetLast(id)
	return vfs.Shortage(err)
}

// resetToStoredState resets the stream's in-memory state to match its store after a failed commit was rolled back. The
// argument is the last sequence that survived the rollback.
func (s *Stream) resetToStoredState(last uint64) {
	s.ingester.forgetAccepted()
	s.remover.forgetRemovals()
	s.remover.losses.rollBack(last)
	s.rollBackMsgIDs(last)
	s.scheduleIndex.rollBack(last)
	if s.scheduler.hasChanged {
		s.scheduler.reload()
	}
	s.expirer.resetBounds()
	for _, c := range s.consumers {
		c.ResetToStoredState()
		c.CorrectAckWaits()
	}
	s.clock.SetTimerIfEarlier(&s.expirer.timer, s.clock.Now()+int64(minExpiryInterval))
}
