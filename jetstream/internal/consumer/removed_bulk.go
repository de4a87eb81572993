package consumer

import (
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// RemovedSeqs describes messages that were removed together, in the same way. Lists of sequences are sorted.
type RemovedSeqs struct {
	All    []uint64 // not empty
	Purged bool     // see store.Removal
}

// FilterRemovals holds those of some RemovedSeqs that match one filter.
type FilterRemovals struct {
	Filter string
	Seqs   []uint64
}

// maxComparedFilters is how many of a consumer's filters are compared with each other, or with those of other
// consumers.
const maxComparedFilters = 16

// UpdateAfterRemovals is like UpdateAfterRemoval for each message of p, but does not visit those that wait for their
// first delivery. It returns how many of the messages the consumer had yet to deliver, and the last of them. Unless
// isExact, n is an upper bound. It calls unhandled for those of them that are before FirstSeqByFilter, and for the
// unacknowledged ones. byFilter has an entry for each of the consumer's Filters.
func (c *Consumer) UpdateAfterRemovals(
	p *RemovedSeqs, byFilter []*FilterRemovals, unhandled func(seq uint64, wasDelivered bool),
) (lastSeq, n uint64, isExact bool) {
	delivered := p.All[:countBelow(p.All, c.nextSeq)]
	if len(delivered) > 0 && c.State().NumPending()+len(c.State().Redelivered) < len(delivered) {
		delivered = slices.DeleteFunc(c.unackedSeqs(delivered[len(delivered)-1]+1), func(seq uint64) bool { return !p.has(seq) })
	}
	for _, seq := range delivered {
		if c.forgetDelivery(seq, p.Purged) {
			unhandled(seq, true)
		}
	}

	l := &c.lastPerSubjectSeqs
	for _, seq := range l.seqs[l.search(max(p.All[0], c.nextSeq)):] {
		if seq > p.All[len(p.All)-1] {
			break
		}
		if p.has(seq) && l.remove(seq, seq) {
			c.decrementPendingCount()
			c.noteMissed(seq, seq)
			lastSeq, n = seq, n+1
			unhandled(seq, false)
		}
	}

	lastWaiting, numWaiting, isExact := c.subtractRemoved(byFilter)
	return max(lastSeq, lastWaiting), n + numWaiting, isExact
}

// FirstSeqByFilter returns the sequence from which each message that matches the filters waits for its first delivery.
func (c *Consumer) FirstSeqByFilter() uint64 { return max(c.nextSeq, c.lastPerSubjectEnd+1) }

// subtractRemoved takes the matching messages out of the pending count, from FirstSeqByFilter on. Counting
// again instead could take milliseconds for each consumer. [I-11] The results are like those of UpdateAfterRemovals.
func (c *Consumer) subtractRemoved(byFilter []*FilterRemovals) (lastSeq, n uint64, isExact bool) {
	from := c.FirstSeqByFilter()
	affected := make([]string, 0, maxComparedFilters)
	isExact = true
	for _, f := range byFilter {
		filter, seqs := f.Filter, f.Seqs
		if len(seqs) == 0 || seqs[len(seqs)-1] < c.nextSeq {
			continue
		}
		last := seqs[len(seqs)-1]
		if last < from {
			continue
		}
		c.noteMissed(seqs[countBelow(seqs, from)], last)
		lastSeq, n = max(lastSeq, last), n+uint64(len(seqs)-countBelow(seqs, from))
		// A message that matches two filters is counted twice.
		if len(affected) == maxComparedFilters || slices.ContainsFunc(affected, func(other string) bool { return subject.Overlaps(other, filter) }) {
			isExact = false
		} else {
			affected = append(affected, filter)
		}
	}
	if isExact {
		c.pending.n -= min(c.pending.n, n)
	} else {
		c.pending.known, c.pending.wasOutdated = false, true
	}
	return lastSeq, n, isExact
}

func (p *RemovedSeqs) has(seq uint64) bool {
	_, found := slices.BinarySearch(p.All, seq)
	return found
}

// countBelow returns how many of the sorted seqs are lower than limit.
func countBelow(seqs []uint64, limit uint64) int {
	if len(seqs) == 0 || limit <= seqs[0] { // as for each consumer that is behind
		return 0
	}
	n, _ := slices.BinarySearch(seqs, limit)
	return n
}
