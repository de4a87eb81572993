package watchserver

// A watch for failures selects every message, and streams cannot follow them all. So it learns from the records of
// drops which stored messages have failed, also those that were published before it began. [D-23]

import (
	"encoding/json"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// SelectDrop implements core.Selector.
func (s *selector) SelectDrop(r drops.Reason, x drops.Record) {
	wasStored := x.OriginSeq != 0 || (x.Seq != 0 && r.IsLoss())
	if !wasStored || !x.IsDrop() || x.Subject == "" {
		return
	}
	for _, w := range s.list {
		// A stream does not know the publisher, and the results of a standing watch need a trace.
		cfg := &w.config
		takesLosses := w.original == nil && cfg.Failed && cfg.Slower == 0 && cfg.Client == "" && cfg.User == "" && cfg.Dest != watch.SampleSubject
		if takesLosses && w.matchesSubject([]byte(x.Subject)) {
			w.reportLoss(r, &x)
		}
	}
}

func (w *Watch) reportLoss(r drops.Reason, x *drops.Record) {
	e := w.engine
	loss := &watch.Loss{Stream: x.Stream, Consumer: x.Consumer, Messages: x.Messages}
	if x.OriginSeq == 0 {
		loss.Seq = x.Seq
	}
	result := &watch.Result{Time: time.Now(), Account: w.config.Account, Subject: x.Subject, Drops: []string{r.String()}, Failed: true, Loss: loss}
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
