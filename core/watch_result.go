package core

// This file turns the servers' reports about a watched message into its result. [D-23]

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/tracereport"
	"github.com/midge-nats/midge/internal/pubsub/watch"
	"github.com/midge-nats/midge/trace"
)

// watchedPath is the whole way of a watched message, without that of its response.
type watchedPath struct {
	result   watch.Result
	recorder *trace.Recorder       // the entry server's trace
	reports  []*tracereport.Report // the entry server's first
	partial  bool                  // a limit has kept the watch from following the message
}

// publish publishes the result for those of the watches that want it. It overwrites watches. response is nil unless the
// message is a request, and wayBack has the reports about that response.
func (path *watchedPath) publish(p *Publisher, watches []*Watch, response *watch.Response, wayBack []*tracereport.Report) {
	result := path.result
	result.Response, result.Failed = response, result.Failed || response.HasFailed()
	extendDuration(&result, wayBack)
	watches = slices.DeleteFunc(watches, func(w *Watch) bool { return !w.shouldPublish(&result, path.partial) })
	if len(watches) == 0 {
		return
	}
	own := *path.reports[0]
	result.Server, own.TraceMessage = p.broker.describeServer().Name, p.encodeWatchTrace(path.recorder)
	addRedactedTraces(&result, slices.Concat([]*tracereport.Report{&own}, path.reports[1:], wayBack))
	p.publishWatchResult(new(result), watches)
}

// addRedactedTraces adds the servers' trace messages to result. A header that any of these servers redacts is redacted in
// all trace messages. [D-12]
func addRedactedTraces(result *watch.Result, reports []*tracereport.Report) {
	var names []string
	for _, r := range reports {
		names = appendDistinct(names, r.Redact...)
	}
	for _, r := range reports {
		result.AddTrace(trace.RedactMessage(r.TraceMessage, names))
	}
}

// extendDuration makes the result's duration cover the last event in the reports.
func extendDuration(result *watch.Result, reports []*tracereport.Report) {
	waited := time.Since(result.Time)
	for _, r := range reports {
		// r.End was read from another server's clock, which may differ from ours. The true duration is at least r.Elapsed
		// and at most waited, each of which was measured on a single clock.
		result.Duration = max(result.Duration, r.Elapsed, min(r.End.Sub(result.Time), waited))
	}
}

// summarizeReports combines the servers' reports about a message into result. missing is the number of servers that did
// not report. [D-23]
func summarizeReports(result *watch.Result, reports []*tracereport.Report, missing int) {
	extendDuration(result, reports)
	for _, r := range reports {
		result.Receivers += r.Receivers
		result.Drops = appendDistinct(result.Drops, r.Drops...)
	}
	if result.Missing = missing; missing == 0 && failedToReachStream(reports) {
		result.Drops = appendDistinct(result.Drops, drops.StreamNoLeader.String())
	}
	result.Failed = result.Receivers == 0 || missing > 0 || slices.ContainsFunc(result.Drops, drops.IsLoss)
}

// failedToReachStream reports whether the complete reports about a message prove that it did not reach a stream that captures
// its subject.
func failedToReachStream(reports []*tracereport.Report) bool {
	for _, r := range reports {
		for _, name := range r.WantStreams {
			mayHaveReached := func(other *tracereport.Report) bool { return other.TraceEnds || slices.Contains(other.Streams, name) }
			if !slices.ContainsFunc(reports, mayHaveReached) {
				return true
			}
		}
	}
	return false
}

// publishWatchResult passes a result to the given watches, once for each destination.
func (p *Publisher) publishWatchResult(result *watch.Result, watches []*Watch) {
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
