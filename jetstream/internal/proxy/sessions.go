package proxy

import (
	"fmt"
	"sync"
	"time"
)

// ID identifies an API request on all servers.
type ID struct {
	Run uint64 `json:"run"` // chosen at random each time that the proxy starts
	Seq uint64 `json:"seq"` // counts the requests of a run, from 1
}

// String returns the form in which a tombstone names the request.
func (id ID) String() string { return fmt.Sprintf("%x-%d", id.Run, id.Seq) }

// Ticket identifies an attempt.
type Ticket struct {
	ID
	// Try counts the attempts of a request, from 1. It is 0 in a query.
	Try uint64 `json:"try,omitempty"`
	// Floor is the lowest Seq that the proxy still had open when it sent the attempt.
	Floor uint64 `json:"floor"`
}

// Record is what a Raft log says about an attempt. Unless Done is set, it only makes the request's earlier attempts
// void.
type Record struct {
	Ticket
	Done bool `json:"done,omitempty"` // the request has taken effect
	// Result is what the response cannot be rebuilt without, such as the number of purged messages.
	Result uint64 `json:"result,omitempty"`
}

const (
	// maxRuns is the number of proxy runs that a table remembers. It forgets the one that has been idle the longest.
	maxRuns = 1024
	// maxIdle is how long a table keeps the entries of an idle run. The run's floor is kept without a time limit.
	maxIdle = 2 * maxWait
)

// session holds an entry for each request of one run, from its floor upwards. The requests below the floor are void.
type session[T any] struct {
	floor   uint64
	entries map[uint64]T // by Seq
	usedAt  time.Time
}

func (s *session[T]) raiseFloor(floor uint64) {
	if floor <= s.floor {
		return
	}
	if floor-s.floor <= uint64(len(s.entries)) {
		for seq := s.floor; seq < floor; seq++ {
			delete(s.entries, seq)
		}
	} else {
		for seq := range s.entries {
			if seq < floor {
				delete(s.entries, seq)
			}
		}
	}
	s.floor = floor
}

// table holds the sessions by run. The zero value is empty.
type table[T any] map[uint64]*session[T]

// open returns the session of a ticket's run, with the ticket's floor applied.
func (t *table[T]) open(ticket Ticket) *session[T] {
	s := (*t)[ticket.Run]
	if s == nil {
		if *t == nil {
			*t = make(table[T])
		}
		if len(*t) == maxRuns {
			t.removeIdlest()
		}
		s = new(session[T])
		(*t)[ticket.Run] = s
	}
	if s.entries == nil {
		s.entries = make(map[uint64]T)
	}
	s.usedAt = time.Now()
	s.raiseFloor(ticket.Floor)
	return s
}

func (t table[T]) removeIdlest() {
	var idlest uint64
	var usedAt time.Time
	for run, s := range t {
		if usedAt.IsZero() || s.usedAt.Before(usedAt) {
			idlest, usedAt = run, s.usedAt
		}
	}
	delete(t, idlest)
}

// expire frees the entries of idle runs. It raises their floors above those entries, so a wrong clock can make a
// request fail, but never lets it take effect twice.
func (t table[T]) expire() {
	for _, s := range t {
		if s.entries == nil || time.Since(s.usedAt) < maxIdle {
			continue
		}
		for seq := range s.entries {
			s.floor = max(s.floor, seq+1)
		}
		s.entries = nil
	}
}

// Sessions holds the committed records of a Raft group. The zero value is empty. It is safe for concurrent use.
type Sessions struct {
	mu   sync.Mutex
	runs table[Record]
}

// Verdict is the result of checking an attempt against the records of a Raft group.
type Verdict uint8

// The verdicts.
const (
	Fresh   Verdict = iota // the request has no record
	Resumed                // an attempt has been recorded, but has not finished
	Done                   // the request has taken effect
	Void                   // the proxy has closed the request, or has sent a later attempt
)

// Check returns the verdict on an attempt. If that is Done, it also returns Record.Result.
func (ss *Sessions) Check(t Ticket) (v Verdict, result uint64) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s := ss.runs[t.Run]
	if s == nil {
		return Fresh, 0
	}
	switch rec, found := s.entries[t.Seq]; {
	case t.Seq < s.floor:
		return Void, 0
	case !found:
		return Fresh, 0
	case rec.Done:
		return Done, rec.Result
	case rec.Try > t.Try:
		return Void, 0
	}
	return Resumed, 0
}

// Add adds records. Their order does not matter, and neither do duplicates.
func (ss *Sessions) Add(records ...Record) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for _, rec := range records {
		s := ss.runs.open(rec.Ticket)
		old := s.entries[rec.Seq]
		isNewer := rec.Done || rec.Try > old.Try
		if rec.Seq >= s.floor && isNewer && !old.Done {
			s.entries[rec.Seq] = rec
		}
	}
}

// Records returns records from which Add restores the sessions.
func (ss *Sessions) Records() (records []Record) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for run, s := range ss.runs {
		records = append(records, Record{Ticket: Ticket{ID: ID{Run: run}, Floor: s.floor}})
		for _, rec := range s.entries {
			records = append(records, rec)
		}
	}
	return records
}

// Expire frees the memory of idle proxies. Call it periodically.
func (ss *Sessions) Expire() {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	ss.runs.expire()
}
