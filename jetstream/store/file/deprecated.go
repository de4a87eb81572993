package file

import "github.com/midge-nats/midge/jetstream/store"

// Redo is the former name of Apply.
//
// Deprecated: Use Apply.
func (s *Store) Redo(applied uint64, changes []byte, seen func(m *store.Record)) error {
	return s.Apply(applied, changes, seen)
}

// Release is the former name of WriteCommitted.
//
// Deprecated: Use WriteCommitted.
func (s *Store) Release(applied uint64) error { return s.WriteCommitted(applied) }

// HealFrom is the former name of SetRepairSource.
//
// Deprecated: Use SetRepairSource.
func (s *Store) HealFrom(fetch func(seq uint64, into *store.Record) error) { s.SetRepairSource(fetch) }

// LoadAgreed is the former name of LoadCommitted.
//
// Deprecated: Use LoadCommitted.
func (s *Store) LoadAgreed(seq uint64, into *store.Record) error { return s.LoadCommitted(seq, into) }

// Image is the former name of Snapshot.
//
// Deprecated: Use Snapshot.
type Image = Snapshot

// Image is the former name of Snapshot.
//
// Deprecated: Use Snapshot.
func (s *Store) Image() (*Snapshot, error) { return s.Snapshot() }

// BeginImage is the former name of BeginSnapshotInstall.
//
// Deprecated: Use BeginSnapshotInstall.
func (s *Store) BeginImage() error { return s.BeginSnapshotInstall() }

// RemoveGone is the former name of ApplyRemovedRanges.
//
// Deprecated: Use ApplyRemovedRanges.
func (s *Store) RemoveGone(gone []byte) error { return s.ApplyRemovedRanges(gone) }

// Gone is the former name of Removed.
//
// Deprecated: Use Removed.
func (x *Snapshot) Gone(from, below uint64) (gone []byte, next uint64, err error) {
	return x.Removed(from, below)
}
