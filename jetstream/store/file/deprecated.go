package file

import "github.com/midge-nats/midge/jetstream/store"

// Redo is the former name of Apply.
//
// Deprecated: Use Apply.
func (s *Store) Redo(applied uint64, changes []byte, seen func(m *store.Record)) error {
	return s.Apply(applied, changes, seen)
}
