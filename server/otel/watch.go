package otel

import (
	"encoding/json"
	"time"

	"github.com/midge-nats/midge/internal/trace/otel/spans"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
)

// ExportWatched queues the spans of a message that a trace.sample rule has selected. traces holds one trace message per
// server on the path, starting with this server, and must not be modified afterwards. The rule has its own rate limit,
// so the exporter's rate limit does not apply. ExportWatched does not block. [D-26]
func (x *Exporter) ExportWatched(account string, traces []json.RawMessage) {
	x.ExportFollowed(account, traces, "")
}

// ExportFollowed is like ExportWatched, for a message whose lifecycle events have the given id; see
// ExportFollowedEvent.
func (x *Exporter) ExportFollowed(account string, traces []json.RawMessage, followID string) {
	s := x.state.Load()
	if s == nil || !s.exportsAccount(account) {
		return
	}
	if !x.inbox.add(inboxItem{watched: &watch.Result{Account: account, Traces: traces, FollowID: followID}}) {
		x.countDrop(queueFull)
	}
}

// ExportFollowedEvent queues an event of a message that is passed to ExportFollowed, before or afterwards. The spans
// are built when following ends. It keeps a reference to l, and does not block. [O-48]
func (x *Exporter) ExportFollowedEvent(l *trace.Life) {
	s := x.state.Load()
	if s == nil || !s.exportsAccount(l.Account) {
		return
	}
	if !x.inbox.add(inboxItem{lifecycleEvent: l}) {
		x.countDrop(queueFull)
	}
}

// exportFollowedMessage builds the spans of what has happened to a watched message in streams.
func (x *Exporter) exportFollowedMessage(stores []spans.StoreSpan, events []trace.Life) {
	s := x.state.Load()
	if s == nil {
		return
	}
	for _, made := range s.watchMaker.FollowedMessageSpans(stores, events) {
		if !s.sender.AddForAccount(events[0].Account, made, nil) {
			x.countDrop(queueFull)
			return
		}
	}
}

// exportWatchResult builds the spans of a watched message and queues them in the sender.
func (x *Exporter) exportWatchResult(s *activeConfig, r *watch.Result) {
	root, _ := r.Tree()
	made, stores := s.watchMaker.SampledMessageSpans(root)
	for _, spans := range made {
		if !s.sender.AddForAccount(r.Account, spans, nil) {
			x.countDrop(queueFull)
			return
		}
	}
	if len(made) > 0 {
		x.messageCounts[exported].Add(1)
	}
	x.followed.Add(r.FollowID, stores, len(stores), time.Now())
}
