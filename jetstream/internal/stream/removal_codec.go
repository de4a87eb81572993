package stream

// This file encodes a removalHistory; see outcomes.go.

import (
	"encoding/binary"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// maxRemovalLogBytes limits the encoded removals of one cause. Only long names reach it, and are then left out.
const maxRemovalLogBytes = 64 << 10

// The flags of an encoded removedRange.
const (
	rangeIsIncomplete = 1 << iota
	rangeHasSameRequester
	rangeHasNewRequester
	rangeHasForeignRequester
)

func (h *removalHistory) isEmpty() bool { return h.logs == [store.NumRemovalCauses]*removalLog{} }

// appendTo appends each log after the name of its cause, and then an empty name. A log that would exceed
// maxRemovalLogBytes is written without the names of its consumers and requesters.
func (h *removalHistory) appendTo(b []byte) []byte {
	for cause, l := range h.logs {
		if l == nil {
			continue
		}
		b = store.AppendText(b, string(apiRemovalCauses[cause]))
		if full := l.appendTo(b, true); len(full)-len(b) <= maxRemovalLogBytes {
			b = full
		} else {
			b = l.appendTo(b, false)
		}
	}
	return store.AppendText(b, "")
}

// appendTo appends the log. Unless hasNames is set, it leaves out the consumers and requesters.
func (l *removalLog) appendTo(b []byte, hasNames bool) []byte {
	u, sets := binary.AppendUvarint, l.unhandled
	if !hasNames {
		sets = unhandledSets{}
	}
	b = u(b, sets.numWritten)
	for _, e := range sets.ring {
		b = u(u(store.AppendText(store.AppendText(b, e.Name), string(e.State)), e.First), e.Last)
	}
	b = u(b, uint64(len(l.ranges)))
	var previous removedRange
	for _, r := range l.ranges {
		if !hasNames {
			r.requester = nil
			r.unhandled = unhandledRef{isIncomplete: r.unhandled != unhandledRef{}}
		}
		b = r.appendTo(b, &previous)
		previous = r
	}
	return b
}

func (r *removedRange) appendTo(b []byte, previous *removedRange) []byte {
	u := binary.AppendUvarint
	b = binary.AppendVarint(store.AppendSpan(b, r.SeqSpan), r.earliest-previous.earliest)
	b = u(u(u(u(b, uint64(r.latest-r.earliest)), r.rollupSeq), r.unhandled.start), uint64(r.unhandled.count))
	flags := byte(0)
	if r.unhandled.isIncomplete {
		flags = rangeIsIncomplete
	}
	switch by := r.requester; {
	case by == nil:
		return append(b, flags)
	case by == previous.requester:
		return append(b, flags|rangeHasSameRequester)
	case by.OtherAccount:
		return append(b, flags|rangeHasForeignRequester)
	default:
		b = append(b, flags|rangeHasNewRequester)
		return store.AppendText(store.AppendText(store.AppendText(b, by.Kind), by.Name), by.User)
	}
}

// parseRemovalHistory reads what removalHistory.appendTo has written. The result is valid unless v.Bad is set.
func parseRemovalHistory(v *store.Varints) (h removalHistory) {
	for name := v.Text(); name != "" && !v.Bad; name = v.Text() {
		l := parseRemovalLog(v)
		if cause := slices.Index(apiRemovalCauses[:], api.RemovalCause(name)); cause >= 0 {
			h.logs[cause] = l
		}
	}
	return h
}

func parseRemovalLog(v *store.Varints) *removalLog {
	l := new(removalLog)
	sets := &l.unhandled
	sets.numWritten = v.Uint()
	for range min(sets.numWritten, maxUnhandledEntries) {
		c := api.UnhandledConsumer{Name: v.Text(), State: api.UnhandledState(v.Text())}
		sets.ring = append(sets.ring, unhandledEntry{c, store.SeqRange{First: v.Uint(), Last: v.Uint()}})
	}
	n := v.Count(1)
	if n > maxRemovedRanges {
		v.Bad = true
		return l
	}
	// makeRoom doubles the capacity up to the limit.
	size := 2
	for size < n {
		size *= 2
	}
	l.ranges = make([]removedRange, 0, size)
	var r removedRange
	for range n {
		r = parseRemovedRange(v, &r)
		if r.unhandled.start > sets.numWritten || uint64(r.unhandled.count) > sets.numWritten-r.unhandled.start {
			v.Bad = true
		}
		l.ranges = append(l.ranges, r)
	}
	return l
}

func parseRemovedRange(v *store.Varints, previous *removedRange) removedRange {
	r := removedRange{SeqSpan: v.Span(), earliest: previous.earliest + v.Int()}
	r.latest = r.earliest + int64(v.Uint())
	r.rollupSeq = v.Uint()
	r.unhandled = unhandledRef{start: v.Uint(), count: uint32(v.Uint())}
	flags := v.Byte()
	r.unhandled.isIncomplete = flags&rangeIsIncomplete != 0
	switch flags &^ rangeIsIncomplete {
	case rangeHasSameRequester:
		r.requester = previous.requester
	case rangeHasForeignRequester:
		r.requester = &api.RemovalRequester{OtherAccount: true}
	case rangeHasNewRequester:
		r.requester = &api.RemovalRequester{Kind: v.Text(), Name: v.Text(), User: v.Text()}
	}
	return r
}
