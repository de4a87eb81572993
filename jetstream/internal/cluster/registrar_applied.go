package cluster

import (
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// A change of an assignment is acknowledged as soon as it is committed, and some servers apply it later. The client's
// next request may reach such a server first. The methods in this file wait for such servers to apply the change.
// [JC-24]

// AppliedMethod is the RPC method that returns a server's Node.MetaAppliedIndex.
const AppliedMethod = "applied"

// applyTimeout limits how long an API request waits for a server to apply committed changes. The limit is needed
// because a server with a full disk may never apply them. After the timeout the request proceeds anyway. That is safe
// for a change, because the meta leader checks names, subjects and limits again.
const applyTimeout = time.Second

// MetaAppliedIndex returns the index of the last committed meta group entry that this server has applied.
func (node *Node) MetaAppliedIndex() uint64 { return node.metaApplied.Load() }

func (node *Node) setMetaApplied(index uint64) {
	node.metaApplied.Store(index)
	node.changed.Notify()
}

// AwaitMetaApplied waits until the given servers have applied the changes that were committed before the call. It skips
// servers that are offline, and returns the index that it has waited for. It fails only if there is no meta leader.
func (r *Registrar) AwaitMetaApplied(servers ...string) (index uint64, err *api.Error) {
	err = r.requestFromLeader(AppliedMethod, struct{}{}, &index, func() *api.Error {
		err := r.Node.ReadIndex() // a server that was paused may wrongly believe that it still leads
		index = r.Node.MetaAppliedIndex()
		return r.toAPIError(err)
	})
	if err != nil {
		return 0, err
	}
	r.RPC.CallAll(servers, func(server string) error {
		if server != r.Server {
			return r.awaitAppliedBy(server, index)
		}
		r.Node.changed.Await(applyTimeout, nil, func() bool { return r.Node.MetaAppliedIndex() >= index })
		return nil
	})
	return index, nil
}

// awaitAppliedBy asks another server, at growing intervals, until it has applied the entry with the given index.
func (r *Registrar) awaitAppliedBy(server string, index uint64) error {
	deadline := time.Now().Add(applyTimeout)
	timedOut := func() bool { return time.Now().After(deadline) }
	for delay := time.Millisecond; r.Node.State().IsPresent(server) && !timedOut(); delay = min(2*delay, applyTimeout/20) {
		var applied uint64
		if err := r.RPC.Call(server, AppliedMethod, struct{}{}, &applied, timedOut); err != nil || applied >= index {
			return err
		}
		<-time.After(delay)
	}
	return nil
}
