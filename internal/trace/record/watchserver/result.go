package watchserver

// This file turns the servers' reports about a watched message into its result. [D-23]

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
)

// watchedPath is the whole way of a watched message, without that of its response.
type watchedPath struct {
	engine   *Engine
	result   watch.Result
	recorder *trace.Recorder  // the entry server's trace
	reports  []*report.Report // the entry server's first
	partial  bool             // a limit has kept the watch from following the message
	refs     atomic.Int32     // see hold
}

// hold keeps the recorder valid until release is called. The results of one request may be published on several
// goroutines at once.
func (path *watchedPath) hold() { path.refs.Add(1) }

// release undoes hold. The last call frees the recorder.
func (path *watchedPath) release() {
	if path.refs.Add(-1) == 0 {
		path.recorder.Free()
	}
}

// publish publishes the result for those of the watches that want it. It overwrites watches. response is nil unless the
// message is a request, and wayBack has the reports about that response.
func (path *watchedPath) publish(p *core.Publisher, watches []*Watch, response *watch.Response, wayBack []*report.Report) {
	result := path.result
	result.Response, result.Failed = response, result.Failed || response.HasFailed()
	extendDuration(&result, wayBack)
	watches = slices.DeleteFunc(watches, func(w *Watch) bool { return !w.admitResult(&result, path.partial) })
	if len(watches) == 0 {
		return
	}
	own := *path.reports[0]
	result.Server, own.TraceMessage = path.engine.broker.DescribeServer().Name, path.engine.reports.EncodeTrace(path.recorder)
	addRedactedTraces(&result, slices.Concat([]*report.Report{&own}, path.reports[1:], wayBack))
	path.engine.publishResult(p, new(result), watches)
}

// addRedactedTraces adds the servers' trace messages to result. A header that any of these servers redacts is redacted
// in all trace messages. [D-12]
func addRedactedTraces(result *watch.Result, reports []*report.Report) {
	var rules []disclosure.Redaction
	for _, r := range reports {
		if !slices.ContainsFunc(rules, func(known disclosure.Redaction) bool { return slices.Equal(known, r.Redact) }) {
			rules = append(rules, r.Redact)
		}
	}
	isHidden := func(name string) bool {
		return slices.ContainsFunc(rules, func(r disclosure.Redaction) bool { return r.HidesInWatch(name) })
	}
	for _, r := range reports {
		result.AddTrace(drops.RedactErrors(trace.RedactMessageFunc(r.TraceMessage, isHidden), isHidden))
	}
}

// extendDuration makes the result's duration cover the last event in the reports.
func extendDuration(result *watch.Result, reports []*report.Report) {
	waited := time.Since(result.Time)
	for _, r := range reports {
		// r.End was read from another server's clock, which may differ from ours. The true duration is at least
		// r.Elapsed and at most waited, each of which was measured on a single clock.
		result.Duration = max(result.Duration, r.Elapsed, min(r.End.Sub(result.Time), waited))
	}
}

// summarizeReports combines the servers' reports about a message into result. missing is the number of servers that did
// not report. [D-23]
func summarizeReports(result *watch.Result, reports []*report.Report, missing int) {
	extendDuration(result, reports)
	for _, r := range reports {
		result.Receivers += r.Receivers
		result.Drops = distinct.Append(result.Drops, r.Drops...)
	}
	result.Missing = missing
	if missing == 0 && failedToReachStream(reports) {
		result.Drops = distinct.Append(result.Drops, drops.StreamNoLeader.String())
	}
	result.Failed = (result.Receivers == 0 && !result.MayBeRetry()) || missing > 0 || slices.ContainsFunc(result.Drops, drops.IsLoss)
}

// failedToReachStream reports whether the complete reports about a message prove that it did not reach a stream that
// captures its subject.
func failedToReachStream(reports []*report.Report) bool {
	for _, r := range reports {
		for _, name := range r.WantStreams {
			mayHaveReached := func(other *report.Report) bool { return other.TraceEnds || slices.Contains(other.Streams, name) }
			if !slices.ContainsFunc(reports, mayHaveReached) {
				return true
			}
		}
	}
	return false
}

// publishResult passes a result to the given watches, once for each destination.
func (e *Engine) publishResult(p *core.Publisher, result *watch.Result, watches []*Watch) {
	acc, exported := e.broker.SystemAccount(), false
	for i, w := range watches {
		if w.config.Export != nil && !exported {
			w.config.Export(result)
			exported = true
		}
		if acc == nil || !acc.HasInterest(w.dest) || slices.ContainsFunc(watches[:i], func(o *Watch) bool { return o.config.Dest == w.config.Dest }) {
			continue
		}
		body, err := result.Encode(p.MaxTraceBytes(acc, w.dest))
		if err != nil {
			e.broker.Log().Errorf("Encode the result of a watch: %v", err)
			return
		}
		p.PublishInternal(acc, w.dest, nil, nil, body)
	}
}
