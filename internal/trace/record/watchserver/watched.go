package watchserver

import (
	"cmp"
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/internal/trace/record/response"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
)

// watchedMsg is this server's state for one watched message. It implements core.WatchedMsg. The entry server, where a
// watch first matched the message, publishes the result. [D-11] [D-21]
type watchedMsg struct {
	report.Reporter
	engine      *Engine
	observation *core.Observation
	request     *response.Request // nil unless a watch awaits the response to the message
	follow      followRequest

	// Only on the entry server.
	watches   []*Watch
	result    watch.Result
	open      *openRequest // nil unless the request has been published
	partial   bool         // a limit has kept the watch from following the message over a link
	isRequest bool         // a watch wants to know the response
}

// follow returns the state of the message that has the observation o, and makes it a watched message if it is none yet.
func (e *Engine) follow(o *core.Observation) *watchedMsg {
	if o.Watch == nil {
		o.Watch = &watchedMsg{engine: e, observation: o}
	}
	return o.Watch.(*watchedMsg)
}

// record starts to record m, which has arrived on c, unless m is trace-only or exceeds the watch's rate.
func (w *Watch) record(c *core.Conn, m *core.Msg) {
	if m.HasTraceOnlyHeader() {
		return
	}
	p := c.Publisher()
	if o := m.Observation(); (o != nil && o.IsRelayed) || !w.admitMsg(p.Now()) {
		return
	}
	s := w.engine.follow(p.Observe(m, c.NewIngress(), ""))
	if len(s.watches) == 0 {
		s.result = newResult(m)
		s.result.Client = c.Name()
		if g := c.Grant(); g != nil {
			s.result.User = cmp.Or(g.UserName, g.User)
		}
	}
	s.watches = append(s.watches, w)
	s.followResponse(m, w)
	s.askToFollow(w)
}

func newResult(m *core.Msg) watch.Result {
	r := watch.Result{Account: m.Account.Name(), Subject: string(m.Subject), Size: m.Size()}
	if name := m.Account.DisplayName(); name != r.Account {
		r.AccountName = name
	}
	return r
}

// ReadMarks implements core.Watcher. It starts to record m if another server has marked it as watched.
func (e *Engine) ReadMarks(c *core.Conn, m *core.Msg, fields string) {
	marks := mark.Decode(fields)
	k := marks.Watch
	isWatched := k != nil && k.Inbox != ""
	if !isWatched || e.reports.CheckLink(c) != "" || !e.reports.CanReach(k.Inbox) {
		return
	}
	o := c.Publisher().Observe(m, c.NewIngress(), k.Hop)
	o.IsRelayed = true
	s := e.follow(o)
	s.ID = k.ID
	s.Hop = k.Hop
	s.Inbox = k.Inbox
	s.follow = readFollowRequest(k)
	if received := marks.Request[mark.ForWatch]; received != nil {
		request := received.ForRequest()
		request.Inbox = k.Inbox
		s.request = e.responses.FollowForWatch(o.Recorder, request)
	}
}

// Forward implements core.MsgObserver. The message has the same headers and payload as without the watch. [D-21]
func (s *watchedMsg) Forward(x core.Crossing) (failed string) {
	r, reports := s.observation.Recorder, s.engine.reports
	e := x.Link().NewEgress(r.NextHop())
	e.Error = reports.CheckLink(x.Link())
	if e.Error == "" {
		inbox, ok := s.NextInbox(&reports.Watches, r)
		if !ok || !s.follow.addMark(x, mark.Trace{Inbox: inbox, ID: s.ID, Hop: e.Hop}) {
			e.Error, s.partial = trace.DeliveredWatchLimit, true
		} else if s.request != nil {
			s.request.AddMark(x)
		}
	}
	failed = x.Send()
	switch {
	case failed != "":
		e.Error = failed
	case e.Error != "":
		s.observation.Receivers++
		s.TraceEnds = true
	default:
		s.Forwarded = append(s.Forwarded, e.Hop)
	}
	r.Egress(e)
	return failed
}

// Finish implements core.MsgObserver. The entry server waits for the other servers' reports and publishes the result;
// any other server sends its report.
func (s *watchedMsg) Finish(p *core.Publisher) {
	o, reports := s.observation, s.engine.reports
	s.Receivers = o.Receivers
	s.Drops = o.Drops
	s.Streams = o.Summary.Streams
	s.WantStreams = o.WantStreams
	s.Elapsed = o.Summary.End.Sub(o.Summary.Start)
	s.End = o.Summary.End
	s.Redact = s.engine.broker.TracePolicy().Redact
	if s.request != nil {
		s.request.Describe(&s.Report)
	}
	// If this server has exported a span for the message, the trace message names that span, so that the watch does not
	// export a duplicate. SetExport must not be called before delivery, because streams would then add a header to the
	// stored message. [D-26]
	o.Recorder.SetExport(o.Export)
	if !s.IsEntryServer() {
		s.TraceMessage = reports.EncodeTrace(o.Recorder)
		reports.Send(p, &s.Reporter)
		o.Recorder.Free()
		return
	}
	s.result.Time = o.Summary.Start
	s.Await(p, &reports.Watches, s.assemble)
}

// assemble is the report.Assembler of a watched message.
func (s *watchedMsg) assemble(p *core.Publisher, reports []*report.Report, missing int) {
	if missing > 0 && s.HasOverflowed() {
		// This server has discarded reports, which is no sign of a loss. The trace ends at their senders.
		s.Receivers += missing
		missing = 0
		s.partial = true
		s.TraceEnds = true
	}
	summarizeReports(&s.result, reports, missing)
	path := &watchedPath{engine: s.engine, result: s.result, recorder: s.observation.Recorder, reports: reports, partial: s.partial}
	path.hold()
	defer path.release()
	if !s.isRequest {
		path.publish(p, s.watches, nil, nil)
		return
	}
	isPrompt := func(w *Watch) bool { return w.responseTimeout == 0 }
	if i := slices.IndexFunc(s.watches, isPrompt); i >= 0 {
		path.publish(p, []*Watch{s.watches[i]}, nil, nil)
	}
	s.awaitResponse(p, path, slices.DeleteFunc(s.watches, isPrompt))
}
