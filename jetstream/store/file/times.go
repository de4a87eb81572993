package file

// This file finds messages by their timestamps, and those that have expired.

import (
	"errors"
	"math"
	"slices"
	"sort"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// setLastTimeLocked records the timestamp that the stream has reached at seq.
func (s *Store) setLastTimeLocked(seq uint64, unixNano int64) {
	s.timeRuns.Add(seq, s.lastTime, unixNano, s.firstLiveSeq)
	s.lastTime = unixNano
}

// SeqByTime implements store.Stream.
func (s *Store) SeqByTime(unixNano int64) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.timeRuns.SeqByTime(unixNano, s.nextSeq, s.findByTimeLocked)
}

// SeqAfterTime implements store.TimedStream.
func (s *Store) SeqAfterTime(unixNano int64) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.timeRuns.SeqAfterTime(unixNano, s.nextSeq, s.findByTimeLocked)
}

// findByTimeLocked is a store.TimeFinder. A segment's first and last timestamps count only if they belong to the run.
func (s *Store) findByTimeLocked(from, end uint64, unixNano int64) uint64 {
	from = max(from, s.firstLiveSeq) // each probe among removed messages would pass over all that follow
	var r store.Record
	for _, g := range s.segs {
		isOutsideRun := g.lastSeq < from || g.base >= end
		isTooOld := g.lastSeq < end && g.lastTime < unixNano
		if g.numLive == 0 || isOutsideRun || isTooOld {
			continue
		}
		// If the index cannot be read, timeAtLocked fails as well, and decides what becomes of the segment's messages.
		var positions positionReader
		first, _ := positions.search(g, from)
		n, err := positions.search(g, end)
		if err != nil {
			n = g.numPositions()
		}
		if g.base < from || g.firstTime < unixNano {
			first += sort.Search(n-first, func(i int) bool {
				for i += first; i < n; i++ { // for a removed message, use the time of the next live message
					if _, at, ok := s.timeAtLocked(g, i, &r); ok {
						return at >= unixNano
					}
				}
				return true
			})
		}
		for i := first; i < n; i++ {
			if seq, at, ok := s.timeAtLocked(g, i, &r); ok && at >= unixNano {
				return min(seq, end)
			}
		}
	}
	return end
}

// ListTTLs implements store.TimedStream.
func (s *Store) ListTTLs() []store.Expiry {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Clone(s.ttls)
}

// timeAtLocked returns the sequence and timestamp of the ith message of a segment. ok is false for a damaged message.
// It is also false for a removed message, whose timestamp may have been erased. If a resource shortage prevents the
// read, timeAtLocked returns the maximum timestamp. A search by time then does not skip the message.
func (s *Store) timeAtLocked(g *segment, i int, r *store.Record) (seq uint64, unixNano int64, ok bool) {
	e, err := g.positionAt(i)
	if err != nil {
		return g.base, math.MaxInt64, vfs.IsShortage(err)
	}
	seq = g.seqOf(e)
	if g.isRemoved(seq) {
		return 0, 0, false
	}
	done, err := s.loadFromTailLocked(g, e.FileOffset(), r)
	if !done {
		err = s.loadFromDisk(g, e.FileOffset(), r)
	}
	if err != nil {
		return seq, math.MaxInt64, vfs.IsShortage(err)
	}
	return seq, r.Time, true
}

// Expired implements store.Stream.
func (s *Store) Expired(now int64, limit int, into []uint64) ([]uint64, int64) {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	into, next := s.ttls.AppendExpired(now, limit, func(seq uint64) bool {
		_, _, err := s.findLocked(seq)
		return err == nil || errors.Is(err, format.ErrIndex)
	}, into[:0])
	s.timeRuns.DropBelow(s.firstLiveSeq)
	return s.timeRuns.AppendExpiredByMaxAge(now, s.limits.MaxAge, &s.ageScanFrom, s.nextReadableLocked, limit, into, next)
}

// dropRemovedTTLsLocked forgets the TTLs of some removed messages after a batch. numBefore is the number of TTLs before
// that batch.
func (s *Store) dropRemovedTTLsLocked(numBefore int) {
	s.ttls.DropSomeRemoved(len(s.ttls)-numBefore, s.totals.Messages, func(seq uint64) bool {
		_, _, err := s.findLocked(seq)
		return !errors.Is(err, store.ErrDeleted) // a damaged message may be repaired
	})
}

// nextReadableLocked returns the first live message at or after seq, skipping lost messages.
func (s *Store) nextReadableLocked(seq uint64) (store.MessageExpiryInfo, bool) {
	for seq, ok := s.firstLiveLocked(max(seq, s.firstLiveSeq)); ok; seq, ok = s.firstLiveLocked(seq + 1) {
		if f, err := s.readMessageInfoLocked(seq); !errors.Is(err, store.ErrLost) {
			return store.MessageExpiryInfo{Seq: seq, Time: f.time, TTL: f.ttl}, err == nil
		}
	}
	return store.MessageExpiryInfo{}, false
}
