package jetstream

import "time"

// refillProgress is what a server that started without the meta group's state, as on a new disk, has logged about its
// replicas.
type refillProgress struct {
	startedAt        time.Time
	hasBegun, isDone bool
}

// logRefillProgress logs when the server begins to catch up on its replicas, and when it has. Its /healthz fails in
// between, which may take long. The meta group must be current. [JC-95]
func (ce *clusterEngine) logRefillProgress(p *refillProgress) {
	if p.isDone {
		return
	}
	if !p.hasBegun {
		streams := 0
		for _, a := range ce.assignments.All() {
			// The first streams of a new cluster have nothing to fetch.
			if a.IsReplicated() && a.HasMember(ce.engine.opts.ServerName) && a.Created.Before(p.startedAt) {
				streams++
			}
		}
		if streams == 0 {
			p.isDone = ce.caughtUp.Load()
			return
		}
		p.hasBegun = true
		ce.engine.log.Noticef("JetStream cluster: this server is catching up on its replicas (streams: %d)", streams)
	}
	if ce.caughtUp.Load() {
		p.isDone = true
		ce.engine.log.Noticef("JetStream cluster: this server has caught up on its replicas, %v after its start", time.Since(p.startedAt).Round(time.Second))
	}
}
