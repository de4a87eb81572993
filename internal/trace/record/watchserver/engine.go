// Package watchserver runs the watches of a server. Package watch defines what they select, and their results. [D-20]
//
// A watch selects a message where it enters the server (selector.go), also under another name (alias.go). Each server
// on its way reports to that entry server (watched.go), which publishes the result (result.go). The result of a request
// waits for the response (request.go). Streams follow the message after they have stored it (follow.go).
package watchserver

import (
	"slices"
	"sync"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/internal/trace/record/response"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// Engine holds the watches of one server. It implements [core.Watcher].
type Engine struct {
	// Immutable after construction.
	broker    *core.Broker
	reports   *report.Exchange
	responses *response.Tracer
	// hidden publishes the full trace for the operator when an account's trace destination gets only a trace with the
	// internal hops hidden. [D-11]
	hidden *Watch

	requests openRequests

	mu      sync.Mutex // guards the fields below; taken before the locks of accounts
	watches []*Watch
	// selectors has every account, also one that the broker is still creating.
	selectors map[*core.Account]*selector
}

// New returns the engine for the broker of x, and attaches it. Call it before the first connection is created.
func New(x *report.Exchange, responses *response.Tracer) *Engine {
	e := &Engine{broker: x.Broker, reports: x, responses: responses, selectors: make(map[*core.Account]*selector)}
	e.hidden = newWatch(e, Config{Spec: watch.Spec{Rate: watch.DefaultRate}, Dest: watch.SampleSubject})
	e.requests.open = make(map[uint64]*openRequest)
	for acc := range e.broker.Accounts() {
		e.selectors[acc] = nil
	}
	x.SetResponseHandler(e.requests.addReport)
	e.broker.OnCloseAll(e.requests.forgetAll) // a running timer would keep the server in memory
	e.broker.SetWatcher(e)
	return e
}

// SubscribeToReports calls [report.Exchange.Subscribe].
func (e *Engine) SubscribeToReports(acc *core.Account) (*core.Subscription, error) {
	return e.reports.Subscribe(acc)
}

// WatchHiddenTrace implements core.Watcher.
func (e *Engine) WatchHiddenTrace(c *core.Conn, m *core.Msg) { e.hidden.record(c, m) }

// UpdateAccount implements core.Watcher.
func (e *Engine) UpdateAccount(a *core.Account) {
	e.mu.Lock()
	defer e.mu.Unlock()
	before := e.selectors[a]
	e.selectors[a] = before
	if slices.ContainsFunc(e.watches, func(w *Watch) bool { return w.config.Account == a.Name() }) {
		e.updateAllLocked()
		return
	}
	if len(e.watches) == 0 {
		return
	}
	e.updateSelectorLocked(a, exporterSubjects{})
	// The aliases of the accounts that import a's services are derived from those of a.
	if !before.equal(e.selectors[a]) && slices.ContainsFunc(a.Exports(), func(x *core.Export) bool { return x.IsService }) {
		e.updateAllLocked()
	}
}

func (e *Engine) updateAllLocked() {
	for _, w := range e.watches {
		w.streamSources = w.findStreamSources()
	}
	known := exporterSubjects{}
	for acc := range e.selectors {
		e.updateSelectorLocked(acc, known)
	}
}

// updateSelectorLocked gives acc the watches and aliases that select its messages.
func (e *Engine) updateSelectorLocked(acc *core.Account, known exporterSubjects) {
	var list []*Watch
	for _, w := range e.watches {
		list = w.appendWithAliases(list, acc, known)
	}
	if len(list) == 0 {
		e.selectors[acc] = nil
		acc.SetSelector(nil)
		return
	}
	patterns := make([]string, len(list))
	for i, w := range list {
		patterns[i] = w.config.Subject
	}
	e.selectors[acc] = &selector{list}
	acc.SetSelector(e.selectors[acc], patterns...)
}
