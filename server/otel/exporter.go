package otel

import (
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/otel/otlp"
	"github.com/midge-nats/midge/internal/otel/spans"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/trace"
)

// Enable makes a server export spans, and returns the exporter. Call it before Start.
func Enable(s *server.Server) *Exporter {
	e := newExporter(s, os.Getenv)
	s.ExportSpans(e)
	return e
}

// Exporter sends a server's spans. It implements [server.SpanExporter].
type Exporter struct {
	// Immutable after construction.
	log      server.Logger
	getenv   func(string) string
	group    group.Group
	inbox    *inbox
	notice   chan struct{} // signals that a message was refused
	stopping chan struct{}

	state    atomic.Pointer[state] // nil while nothing is exported
	rates    sync.Map              // *rates by account name
	messages [results]atomic.Int64

	open deliveries // owned by the goroutine that makes spans

	// Guarded by mu.
	mu     sync.Mutex
	sender *otlp.Sender // nil until something is exported
	closed bool
}

// state is the configuration in force.
type state struct {
	settings *otlp.Settings
	system   string // name of the system account
	sender   *otlp.Sender
	maker    *spans.Maker // owned by the goroutine that makes spans
}

// result is the outcome for a message that could have been exported. [O-34]
type result int

const (
	exported result = iota
	overLimit
	queueFull
	results
)

func newExporter(log server.Logger, getenv func(string) string) *Exporter {
	return &Exporter{
		log: log, getenv: getenv, inbox: newInbox(), notice: make(chan struct{}, 1), stopping: make(chan struct{}),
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

// apply installs settings, nil for no export, and reports whether spans are exported.
func (x *Exporter) apply(settings *otlp.Settings, system string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if settings == nil || x.closed {
		x.state.Store(nil) // the sender stays, to send what is queued
		return false
	}
	sending := *settings
	sending.Interval /= 2 // the other half is for gathering
	if x.sender == nil {
		x.sender = otlp.NewSender(&sending, otlp.Options{Agent: server.Build(), Log: x.log})
		x.group.Go("make spans", x.run)
	} else {
		x.sender.Configure(&sending)
	}
	before := x.state.Load()
	host, err := os.Hostname()
	if err != nil {
		host = "" // the attribute is left out
	}
	x.state.Store(&state{settings: settings, system: system, sender: x.sender, maker: &spans.Maker{
		Version: server.Build(), Service: settings.Service, Attributes: settings.Attributes, Host: host,
		RedactSubjects: settings.RedactSubjects, RedactNames: settings.RedactNames,
	}})
	if before == nil || before.settings.Address() != settings.Address() {
		x.log.Noticef("Spans of traced messages go to %s", settings.Address())
	}
	return true
}

// Adhoc implements [server.SpanExporter].
func (x *Exporter) Adhoc() bool {
	s := x.state.Load()
	return s != nil && s.settings.Adhoc
}

// Admit implements [server.SpanExporter]. [O-6]
func (x *Exporter) Admit(account string, announced bool) bool {
	s := x.state.Load()
	if s == nil || !s.includes(account) {
		return false
	}
	if own, all, hasRoom := x.inbox.waiting(account); !hasRoom || !s.sender.HasRoom(account, own, all) {
		x.refuse(queueFull)
		return false
	}
	if !x.withinLimit(s, account, announced) {
		x.refuse(overLimit)
		return false
	}
	return true
}

// includes reports whether messages of an account are exported at all.
func (s *state) includes(account string) bool {
	if len(s.settings.Accounts) == 0 {
		return account != s.system
	}
	return slices.Contains(s.settings.Accounts, account)
}

// refuse counts a message that is not exported, and triggers the log line for it.
func (x *Exporter) refuse(why result) {
	x.messages[why].Add(1)
	select {
	case x.notice <- struct{}{}:
	default:
	}
}

// Export implements [server.SpanExporter]. The spans are made on another goroutine: this
// one has messages to deliver. [O-32]
func (x *Exporter) Export(r *trace.Recorder, server *trace.Server) {
	if !x.inbox.add(work{server: server, recorder: r}) {
		x.refuse(queueFull)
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

// run makes spans until the exporter is closed and the inbox is empty.
func (x *Exporter) run() {
	var t trouble
	var list []work
	for {
		select {
		case <-x.inbox.signal:
			x.gather()
			list = x.work(list)
		case <-x.notice:
			t.begin(x)
		case <-t.check:
			t.endIfQuiet(x)
		case <-x.stopping:
			x.work(list)
			return
		}
	}
}

// gather waits half the interval for more messages.
func (x *Exporter) gather() {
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

// work makes spans of everything in the inbox. It returns the slice for reuse.
func (x *Exporter) work(list []work) []work {
	list = x.inbox.takeAll(list)
	defer clear(list) // or it keeps large headers until the next message comes
	s := x.state.Load()
	if s == nil {
		return list // switched off meanwhile
	}
	for i := range list {
		if w := &list[i]; w.life != nil {
			x.live(s, w.server, w.life)
		} else {
			x.send(s, w)
		}
	}
	return list
}

// send makes the spans of a message and queues them.
func (x *Exporter) send(s *state, w *work) {
	m := w.recorder.Message(w.server)
	made, err := s.maker.Spans(m, s.ids(w.recorder.Export(), m))
	if err != nil {
		x.log.Errorf("Spans: %v", err)
		return
	}
	if !s.sender.AddFor(w.account(), made, nil) {
		x.refuse(queueFull)
		return
	}
	x.messages[exported].Add(1)
}

// ids returns the span ids that were announced. If an external exporter makes the spans of the servers
// upstream, the parent is the id that it derives for the last of them. [O-17]
func (s *state) ids(e *trace.Export, m *trace.Message) spans.IDs {
	ids := spans.IDs{Span: e.Span, Parent: e.Parent, Stream: func(event int) trace.SpanID {
		n := 0
		for i := range m.Events[:event] {
			if m.Events[i].Type == trace.JetStreamType {
				n++
			}
		}
		if n >= len(e.Streams) { // never: each stream got a span with its event
			return trace.NewSpanID()
		}
		return e.Streams[n]
	}}
	if s.settings.Collector {
		if p, ok := spans.FindPlace(m); ok {
			ids.Parent = p.Parent()
		}
	}
	return ids
}

var _ server.SpanExporter = (*Exporter)(nil)
