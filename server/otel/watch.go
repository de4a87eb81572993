package otel

import (
	"encoding/json"

	"github.com/midge-nats/midge/internal/trace/watch"
)

// ExportWatched queues the spans of a message that a trace.sample rule has selected. traces holds one trace message per
// server on the path, starting with this server, and must not be modified afterwards. The rule has its own rate limit, so
// the exporter's rate limit does not apply. ExportWatched does not block. [D-26]
func (x *Exporter) ExportWatched(account string, traces []json.RawMessage) {
	s := x.state.Load()
	if s == nil || !s.exportsAccount(account) {
		return
	}
	if !x.inbox.add(inboxItem{watched: &watch.Result{Account: account, Traces: traces}}) {
		x.countDrop(queueFull)
	}
}

// exportWatchResult builds the spans of a watched message and queues them in the sender.
func (x *Exporter) exportWatchResult(s *activeConfig, r *watch.Result) {
	root, _ := r.Tree()
	made := s.watchMaker.SampledMessageSpans(root)
	for _, spans := range made {
		if !s.sender.AddForAccount(r.Account, spans, nil) {
			x.countDrop(queueFull)
			return
		}
	}
	if len(made) > 0 {
		x.messageCounts[exported].Add(1)
	}
}
