package jetstream

import (
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/cluster"
)

// leaderPatience is how long the list of streams may have no leader until that is a problem.
const leaderPatience = 5 * time.Second

// Site returns this server's part in the list of streams, nil if it shares none.
func (e *Engine) Site() *cluster.Site {
	if sh := e.shared.Load(); sh != nil {
		return sh.site
	}
	return nil
}

// metaGroup returns who keeps the list of streams, nil for a server that shares none. [JC-100]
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

// listProblems returns what is wrong with the list of streams. [JC-102]
func (e *Engine) listProblems() []api.HealthProblem {
	sh := e.shared.Load()
	if sh == nil {
		return nil
	}
	st := sh.site.State()
	if st.Usable && st.Leader != "" {
		sh.leaderSeen.Store(time.Now().UnixNano())
		return nil
	}
	if time.Since(time.Unix(0, sh.leaderSeen.Load())) < leaderPatience {
		return nil
	}
	return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream has not established contact with a meta leader"}}
}
