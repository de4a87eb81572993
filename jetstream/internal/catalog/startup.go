package catalog

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// A clustered server cannot serve the streams on its disk until it knows their assignments. It takes one of two ways to
// phaseServing:
//
//   - A new member leaves its streams closed until there is a meta leader. So does a former standby, because the
//     streams of the server that was active take precedence over its own.
//   - A restarted member opens its streams, but withholds the unreplicated ones until it has caught up with the meta
//     group. They may have been deleted, and the server would acknowledge messages and then lose them. The wait is
//     bounded, because these streams must work even without a meta leader. If one does store messages after its
//     deletion, it is quarantined rather than removed. [JC-49]
const (
	phaseServing     uint32 = iota
	phasePostponing         // the streams on disk stay closed
	phaseLoading            // the postponed streams are being opened, so no new replicas are created
	phaseWithholding        // unreplicated streams are opened but not served
	phaseReleasing          // the withheld streams are beginning to be served
)

// withholdTimeout is how long a restarted server withholds its unreplicated streams at most.
const withholdTimeout = 5 * time.Second

// JoinCluster makes the server clustered. Call it before any catalog is loaded, and call FinishStartup afterwards.
func (srv *Server) JoinCluster(cl *Cluster) {
	srv.cluster.Store(cl)
	switch isMember := cl.Node.HadMetaGroupAtStartup(); {
	case cl.WasStandby, !isMember && !cl.Node.State().Usable:
		srv.phase.Store(phasePostponing)
	case isMember:
		srv.phase.Store(phaseWithholding)
	}
}

// IsStarting reports whether this server is still waiting for the meta group before it serves the streams on its disk.
func (srv *Server) IsStarting() bool { return srv.phase.Load() != phaseServing }

// IsPostponing reports whether the streams on disk have to stay closed for now.
func (srv *Server) IsPostponing() bool { return srv.phase.Load() == phasePostponing }

// hasUnopenedStreams reports whether there may be streams on disk that the catalogs do not know yet.
func (srv *Server) hasUnopenedStreams() bool {
	phase := srv.phase.Load()
	return phase == phasePostponing || phase == phaseLoading
}

// FinishStartup returns when the server serves the streams on its disk, or when stop is closed. If the streams are
// postponed, it first calls awaitMetaLeader, which returns false if the server is stopping.
func (srv *Server) FinishStartup(awaitMetaLeader func() bool, stop <-chan struct{}) {
	cl := srv.cluster.Load()
	switch srv.phase.Load() {
	case phasePostponing:
		if !awaitMetaLeader() {
			return
		}
		srv.phase.Store(phaseLoading)
		for _, c := range srv.opt.All() {
			c.scan()
			c.ResumeSources()
		}
		srv.phase.Store(phaseServing)
		for k := range cl.Assignments.All() {
			srv.Reconciler.Add(k)
		}
	case phaseWithholding:
		cl.Node.AwaitState(withholdTimeout, stop, (*cluster.State).IsCurrent)
		if !srv.opt.IsRunning() {
			return
		}
		srv.phase.Store(phaseReleasing)
		for _, c := range srv.opt.All() {
			c.serveWithheldStreams()
		}
		srv.phase.Store(phaseServing)
	}
	srv.RetryOutOfSync()
}

// serveUnlessWithheld subscribes an unreplicated stream from disk to its subjects, unless it has been or may have been
// deleted.
func (ch *Change) serveUnlessWithheld(s *stream.Stream) error {
	ch.isWithheld = ch.srv.phase.Load() == phaseWithholding
	if ch.isWithheld {
		return nil
	}
	if a := ch.assignment(); a != nil && a.ShowsStreamDeleted(s.ID) {
		return nil // the reconciler removes it
	}
	return s.Resubscribe()
}

func (c *Catalog) serveWithheldStreams() {
	c.awaitLoaded()
	for _, name := range c.names() {
		c.Do(name, func(ch *Change) {
			if s := ch.stream; ch.isWithheld && !s.IsStopped() {
				if err := ch.serveUnlessWithheld(s); err != nil {
					ch.setOffline(errors.Join(err, ch.close(s, keepFiles)))
				}
			}
		})
	}
}
