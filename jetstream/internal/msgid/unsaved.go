package msgid

// This file has the methods of a Set that any goroutine may call. They tell Files what to write.

// NumUnsaved returns about how many ids the next save has to write or erase. Any goroutine may call it.
func (s *Set) NumUnsaved() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := uint64(len(s.erasedSeqs))
	for i := range s.tables {
		t := &s.tables[i]
		if s.isStale {
			n += t.len() + 1 // the files have to go even if no id is left
		} else {
			n += t.end - max(t.saved, t.first)
		}
	}
	return n
}

// restartIfStale reports whether all files must be replaced, and if so makes all ids unsaved.
func (s *Set) restartIfStale() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isStale {
		return false
	}
	s.isStale = false
	for i := range s.tables {
		s.tables[i].saved = 0
	}
	return true
}

// encodeUnsaved adds the unsaved ids up to maxSeq to b, until that is full. It returns the argument for markSaved.
func (s *Set) encodeUnsaved(b *batch, maxSeq uint64) (ends Positions) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var id []byte
	for i := range s.tables {
		t := &s.tables[i]
		position := max(t.saved, t.first)
		for ; position < t.end && len(b.data) < fileBytes && t.entryAt(position).seq <= maxSeq; position++ {
			if e := t.entryAt(position); e.seq != 0 {
				id = t.appendID(id[:0], position)
				b.add(id, e.seq, e.at, t.traceIDAt(position))
			}
		}
		ends[i] = position
	}
	s.maxSavedSeq = max(s.maxSavedSeq, b.maxSeq)
	return ends
}

// markSaved records that the ids before ends are on disk.
func (s *Set) markSaved(ends Positions) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.tables {
		s.tables[i].saved = ends[i]
	}
}

// hasExpired reports whether all ids before ends are forgotten.
func (s *Set) hasExpired(ends Positions) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.tables {
		if s.tables[i].first < ends[i] {
			return false
		}
	}
	return true
}
