package core

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/tracereport"
	"github.com/midge-nats/midge/internal/pubsub/watch"
	"github.com/midge-nats/midge/trace"
)

// A watched message has a Recorder of its own, which also sees what the publisher's trace may not. If the publisher
// traces the message too, Msg.Trace is the publisher's Recorder, which copies its events to the watch's. [D-11] [D-21]

const (
	// maxWatchReportBytes limits the memory of the watched messages that await reports. Further messages are traced on
	// the entry server only, which also bounds the traffic that reports cause.
	maxWatchReportBytes = 32 << 20
	// maxWatchTraceBytes is the size to which one server's trace message of a watched message is truncated.
	maxWatchTraceBytes = 16 << 10
)

// watchedMsg is the state of a watch's Recorder.
type watchedMsg struct {
	reporter
	handled bool          // the server itself has taken the message, as it does a request to the JetStream API
	export  *trace.Export // this server's span, if it exports the message regardless of the watch
	// keptInDomain is set if the message was denied to another JetStream domain. That happens to successful requests too,
	// so it counts as a drop only if the message went nowhere else.
	keptInDomain bool

	// Only on the entry server.
	watches []*Watch
	result  watch.Result
	partial bool // a limit has kept the watch from following the message over a link
}

// watchState returns the state of the watch that follows m, or nil if there is none.
func (m *Msg) watchState() *watchedMsg {
	if r := m.Trace.Watch(); r != nil {
		return r.State().(*watchedMsg)
	}
	return nil
}

// MatchWatches starts to record m, which was received on c, if one of its account's watches selects it. Call it before
// StartTrace. It allocates nothing for a message that is not selected. [D-20] [D-25]
func (c *Conn) MatchWatches(m *Msg) {
	if watches := m.Account.watches.Load(); watches != nil {
		for _, w := range watches.list {
			if w.mayMatch(m.Subject) && w.matches(c, m.Subject) {
				c.addWatch(m, w)
			}
		}
	}
}

// addWatch makes m a message of w, unless it is trace-only or beyond the rate.
func (c *Conn) addWatch(m *Msg, w *Watch) {
	if trace.Wanted(m.Header(), false) {
		if h, _ := trace.Scan(m.Header()); h.Only {
			return
		}
	}
	s := m.watchState()
	if s != nil && !s.isEntry() || !w.admit(c.publisher.now()) {
		return
	}
	if s == nil {
		s = &watchedMsg{result: watch.Result{Account: m.Account.name, Subject: string(m.Subject), Client: c.Name()}}
		if g := c.Grant(); g != nil {
			s.result.User = cmp.Or(g.UserName, g.User)
		}
		c.recordWatched(m, s)
	}
	s.watches = append(s.watches, w)
}

// ContinueWatch starts to record m, which another server has marked as watched. Call it before MatchWatches.
func (c *Conn) ContinueWatch(m *Msg) {
	k, ok := findTraceMark(m.Queues, watchMarkPrefix)
	if !ok || k.inbox == "" || c.whyWatchEnds() != "" {
		return
	}
	if acc := c.broker.systemAccount.Load(); acc != nil && acc.HasInterest([]byte(reportPrefix+k.inbox)) {
		c.recordWatched(m, &watchedMsg{reporter: reporter{Report: tracereport.Report{ID: k.id, Hop: k.hop}, inbox: k.inbox}})
	}
}

func (c *Conn) recordWatched(m *Msg, s *watchedMsg) {
	m.Trace = c.newRecorder(trace.WatchHeaders(m.Header(), s.Hop), m.Account, m.Subject, m.Size())
	m.Trace.SetWatch(m.Trace)
	m.Trace.SetState(s)
}

// whyWatchEnds returns the warning with which a watch's trace ends at the link c, or "" if it continues. [D-22]
func (c *Conn) whyWatchEnds() string {
	peer, isMember := c.tracePeer.Load(), c.broker.isSystemMember.Load()
	switch {
	case peer == nil || !peer.Watches:
		return trace.DeliveredNoWatch
	case c.broker.systemAccount.Load() == nil, c.Kind().IsLeafnode() && (isMember == nil || !(*isMember)(peer.ServerID)):
		return trace.DeliveredOtherSystem
	}
	return ""
}

// sendWatched sends a watched message over a link, with the same headers and payload as without the watch. It returns
// "", or a trace.NotDelivered reason. [D-21]
func (p *Publisher) sendWatched(t *linkTarget, m *Msg, s *watchedMsg) (failed string) {
	r := m.Trace.Watch()
	e := t.conn.newEgress(r.NextHop())
	if e.Error = t.conn.whyWatchEnds(); e.Error == "" {
		inbox, ok := s.address(p.broker, &p.broker.watchReports, r)
		k := traceMark{inbox: inbox, id: s.ID, hop: e.Hop}
		if !ok || !p.addTraceMark(t, m, k.encode(watchMarkPrefix)) {
			e.Error, s.partial = trace.DeliveredWatchLimit, true
		}
	}
	if m.Trace.Requested() {
		failed = p.sendRequested(t, m)
	} else {
		failed = p.sendToTarget(t, m)
	}
	switch {
	case failed != "":
		e.Error = failed
	case e.Error != "":
		s.Receivers++
	default:
		s.Forwarded = append(s.Forwarded, e.Hop)
	}
	r.Egress(e)
	return failed
}

// handleWatched passes a watched message to the handler of an internal subscription. Imports and streams record events.
// Any other handler that accepts the message is a service of the server, and counts as a receiver.
func (p *Publisher) handleWatched(h MsgHandler, sub *Subscription, m *Msg, s *watchedMsg) bool {
	r := m.Trace.Watch()
	before := r.Events()
	accepted := h(p, sub, m)
	s.handled = s.handled || accepted && r.Events() == before
	return accepted
}

// recordDrop notes why m was dropped, if m is watched. to is the intended receiver, or nil.
func (m *Msg) recordDrop(why drops.Reason, to *Conn) {
	switch s := m.watchState(); {
	case s == nil:
	case why == drops.PublishDenied && to != nil && to.Kind().IsLeafnode() && staysInJetStreamDomain(m.Subject):
		s.keptInDomain = true
	default:
		s.Drops = appendDistinct(s.Drops, why.String())
	}
}

// staysInJetStreamDomain reports whether leafnode connections deny subj in order to keep JetStream domains apart.
func staysInJetStreamDomain(subj []byte) bool {
	return subject.HasPrefix(subj, apiPrefix) || subject.HasPrefix(subj, "$KV.") || subject.HasPrefix(subj, "$OBJ.")
}

func appendDistinct(list []string, more ...string) []string {
	for _, s := range more {
		if !slices.Contains(list, s) {
			list = append(list, s)
		}
	}
	return list
}

// finishWatched reports the completed Recorder of a watch to the entry server, and frees it. The entry server publishes
// the result when it has all reports.
func (p *Publisher) finishWatched(r *trace.Recorder) {
	s, summary := r.State().(*watchedMsg), r.Summarize()
	if s.Receivers += summary.Receivers; s.handled {
		s.Receivers++
	}
	if s.keptInDomain && s.Receivers == 0 && len(s.Forwarded) == 0 {
		s.Drops = appendDistinct(s.Drops, drops.PublishDenied.String())
	}
	s.End, s.Elapsed, s.Drops = summary.End, summary.End.Sub(summary.Start), appendDistinct(s.Drops, summary.StreamDrops...)
	// The trace message names the span, so that nobody exports it again. It is set only now, because a Recorder with
	// an Export makes streams store a header. [D-26]
	r.SetExport(s.export)
	if !s.isEntry() {
		s.TraceMessage = p.encodeWatched(r)
		s.send(p)
		r.Free()
		return
	}
	s.result.Time = summary.Start
	s.await(p, &p.broker.watchReports, func(p *Publisher, reports []*tracereport.Report, missing int) {
		defer r.Free()
		sumReports(&s.result, reports, missing)
		s.watches = slices.DeleteFunc(s.watches, func(w *Watch) bool { return !w.keep(&s.result, s.partial) })
		if len(s.watches) == 0 {
			return
		}
		s.result.Server, s.TraceMessage = p.broker.describeServer().Name, p.encodeWatched(r)
		for _, report := range reports {
			s.result.AddTrace(report.TraceMessage)
		}
		p.publishResult(&s.result, s.watches)
	})
}

// describeServer returns this server's description. A standing watch exports spans even without a system account.
func (b *Broker) describeServer() *trace.Server {
	if server := b.server.Load(); server != nil {
		return server
	}
	if x := b.spanExport.Load(); x != nil {
		return x.server
	}
	return new(trace.Server)
}

// encodeWatched returns this server's trace message of a watched message. It takes no number from NextSeq, because the
// gaps would show in the publisher's own traces.
func (p *Publisher) encodeWatched(r *trace.Recorder) []byte {
	server, now := p.broker.describeServer(), time.Now()
	text := r.Append(make([]byte, 0, 2*smallTraceBytes), server, 0, now)
	if len(text) > maxWatchTraceBytes {
		if cut, ok := r.AppendCut(nil, server, 0, now, maxWatchTraceBytes); ok {
			return cut
		}
	}
	return text
}

// sumReports fills in the outcome of a watched message. [D-23]
func sumReports(result *watch.Result, reports []*tracereport.Report, missing int) {
	waited := time.Since(result.Time)
	for _, r := range reports {
		result.Receivers += r.Receivers
		result.Drops = appendDistinct(result.Drops, r.Drops...)
		// End comes from another clock. Elapsed and waited are each measured on one clock, and bound its error.
		result.Duration = max(result.Duration, r.Elapsed, min(r.End.Sub(result.Time), waited))
	}
	if result.Missing = missing; missing > 0 {
		result.Duration = waited
	}
	result.Failed = result.Receivers == 0 || missing > 0 || slices.ContainsFunc(result.Drops, drops.IsLoss)
}

// publishResult passes a result to the given watches, once for each destination.
func (p *Publisher) publishResult(result *watch.Result, watches []*Watch) {
	acc, exported := p.broker.systemAccount.Load(), false
	for i, w := range watches {
		if w.config.Export != nil && !exported {
			w.config.Export(result)
			exported = true
		}
		if acc == nil || !acc.HasInterest(w.dest) || slices.ContainsFunc(watches[:i], func(o *Watch) bool { return o.config.Dest == w.config.Dest }) {
			continue
		}
		body, err := result.Encode(p.maxTraceBytes(acc, w.dest))
		if err != nil {
			p.broker.log.Errorf("Encode the result of a watch: %v", err)
			return
		}
		p.PublishInternal(acc, w.dest, nil, nil, body)
	}
}
