package file

import "github.com/midge-nats/midge/jetstream/store"

// idleBytes is the most log that a stream may write between two calls of tidy and still count as idle.
const idleBytes = 64 << 10

// tidy frees what a busy stream keeps in memory, when it has been quiet since the last
// call: its newest messages, scratch space, cached pages, open files. A server may have
// thousands of streams, of which few are busy at a time.
func (s *Store) tidy() {
	s.cache.Tidy()
	s.firstSeen.mu.Lock()
	s.firstSeen.rec = store.Record{}
	s.firstSeen.mu.Unlock()
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if s.closed || s.batch.dirty || s.failed != nil {
		return
	}
	moved := s.loggedTotal - s.loggedAtTidy
	s.loggedAtTidy = s.loggedTotal
	if moved > idleBytes {
		return
	}
	s.mu.Lock()
	s.scratch, s.meta, s.builder, s.peek = nil, store.Record{}, indexBuilder{}, readAhead{}
	if cap(s.tail.buf) > idleBytes && (s.active == nil || s.written == s.active.end) {
		s.tail = tail{off: s.written}
	}
	s.mu.Unlock()
	if s.synced == s.written { // otherwise the next sync needs the open file to see write errors
		s.files.Tidy()
	}
}

// CloseIdleFiles closes the files that are not being read. They are reopened on demand.
func (s *Store) CloseIdleFiles() {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if s.synced == s.written { // as for tidy
		s.files.Tidy()
		s.files.Tidy()
	}
}
