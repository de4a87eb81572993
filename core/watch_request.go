package core

// This file holds a watched request on its entry server, until the outcome of the response is known. [I-41]

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/tracereport"
	"github.com/midge-nats/midge/internal/pubsub/watch"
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

// openRequest is a watched request that awaits its response. Watches with different timeouts may share it.
type openRequest struct {
	// Immutable after construction.
	request *followedRequest
	account *Account
	opened  time.Time

	// Guarded by followedRequests.mu.
	bytes     int
	path      *watchedPath // the way of the request; nil until its reports are in
	watches   []*Watch     // those that have no result yet
	responses []*responseReports
	first     *responseReports // the first response to reach this server, or to end elsewhere
	firstAt   time.Time
	timer     *time.Timer
}

// responseReports collects the reports about one response.
type responseReports struct {
	reportSet
	responseID string
}

// followForWatch makes the watch w, which has selected m, wait for the response if m is a request.
func (s *watchedMsg) followForWatch(m *Msg, w *Watch) {
	if w.responseTimeout == 0 || !m.expectsResponse() {
		return
	}
	if s.request == nil {
		s.request = &followedRequest{follower: followerWatch, recorder: m.Trace.Watch()}
		s.request.mark.request, s.request.mark.inbox = rand.Uint64(), w.broker.reportInbox
	}
	s.isRequest, s.request.mark.timeout = true, max(s.request.mark.timeout, w.responseTimeout)
}

// openWatchedRequest is called when a client or link publishes the traced message m, whose reply subject is then final. The
// entry server awaits the response too, so that it notices one that no other server has traced.
func (p *Publisher) openWatchedRequest(m *Msg) {
	s := m.watchState()
	if s == nil || s.request == nil || !s.isEntryServer() || s.request.requester != 0 {
		return
	}
	f, t := s.request, &p.broker.requests
	f.requester, f.mark.receiver = p.conn.id, p.conn.identifyReceiver(m)
	q := &openRequest{request: f, account: m.Account, opened: time.Now(), bytes: reportBytes + f.recorder.Memory()}
	t.mu.Lock()
	if t.reserveLocked(followerWatch, q.account, q.bytes) {
		if t.open == nil {
			t.open = make(map[uint64]*openRequest)
		}
		t.open[f.mark.request], f.open = q, q
	}
	t.mu.Unlock()
	if f.open == nil {
		s.request = nil
		return
	}
	f.awaitResponse(m, m.Account, m.Reply, nil)
}

// awaitResponse publishes the result of a request for the given watches, as soon as its response allows.
func (s *watchedMsg) awaitResponse(p *Publisher, path *watchedPath, watches []*Watch) {
	var q *openRequest
	if s.request != nil {
		q = s.request.open
	}
	response, isSettled := path.judgeWithoutResponse()
	if !isSettled && q != nil && q.start(path, watches) {
		q.update(p, func() {})
		return
	}
	if !isSettled {
		if p.broker.closeAllReason.Load() != 0 { // the shutdown forgets q, and is no limit
			return
		}
		response, path.partial = &watch.Response{Outcome: watch.Unknown, Detail: watch.DetailLimit}, true
	}
	if q != nil {
		t := &p.broker.requests
		t.mu.Lock()
		q.closeLocked()
		t.mu.Unlock()
	}
	path.publish(p, watches, response, nil)
}

// judgeWithoutResponse returns the verdict on a request for whose response there is no point in waiting. The verdict is nil
// if the message has turned out to be no request.
func (path *watchedPath) judgeWithoutResponse() (_ *watch.Response, isSettled bool) {
	hasReport := func(f func(*tracereport.Report) bool) bool { return slices.ContainsFunc(path.reports, f) }
	switch result := &path.result; {
	case hasReport(func(r *tracereport.Report) bool { return r.IsPull }):
		return nil, true
	case result.Missing > 0, hasReport(func(r *tracereport.Report) bool { return r.Responder != "" }):
	case result.Receivers == 0:
		return &watch.Response{Outcome: watch.NoResponders, Reason: cmp.Or(watch.ChooseReason("", result.Drops...), drops.NoInterest.String())}, true
	case hasReport(func(r *tracereport.Report) bool { return r.TraceEnds }):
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
	t := &q.account.broker.requests
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.reserveLocked(followerWatch, q.account, size) {
		return false
	}
	q.bytes, q.path, q.watches = q.bytes+size, path, slices.DeleteFunc(watches, func(w *Watch) bool { return w.hasEnded })
	return true
}

// forgetWatch gives up the results that w still awaits, and the requests that no other watch wants.
func (t *followedRequests) forgetWatch(w *Watch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	w.hasEnded = true
	for _, q := range t.open {
		if q.watches = slices.DeleteFunc(q.watches, func(other *Watch) bool { return other == w }); q.path != nil && len(q.watches) == 0 {
			q.closeLocked()
		}
	}
}

// closeLocked forgets the request.
func (q *openRequest) closeLocked() {
	t := &q.account.broker.requests
	if delete(t.open, q.request.mark.request); q.timer != nil {
		q.timer.Stop()
	}
	t.releaseLocked(followerWatch, q.account, q.bytes)
	q.bytes, q.watches = 0, nil
	for _, e := range q.request.awaited {
		t.removeLocked(e)
	}
}

// noteArrival records that the response with the given id has reached this server. Its report follows only at the end of the
// batch, and by then a second response may have been dropped because the requester has had the first.
func (q *openRequest) noteArrival(responseID string) {
	t := &q.account.broker.requests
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
	r := &responseReports{responseID: id, reportSet: reportSet{arrived: make(map[string]bool)}}
	r.expectReportsFrom([]string{""})
	q.responses = append(q.responses, r)
	return r
}

// addReport adds a server's report about a response, if its request is open.
func (t *followedRequests) addReport(p *Publisher, r *tracereport.Report) {
	if r.Response == nil {
		return
	}
	t.mu.Lock()
	q := t.open[r.ID]
	t.mu.Unlock()
	if q == nil {
		return
	}
	q.update(p, func() {
		set := q.findOrAddResponseLocked(r.Response.ID)
		if set == nil || set.arrived[r.Hop] || len(set.reports) == maxReportsPerResponse {
			return
		}
		// Without memory for the trace message, the rest still has the outcome.
		if size := reportBytes + len(r.TraceMessage); t.reserveLocked(followerWatch, q.account, size) {
			q.bytes += size
		} else {
			r.TraceMessage = nil
		}
		set.addReport(r)
		if outcome := set.summarize().Outcome; q.first == nil && (outcome == watch.Delivered || (outcome == watch.Dropped && set.outstanding == 0)) {
			q.first, q.firstAt = set, time.Now()
		}
	})
}

func (s *responseReports) summarize() *watch.Response {
	parts := make([]*trace.Response, len(s.reports))
	for i, r := range s.reports {
		parts[i] = r.Response
	}
	return watch.SummarizeResponse(parts)
}

// requestVerdict is the result of a request for some of its watches.
type requestVerdict struct {
	watches  []*Watch
	response *watch.Response
	reports  []*tracereport.Report // about the response
}

// update calls change with the lock held, unless the request is closed, and publishes the results that are then due.
func (q *openRequest) update(p *Publisher, change func()) {
	t := &p.broker.requests
	var due []requestVerdict
	t.mu.Lock()
	if t.open[q.request.mark.request] == q {
		change()
		due = q.takeDueLocked()
	}
	path := q.path
	t.mu.Unlock()
	// At a shutdown, it is this server that leaves requests unanswered.
	if len(due) > 0 && p.broker.closeAllReason.Load() == 0 {
		if p.publishState == nil {
			p.initPublishState()
		}
		for _, v := range due {
			if v.response.HasFoundNoInterest() {
				v.response.Requester = q.judgeRequester(v.response.Reply)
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
			deadline = q.firstAt.Add(watch.ReportTimeout)
			q.preferDeliveredLocked()
		}
		if wait := time.Until(deadline); wait > 0 && (!isAnswered || q.first.outstanding > 0 || q.mayBeOvertakenLocked()) {
			q.setTimerLocked(wait)
			return due
		}
		var v requestVerdict
		if isAnswered {
			v = q.judgeFirstResponseLocked()
		} else if v = q.judgeTimeoutLocked(timeout); q.watches[n-1].responseTimeout > timeout {
			n = slices.IndexFunc(q.watches, func(w *Watch) bool { return w.responseTimeout > timeout })
		}
		v.watches, q.watches = q.watches[:n:n], q.watches[n:]
		due = append(due, v)
	}
	q.closeLocked()
	return due
}

// mayBeOvertakenLocked reports whether the first response may have found no subscription because another one has used it up. Of two
// that reach this server at once, either may be delivered, and the report about that one may come later.
func (q *openRequest) mayBeOvertakenLocked() bool {
	if q.path.result.Receivers < 2 || q.first.outstanding > 0 {
		return false
	}
	r := q.first.summarize()
	return r.Outcome == watch.Dropped && !drops.IsLoss(r.Reason)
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
		p := q.account.broker.NewPublisher(KindSystem)
		q.update(p, func() {})
		p.EndBatch()
	})
}

func (q *openRequest) judgeFirstResponseLocked() requestVerdict {
	r := q.first.summarize()
	if r.Outcome == watch.Dropped && q.first.outstanding > 0 {
		r.Outcome, r.Reason, r.Detail = watch.Unknown, "", watch.DetailNoReport
	}
	if r.HasFoundNoInterest() {
		r.Reply = q.reportReplyLocked()
	}
	return requestVerdict{response: r, reports: slices.Clone(q.first.reports)}
}

// reportReplyLocked returns the request's reply subject, or "" if it is unknown or too long for a result.
func (q *openRequest) reportReplyLocked() string {
	if awaited := q.request.awaited; len(awaited) > 0 && len(awaited[0].subject) <= maxReportedReplyBytes {
		return awaited[0].subject
	}
	return ""
}

// judgeTimeoutLocked returns the verdict on a request that has had no response in time. It has failed only if the servers
// would have noticed one.
func (q *openRequest) judgeTimeoutLocked(timeout time.Duration) (v requestVerdict) {
	r, unknown := &watch.Response{Outcome: watch.Unanswered, Timeout: timeout}, ""
	for _, report := range q.path.reports {
		switch r.Responder = cmp.Or(r.Responder, report.Responder); {
		case report.TraceEnds:
			unknown = watch.DetailLeftWatch
		case !report.FollowsResponse && (report.Receivers > 0 || report == q.path.reports[0]):
			unknown = cmp.Or(unknown, watch.DetailNotFollowed)
		}
	}
	if q.path.result.Missing > 0 {
		unknown = watch.DetailNoReport
	}
	for _, set := range q.responses {
		if sent := set.summarize(); set != q.first && len(set.reports) > 0 {
			v.reports, r.Detail = slices.Clone(set.reports), watch.DetailUnderWay
			if sent.ServiceTime > 0 {
				r.Responder, r.ServiceTime = sent.Responder, sent.ServiceTime
			}
			if sent.Outcome == watch.Unknown {
				unknown = watch.DetailLeftWatch
			}
		}
	}
	if v.response = r; unknown != "" {
		r.Outcome, r.Detail, r.Timeout = watch.Unknown, unknown, 0
	} else {
		r.Reply = q.reportReplyLocked()
	}
	return v
}
