package stream

// This file is on the hot path of message handling.

import (
	"cmp"
	"math/bits"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// maxRemovedRanges is how many ranges a stream remembers for each cause. A range takes 72 bytes.
	maxRemovedRanges = 1024
	// minCompactedRanges is the number of ranges from which they are merged before their list grows.
	minCompactedRanges = 64
	// numOpenRanges is how many of the latest ranges a removal tries to join.
	numOpenRanges = 8
	// The removals of one range are at most removalTimeResolution apart, or their age divided by removalAgeDivisor. A
	// stream that removes steadily for a year thus needs a few hundred ranges.
	removalTimeResolution = int64(time.Second)
	removalAgeDivisor     = 16
)

var apiRemovalCauses = [store.NumRemovalCauses]api.RemovalCause{
	store.CauseUnknown: api.RemovedByUnknown, store.CauseMaxMsgs: api.RemovedByMaxMsgs, store.CauseMaxBytes: api.RemovedByMaxBytes,
	store.CauseMaxMsgsPerSubject: api.RemovedByMaxMsgsPerSubject, store.CauseRollup: api.RemovedByRollup, store.CauseMaxAge: api.RemovedByMaxAge,
	store.CauseTTL: api.RemovedByTTL, store.CauseAck: api.RemovedByAck, store.CausePurge: api.RemovedByPurge, store.CauseDelete: api.RemovedByDelete,
	store.CauseFired: api.RemovedByFiring,
}

// RemovalOf returns what the stream remembers about the removal of seq, which must have no message. A follower
// remembers nothing. Call it on the stream's goroutine. [I-22]
func (s *Stream) RemovalOf(seq uint64) api.Removal {
	r := s.remover.history.find(seq)
	r.UnhandledIncomplete = r.UnhandledIncomplete || len(s.offlineReasons) > 0
	return r
}

// forgetRemovals empties the history, because removals were undone or belong to a backup.
func (rm *remover) forgetRemovals() {
	rm.list.Clear()
	rm.history = removalHistory{}
}

// removalHistory holds a leader's latest removals. Each cause has a log of its own, so that the scattered replacements
// in a key-value bucket do not displace the record of a purge. The zero value is empty.
type removalHistory struct {
	logs [store.NumRemovalCauses]*removalLog // nil until a message is removed for the cause
	// The messages to which add attributes a rollup, and the end of a schedule that has fired; 0 if unknown.
	rollupSeq, firedSeq uint64
	// The stream clears these when it commits; see routineOutcomeDelay.
	hasNews, hasUnusualNews bool
}

// removalLog holds the latest removals of one cause. A range contains only sequences that were removed at its time and
// for that cause, so a range can be forgotten without making another one wrong.
type removalLog struct {
	ranges         []removedRange
	unhandled      unhandledSets
	nextCompaction int64 // Unix nanoseconds; until then the ranges are too scattered to merge, and ordered by time
}

// removedRange is a set of messages that were removed under the same circumstances.
type removedRange struct {
	store.SeqSpan
	earliest, latest int64                 // Unix nanoseconds
	requester        *api.RemovalRequester // nil if there is none, or if it is unknown
	unhandled        unhandledRef
	bySeq            uint64 // the rollup or the schedule's product that has removed them; 0 if there are several, or if it is unknown
}

// add records that the messages of seqs were removed at now, in Unix nanoseconds. unhandled may be nil.
func (h *removalHistory) add(cause store.RemovalCause, seqs store.SeqSpan, now int64, requester *api.RemovalRequester, unhandled *unhandledSet) {
	if cause == store.CauseUnknown {
		return
	}
	if h.logs[cause] == nil {
		h.logs[cause] = new(removalLog)
	}
	l := h.logs[cause]
	r := removedRange{SeqSpan: seqs, earliest: now, latest: now, unhandled: l.unhandled.intern(unhandled)}
	isRequested := cause == store.CausePurge || cause == store.CauseDelete
	h.hasNews = true
	h.hasUnusualNews = h.hasUnusualNews || isRequested || r.unhandled != unhandledRef{}
	if requester != nil && isRequested {
		r.requester = l.internRequester(requester)
	} else if cause == store.CauseRollup {
		r.bySeq = h.rollupSeq
	} else if cause == store.CauseFired {
		r.bySeq = h.firedSeq
	}
	for i := len(l.ranges) - 1; i >= max(len(l.ranges)-numOpenRanges, 0) && cause != store.CauseFired; i-- {
		if l.ranges[i].join(&r, now) {
			return
		}
	}
	if len(l.ranges) == cap(l.ranges) {
		l.makeRoom(now)
	}
	l.ranges = append(l.ranges, r)
}

// internRequester returns the requester of the last range if that equals r, so that the ranges can be joined.
func (l *removalLog) internRequester(r *api.RemovalRequester) *api.RemovalRequester {
	if n := len(l.ranges); n > 0 && l.ranges[n-1].requester != nil && *l.ranges[n-1].requester == *r {
		return l.ranges[n-1].requester
	}
	return r
}

// join adds o to r if one range can describe both, and reports whether it did.
func (r *removedRange) join(o *removedRange, now int64) bool {
	earliest, latest := min(r.earliest, o.earliest), max(r.latest, o.latest)
	if r.requester != o.requester || r.unhandled != o.unhandled {
		return false
	}
	maxSpread := max(removalTimeResolution, (now-latest)/removalAgeDivisor)
	if latest-earliest > maxSpread || !r.Join(o.SeqSpan) {
		return false
	}
	r.earliest, r.latest = earliest, latest
	if r.bySeq != o.bySeq { // a range for each rollup would soon displace the older ones
		r.bySeq = 0
	}
	return true
}

// joinAnyConsumers is like join, but gives up the names of the consumers if they differ.
func (r *removedRange) joinAnyConsumers(o *removedRange, now int64) bool {
	joined, other := *r, *o
	if r.unhandled != o.unhandled {
		joined.unhandled = unhandledRef{isIncomplete: true}
		other.unhandled = joined.unhandled
	}
	if !joined.join(&other, now) {
		return false
	}
	*r = joined
	return true
}

// makeRoom frees a part of a full list. It takes the first of these steps that helps: it merges ranges, enlarges the
// list, forgets which consumers had yet to handle the older ranges, or forgets the oldest ranges.
func (l *removalLog) makeRoom(now int64) {
	size := cap(l.ranges)
	mayMerge := size >= minCompactedRanges && now >= l.nextCompaction
	if mayMerge {
		l.mergeRanges(now, 0)
		if len(l.ranges) <= size*3/4 {
			return
		}
	}
	if size < maxRemovedRanges && (size < minCompactedRanges || memlimit.MayRecord()) {
		l.ranges = append(make([]removedRange, 0, max(2*size, 2)), l.ranges...)
		return
	}
	if mayMerge { // sorting each time would make every write to a busy bucket much dearer
		l.mergeRanges(now, size/2)
		if len(l.ranges) <= size*3/4 {
			return
		}
		slices.SortFunc(l.ranges, func(a, b removedRange) int {
			return cmp.Or(cmp.Compare(a.latest, b.latest), cmp.Compare(a.First, b.First))
		})
		l.nextCompaction = now + removalTimeResolution
	}
	l.ranges = slices.Delete(l.ranges, 0, len(l.ranges)-size*3/4)
}

// keepLatest keeps the last n ranges, in a list whose capacity makeRoom can double up to its limit.
func (l *removalLog) keepLatest(n int) {
	l.ranges = append(make([]removedRange, 0, 1<<bits.Len(uint(max(n, 2)-1))), l.ranges[len(l.ranges)-n:]...)
}

// countBytes returns the memory of the history.
func (h *removalHistory) countBytes() (n int64) {
	for _, l := range h.logs {
		if l != nil {
			n += int64(cap(l.ranges)*72 + cap(l.unhandled.ring)*48)
		}
	}
	return n
}

// shed forgets the oldest removals, and keeps the given share of them.
func (h *removalHistory) shed(share float64) {
	for _, l := range h.logs {
		if l == nil {
			continue
		}
		l.keepLatest(int(float64(len(l.ranges)) * share))
		if len(l.unhandled.ring) > maxUnhandledPerSet {
			l.forgetNames()
		}
	}
}

// forgetNames forgets the consumers and requesters.
func (l *removalLog) forgetNames() {
	l.unhandled = unhandledSets{}
	for i := range l.ranges {
		r := &l.ranges[i]
		r.requester, r.unhandled = nil, unhandledRef{isIncomplete: r.unhandled != unhandledRef{}}
	}
}

// mergeRanges sorts the ranges by sequence, and joins neighbors. The first numCoarse ranges are joined even if they
// name different consumers. Those alternate when a filtered consumer is behind.
func (l *removalLog) mergeRanges(now int64, numCoarse int) {
	slices.SortFunc(l.ranges, func(a, b removedRange) int { return cmp.Compare(a.First, b.First) })
	n := 0
	for i := range l.ranges {
		join := (*removedRange).join
		if i < numCoarse {
			join = (*removedRange).joinAnyConsumers
		}
		l.ranges[n] = l.ranges[i]
		for n++; n > 1 && join(&l.ranges[n-2], &l.ranges[n-1], now); {
			n--
		}
	}
	l.ranges = slices.Delete(l.ranges, n, len(l.ranges))
}

// find describes the removal of seq.
func (h *removalHistory) find(seq uint64) api.Removal {
	for cause, l := range h.logs {
		for i := 0; l != nil && i < len(l.ranges); i++ {
			r := &l.ranges[i]
			if !r.Contains(seq) {
				continue
			}
			found := api.Removal{RemovedBy: apiRemovalCauses[cause], RemovedAt: clock.UnixTime(r.latest), RequestedBy: r.requester}
			if r.earliest != r.latest {
				found.RemovedAfter = clock.UnixTime(r.earliest)
			}
			if store.RemovalCause(cause) == store.CauseFired {
				found.FiredSeq = r.bySeq
			} else if r.bySeq != 0 {
				found.Rollup = &api.RollupMessage{Seq: r.bySeq}
			}
			found.Unhandled, found.UnhandledIncomplete = l.unhandled.list(r.unhandled, seq)
			return found
		}
	}
	return api.Removal{RemovedBy: api.RemovedByUnknown, UnhandledIncomplete: true}
}
