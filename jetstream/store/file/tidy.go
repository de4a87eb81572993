package file

import "github.com/midge-nats/midge/jetstream/store"

// idleBytes is the largest number of bytes that a stream may write to its log between two calls of Maintain and still
// count as idle.
const idleBytes = 64 << 10

// releaseResourcesIfIdle releases the resources of a stream that has been idle since the previous call: the in-memory
// tail of the log, scratch buffers, cached index pages and open files. A server may have thousands of streams, of which
// only a few are busy at a time.
func (s *Store) releaseResourcesIfIdle() {
	s.indexCache.ClearIfIdle()
	s.firstTimeCache.mu.Lock()
	s.firstTimeCache.rec = store.Record{}
	s.firstTimeCache.mu.Unlock()
	s.wmu.Lock()
	defer s.wmu.Unlock()
	moved := s.loggedTotal - s.loggedAtIdleCheck
	s.withLock(func() { s.loggedAtIdleCheck = s.loggedTotal })
	if s.closed || s.batch.dirty || s.writeErr != nil || moved > idleBytes {
		return
	}
	s.mu.Lock()
	s.compressBuf = nil
	s.scratchRecord = store.Record{}
	s.spareBuilder = nil
	s.removalWindow = readAhead{}
	s.removalIndex.release()
	if (cap(s.tail.buf) > idleBytes || s.opt.MemorySizes) && (s.active == nil || s.writtenEnd == s.active.end) {
		s.tail = tailBuffer{off: s.writtenEnd}
	}
	s.mu.Unlock()
	if s.opt.MemorySizes && moved == 0 {
		_ = s.sync() // frees the spare capacity of a file in memory; the next use of the store reports a failure
	}
	// Keep the files open while data is unsynced: the next sync needs the same open file to learn of write errors.
	if s.syncedEnd == s.writtenEnd {
		s.files.CloseIdle()
	}
}

// CloseIdleFiles closes the files that are not being read. They are reopened on demand.
func (s *Store) CloseIdleFiles() {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	// Keep the files open while data is unsynced: the next sync needs the same open file to learn of write errors.
	if s.syncedEnd == s.writtenEnd {
		s.files.CloseIdle()
		s.files.CloseIdle() // called twice, because one call leaves recently used files open
	}
}
