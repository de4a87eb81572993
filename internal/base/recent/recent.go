// Package recent has a list and a map that keep only their latest entries. Neither is safe for concurrent use.
package recent

import "slices"

// Append appends v to list, and drops the oldest elements so that at most limit remain. It moves the others in place,
// and so suits short lists.
func Append[S ~[]E, E any](list S, v E, limit int) S {
	return append(slices.Delete(list, 0, max(len(list)+1-limit, 0)), v)
}

// Map is a map that forgets the keys that were set longest ago. The zero value is empty.
type Map[K comparable, V any] struct{ newer, older map[K]V }

// Set sets a key. The map keeps at least the latest limit keys, and at most twice as many.
func (m *Map[K, V]) Set(key K, value V, limit int) {
	if len(m.newer) >= limit {
		clear(m.older) // reused, so that a busy map does not grow over and over
		m.newer, m.older = m.older, m.newer
	}
	if m.newer == nil {
		m.newer = make(map[K]V)
	}
	m.newer[key] = value
}

// Get returns the value of a key, and reports whether the map has it.
func (m *Map[K, V]) Get(key K) (V, bool) {
	value, ok := m.newer[key]
	if !ok {
		value, ok = m.older[key]
	}
	return value, ok
}

// Delete removes a key.
func (m *Map[K, V]) Delete(key K) {
	delete(m.newer, key)
	delete(m.older, key)
}

// Len returns the number of entries. A key that was set in both generations counts twice.
func (m *Map[K, V]) Len() int { return len(m.newer) + len(m.older) }
