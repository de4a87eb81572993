package server

import (
	"cmp"
	"encoding/json"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/watch"
)

// watchExporter is a SpanExporter that also exports the messages that standing watches sample.
type watchExporter interface {
	ExportWatched(account string, traces []json.RawMessage)
}

// standingWatch is everything that defines a watch from the option trace.sample.
type standingWatch struct {
	spec    watch.Spec
	exports bool
}

// applyStandingWatches starts and stops standing watches to match the options. Those that have not changed keep
// running, so a reload misses no message. exporting says whether the export of spans is on. [D-26]
func (s *Server) applyStandingWatches(opts *Options, exporting bool) {
	var export func(*watch.Result)
	if e, ok := s.exporter.(watchExporter); ok && exporting {
		export = func(r *watch.Result) { e.ExportWatched(r.Account, r.Traces) }
	}
	s.standingMu.Lock()
	defer s.standingMu.Unlock()
	next := make(map[standingWatch]*core.Watch)
	for _, sample := range opts.MsgTrace.Sample {
		key := standingWatch{watch.Spec(sample), export != nil}
		key.spec.Rate = cmp.Or(key.spec.Rate, watch.DefaultRate)
		if next[key] = cmp.Or(next[key], s.standingWatches[key]); next[key] == nil {
			next[key] = s.broker.StartWatch(core.WatchConfig{Spec: key.spec, Dest: watch.SampleSubject, Export: export})
		}
	}
	for key, w := range s.standingWatches {
		if next[key] == nil {
			w.Stop()
		}
	}
	s.standingWatches = next
}
