package stream

import (
	"sync"
	"time"
)

// Every server receives its own copy of a broadcast API request. If the leader changes, the next leader may get to its copy after the
// former leader has executed the request, and a second purge would remove newer messages. A leader therefore records the ID of
// each change request in the log entry with the request's changes, and the followers remember those IDs. [JC-23]

// RequestID identifies an API request on all servers. Zero stands for a request that cannot be identified.
type RequestID uint64

const (
	// requestIDWindow is the minimum time for which a replica remembers a request, unless maxRequestIDs follow it sooner.
	// It is far longer than a request is held for a leader, or than a client waits for the response.
	requestIDWindow = 30 * time.Second
	maxRequestIDs   = 1 << 15
)

// executedRequests is the set of requests that other replicas have recently executed as leaders. It is not stored, because a
// server that restarts has lost its copies of the requests too. It is safe for concurrent use.
type executedRequests struct {
	mu                sync.Mutex
	rotatedAt         time.Time // when current was started
	current, previous map[RequestID]struct{}
}

// add remembers a request.
func (e *executedRequests) add(id RequestID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.current) >= maxRequestIDs {
		e.previous, e.current = e.current, nil
	}
	if e.current == nil {
		e.current, e.rotatedAt = make(map[RequestID]struct{}), time.Now()
	}
	e.current[id] = struct{}{}
}

// has reports whether a request is remembered.
func (e *executedRequests) has(id RequestID) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	_, inCurrent := e.current[id]
	_, inPrevious := e.previous[id]
	return inCurrent || inPrevious
}

// expire forgets requests that are older than requestIDWindow.
func (e *executedRequests) expire() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.rotatedAt) >= requestIDWindow {
		e.previous, e.current, e.rotatedAt = e.current, nil, time.Now()
	}
}

// WasExecuted reports whether an earlier leader of the stream has executed a request. Any goroutine may call it.
func (s *Stream) WasExecuted(id RequestID) bool { return id != 0 && s.executed.has(id) }

// RecordExecuted adds the ID of a request to the log entry of the current turn, so that no later leader executes the request
// again. Call it on the leader's goroutine.
func (s *Stream) RecordExecuted(id RequestID) {
	if id != 0 && s.isReplicated() {
		s.mustCommit = true
		s.metadataChanges = append(s.metadataChanges, metadataChange{Kind: metadataRequest, Request: id})
	}
}
