package stream

import (
	"cmp"
	"math"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

// Passing each removed message to each matching consumer takes seconds if thousands of consumers have broad filters, and publishers
// wait meanwhile. Such consumers share few filters that match a given subject. So the stream groups the messages by filter, and
// visits each consumer once. The price is that the removalHistory does not name the consumers that had yet to handle a message.

// maxRemovalVisits limits the listed removals times the consumers that one of them matches.
const maxRemovalVisits = 128 * 1024

// isTooCostlyOneByOne reports whether a listed removal that matches numMatching consumers is left to notifyRemovedInBulk.
func (s *Stream) isTooCostlyOneByOne(numMatching int) bool {
	return numMatching > maxUnhandledPerSet && numMatching > maxRemovalVisits/s.removals.Len()
}

// filterRemovals holds the removed messages that match one filter.
type filterRemovals struct {
	seqs         []uint64
	firstWaiting uint64 // from this sequence on, some consumer with this filter waits for each message
	// slowest is the consumer with this filter that is furthest behind, among those to which such a removal is a loss. It may be nil.
	slowest *consumer.Consumer
}

// notifyRemovedInBulk is notifyRemoved for messages with literal subjects. It reorders them.
func (s *Stream) notifyRemovedInBulk(removed []store.RemovedMessage, losses *lossBatch) {
	for len(removed) > 0 {
		cause, isPurged := removed[0].Cause, removed[0].Purged
		n := 0
		for i := range removed {
			if removed[i].Cause == cause && removed[i].Purged == isPurged {
				removed[n], removed[i] = removed[i], removed[n]
				n++
			}
		}
		slices.SortFunc(removed[:n], func(a, b store.RemovedMessage) int { return cmp.Compare(a.Seq, b.Seq) })
		s.notifyRemovedForOneCause(removed[:n], losses)
		removed = removed[n:]
	}
}

// notifyRemovedForOneCause is notifyRemovedInBulk for sorted messages that were all removed in the same way.
func (s *Stream) notifyRemovedForOneCause(removed []store.RemovedMessage, losses *lossBatch) {
	cause := removed[0].Cause
	set := consumer.RemovedSeqs{All: make([]uint64, len(removed)), ByFilter: make(map[string]*[]uint64), Purged: removed[0].Purged}
	filters := s.indexFilters(&set, cause)
	fates := make([]struct {
		wasUnhandled bool
		lostBy       *consumer.Consumer // one of the consumers that have lost the message, or nil
	}, len(removed))
	for i := range removed {
		r := &removed[i]
		set.All[i] = r.Seq
		for _, f := range filters.Match(r.Subject).Plain {
			f.seqs = append(f.seqs, r.Seq)
			fates[i].wasUnhandled = fates[i].wasUnhandled || r.Seq >= f.firstWaiting
			if f.slowest != nil && r.Seq >= f.slowest.FirstSeqByFilter() {
				fates[i].lostBy = f.slowest
			}
		}
	}
	for _, c := range s.consumers {
		lastSeq, n, isExact := c.UpdateAfterRemovals(&set, func(seq uint64, wasDelivered bool) {
			if wasDelivered {
				s.recordLoss(c, cause, seq, 1, api.UnhandledUnacknowledged)
			}
			i, _ := slices.BinarySearch(set.All, seq)
			if fates[i].wasUnhandled = true; fates[i].lostBy == nil && s.countsAsLoss(cause, c.Name()) {
				fates[i].lostBy = c
			}
		})
		state := api.UnhandledWaiting
		if !isExact || set.All[0] <= s.losses.undoneUpTo {
			state = api.UnhandledIfMatching // n is an upper bound
		}
		s.recordLoss(c, cause, lastSeq, n, state)
	}
	now := s.clock.Now()
	for i, fate := range fates {
		r := &removed[i]
		s.removalHistory.add(cause, store.SeqSpan{First: r.Seq, Last: r.Seq}, now, s.removalRequester, &unhandledSet{isIncomplete: fate.wasUnhandled})
		if fate.lostBy != nil {
			s.countLoss(losses, r, fate.lostBy.Name())
		}
	}
}

// indexFilters returns an entry for each filter of each consumer, and makes set.ByFilter refer to their sequences.
func (s *Stream) indexFilters(set *consumer.RemovedSeqs, cause store.RemovalCause) *sublist.Sublist[*filterRemovals] {
	index, byFilter := sublist.New[*filterRemovals](), make(map[string]*filterRemovals)
	for name, c := range s.consumers {
		for _, filter := range c.Filters() {
			f := byFilter[filter]
			if f == nil {
				f = &filterRemovals{firstWaiting: math.MaxUint64}
				byFilter[filter], set.ByFilter[filter] = f, &f.seqs
				_ = index.Insert(filter, "", f) // fails only for an invalid filter, which matches no message
			}
			f.firstWaiting = min(f.firstWaiting, c.FirstSeqByFilter())
			if s.countsAsLoss(cause, name) && (f.slowest == nil || isFurtherBehind(c, f.slowest)) {
				f.slowest = c
			}
		}
	}
	return index
}

// isFurtherBehind compares names too, so that successive drops name the same consumer.
func isFurtherBehind(a, b *consumer.Consumer) bool {
	return cmp.Or(cmp.Compare(a.FirstSeqByFilter(), b.FirstSeqByFilter()), cmp.Compare(a.Name(), b.Name())) < 0
}
