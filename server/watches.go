package server

import (
	"cmp"
	"encoding/json"

	"github.com/midge-nats/midge/internal/trace/watch"
	"github.com/midge-nats/midge/internal/trace/watch/engine"
)

// watchExporter is a SpanExporter that can also export the messages selected by the trace.sample option.
type watchExporter interface {
	ExportWatched(account string, traces []json.RawMessage)
}

// standingWatch holds the settings of one entry of the trace.sample option, which continuously traces a sample of the
// matching messages.
type standingWatch struct {
	spec    watch.Spec
	exports bool
}

// hasSuccessor reports whether one of next still wants the results of w's open requests. One with a shorter response timeout does
// not, because that is how an operator frees their memory.
func (w standingWatch) hasSuccessor(next map[standingWatch]*engine.Watch) bool {
	for n := range next {
		waitsAsLong := cmp.Or(n.spec.ResponseTimeout, watch.DefaultResponseTimeout) >= cmp.Or(w.spec.ResponseTimeout, watch.DefaultResponseTimeout)
		if n.spec.Account == w.spec.Account && n.spec.Subject == w.spec.Subject && n.exports == w.exports && waitsAsLong {
			return true
		}
	}
	return false
}

// applyStandingWatches starts and stops watches to match the trace.sample option. Unchanged watches keep running, so they
// miss no messages during a reload. exporting reports whether span export is enabled. [D-26]
func (s *Server) applyStandingWatches(opts *Options, exporting bool) {
	export := s.keepWatched
	e, canExport := s.exporter.(watchExporter)
	if exporting = exporting && canExport; exporting {
		export = func(r *watch.Result) {
			s.keepWatched(r)
			e.ExportWatched(r.Account, r.Traces)
		}
	}
	s.standingMu.Lock()
	defer s.standingMu.Unlock()
	next := make(map[standingWatch]*engine.Watch)
	for _, sample := range opts.MsgTrace.Sample {
		key := standingWatch{watch.Spec(sample), exporting}
		key.spec.Rate = cmp.Or(key.spec.Rate, watch.DefaultRate)
		if next[key] = cmp.Or(next[key], s.standingWatches[key]); next[key] == nil {
			next[key] = s.watches.Start(engine.Config{Spec: key.spec, Dest: watch.SampleSubject, LifeDest: s.watches.LifeSubject(), Export: export})
		}
	}
	stopped := make(map[*engine.Watch]standingWatch)
	stop := func(w *engine.Watch, key standingWatch) {
		if !key.hasSuccessor(next) {
			w.End()
			return
		}
		w.Stop()
		if w.Stats().Pending > 0 {
			stopped[w] = key
		}
	}
	for w, key := range s.stoppedWatches {
		stop(w, key)
	}
	for key, w := range s.standingWatches {
		if next[key] == nil {
			stop(w, key)
		}
	}
	s.standingWatches, s.stoppedWatches = next, stopped
}
