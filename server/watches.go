package server

import (
	"cmp"
	"encoding/json"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/internal/trace/record/watchserver"
	"github.com/midge-nats/midge/trace"
)

// watchExporter is a SpanExporter that can also export the messages selected by the trace.sample option.
type watchExporter interface {
	ExportWatched(account string, traces []json.RawMessage)
}

// followExporter is a watchExporter that can also export what happens to those messages in streams.
type followExporter interface {
	ExportFollowed(account string, traces []json.RawMessage, followID string)
	ExportFollowedEvent(l *trace.Life)
}

// subscribeToFollowedLocked passes the lifecycle events of the standing watches to e, or to nobody if e is nil. [O-48]
func (s *Server) subscribeToFollowedLocked(e followExporter) {
	acc := s.systemAccount()
	if acc == nil {
		return
	}
	switch {
	case e == nil && s.followedSub != nil:
		acc.RemoveHandler(s.followedSub)
		s.followedSub = nil
	case e != nil && s.followedSub == nil:
		var err error
		s.followedSub, err = acc.AddHandler(s.watches.LifeSubject(), "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			if l, ok := trace.ParseLife(m.Payload()); ok && l.Feed != "" {
				e.ExportFollowedEvent(&l)
			}
			return true
		})
		if err != nil {
			s.log.Warnf("Watched messages get no spans after they are stored: %v", err)
		}
	}
}

// standingWatch holds the settings of one entry of the trace.sample option, which continuously traces a sample of the
// matching messages.
type standingWatch struct {
	spec    watch.Spec
	exports bool
}

// hasSuccessor reports whether one of next still wants the results of w's open requests. One with a shorter response
// timeout does not, because that is how an operator frees their memory.
func (w standingWatch) hasSuccessor(next map[standingWatch]*watchserver.Watch) bool {
	for n := range next {
		waitsAsLong := cmp.Or(n.spec.ResponseTimeout, watch.DefaultResponseTimeout) >= cmp.Or(w.spec.ResponseTimeout, watch.DefaultResponseTimeout)
		isSameWatch := n.spec.Account == w.spec.Account && n.spec.Subject == w.spec.Subject && n.exports == w.exports
		if isSameWatch && waitsAsLong {
			return true
		}
	}
	return false
}

// applyStandingWatches starts and stops watches to match the trace.sample option. Unchanged watches keep running, so
// they miss no messages during a reload. exporting reports whether span export is enabled. [D-26]
func (s *Server) applyStandingWatches(opts *Options, exporting bool) {
	export := s.keepWatched
	e, canExport := s.exporter.(watchExporter)
	follower, canFollow := s.exporter.(followExporter)
	exporting = exporting && canExport
	if exporting {
		export = func(r *watch.Result) {
			s.keepWatched(r)
			if canFollow {
				follower.ExportFollowed(r.Account, r.Traces, r.FollowID)
			} else {
				e.ExportWatched(r.Account, r.Traces)
			}
		}
	}
	s.standingMu.Lock()
	defer s.standingMu.Unlock()
	if exporting && len(opts.MsgTrace.Sample) > 0 {
		s.subscribeToFollowedLocked(follower)
	} else {
		s.subscribeToFollowedLocked(nil)
	}
	next := make(map[standingWatch]*watchserver.Watch)
	for _, sample := range opts.MsgTrace.Sample {
		key := standingWatch{watch.Spec(sample), exporting}
		key.spec.Rate = cmp.Or(key.spec.Rate, watch.DefaultRate)
		next[key] = cmp.Or(next[key], s.standingWatches[key])
		if next[key] == nil {
			next[key] = s.watches.Start(watchserver.Config{Spec: key.spec, Dest: watch.SampleSubject, LifeDest: s.watches.LifeSubject(), Export: export})
		}
	}
	stopped := make(map[*watchserver.Watch]standingWatch)
	stop := func(w *watchserver.Watch, key standingWatch) {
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
