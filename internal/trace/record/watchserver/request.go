package watchserver

// This file holds a watched request on its entry server, until the outcome of the response is known. [I-41]

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/internal/trace/record/response"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
)

const (
	// Limits on what is kept for one request. Each server that delivers the request reports at most one response.
	maxResponsesPerRequest = 64
	maxReportsPerResponse  = 1024
	// reportBytes is the estimated memory of a report without its trace message.
	reportBytes = 512
	// maxReportedReplyBytes is the longest reply subject in a result, which has to fit max_payload.
	maxReportedReplyBytes = 256
)

// openRequests holds the watched requests that have entered at this server and await their response.
type openRequests struct {
	mu   sync.Mutex              // taken before the locks of package response
	open map[uint64]*openRequest // by request id
}

// openRequest is a watched request that awaits its response. Watches with different timeouts may share it.
type openRequest struct {
	// Immutable after construction.
	engine  *Engine
	request *response.Request
	account *core.Account
	opened  time.Time

	// Guarded by openRequests.mu.
	bytes     int
	path      *watchedPath // the way of the request; nil until its reports are in, and once it is closed
	watches   []*Watch     // those that have no result yet
	responses []*responseReports
	first     *responseReports // the first response to reach this server, or to end elsewhere
	firstAt   time.Time
	timer     *time.Timer
}

// responseReports collects the reports about one response.
type responseReports struct {
	report.Set
	responseID string
	summary    *watch.Response // caches the result of summarize
}

// followResponse makes the watch w, which has selected m, wait for the response if m is a request.
func (s *watchedMsg) followResponse(m *core.Msg, w *Watch) {
	if w.responseTimeout == 0 || !response.IsExpected(m) {
		return
	}
	if s.request == nil {
		k := mark.Response{RequestID: rand.Uint64(), Trace: mark.Trace{Inbox: s.engine.reports.Inbox}}
		s.request = s.engine.responses.FollowForWatch(s.observation.Recorder, k)
	}
	s.isRequest = true
	s.request.ExtendTimeout(w.responseTimeout)
}

// NotePublish implements core.WatchedMsg. On the entry server, it opens the request.
func (s *watchedMsg) NotePublish(p *core.Publisher, m *core.Msg) {
	if s.request == nil || !s.IsEntryServer() || s.open != nil {
		return
	}
	q := &openRequest{engine: s.engine, request: s.request, account: m.Account, opened: time.Now(), bytes: reportBytes + s.observation.Recorder.Memory()}
	if !s.engine.requests.add(q) {
		s.request.Cancel()
		s.request = nil
		return
	}
	s.open = q
	s.request.Open(p.Conn(), m, q.noteArrival)
}

// add adds q, and reports whether there was memory for it.
func (t *openRequests) add(q *openRequest) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !q.engine.responses.Reserve(q.account, q.bytes) {
		return false
	}
	t.open[q.request.ID()] = q
	return true
}

// forgetAll forgets all requests without a result, and stops their timers.
func (t *openRequests) forgetAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, q := range t.open {
		q.closeLocked()
	}
}

// awaitResponse publishes the result of a request for the given watches, as soon as its response allows.
func (s *watchedMsg) awaitResponse(p *core.Publisher, path *watchedPath, watches []*Watch) {
	q := s.open
	verdict, isSettled := path.judgeWithoutResponse()
	if !isSettled && q != nil && q.start(path, watches) {
		q.update(p, func() {})
		return
	}
	if !isSettled {
		if s.engine.broker.IsClosing() { // the shutdown forgets q, and is no limit
			return
		}
		verdict, path.partial = &watch.Response{Outcome: watch.Unknown, Detail: watch.DetailLimit}, true
	}
	if q != nil {
		t := &s.engine.requests
		t.mu.Lock()
		q.closeLocked()
		t.mu.Unlock()
	}
	path.publish(p, watches, verdict, nil)
}

// judgeWithoutResponse returns the verdict on a request for whose response there is no point in waiting. The verdict is
// nil if the message has turned out to be no request.
func (path *watchedPath) judgeWithoutResponse() (_ *watch.Response, isSettled bool) {
	hasReport := func(f func(*report.Report) bool) bool { return slices.ContainsFunc(path.reports, f) }
	switch result := &path.result; {
	case hasReport(func(r *report.Report) bool { return r.IsPull }):
		return nil, true
	case result.Missing > 0, hasReport(func(r *report.Report) bool { return r.Responder != "" }):
		return nil, false // a response may still come
	case result.Receivers == 0:
		return &watch.Response{Outcome: watch.NoResponders, Reason: cmp.Or(watch.ChooseReason("", result.Drops...), drops.NoInterest.String())}, true
	case hasReport(func(r *report.Report) bool { return r.TraceEnds }):
		return &watch.Response{Outcome: watch.Unknown, Detail: watch.DetailLeftWatch}, true
	}
	return nil, false
}

// start hands q the way of the request. It returns false if there is no memory for that.
func (q *openRequest) start(path *watchedPath, watches []*Watch) bool {
	size := path.recorder.Memory()
	for _, r := range path.reports {
		size += reportBytes + len(r.TraceMessage)
	}
	t := &q.engine.requests
	t.mu.Lock()
	defer t.mu.Unlock()
	if !q.engine.responses.Reserve(q.account, size) {
		return false
	}
	path.hold()
	q.bytes = q.bytes + size
	q.path = path
	q.watches = slices.DeleteFunc(watches, func(w *Watch) bool { return w.hasEnded })
	return true
}

// forgetWatch gives up the results that w still awaits, and the requests that no other watch wants.
func (t *openRequests) forgetWatch(w *Watch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	w.hasEnded = true
	for _, q := range t.open {
		q.watches = slices.DeleteFunc(q.watches, func(other *Watch) bool { return other == w })
		if q.path != nil && len(q.watches) == 0 {
			q.closeLocked()
		}
	}
}

// closeLocked forgets the request.
func (q *openRequest) closeLocked() {
	t := &q.engine.requests
	delete(t.open, q.request.ID())
	if q.timer != nil {
		q.timer.Stop()
	}
	q.engine.responses.Release(q.account, q.bytes)
	if q.path != nil {
		q.path.release()
	}
	q.bytes = 0
	q.path = nil
	q.watches = nil
	q.request.Forget()
}

// noteArrival records that the response with the given id has reached this server. Its report follows only at the end
// of the batch, and by then a second response may have been dropped because the requester has had the first.
func (q *openRequest) noteArrival(responseID string) {
	t := &q.engine.requests
	t.mu.Lock()
	defer t.mu.Unlock()
	if q.first == nil {
		q.first, q.firstAt = q.findOrAddResponseLocked(responseID), time.Now()
	}
}

// findOrAddResponseLocked returns nil if the request has too many responses.
func (q *openRequest) findOrAddResponseLocked(id string) *responseReports {
	if i := slices.IndexFunc(q.responses, func(r *responseReports) bool { return r.responseID == id }); i >= 0 {
		return q.responses[i]
	}
	if len(q.responses) == maxResponsesPerRequest {
		return nil
	}
	r := &responseReports{responseID: id}
	r.Expect("")
	q.responses = append(q.responses, r)
	return r
}

// addReport is the report.ResponseHandler. It adds a server's report about a response, if its request is open.
func (t *openRequests) addReport(p *core.Publisher, r *report.Report, own *trace.Recorder) {
	t.mu.Lock()
	q := t.open[r.ID]
	isWanted := q != nil && q.mayReportLocked(r)
	t.mu.Unlock()
	if q == nil {
		return
	}
	if own != nil && isWanted {
		r.TraceMessage = q.engine.reports.EncodeTrace(own)
	}
	q.update(p, func() {
		set := q.findOrAddResponseLocked(r.Response.ID)
		if set == nil || set.Has(r.Hop) || len(set.Reports) == maxReportsPerResponse {
			return
		}
		// Without memory for the trace message, the rest still has the outcome.
		if size := reportBytes + len(r.TraceMessage); q.engine.responses.Reserve(q.account, size) {
			q.bytes += size
		} else {
			r.TraceMessage = nil
		}
		set.Add(r)
		set.summary = nil
		outcome := set.summarize().Outcome
		isFinal := outcome == watch.Delivered || (outcome == watch.Dropped && set.Outstanding == 0)
		if q.first == nil && isFinal {
			q.first, q.firstAt = set, time.Now()
		}
	})
}

// mayReportLocked returns false if the response in r has made the request succeed, and its watches want only failures.
func (q *openRequest) mayReportLocked(r *report.Report) bool {
	hasSucceeded := r.Response.Received && r.Response.ServiceError == "" && q.path != nil
	return !hasSucceeded || slices.ContainsFunc(q.watches, func(w *Watch) bool { return !w.discardsAsSuccess(&q.path.result) })
}

// summarize returns the verdict of the reports so far, which the caller must not change.
func (s *responseReports) summarize() *watch.Response {
	if s.summary == nil {
		parts := make([]*trace.Response, len(s.Reports))
		for i, r := range s.Reports {
			parts[i] = r.Response
		}
		s.summary = watch.SummarizeResponse(parts)
	}
	return s.summary
}

// requestVerdict is the result of a request for some of its watches.
type requestVerdict struct {
	watches  []*Watch
	response *watch.Response
	reports  []*report.Report // about the response
}

// update calls change with the lock held, unless the request is closed, and publishes the results that are then due.
func (q *openRequest) update(p *core.Publisher, change func()) {
	t := &q.engine.requests
	var due []requestVerdict
	t.mu.Lock()
	path := q.path
	if path != nil {
		path.hold()
		defer path.release()
	}
	if t.open[q.request.ID()] == q {
		change()
		due = q.takeDueLocked()
	}
	t.mu.Unlock()
	// At a shutdown, it is this server that leaves requests unanswered.
	if len(due) > 0 && !q.engine.broker.IsClosing() {
		for _, v := range due {
			if v.response.HasFoundNoInterest() {
				v.response.Requester = q.request.JudgeRequester(q.account, v.response.Reply)
			}
			path.publish(p, v.watches, v.response, v.reports)
		}
	}
}

// takeDueLocked removes the watches whose result is due, and returns their verdicts. It sets the timer for the others.
func (q *openRequest) takeDueLocked() (due []requestVerdict) {
	if q.path == nil {
		return nil
	}
	slices.SortStableFunc(q.watches, func(a, b *Watch) int { return cmp.Compare(a.responseTimeout, b.responseTimeout) })
	for len(q.watches) > 0 {
		timeout := q.watches[0].responseTimeout
		deadline, n := q.opened.Add(timeout), len(q.watches)
		isAnswered := q.first != nil && !q.firstAt.After(deadline)
		if isAnswered {
			q.preferDeliveredLocked()
			if reportsDue := q.firstAt.Add(watch.ReportTimeout); !q.awaitsOtherResponderLocked() || reportsDue.After(deadline) {
				deadline = reportsDue
			}
		}
		if wait := time.Until(deadline); wait > 0 && (!isAnswered || q.first.Outstanding > 0 || q.mayBeOvertakenLocked()) {
			q.setTimerLocked(wait)
			return due
		}
		var v requestVerdict
		if isAnswered {
			v = q.judgeFirstResponseLocked()
		} else {
			v = q.judgeTimeoutLocked(timeout)
			if q.watches[n-1].responseTimeout > timeout {
				n = slices.IndexFunc(q.watches, func(w *Watch) bool { return w.responseTimeout > timeout })
			}
		}
		v.watches, q.watches = q.watches[:n:n], q.watches[n:]
		due = append(due, v)
	}
	q.closeLocked()
	return due
}

// mayBeOvertakenLocked reports whether the first response was dropped, and another may have been or be delivered. Of
// two that reach this server at once, either may use up the subscription, and the report about that one may come later.
func (q *openRequest) mayBeOvertakenLocked() bool {
	if q.path.result.Receivers < 2 || q.first.Outstanding > 0 {
		return false
	}
	r := q.first.summarize()
	return r.Outcome == watch.Dropped && (!drops.IsLoss(r.Reason) || q.awaitsOtherResponderLocked())
}

// awaitsOtherResponderLocked reports whether the first response was lost, and another receiver of the request may still
// respond.
func (q *openRequest) awaitsOtherResponderLocked() bool {
	numLost := 0
	for _, set := range q.responses {
		if r := set.summarize(); set.Outstanding == 0 && r.Outcome == watch.Dropped {
			numLost++
		}
	}
	first := q.first.summarize()
	return first.Outcome == watch.Dropped && drops.IsLoss(first.Reason) && numLost < q.path.result.Receivers
}

// preferDeliveredLocked takes the response that has overtaken the first one in its place.
func (q *openRequest) preferDeliveredLocked() {
	isDelivered := func(r *responseReports) bool { return r.summarize().Outcome == watch.Delivered }
	if !q.mayBeOvertakenLocked() {
		return
	}
	if i := slices.IndexFunc(q.responses, isDelivered); i >= 0 {
		q.first = q.responses[i]
	}
}

func (q *openRequest) setTimerLocked(wait time.Duration) {
	if q.timer != nil {
		q.timer.Reset(wait)
		return
	}
	q.timer = time.AfterFunc(wait, func() {
		p := q.engine.broker.NewPublisher(core.KindSystem)
		q.update(p, func() {})
		p.EndBatch()
	})
}

func (q *openRequest) judgeFirstResponseLocked() requestVerdict {
	r := q.first.summarize()
	q.first.summary = nil // r now belongs to the verdict
	if r.Outcome == watch.Dropped && q.first.Outstanding > 0 {
		r.Outcome = watch.Unknown
		r.Reason = ""
		r.Detail = watch.DetailNoReport
	}
	if r.HasFoundNoInterest() {
		r.Reply = q.reportReplyLocked()
	}
	return requestVerdict{response: r, reports: slices.Clone(q.first.Reports)}
}

// reportReplyLocked returns the request's reply subject, or "" if it is unknown or too long for a result.
func (q *openRequest) reportReplyLocked() string {
	if reply := q.request.ReplySubject(); len(reply) <= maxReportedReplyBytes {
		return reply
	}
	return ""
}

// judgeTimeoutLocked returns the verdict on a request that has had no response in time. It has failed only if the
// servers would have noticed one.
func (q *openRequest) judgeTimeoutLocked(timeout time.Duration) (v requestVerdict) {
	r, unknown := &watch.Response{Outcome: watch.Unanswered, Timeout: timeout}, ""
	for _, part := range q.path.reports {
		r.Responder = cmp.Or(r.Responder, part.Responder)
		switch {
		case part.TraceEnds:
			unknown = watch.DetailLeftWatch
		case !part.FollowsResponse && (part.Receivers > 0 || part == q.path.reports[0]):
			unknown = cmp.Or(unknown, watch.DetailNotFollowed)
		}
	}
	if q.path.result.Missing > 0 {
		unknown = watch.DetailNoReport
	}
	for _, set := range q.responses {
		sent := set.summarize()
		if set != q.first && len(set.Reports) > 0 {
			v.reports, r.Detail = slices.Clone(set.Reports), watch.DetailUnderWay
			if sent.ServiceTime > 0 {
				r.Responder, r.ServiceTime = sent.Responder, sent.ServiceTime
			}
			if sent.Outcome == watch.Unknown {
				unknown = watch.DetailLeftWatch
			}
		}
	}
	v.response = r
	if unknown != "" {
		r.Outcome = watch.Unknown
		r.Detail = unknown
		r.Timeout = 0
	} else {
		r.Reply = q.reportReplyLocked()
	}
	return v
}
