package stream

// This file is on the hot path of message handling.

import (
	"cmp"
	"hash/maphash"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// maxUnhandledPerSet is how many consumers the record of a removal names. With more than this, the stream visits
	// its consumers in a stable order (see hasManyConsumers), so that successive removals name the same ones.
	maxUnhandledPerSet = 128
	// maxUnhandledEntries is how many entries the sets of one removalLog have in all. An entry takes 48 bytes.
	maxUnhandledEntries = 1024
	// maxIndexedSets is how many of the latest sets are recognized when they occur again.
	maxIndexedSets = 128
)

// unhandledEntry says that a consumer had yet to handle the removed messages within a range.
type unhandledEntry struct {
	api.UnhandledConsumer
	store.SeqRange
}

// unhandledSet collects the consumers that had yet to handle the messages of a removal. [I-33]
type unhandledSet struct {
	entries      []unhandledEntry
	hash         uint64 // of the entries, whatever their order
	isIncomplete bool
}

var unhandledSeed = maphash.MakeSeed()

func (u *unhandledSet) reset() {
	u.entries = u.entries[:0]
	u.hash = 0
	u.isIncomplete = false
}

func (u *unhandledSet) add(name string, state api.UnhandledState, seqs store.SeqRange) {
	if len(u.entries) == maxUnhandledPerSet {
		u.isIncomplete = true
		return
	}
	e := unhandledEntry{api.UnhandledConsumer{Name: name, State: state}, seqs}
	u.entries, u.hash = append(u.entries, e), u.hash+maphash.Comparable(unhandledSeed, e)
}

// addPosition adds the ranges within bounds that c has yet to handle.
func (u *unhandledSet) addPosition(c *consumer.Consumer, bounds store.SeqRange) {
	if first, state := c.FirstWaitingSeq(); state != "" && first <= bounds.Last {
		u.add(c.Name(), state, store.SeqRange{First: first, Last: bounds.Last})
	}
	var run store.SeqRange
	for p := range c.State().EachPending {
		if p.StreamSeq > bounds.Last || u.isIncomplete {
			break
		}
		if p.StreamSeq < bounds.First {
			continue
		}
		switch {
		case run.First == 0:
			run = store.SeqRange{First: p.StreamSeq, Last: p.StreamSeq}
		case p.StreamSeq == run.Last+1:
			run.Last++
		default:
			u.add(c.Name(), api.UnhandledUnacknowledged, run)
			run = store.SeqRange{First: p.StreamSeq, Last: p.StreamSeq}
		}
	}
	if run.First != 0 {
		u.add(c.Name(), api.UnhandledUnacknowledged, run)
	}
}

// unhandledSets stores the sets of a removalLog in a ring, in which new sets overwrite the oldest. A consumer that is
// stuck makes the same set occur for each removal, which is then stored once.
type unhandledSets struct {
	ring        []unhandledEntry
	numWritten  uint64            // entries ever written; entry i is at i%maxUnhandledEntries
	startByHash map[uint64]uint64 // the first entries of the latest sets
}

// unhandledRef refers to a set in unhandledSets. The zero value is the empty set.
type unhandledRef struct {
	start        uint64
	count        uint32
	isIncomplete bool
}

// intern stores u, which may be nil, unless it is among the latest sets.
func (s *unhandledSets) intern(u *unhandledSet) unhandledRef {
	if u == nil || len(u.entries) == 0 {
		return unhandledRef{isIncomplete: u != nil && u.isIncomplete}
	}
	start, ok := s.startByHash[u.hash]
	if !ok || s.numWritten-start > maxUnhandledEntries/2 {
		start = s.write(u)
	}
	return unhandledRef{start, uint32(len(u.entries)), u.isIncomplete}
}

func (s *unhandledSets) write(u *unhandledSet) (start uint64) {
	if s.startByHash == nil {
		s.startByHash = make(map[uint64]uint64)
	} else if len(s.startByHash) == maxIndexedSets {
		clear(s.startByHash)
	}
	start, s.startByHash[u.hash] = s.numWritten, s.numWritten
	for _, e := range u.entries {
		if len(s.ring) < maxUnhandledEntries {
			s.ring = append(s.ring, e)
		} else {
			s.ring[s.numWritten%maxUnhandledEntries] = e
		}
		s.numWritten++
	}
	return start
}

// list returns the consumers of a set that had yet to handle seq, sorted by name.
func (s *unhandledSets) list(ref unhandledRef, seq uint64) (list []api.UnhandledConsumer, isIncomplete bool) {
	if ref.count > 0 && s.numWritten-ref.start > maxUnhandledEntries {
		return nil, true
	}
	for i := range uint64(ref.count) {
		if e := &s.ring[(ref.start+i)%maxUnhandledEntries]; e.First <= seq && seq <= e.Last {
			list = append(list, e.UnhandledConsumer)
		}
	}
	slices.SortFunc(list, func(a, b api.UnhandledConsumer) int { return cmp.Compare(a.Name, b.Name) })
	return list, ref.isIncomplete
}
