package proxy

import (
	"sync"

	"github.com/midge-nats/midge/internal/core"
)

// Executor remembers the attempts that this server has received, so that it executes each at most once, and none after
// a request has succeeded. It is safe for concurrent use.
type Executor struct {
	// Immutable after construction; all are required.
	Server string
	Run    uint64
	// Send sends a result to the proxy on a server, which may be this one. It must not block.
	Send func(p *core.Publisher, server string, r *Result)

	mu   sync.Mutex // guards runs and its entries
	runs table[*execution]
}

// execution is the latest attempt of a request on this server.
type execution struct {
	try    uint64
	result *Result // what to reply if the attempt arrives again; nil while it is queued or running
	// isUnfinished is set if the proxy has to send the request again. The caller's later requests must wait for that.
	isUnfinished bool
}

// Accept reports whether an attempt is new. If so, the caller must call Finish for it. Otherwise Accept has sent any
// reply that is due.
func (e *Executor) Accept(p *core.Publisher, a *Attempt) bool {
	if a.ToRun != e.Run {
		e.Reply(p, a, &Result{Outcome: Refused})
		return false
	}
	isNew, known := e.register(a)
	if known != nil {
		e.Send(p, a.From, known)
	}
	return isNew
}

func (e *Executor) register(a *Attempt) (isNew bool, known *Result) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.runs.open(a.Ticket)
	if a.Seq < s.floor {
		return false, nil
	}
	if last := s.entries[a.Seq]; last != nil {
		switch {
		case last.result == nil, a.Try < last.try:
			return false, nil
		case last.result.Outcome == Succeeded, a.Try == last.try:
			return false, last.result
		}
	}
	s.entries[a.Seq] = &execution{try: a.Try}
	return true, nil
}

// IsDue reports whether an accepted attempt may run now. It may not if the proxy has closed the request in the
// meantime, or if it would overtake the caller's previous request.
func (e *Executor) IsDue(a *Attempt) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.runs[a.Run]
	if s == nil || a.Seq < s.floor {
		return false
	}
	if a.After == 0 || a.After < s.floor {
		return true
	}
	previous := s.entries[a.After]
	return previous != nil && !previous.isUnfinished
}

// Finish records and sends the result of an accepted attempt.
func (e *Executor) Finish(p *core.Publisher, a *Attempt, r *Result) {
	r.Ticket = a.Ticket
	r.From = e.Server
	r.FromRun = e.Run
	kept := r
	if a.Kind == Read {
		// A response can be large, and slow to arrive. A refusal follows it on the same connection, so the proxy sends
		// a new attempt only if the response was really lost.
		kept = &Result{Ticket: a.Ticket, From: e.Server, FromRun: e.Run, Outcome: Refused}
	}
	e.mu.Lock()
	if s := e.runs[a.Run]; s != nil {
		if x := s.entries[a.Seq]; x != nil && x.try == a.Try {
			x.result, x.isUnfinished = kept, r.Outcome >= Refused
		}
	}
	e.mu.Unlock()
	e.Send(p, a.From, r)
}

// Reply sends a result without recording it, as for a query.
func (e *Executor) Reply(p *core.Publisher, a *Attempt, r *Result) {
	r.Ticket = a.Ticket
	r.From = e.Server
	r.FromRun = e.Run
	e.Send(p, a.From, r)
}

// Expire frees the memory of idle proxies. Call it periodically.
func (e *Executor) Expire() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.runs.expire()
}
