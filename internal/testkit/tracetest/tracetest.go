// Package tracetest runs the entry server of watches and of an opaque tracing domain, for the tests of the packages
// below internal/trace.
package tracetest

import (
	"bytes"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/coretest"
	"github.com/midge-nats/midge/internal/trace/record/domain"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/internal/trace/record/response"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/internal/trace/record/watchserver"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// TracedToOut is a header block that requests a trace, with the destination "out".
const TracedToOut = "NATS/1.0\r\nNats-Trace-Dest: out\r\n\r\n"

// Entry is a server of the opaque domain "hub", with a client in the account A and a route that subscribes to "far".
type Entry struct {
	*coretest.Bench
	Reports   *report.Exchange
	Responses *response.Tracer
	Watches   *watchserver.Engine

	Client, Route *coretest.Conn
	Published     chan []byte // the trace messages and results of watches on "out"
}

// NewEntry returns an entry server without watches.
func NewEntry(t testing.TB) *Entry {
	b := &Entry{Bench: coretest.New(t), Published: make(chan []byte, 100)}
	b.Reports = report.NewExchange(b.Broker)
	domain.Attach(b.Reports)
	b.Responses = response.NewTracer(b.Reports)
	b.Watches = watchserver.New(b.Reports, b.Responses)
	b.Broker.SetTraceServerInfo(&trace.Server{Name: "ENTRY", ID: "NID"})
	b.Broker.SetTracePolicy(core.TracePolicy{Domain: "hub", View: trace.ViewOpaque})
	system := b.Broker.Account("SYS")
	system.MarkSystem()
	_, err := b.Reports.Subscribe(system)
	b.Must(err)
	for _, acc := range []*core.Account{system, b.Broker.Account("A")} {
		b.Handle(acc, "out", func(m *core.Msg) { b.Published <- bytes.Clone(m.Payload()) })
	}
	b.Client, b.Route = b.Join(core.KindClient, "A"), b.Join(core.KindRoute, "A")
	b.Route.ConfigureAsLink(protocol.AppendRouteMsg, true, true)
	b.Must(b.Route.AddInterest(b.Client.Account(), []byte("far"), nil, nil, []byte("A far"), 1))
	b.Route.SetTracePeer(core.TracePeer{Domain: "hub", Watches: true})
	b.Route.SetPeerIsMidge(true)
	return b
}

// TakeMarks returns the marks of the message that the route was sent.
func (b *Entry) TakeMarks() mark.Set { return mark.Decode(string(b.Route.TakeEnvelope())) }

// Report sends r as the server would that has received the mark k.
func (b *Entry) Report(k *mark.Trace, r report.Report) {
	r.ID = k.ID
	p := b.Broker.NewPublisher(core.KindSystem)
	b.Reports.Send(p, &report.Reporter{Report: r, Inbox: k.Inbox})
	p.EndBatch()
}

// TakePublished decodes the next message of Published into v.
func (b *Entry) TakePublished(v any) {
	b.T.Helper()
	b.Must(json.Unmarshal(<-b.Published, v))
}

// WatchRequests starts a watch for the subjects of one token, with the given timeout for responses.
func (b *Entry) WatchRequests(account string, timeout time.Duration) *watchserver.Watch {
	spec := watch.Spec{Account: account, Subject: "*", Rate: watch.MaxRate, ResponseTimeout: timeout}
	return b.Watches.Start(watchserver.Config{Spec: spec, Dest: "out"})
}

// ExpectNothingAwaited fails the test if the server still remembers a request. Call it in a synctest bubble.
func (b *Entry) ExpectNothingAwaited() {
	b.T.Helper()
	synctest.Wait()
	if n, replies := b.Responses.Bytes(), b.Client.Account().AwaitedReplies(); n != 0 || replies != nil {
		b.T.Errorf("%d bytes are in use; reply subjects are awaited: %v", n, replies != nil)
	}
}
