package response

// This file has what a watch needs in order to wait for the response to a request. [I-41]

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/trace"
)

// FollowForWatch makes the watch that records a request with r follow its response. k is the request's mark, with the
// inbox of the watch's entry server.
func (tr *Tracer) FollowForWatch(r *trace.Recorder, k mark.Response) *Request {
	f := &Request{tracer: tr, follower: mark.ForWatch, mark: k, recorder: r}
	r.SetRequestState(f)
	return f
}

// ID returns the number by which the reports about the response name the request.
func (f *Request) ID() uint64 { return f.mark.RequestID }

// ExtendTimeout makes the servers wait for the response for at least d. Call it before the request is published.
func (f *Request) ExtendTimeout(d time.Duration) { f.mark.Timeout = max(f.mark.Timeout, d) }

// Cancel undoes FollowForWatch. Call it before the request is published.
func (f *Request) Cancel() { f.recorder.SetRequestState(nil) }

// Open is called on the watch's entry server when c publishes the request m. That server awaits the response too, so
// that it notices one that no other server has traced. onArrival is called when a response reaches it.
func (f *Request) Open(c *core.Conn, m *core.Msg, onArrival func(responseID string)) {
	f.requester = c.ID()
	f.mark.Receiver = identifyReceiver(c, m)
	f.onArrival = onArrival
	f.awaitResponse(m, m.Account, m.Reply, nil)
}

// Describe fills in the part of this server's report about the request that concerns its response.
func (f *Request) Describe(r *report.Report) {
	r.FollowsResponse = !f.isIncomplete
	r.Responder = f.responder
	r.IsPull = f.isPull
}

// ReplySubject returns the request's reply subject, or "" if a limit has kept the server from remembering it.
func (f *Request) ReplySubject() string {
	f.tracer.mu.Lock()
	defer f.tracer.mu.Unlock()
	if len(f.awaited) == 0 {
		return ""
	}
	return f.awaited[0].subject
}

// Forget makes this server stop awaiting the response.
func (f *Request) Forget() {
	f.tracer.mu.Lock()
	defer f.tracer.mu.Unlock()
	for _, e := range f.awaited {
		f.tracer.removeLocked(e)
	}
}

// Reserve counts n bytes that a watch keeps for a request of acc against MaxBytes, and reports whether the account's
// share allows it.
func (tr *Tracer) Reserve(acc *core.Account, n int) bool {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.reserveLocked(mark.ForWatch, acc, n)
}

// Release undoes Reserve.
func (tr *Tracer) Release(acc *core.Account, n int) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.releaseLocked(mark.ForWatch, acc, n)
}
