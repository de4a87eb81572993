package store

import (
	"iter"
	"maps"
	"slices"
	"strings"
)

// ConsumerTable holds a store's consumer states by name, and counts those of real consumers; see IsSourceCursor. Its
// zero value is empty. It is not safe for concurrent use.
type ConsumerTable[C any] struct {
	byName      map[string]*C
	numCursors  int // the names for which IsSourceCursor is true
	numRemovals int // the names with RemovalStatePrefix
}

// Get returns the named state, or nil if there is none.
func (t *ConsumerTable[C]) Get(name string) *C { return t.byName[name] }

// Put adds or replaces a state. c must not be nil.
func (t *ConsumerTable[C]) Put(name string, c *C) {
	if t.byName == nil {
		t.byName = make(map[string]*C)
	}
	if t.byName[name] == nil {
		t.count(name, 1)
	}
	t.byName[name] = c
}

// Delete removes the named state, if there is one.
func (t *ConsumerTable[C]) Delete(name string) {
	if t.byName[name] != nil {
		t.count(name, -1)
	}
	delete(t.byName, name)
}

func (t *ConsumerTable[C]) count(name string, delta int) {
	if IsSourceCursor(name) {
		t.numCursors += delta
	}
	if strings.HasPrefix(name, RemovalStatePrefix) {
		t.numRemovals += delta
	}
}

// HasRemoval reports whether a state describes a long removal.
func (t *ConsumerTable[C]) HasRemoval() bool { return t.numRemovals > 0 }

// Len returns the number of states, including cursors.
func (t *ConsumerTable[C]) Len() int { return len(t.byName) }

// All iterates over the states in no particular order. The loop may delete states.
func (t *ConsumerTable[C]) All() iter.Seq2[string, *C] { return maps.All(t.byName) }

// SortedNames returns the names of all states, including cursors.
func (t *ConsumerTable[C]) SortedNames() []string { return slices.Sorted(maps.Keys(t.byName)) }

// NumConsumers returns the number of states that are not cursors.
func (t *ConsumerTable[C]) NumConsumers() int { return len(t.byName) - t.numCursors }

// HasConsumer reports whether the named state exists and is not a cursor.
func (t *ConsumerTable[C]) HasConsumer(name string) bool {
	return t.byName[name] != nil && !IsSourceCursor(name)
}
