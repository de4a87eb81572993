package subjects

import "sync"

// Snapshot has the subjects of a Table as they were at one moment, and is read while the table changes. It copies
// nothing up front: before the table changes an entry that has yet to be read, it hands the old one to the snapshot.
//
// The fields are guarded by the table's lock. The only reader may change them with that lock held for reading.
type Snapshot struct {
	pages     []page // stay valid if the table is reset or compacted
	next, end ID     // the IDs that have yet to be read
	saved     []namedEntry
	wasSaved  []uint64 // bitmap of the IDs that are or were in saved
}

type namedEntry struct {
	name  []byte
	entry Entry
}

// Snapshot begins a snapshot. Like a change, it needs exclusive access to t. An earlier snapshot must have been read.
func (t *Table) Snapshot() *Snapshot {
	t.snapshot = &Snapshot{pages: t.pages, end: ID(t.Len()), wasSaved: make([]uint64, t.Len()/64+1)}
	return t.snapshot
}

// saveForSnapshot must be called before an entry changes.
func (t *Table) saveForSnapshot(id ID) {
	if s := t.snapshot; s != nil && id >= s.next && id < s.end {
		s.save(id)
	}
}

// save adds a subject that has messages to s.saved, but only the first time that it is called for the ID.
func (s *Snapshot) save(id ID) {
	if s.wasSaved[id/64]&(1<<(id%64)) != 0 {
		return
	}
	s.wasSaved[id/64] |= 1 << (id % 64)
	p := &s.pages[id/pageSubjects]
	if e := &p.entries[id%pageSubjects]; e.Messages > 0 {
		s.saved = append(s.saved, namedEntry{p.name(e), *e})
	}
}

// Read calls visit for each subject that had messages, in no particular order. It holds the table's lock for one step
// at a time, and not while it calls visit. A snapshot can be read only once.
func (s *Snapshot) Read(lock sync.Locker, visit func(name []byte, e *Entry)) {
	var list []namedEntry
	for done := false; !done; {
		list, done = s.readStep(lock, list[:0])
		for i := range list {
			visit(list[i].name, &list[i].entry)
		}
	}
}

// Close ends a snapshot that may not have been read, so that the table saves no more entries for it.
func (s *Snapshot) Close(lock sync.Locker) {
	lock.Lock()
	defer lock.Unlock()
	*s = Snapshot{}
}

// readStep returns the next subjects, and keeps the empty list spare for those that follow.
func (s *Snapshot) readStep(lock sync.Locker, spare []namedEntry) (list []namedEntry, done bool) {
	lock.Lock()
	defer lock.Unlock()
	for end := s.next + min(StepSubjects, s.end-s.next); s.next < end; s.next++ {
		s.save(s.next)
	}
	list, s.saved = s.saved, spare
	if s.next < s.end {
		return list, false
	}
	*s = Snapshot{} // the table still refers to s
	return list, true
}
