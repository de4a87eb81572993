package jetstream

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/reconcile"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// leaderPatience is how long the list may lack a leader, or a copy lag, before that is a health problem.
const leaderPatience = 5 * time.Second

// Site returns this server's part in the list of streams, nil if it shares none.
func (e *Engine) Site() *cluster.Site {
	if sh := e.shared.Load(); sh != nil {
		return sh.site
	}
	return nil
}

// metaGroup describes the group that keeps the list of streams, nil for a server that shares none. [JC-100]
func (e *Engine) metaGroup() *api.MetaGroup {
	sh := e.shared.Load()
	if sh == nil {
		return nil
	}
	g := sh.site.State().MetaGroup(e.opts.ServerName, e.opts.ClusterName)
	g.Pending = e.calls.Len()
	g.Infos = min(int(e.questions.Load()), g.Pending)
	g.Requests = g.Pending - g.Infos
	return g
}

// listProblems returns what is wrong with the list of streams. After a start that includes streams
// which are not open yet: they cannot report their own problems. [JC-96] [JC-102]
func (e *Engine) listProblems() []api.HealthProblem {
	sh := e.shared.Load()
	if sh == nil {
		return nil
	}
	st := sh.site.State()
	if st.Usable && st.Leader != "" {
		sh.leaderSeen.Store(time.Now().UnixNano())
		if st.Removed {
			return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream: " + cluster.RemovedText(e.opts.ServerName)}}
		}
		if st.Misnamed != nil {
			return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream: " + st.Misnamed.Error()}}
		}
		isOpen := func(k meta.Key) bool {
			if t := e.tenant(k.Account); t != nil {
				return t.stream(k.Stream) != nil
			}
			return sh.reconciler.Status(k).State == reconcile.Waiting // for an account that may never come
		}
		if sh.opening.Load() || !sh.caughtUp.Load() && (!st.CaughtUp || sh.streams.LacksCopy(e.opts.ServerName, isOpen)) {
			return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream is still recovering meta layer"}}
		}
		return nil
	}
	if time.Since(time.Unix(0, sh.leaderSeen.Load())) < sh.healthPatience() {
		return nil
	}
	return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream has not established contact with a meta leader"}}
}

// healthPatience returns how long a problem may last before /healthz reports it. After a start it
// is zero until everything has been current once: a rolling upgrade waits for that. [JC-96]
func (sh *sharing) healthPatience() time.Duration {
	if !sh.caughtUp.Load() {
		return 0
	}
	return leaderPatience
}

// streamProblems returns what is wrong with a stream, or with this server's copy of it. [JC-102]
func (t *tenant) streamProblems(s *stream.Stream) []api.HealthProblem {
	list := s.HealthProblems()
	if m := t.member(s); m != nil && m.IsBehind(t.engine.shared.Load().healthPatience()) {
		text := fmt.Sprintf("JetStream stream '%s > %s' is not current: group node unhealthy", t.name, s.Name)
		list = append(list, api.HealthProblem{Type: "STREAM", Account: t.name, Stream: s.Name, Text: text})
	}
	return list
}
