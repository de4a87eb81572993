package jetstream

import (
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/proxy"
)

// errMayBeExecuted is the error for a request that a former leader may have executed without a proxy. It is recognized by its
// address. To a client it is api.ErrClusterNotAvail.
var errMayBeExecuted = new(*api.ErrClusterNotAvail)

// mayBeExecutedAsBroadcast reports whether a server of release e83d56e4 may have executed its own copy of the attempt's request;
// see cluster.State.BroadcastFor. That leaves no record under the attempt's ID. So while those servers broadcast, a change that
// has seen another leader is refused: a second purge would remove what was published after the first. [JC-116]
func (r *request) mayBeExecutedAsBroadcast(ce *clusterEngine) bool {
	a := r.execution.attempt
	if len(ce.node.State().BroadcastFor) == 0 || a.Kind != proxy.Change || api.IsRepeatable(r.endpoint.typ) {
		return false
	}
	rep := ce.findReplica(r.streamKey(), &a.View)
	if rep == nil || !rep.Leadership().Leads {
		return false
	}
	return a.Try > 1 || a.Waited > time.Since(rep.Leadership().Since)
}
