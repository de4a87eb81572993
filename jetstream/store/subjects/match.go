package subjects

import (
	"iter"
	"math/bits"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// Match is a set of filters resolved against one table: which IDs they match.
// It catches up by itself with subjects that have been added, testing each once,
// and starts over after Compact. It is used by one goroutine at a time.
type Match struct {
	patterns []string
	literals int // how many of them, from the front, have no wildcard
	all      bool

	epoch uint32
	seen  int // IDs below have been tested
	count int // of them match

	// The matching IDs, in the smallest form: all of them while listed is false; otherwise ids, ascending,
	// or bits if there are many. A thousand consumers of a million subjects should cost kilobytes each.
	listed bool
	ids    []ID
	bits   []uint64
}

// NewMatch compiles filters, which must be valid; without any, everything
// matches.
func NewMatch(patterns []string) *Match {
	m := &Match{all: len(patterns) == 0}
	for _, p := range patterns {
		if p == ">" || p == "" {
			m.all = true
		}
		if !subject.HasWildcard(p) {
			m.patterns = append(m.patterns, p)
		}
	}
	m.literals = len(m.patterns)
	for _, p := range patterns {
		if subject.HasWildcard(p) {
			m.patterns = append(m.patterns, p)
		}
	}
	return m
}

// All reports whether every subject matches: nothing needs to be resolved.
func (m *Match) All() bool { return m.all }

// Has reports whether the filters match a subject by its name.
func (m *Match) Has(name []byte) bool {
	if m.all {
		return true
	}
	for _, p := range m.patterns {
		if subject.Matches(name, p) {
			return true
		}
	}
	return false
}

// Every reports whether all subjects that Update has seen match.
func (m *Match) Every() bool { return m.all || !m.listed && m.seen > 0 }

// Update catches up with the table and returns the number of matching IDs.
// Subjects without messages may be among them.
func (m *Match) Update(t *Table) int {
	if m.epoch != t.epoch || m.seen > t.Len() {
		m.epoch, m.seen, m.count, m.listed, m.ids, m.bits = t.epoch, 0, 0, false, m.ids[:0], nil
	}
	switch {
	case m.all:
		m.seen, m.count = t.Len(), t.Len()
	case m.literals == len(m.patterns):
		m.updateLiterals(t)
	default:
		for ; m.seen < t.Len(); m.seen++ {
			id := ID(m.seen)
			matches := m.Has(t.Name(id))
			if !matches && !m.listed {
				m.list(id)
			}
			if matches {
				m.add(id)
			}
		}
	}
	return m.count
}

// updateLiterals looks the filters up instead of testing every subject.
func (m *Match) updateLiterals(t *Table) {
	m.listed = true
	if m.seen < t.Len() && m.count < len(m.patterns) {
		for _, p := range m.patterns {
			id, ok := t.GetString(p)
			if at, known := slices.BinarySearch(m.ids, id); ok && !known {
				m.ids = slices.Insert(m.ids, at, id)
				m.count++
			}
		}
	}
	m.seen = t.Len()
}

// list switches to an explicit list, which starts with all IDs below end.
func (m *Match) list(end ID) {
	m.listed, m.count = true, 0
	for id := range end {
		m.add(id)
	}
}

// add records a matching ID, which is above all others.
func (m *Match) add(id ID) {
	m.count++
	switch {
	case !m.listed:
	case m.bits != nil:
		m.set(id)
	case len(m.ids) >= 64 && len(m.ids) > int(id)/32:
		m.bits = make([]uint64, 0, id>>6+1)
		for _, before := range m.ids {
			m.set(before)
		}
		m.set(id)
		m.ids = nil
	default:
		m.ids = append(m.ids, id)
	}
}

func (m *Match) set(id ID) {
	for int(id>>6) >= len(m.bits) {
		m.bits = append(m.bits, 0)
	}
	m.bits[id>>6] |= 1 << (id & 63)
}

// HasID reports whether an ID that Update has seen matches.
func (m *Match) HasID(id ID) bool {
	switch {
	case m.all:
		return true
	case !m.listed:
		return int(id) < m.seen
	case m.bits != nil:
		return int(id>>6) < len(m.bits) && m.bits[id>>6]&(1<<(id&63)) != 0
	}
	_, ok := slices.BinarySearch(m.ids, id)
	return ok
}

// Each calls yield for the matching IDs that Update has seen, in order of
// appearance, until it returns false.
func (m *Match) Each(yield func(ID) bool) {
	switch {
	case !m.listed:
		for id := range ID(m.seen) {
			if !yield(id) {
				return
			}
		}
	case m.bits != nil:
		for i, word := range m.bits {
			for ; word != 0; word &= word - 1 {
				if !yield(ID(i<<6 + bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	default:
		for _, id := range m.ids {
			if !yield(id) {
				return
			}
		}
	}
}

// Resolve is Update and Each in one.
func (m *Match) Resolve(t *Table) iter.Seq[ID] {
	m.Update(t)
	return m.Each
}

// GetString finds a subject by a string, without allocating.
func (t *Table) GetString(name string) (ID, bool) {
	var buf [256]byte
	if len(name) > len(buf) {
		return t.Get([]byte(name))
	}
	return t.Get(buf[:copy(buf[:], name)])
}
