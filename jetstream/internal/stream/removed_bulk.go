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

// Passing each removed message to each matching consumer takes seconds if thousands of consumers have broad filters,
// and publishers wait meanwhile. Such consumers share few filters that match a given subject. So the stream groups the
// messages by filter, and visits each consumer once. The price is that the removalHistory does not name the consumers
// that had yet to handle a message.

// maxRemovalVisits limits the listed removals times the consumers that one of them matches.
const maxRemovalVisits = 128 * 1024

// isTooCostlyOneByOne reports whether a listed removal that matches numMatching consumers is left to
// notifyRemovedInBulk.
func (rm *remover) isTooCostlyOneByOne(numMatching int) bool {
	return numMatching > maxUnhandledPerSet && numMatching > maxRemovalVisits/rm.list.Len()
}

// filterGroups groups a stream's consumers by filter. Building it costs more than using it, so it is kept for the next
// steps of a long removal, until a consumer's filters change or the stream is idle.
type filterGroups struct {
	index   *sublist.Sublist[*filterGroup]
	members []groupMember // sorted by name, so that successive drops name the same consumer
}

// filterGroup stands for the consumers that have one filter. All but the filter is about the removal in progress.
type filterGroup struct {
	consumer.FilterRemovals
	firstWaiting uint64 // from this sequence on, some consumer with this filter waits for each message
	// slowest is the consumer with this filter that is furthest behind, among those to which such a removal is a loss.
	// It may be nil.
	slowest     *consumer.Consumer
	slowestFrom uint64 // its FirstSeqByFilter
}

// groupMember is a consumer with the groups of its filters.
type groupMember struct {
	consumer *consumer.Consumer
	groups   []*filterGroup
	removals []*consumer.FilterRemovals // of the same groups
}

// removalFate is what a removal in bulk knows about the consumers of one message.
type removalFate struct {
	wasUnhandled bool
	lostBy       *consumer.Consumer // one of the consumers that have lost the message, or nil
}

// notifyRemovedInBulk is notifyRemoved for messages with literal subjects. It reorders them.
func (rm *remover) notifyRemovedInBulk(removed []store.RemovedMessage, losses *lossBatch) {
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
		rm.notifyRemovedForOneCause(removed[:n], losses)
		removed = removed[n:]
	}
}

// notifyRemovedForOneCause is notifyRemovedInBulk for sorted messages that were all removed in the same way.
func (rm *remover) notifyRemovedForOneCause(removed []store.RemovedMessage, losses *lossBatch) {
	cause := removed[0].Cause
	set := consumer.RemovedSeqs{All: make([]uint64, len(removed)), Purged: removed[0].Purged}
	index := rm.groupConsumers().index
	var affected []*filterGroup
	for i := range removed {
		set.All[i] = removed[i].Seq
		for _, g := range index.Match(removed[i].Subject).Plain {
			if len(g.Seqs) == 0 {
				g.firstWaiting = math.MaxUint64
				g.slowest = nil
				g.slowestFrom = math.MaxUint64
				affected = append(affected, g)
			}
			g.Seqs = append(g.Seqs, removed[i].Seq)
		}
	}
	fates := make([]removalFate, len(removed))
	rm.updateGroupMembers(&set, cause, fates)
	if rm.unread.isShared && rm.unread.n < uint64(len(removed)) { // their filters may differ
		rm.unread.isAtLeast = true
	}
	rm.noteUnread(cause)
	for _, g := range affected {
		g.addToFates(set.All, fates)
		g.Seqs = nil
	}
	for i, fate := range fates {
		r := &removed[i]
		rm.recordRemoval(cause, store.SeqSpan{First: r.Seq, Last: r.Seq}, &unhandledSet{isIncomplete: fate.wasUnhandled})
		if fate.lostBy != nil {
			rm.countLoss(losses, r, fate.lostBy.Name())
		}
	}
}

// updateGroupMembers passes the removals to each consumer, and notes its position in its groups. fates corresponds to
// set.All. This is the only pass over the consumers, and it allocates nothing for those that are behind.
func (rm *remover) updateGroupMembers(set *consumer.RemovedSeqs, cause store.RemovalCause, fates []removalFate) {
	for _, m := range rm.filterGroups.members {
		c := m.consumer
		from, isLoss := c.FirstSeqByFilter(), rm.countsAsLoss(cause, c.Name())
		for _, g := range m.groups {
			g.firstWaiting = min(g.firstWaiting, from)
			if isLoss && from < g.slowestFrom {
				g.slowest, g.slowestFrom = c, from
			}
		}
		lastSeq, n, isExact := c.UpdateAfterRemovals(set, m.removals, func(seq uint64, wasDelivered bool) {
			if wasDelivered {
				rm.recordLoss(c, cause, seq, 1, api.UnhandledUnacknowledged)
			}
			i, _ := slices.BinarySearch(set.All, seq)
			fates[i].wasUnhandled = true
			if fates[i].lostBy == nil && isLoss {
				fates[i].lostBy = c
			}
		})
		state := api.UnhandledWaiting
		if !isExact || set.All[0] <= rm.losses.undoneUpTo {
			state = api.UnhandledIfMatching // n is an upper bound
		}
		rm.recordLoss(c, cause, lastSeq, n, state)
	}
}

// addToFates notes the messages that the group's consumers were waiting for. fates corresponds to all.
func (g *filterGroup) addToFates(all []uint64, fates []removalFate) {
	i := 0
	for _, seq := range g.Seqs {
		if all[i] != seq {
			skipped, _ := slices.BinarySearch(all[i:], seq)
			i += skipped
		}
		if seq >= g.firstWaiting {
			fates[i].wasUnhandled = true
		}
		if seq >= g.slowestFrom {
			fates[i].lostBy = g.slowest
		}
		i++
	}
}

// groupConsumers returns rm.filterGroups, which it builds if necessary.
func (rm *remover) groupConsumers() *filterGroups {
	if rm.filterGroups != nil {
		return rm.filterGroups
	}
	index, byFilter := sublist.New[*filterGroup](), make(map[string]*filterGroup)
	members := make([]groupMember, 0, len(rm.stream.consumers))
	for _, c := range rm.stream.SortedConsumers() {
		m := groupMember{consumer: c}
		for _, filter := range c.Filters() {
			g := byFilter[filter]
			if g == nil {
				g = &filterGroup{FilterRemovals: consumer.FilterRemovals{Filter: filter}}
				byFilter[filter] = g
				_ = index.Insert(filter, "", g) // fails only for an invalid filter, which matches no message
			}
			m.groups, m.removals = append(m.groups, g), append(m.removals, &g.FilterRemovals)
		}
		members = append(members, m)
	}
	rm.filterGroups = &filterGroups{index, members}
	return rm.filterGroups
}
