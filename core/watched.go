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

// A watch records a message in a separate trace.Recorder, because a watch also shows events that are hidden from the
// publisher. If the publisher traces the message too, Msg.Trace is the publisher's Recorder, which copies its events
// to the watch's Recorder. The entry server, where the watch first matched the message, publishes the result. [D-11]
// [D-21]

const (
	// maxWatchReportBytes limits the memory of the watched messages that await reports. Further messages are traced on
	// the entry server only, which also bounds the traffic that reports cause.
	maxWatchReportBytes = 32 << 20
	// maxWatchTraceBytes is the size to which one server's trace message of a watched message is truncated.
	maxWatchTraceBytes = 16 << 10
)

// watchedMsg is this server's state for one watched message. It is stored in the watch's Recorder.
type watchedMsg struct {
	traceReporter
	handled bool          // a service of this server, such as the JetStream API, has accepted the message
	export  *trace.Export // this server's span, if it exports the message regardless of the watch
	record  recordedMsg   // state for a test cluster's message record; see Sandbox

	request   *followedRequest              // nil unless a watch awaits the response to the message
	responses [followerCount]*responseTrace // the traces of the message as a response

	// Only on the entry server.
	watches   []*Watch
	result    watch.Result
	partial   bool // a limit has kept the watch from following the message over a link
	isRequest bool // a watch wants to know the response
}

// isUnwatched reports whether no watch has selected the message. It is then recorded for the sandbox, or as a response.
func (s *watchedMsg) isUnwatched() bool { return s.isEntryServer() && len(s.watches) == 0 }

// watchState returns the state of the watch that follows m, or nil if there is none.
func (m *Msg) watchState() *watchedMsg {
	if r := m.Trace.Watch(); r != nil {
		return r.State().(*watchedMsg)
	}
	return nil
}

// RecordIfWatched starts to record m, which was received on c, if one of its account's watches selects it. Call it before
// StartTrace. It allocates nothing for a message that is not selected. [D-20]
//
// A subject that no watch selects is tagged in the publisher's match cache, so it is compared with the watches only once.
// Reading the tag takes a cache lookup, but Publish needs that lookup anyway, and reuses its result. [D-25]
func (c *Conn) RecordIfWatched(m *Msg) {
	acc := m.Account
	watches := acc.watches.Load()
	if watches == nil {
		return
	}
	if subject.HasPrefix(m.Subject, replyPrefix) { // the responses to an account's services share one cache entry
		c.recordIfWatchedSlow(m, watches.list)
		return
	}
	cache := &c.publisher.accountStateFor(acc).cache
	m.matched = matchedSubject{cache.Match(acc.subs, m.Subject), &m.Subject[0], len(m.Subject)}
	// Watches also select by user and client name. Both versions only grow, so their sum changes whenever one of them does.
	unwatched := watches.version + c.grantVersion.Load()
	if !cache.LastSubjectHasTag(unwatched) && !c.recordIfWatchedSlow(m, watches.list) {
		cache.TagLastSubject(unwatched)
	}
}

// recordIfWatchedSlow is the slow path of RecordIfWatched. It reports whether a watch, or the sandbox, selects m.
func (c *Conn) recordIfWatchedSlow(m *Msg, watches []*Watch) (selected bool) {
	if c.Kind().IsLink() && IsStateSubject(m.Subject) { // a watch follows the original message, not the server's copies
		return false
	}
	if selected = c.broker.sandbox != nil; selected {
		c.startSandboxRecord(m)
	}
	var last *Watch // a watch and its aliases are neighbors
	for _, w := range watches {
		if (w.infix == "" || w.mayHaveInfix(m.Subject)) && w.mayMatch(m.Subject) && w.originalOrSelf() != last && w.matches(c, m.Subject) {
			selected, last = true, w.originalOrSelf()
			c.addWatch(m, last)
		}
	}
	return selected
}

// addWatch starts to record m for the watch w, unless m is trace-only or exceeds the watch's rate.
func (c *Conn) addWatch(m *Msg, w *Watch) {
	if m.hasTraceOnlyHeader() {
		return
	}
	s := m.watchState()
	if (s != nil && !s.isEntryServer()) || !w.shouldTrace(c.publisher.now()) {
		return
	}
	if s == nil {
		s = new(watchedMsg)
		c.attachWatchRecorder(m, s)
	}
	if len(s.watches) == 0 {
		s.result = newWatchResult(m)
		s.result.Client = c.Name()
		if g := c.Grant(); g != nil {
			s.result.User = cmp.Or(g.UserName, g.User)
		}
	}
	s.watches = append(s.watches, w)
	s.followForWatch(m, w)
}

func newWatchResult(m *Msg) watch.Result {
	r := watch.Result{Account: m.Account.name, Subject: string(m.Subject), Size: m.Size()}
	if name := m.Account.DisplayName(); name != m.Account.name {
		r.AccountName = name
	}
	return r
}

// Republish is like PublishForStream, for a message that the named stream republishes. A watch selects it as it would a
// client's. [D-20]
func (p *Publisher) Republish(intent PublishIntent, acc *Account, stream string, subject, header, payload []byte) {
	m := p.PushFrame()
	if m == nil {
		return
	}
	m.Account, m.Subject, m.intent = acc, subject, intent
	m.SetContent(header, payload)
	// Only the first frame finishes a trace, and only the streams of users have this intent.
	if acc.MayBeWatched(subject) && p.depth == 1 && intent == IntentConfigured {
		p.recordRepublishedIfWatched(m, stream)
	}
	p.logInternalMsg(m)
	p.Publish(m)
	p.PopFrame()
}

func (p *Publisher) recordRepublishedIfWatched(m *Msg, stream string) {
	var watches []*Watch
	var last *Watch // a watch and its aliases are neighbors
	for _, w := range m.Account.listWatches() {
		if w.originalOrSelf() != last && w.config.Client == "" && w.config.User == "" && w.matchesSubject(m.Subject) {
			last = w.originalOrSelf()
			if last.shouldTrace(time.Now()) {
				watches = append(watches, last)
			}
		}
	}
	if len(watches) == 0 {
		return
	}
	s := &watchedMsg{watches: watches, result: newWatchResult(m)}
	s.result.Stream = stream
	h := trace.WatchHeaders(m.Header(), "")
	h.Redact(p.broker.tracePolicy.Load().Redact)
	in := trace.Ingress{Kind: trace.JetStream, Name: stream, Account: m.Account.name, Subject: s.result.Subject}
	s.attach(m, trace.NewRecorder(h, in, m.Size(), time.Now()))
}

// hasTraceOnlyHeader reports whether the headers of m ask that it be traced but not delivered.
func (m *Msg) hasTraceOnlyHeader() bool {
	if !trace.Wanted(m.Header(), false) {
		return false
	}
	h, _ := trace.Scan(m.Header())
	return h.Only
}

// RecordIfWatchedUpstream starts to record m, which another server has marked as watched. Call it before RecordIfWatched.
func (c *Conn) RecordIfWatchedUpstream(m *Msg) {
	marks := c.readEnvelope(m.Queues).traceMarks
	c.applyWatchMark(m, marks.watch)
	if s, k := m.watchState(), marks.request[followerWatch]; s != nil && k != nil {
		s.request = &followedRequest{follower: followerWatch, mark: k.forRequest(), recorder: m.Trace}
		s.request.mark.inbox = s.inbox
	}
	if c.broker.sandbox != nil && marks.recordID != 0 {
		c.recordSandboxedUpstream(m, marks.recordID)
	}
	for who, k := range marks.response {
		c.applyResponseMark(m, follower(who), k)
	}
}

func (c *Conn) applyWatchMark(m *Msg, k *traceMark) {
	if k == nil || k.inbox == "" || c.unwatchableLinkWarning() != "" {
		return
	}
	if acc := c.broker.systemAccount.Load(); acc != nil && acc.HasInterest([]byte(reportPrefix+k.inbox)) {
		c.attachWatchRecorder(m, &watchedMsg{traceReporter: traceReporter{Report: tracereport.Report{ID: k.id, Hop: k.hop}, inbox: k.inbox}})
	}
}

func (c *Conn) attachWatchRecorder(m *Msg, s *watchedMsg) {
	s.attach(m, c.newRecorder(trace.WatchHeaders(m.Header(), s.Hop), m.Account, m.Subject, m.Size()))
}

// attach makes r the watch's recorder of m.
func (s *watchedMsg) attach(m *Msg, r *trace.Recorder) {
	m.Trace = r
	r.SetWatch(r)
	r.SetState(s)
}

// unwatchableLinkWarning returns a warning that explains why a watch cannot follow a message over the link c, or "" if the
// watch can follow it. [D-22]
func (c *Conn) unwatchableLinkWarning() string {
	peer, isMember := c.tracePeer.Load(), c.broker.isSystemMember.Load()
	switch {
	case peer == nil || !peer.Watches:
		return trace.DeliveredNoWatch
	case c.broker.systemAccount.Load() == nil, c.Kind().IsLeafnode() && (isMember == nil || !(*isMember)(peer.ServerID)):
		return trace.DeliveredOtherSystem
	}
	return ""
}

// forwardWatchedMsg sends a watched message over a link, with the same headers and payload as without the watch. It
// returns "", or a trace.NotDelivered reason. [D-21]
func (p *Publisher) forwardWatchedMsg(t *linkTarget, m *Msg, s *watchedMsg) (failed string) {
	if s.isUnwatched() {
		return p.forwardUnwatched(t, m)
	}
	r := m.Trace.Watch()
	e := t.conn.newEgress(r.NextHop())
	if e.Error = t.conn.unwatchableLinkWarning(); e.Error == "" {
		inbox, ok := s.reportInbox(p.broker, &p.broker.watchReports, r)
		k := traceMark{inbox: inbox, id: s.ID, hop: e.Hop}
		if !ok || !p.addTraceMarks(t, m, traceMarks{watch: &k}) {
			e.Error, s.partial = trace.DeliveredWatchLimit, true
		} else {
			p.markRequest(t, m, m.followedRequests()[followerWatch])
		}
	}
	switch failed = p.forwardUnwatched(t, m); {
	case failed != "":
		e.Error = failed
	case e.Error != "":
		s.Receivers++
		s.TraceEnds = true
	default:
		s.Forwarded = append(s.Forwarded, e.Hop)
	}
	r.Egress(e)
	return failed
}

// deliverWatchedToHandler passes a watched message to the handler of an internal subscription. Imports and streams
// record events. Any other handler that accepts the message is a service of the server, and counts as a receiver.
func (p *Publisher) deliverWatchedToHandler(h MsgHandler, sub *Subscription, m *Msg, s *watchedMsg) bool {
	r := m.Trace.Watch()
	before := r.Events()
	accepted := h(p, sub, m)
	if s.handled = s.handled || (accepted && r.Events() == before); accepted {
		s.recordHandledResponse(sub, m)
	}
	return accepted
}

// recordDrop records the reason why m was dropped, if m is watched. The last argument is the intended receiver, or
// nil.
func (m *Msg) recordDrop(why drops.Reason, to *Conn) {
	if s := m.watchState(); s != nil {
		s.Drops = appendDistinct(s.Drops, why.String())
		s.recordResponseDrop(m, why, to)
	}
}

// recordExpectedStream records that the named stream should receive m, if m is watched. The entry server checks the servers'
// reports for that stream. If the watch first saw m on a leafnode connection, the stream may have received m earlier.
func (m *Msg) recordExpectedStream(name string) {
	if s := m.watchState(); s != nil && (m.From.IsClient() || !s.isEntryServer()) {
		s.WantStreams = appendDistinct(s.WantStreams, name)
	}
}

func appendDistinct(list []string, more ...string) []string {
	for _, s := range more {
		if !slices.Contains(list, s) {
			list = append(list, s)
		}
	}
	return list
}

// finishWatchTrace is called when this server has finished with a watched message. The entry server then waits for the
// other servers' reports and publishes the result; any other server sends its report. finishWatchTrace takes ownership
// of r.
func (p *Publisher) finishWatchTrace(r *trace.Recorder) {
	s, summary := r.State().(*watchedMsg), r.Summarize()
	if s.Receivers += summary.Receivers; s.handled {
		s.Receivers++
	}
	s.End, s.Elapsed, s.Drops = summary.End, summary.End.Sub(summary.Start), appendDistinct(s.Drops, summary.StreamDrops...)
	s.Streams, s.Redact = summary.Streams, p.broker.tracePolicy.Load().Redact
	if s.record.id != 0 {
		p.broker.sandbox.Report(s.record.id, MsgOutcome{
			Events: r.ReceiverEvents(), Drops: s.Drops, WantStreams: s.WantStreams, Accepted: s.handled || s.record.leftSandbox, MQTT: r.IngressMQTT(),
		})
	}
	if p.finishResponseTraces(s, r); s.isUnwatched() {
		r.Free()
		return
	}
	if f := s.request; f != nil {
		s.FollowsResponse, s.Responder, s.IsPull = !f.isIncomplete, f.responder, f.isPull
	}
	// If this server has exported a span for the message, the trace message names that span, so that the watch does not
	// export a duplicate. SetExport must not be called before delivery, because streams would then add a header to the
	// stored message. [D-26]
	r.SetExport(s.export)
	if !s.isEntryServer() {
		s.TraceMessage = p.encodeWatchTrace(r)
		s.sendReport(p)
		r.Free()
		return
	}
	s.result.Time = summary.Start
	s.awaitReports(p, &p.broker.watchReports, func(p *Publisher, reports []*tracereport.Report, missing int) {
		if missing > 0 && s.set.overflowed {
			// This server has discarded reports, which is no sign of a loss. The trace ends at their senders.
			s.Receivers += missing
			missing, s.partial, s.TraceEnds = 0, true, true
		}
		summarizeReports(&s.result, reports, missing)
		path := &watchedPath{result: s.result, recorder: r, reports: reports, partial: s.partial}
		if !s.isRequest {
			path.publish(p, s.watches, nil, nil)
			r.Free()
			return
		}
		isPrompt := func(w *Watch) bool { return w.responseTimeout == 0 }
		if i := slices.IndexFunc(s.watches, isPrompt); i >= 0 {
			path.publish(p, []*Watch{s.watches[i]}, nil, nil)
		}
		s.awaitResponse(p, path, slices.DeleteFunc(s.watches, isPrompt))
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

// encodeWatchTrace returns this server's trace message for a watched message. Its sequence number is 0: using
// Broker.NextEventSeq would leave gaps in the sequence numbers of the traces that publishers request.
func (p *Publisher) encodeWatchTrace(r *trace.Recorder) []byte {
	server, now := p.broker.describeServer(), time.Now()
	text := r.Append(make([]byte, 0, 2*smallTraceBytes), server, 0, now)
	if len(text) > maxWatchTraceBytes {
		if cut, ok := r.AppendCut(nil, server, 0, now, maxWatchTraceBytes); ok {
			return cut
		}
	}
	return text
}
