// Package response traces the response to a request, for the requester or for a watch. [I-40] [I-41]
//
// A responder copies no header from a request to its response. So each server that the response may come to remembers
// the request's reply subject (request.go, awaited.go), and starts a trace when the first response arrives on it
// (response.go). The trace follows the response over links (way.go) and through imports (import.go), and ends in a
// trace message or a report (finish.go).
//
// Lock order: Tracer.mu, then replyTable.mu or the lock of an import's slots.
package response

import (
	"sync"

	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/internal/trace/record/report"
)

// Tracer is a server's state for the requests whose responses it traces. It implements [core.ResponseTracer].
type Tracer struct {
	// Immutable from the first connection on.
	reports *report.Exchange
	// MaxBytes limits the memory of the requests whose responses are followed. Watches have a limit of their own, so
	// that users' traces cannot blind them.
	MaxBytes [mark.FollowerCount]int

	mu     sync.Mutex // guards the fields below, all replyTables, and what they hold
	quotas [mark.FollowerCount]accountQuota
	// byRequester has the entries of mark.ForRequester, by mark.Response.Receiver.
	byRequester map[uint64][]*awaitedReply
}

// NewTracer returns the tracer for the broker of x, and attaches it. Call it before the first connection is created.
func NewTracer(x *report.Exchange) *Tracer {
	tr := &Tracer{reports: x, MaxBytes: [...]int{mark.ForWatch: 64 << 20, mark.ForRequester: 8 << 20}}
	x.Broker.SetResponseTracer(tr)
	x.Broker.OnCloseAll(tr.forgetAll) // a running timer would keep the server in memory
	return tr
}

// Bytes returns the estimated memory of the followed requests.
func (tr *Tracer) Bytes() int {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.quotas[mark.ForWatch].used + tr.quotas[mark.ForRequester].used
}
