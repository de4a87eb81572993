package mqtt

// This file measures how long a session has been without a connection. Its record has the time by the wall clock of one
// server, which may have been stepped since, or differ from this server's. So that time is believed only as far as it
// agrees with what this server has seen, and from then on the monotonic clock counts.

import (
	"maps"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
)

// maxSaveDelay is how long a record is assumed to take at most to reach the stream. After a longer delay, the session
// lasts longer.
const maxSaveDelay = time.Second

// sessionEnds has the times at which the last connections of an account's sessions ended. It is safe for concurrent
// use.
type sessionEnds struct {
	mu    sync.Mutex
	byID  map[string]knownEnd // see note
	seq   uint64              // the stream's last sequence at the latest sweep
	seqAt mono.Time           // when the stream had no later record; 0 before the first sweep
}

// knownEnd is the end of a session's last connection.
type knownEnd struct {
	stored  time.Time // sessionExtension.Ended, which tells it from other ends of the session
	at      mono.Time
	notedAt mono.Time
}

// sinceEnd returns how long ago the last connection of s ended. s.Midge.Ended must be set.
func (s *session) sinceEnd() time.Duration {
	e := &s.account.sessionEnds
	e.mu.Lock()
	defer e.mu.Unlock()
	return mono.Since(e.findLocked(s))
}

func (e *sessionEnds) findLocked(s *session) mono.Time {
	if known, ok := e.byID[s.ID]; ok && known.stored.Equal(s.Midge.Ended) {
		return known.at
	}
	now := mono.Now()
	at := now.Add(-max(time.Since(s.Midge.Ended), 0))
	if s.seq > e.seq && e.seqAt != 0 && at < e.seqAt.Add(-maxSaveDelay) { // the latest sweep would have found the record
		return now
	}
	return at
}

// note remembers the end of the last connection of s, if that has ended and the session can expire or is being removed.
func (e *sessionEnds) note(s *session) {
	if s.Midge.Ended.IsZero() || !s.mayNeedRemoval() {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byID == nil {
		e.byID = make(map[string]knownEnd)
	}
	e.byID[s.ID] = knownEnd{stored: s.Midge.Ended, at: e.findLocked(s), notedAt: mono.Now()}
}

// finishSweep records that a sweep, which began at the given time, has noted all records up to seq. It forgets the
// sessions that are no longer candidates, except those whose records may still be on their way to the stream.
func (e *sessionEnds) finishSweep(began mono.Time, seq uint64, candidates map[string]*session) {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.byID, func(id string, end knownEnd) bool { return candidates[id] == nil && end.notedAt < e.seqAt })
	e.seq, e.seqAt = seq, began
}
