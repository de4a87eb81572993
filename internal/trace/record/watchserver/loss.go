package watchserver

// A watch for failures selects every message, and streams cannot follow them all. So it learns from the records of
// drops which stored messages have failed, also those that were published before it began. [D-23]

import (
	"encoding/json"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/jetstream/api"
)

// SelectDrop implements core.Selector.
func (s *selector) SelectDrop(r drops.Reason, x drops.Record) {
	if !isLossBeyondTrace(r, &x) || x.Subject == "" {
		return
	}
	for _, w := range s.list {
		isMatch := w.matchesSubject([]byte(x.Subject))
		if x.FirstSeq != 0 { // the subject is a filter, and the watch must cover all that it matches
			isMatch = subject.IsSubset(x.Subject, w.config.Subject)
		}
		if isMatch && w.takesLosses() {
			w.reportLoss(r, &x)
		}
	}
}

// isLossBeyondTrace reports whether x is a loss that the trace of its message does not show.
func isLossBeyondTrace(r drops.Reason, x *drops.Record) bool {
	if r == drops.Duplicate {
		return x.IsOtherMessage()
	}
	if (x.RemovedBy == api.RemovedByMaxMsgsPerSubject || x.RemovedBy == api.RemovedByRollup) && !x.IsJob { // a known loss only in a work queue
		return false
	}
	wasTaken := x.OriginSeq != 0 || (x.Seq != 0 && r.IsLoss()) || r == drops.BatchAbandoned
	return wasTaken && !x.IsLateAck
}

// takesLosses reports whether streams tell the watch what they lose. A stream does not know the publisher, and the
// results of a standing watch need a trace.
func (w *Watch) takesLosses() bool {
	cfg := &w.config
	return w.original == nil && cfg.Failed && cfg.Slower == 0 && cfg.Client == "" && cfg.User == "" && cfg.Dest != watch.SampleSubject
}

// reportLoss publishes a result for x.
func (w *Watch) reportLoss(r drops.Reason, x *drops.Record) {
	e := w.engine
	loss := &watch.Loss{Stream: x.Stream, Consumer: x.Consumer, Messages: x.Messages}
	if x.OriginSeq == 0 && !x.IsOtherMessage() { // the sequence of a duplicate is the original's
		loss.Seq = x.Seq
	}
	var reasons []string
	if r != drops.Removed { // which is no drop
		reasons = []string{r.String()}
	}
	if r == drops.Removed || x.RemovedBy == api.RemovedByMaxMsgsPerSubject {
		loss.RemovedBy = string(x.RemovedBy)
	}
	result := &watch.Result{Time: time.Now(), Account: w.config.Account, Subject: x.Subject, Drops: reasons, Failed: true, Loss: loss}
	result.Traces = []json.RawMessage{}
	if !w.admitMsg(result.Time) || !w.admitResult(result, false) {
		return
	}
	id := drops.ShortID(x.ID)
	time.AfterFunc(0, func() { // the stream must not wait for the watch
		if !e.broker.TracePolicy().Redact.HidesID() {
			loss.ID = id
		}
		result.Server = e.broker.DescribeServer().Name
		p := e.broker.NewPublisher(core.KindSystem)
		e.publishResult(p, result, []*Watch{w})
		p.EndBatch()
	})
}
