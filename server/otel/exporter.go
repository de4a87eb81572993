package otel

import (
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/trace/otel/otlp"
	"github.com/midge-nats/midge/internal/trace/otel/spans"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/trace"
)

// Enable makes a server export spans, and returns the exporter. Call it before Start.
func Enable(s *server.Server) *Exporter {
	e := newExporter(s, os.Getenv)
	s.ExportSpans(e)
	return e
}

// Exporter builds spans from a server's message traces and sends them to an OpenTelemetry collector. It implements
// [server.SpanExporter].
type Exporter struct {
	// Immutable after construction.
	log        server.Logger
	getenv     func(string) string
	group      group.Group
	inbox      *inbox
	dropSignal chan struct{} // signals that a message was dropped from the export
	stopping   chan struct{}

	state         atomic.Pointer[activeConfig] // nil while exporting is disabled
	limiters      sync.Map                     // account name -> *accountLimiters
	messageCounts [numResults]atomic.Int64     // number of messages with each result

	unacked  recent.Map[deliveryKey, deliveryInfo] // unacknowledged deliveries; owned by the run goroutine
	followed watch.Followed[[]spans.StoreSpan]     // the watched messages that streams follow; owned by the run goroutine

	// Guarded by mu.
	mu     sync.Mutex
	sender *otlp.Sender // nil until exporting is first enabled
	closed bool
}

// activeConfig is the exporter's current configuration.
type activeConfig struct {
	settings      *otlp.Settings
	systemAccount string // name of the system account
	sender        *otlp.Sender
	maker         *spans.Maker // builds the spans; owned by the run goroutine
	watchMaker    *spans.Maker // like maker, but without a host name, because it also builds other servers' spans
}

// exportResult classifies a message that is eligible for export: it was exported, or dropped for one of two reasons.
// [O-34]
type exportResult int

const (
	exported      exportResult = iota // the message's spans were queued for sending
	overRateLimit                     // dropped because of the account's rate limit
	queueFull                         // dropped because a queue was full
	numResults
)

func newExporter(log server.Logger, getenv func(string) string) *Exporter {
	return &Exporter{
		log: log, getenv: getenv, inbox: newInbox(), dropSignal: make(chan struct{}, 1), stopping: make(chan struct{}),
	}
}

// Prepare implements [server.SpanExporter].
func (x *Exporter) Prepare(opts *server.Options) (apply func() (on bool), err error) {
	settings, warnings, err := otlp.Resolve(opts.OTLP, x.getenv)
	if err != nil {
		return nil, err
	}
	system := opts.SystemAccount
	return func() bool {
		for _, w := range warnings {
			x.log.Warnf("%s", w)
		}
		return x.apply(settings, system)
	}, nil
}

// apply installs new settings, and reports whether exporting is enabled. Nil settings disable exporting.
func (x *Exporter) apply(settings *otlp.Settings, system string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if settings == nil || x.closed {
		// Keep the sender running, so that it sends the spans that are already queued.
		x.state.Store(nil)
		return false
	}
	sending := *settings
	// The sender gets half of the interval, because awaitBatch spends the other half batching messages.
	sending.Interval /= 2
	if x.sender == nil {
		x.sender = otlp.NewSender(&sending, otlp.Options{Version: server.Build(), Log: x.log})
		x.group.Go("make spans", x.run)
	} else {
		x.sender.Configure(&sending)
	}
	before := x.state.Load()
	host, err := os.Hostname()
	if err != nil {
		host = "" // omits the host attribute
	}
	maker := spans.Maker{
		Version: server.Build(), Service: settings.Service, Attributes: settings.Attributes, Host: host,
		RedactSubjects: settings.RedactSubjects, RedactNames: settings.RedactNames,
	}
	watchMaker := maker
	watchMaker.Host = ""
	x.state.Store(&activeConfig{settings: settings, systemAccount: system, sender: x.sender, maker: &maker, watchMaker: &watchMaker})
	if before == nil || before.settings.Address() != settings.Address() {
		x.log.Noticef("Spans of traced messages go to %s", settings.Address())
	}
	return true
}

// Adhoc implements [server.SpanExporter]. It reports whether traced messages without a trace context are exported too.
func (x *Exporter) Adhoc() bool {
	s := x.state.Load()
	return s != nil && s.settings.Adhoc
}

// Admit implements [server.SpanExporter]. It reports whether a message in the account may be exported. The announced
// argument is true if another server has already admitted the message. [O-6]
func (x *Exporter) Admit(account string, announced bool) bool {
	s := x.state.Load()
	if s == nil || !s.exportsAccount(account) {
		return false
	}
	if !x.inbox.hasSpace(account, s.sender.HasSpace) {
		x.countDrop(queueFull)
		return false
	}
	if !x.withinLimit(s, account, announced) {
		x.countDrop(overRateLimit)
		return false
	}
	return true
}

// exportsAccount reports whether messages of an account are exported at all.
func (s *activeConfig) exportsAccount(account string) bool {
	if len(s.settings.Accounts) == 0 {
		return account != s.systemAccount
	}
	return slices.Contains(s.settings.Accounts, account)
}

// countDrop counts a message that is dropped from the export, and wakes the run goroutine to log a warning.
func (x *Exporter) countDrop(why exportResult) {
	x.messageCounts[why].Add(1)
	select {
	case x.dropSignal <- struct{}{}:
	default:
	}
}

// Export implements [server.SpanExporter]. It only queues the trace. The spans are built on another goroutine, so
// that the caller can go on delivering messages. [O-32]
func (x *Exporter) Export(r *trace.Recorder, server *trace.Server) {
	if !x.inbox.add(inboxItem{server: server, recorder: r}) {
		x.countDrop(queueFull)
	}
}

// Close implements [server.SpanExporter]. [O-33]
func (x *Exporter) Close(within time.Duration) {
	x.mu.Lock()
	sender, closed := x.sender, x.closed
	x.closed = true
	x.mu.Unlock()
	if closed || sender == nil {
		return
	}
	close(x.stopping)
	x.group.Wait()
	sender.Close(within)
}

// run is the goroutine that builds spans from the inbox. It returns when the exporter is closed, after draining the
// inbox.
func (x *Exporter) run() {
	var t dropPeriod
	var list []inboxItem
	var nextExpiry <-chan time.Time
	x.followed.Finish = x.exportFollowedMessage
	for {
		if nextExpiry == nil && x.followed.IsWaiting() {
			nextExpiry = time.After(time.Second)
		}
		select {
		case <-nextExpiry:
			nextExpiry = nil
			list = x.drainInbox(list)
			x.followed.Expire(time.Now())
		case <-x.inbox.signal:
			x.awaitBatch()
			list = x.drainInbox(list)
		case <-x.dropSignal:
			t.begin(x)
		case <-t.nextCheck:
			t.endIfQuiet(x)
		case <-x.stopping:
			x.drainInbox(list)
			x.followed.FinishAll()
			return
		}
	}
}

// awaitBatch waits for more messages to accumulate in the inbox, for at most half of the export interval.
func (x *Exporter) awaitBatch() {
	s := x.state.Load()
	if s == nil {
		return
	}
	timer := time.NewTimer(s.settings.Interval / 2)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-x.inbox.signal:
	case <-x.stopping:
	}
}

// drainInbox builds spans for everything in the inbox. It returns the slice that held the items, so that the caller can
// pass it to the next call for reuse.
func (x *Exporter) drainInbox(list []inboxItem) []inboxItem {
	list = x.inbox.takeAll(list)
	// Clear the items, or the reused slice would keep large message headers alive until the next message arrives.
	defer clear(list)
	s := x.state.Load()
	for i := range list {
		w := &list[i]
		account := w.account()
		switch {
		case s == nil: // exporting was disabled after the items were queued
		case w.watched != nil:
			x.exportWatchResult(s, w.watched)
		case w.lifecycleEvent != nil && w.lifecycleEvent.Feed != "":
			x.followed.AddEvent(*w.lifecycleEvent, time.Now())
		case w.lifecycleEvent != nil:
			x.exportLifecycleEvent(s, w.server, w.lifecycleEvent)
		default:
			x.exportMessage(s, w)
		}
		x.inbox.decrementPending(account)
	}
	return list
}

// exportMessage builds the spans for one traced message and queues them in the sender.
func (x *Exporter) exportMessage(s *activeConfig, w *inboxItem) {
	m := w.recorder.Message(w.server)
	made, err := s.maker.Spans(m, s.spanIDs(w.recorder.Export(), m))
	if err != nil {
		x.log.Errorf("Spans: %v", err)
		return
	}
	if !s.sender.AddForAccount(w.account(), made, nil) {
		x.countDrop(queueFull)
		return
	}
	x.messageCounts[exported].Add(1)
}

// spanIDs returns the span ids for a message. Normally these are the ids that this server chose while handling the
// message. If the collector option is set, "midge trace export" builds the spans of the upstream servers and derives
// their ids from the trace messages. In that case spanIDs derives the parent id in the same way, so that it matches the
// span of the nearest upstream server. [O-17]
func (s *activeConfig) spanIDs(e *trace.Export, m *trace.Message) spans.IDs {
	ids := spans.IDs{Span: e.Span, Parent: e.Parent, Stream: func(event int) trace.SpanID {
		n := 0
		for i := range m.Events[:event] {
			if m.Events[i].Type == trace.JetStreamType {
				n++
			}
		}
		// n should always be in range, because a span id is recorded with each JetStream event.
		if n >= len(e.Streams) {
			return trace.NewSpanID()
		}
		return e.Streams[n]
	}}
	if s.settings.Collector {
		if p, ok := spans.FindTracePosition(m); ok {
			ids.Parent = p.ParentSpanID()
		}
	}
	return ids
}

var _ server.SpanExporter = (*Exporter)(nil)
