package replica

import (
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/store"
)

// enableRepairFromPeers sets the store up to fetch messages that are damaged on disk from other replicas.
func (rep *Replica) enableRepairFromPeers() {
	fetcher := &catchup.MessageFetcher{Group: rep.opt.Group, Servers: rep.otherServers, SendRequest: rep.opt.SendRequest}
	rep.Stream.FileStore().SetRepairSource(func(seq uint64, into *store.Record) error {
		err := fetcher.Fetch(seq, into)
		if err == nil {
			rep.numFetched.Add(1)
		}
		return err
	})
}

// otherServers returns the other servers that have a complete replica.
func (rep *Replica) otherServers() (list []string, err error) {
	err = rep.runOnRaftGoroutine(func() error {
		if rep.group == nil {
			return store.ErrReplicasUnavailable
		}
		for _, c := range rep.group.Progress() {
			if !c.IsLearner() {
				list = append(list, c.Server)
			}
		}
		return nil
	})
	return list, err
}

// logFetchedMessages logs a warning if damaged messages were fetched from other replicas since the last call.
func (rep *Replica) logFetchedMessages() {
	if n := rep.numFetched.Swap(0); n > 0 {
		s := rep.Stream
		s.Env.Log.Warnf("JetStream stream '%s > %s': messages are damaged on this server's disk: %d were read from other replicas, which replace them",
			s.Env.Account.Name(), s.Name, n)
	}
}

// PeerMethod is the RPC method name of requests between replicas (catchup.Request).
const PeerMethod = "message"

// NewPeerRequester returns a function for Options.SendRequest that sends requests through ep. A request is abandoned
// when isPresent reports that the destination server is offline.
func NewPeerRequester(ep *rpc.Endpoint, isPresent func(server string) bool) func(string, *catchup.Request, *catchup.Response) error {
	return func(server string, q *catchup.Request, a *catchup.Response) error {
		return ep.Call(server, PeerMethod, q, a, func() bool { return !isPresent(server) })
	}
}

// ServePeer handles a PeerMethod request.
func (r *Registry) ServePeer(c *rpc.Request) (any, *api.Error) {
	var q catchup.Request
	if err := c.Decode(&q); err != nil {
		return nil, err
	}
	return r.serveRequest(&q), nil
}

// serveRequest handles a request from a replica on another server. The request fetches a message that is damaged on
// that server, concerns a comparison of replicas, or is part of a change of leader.
func (r *Registry) serveRequest(q *catchup.Request) *catchup.Response {
	rep := r.FindByGroup(q.Group)
	if rep != nil && (q.ComparedAtIndex > 0 || q.Diverged) {
		return rep.serveTotalsComparison(q)
	}
	if rep != nil && q.Forwarding != nil {
		return &catchup.Response{Accepted: rep.handleTransferMessage(q.Forwarding)}
	}
	if rep != nil && q.Pulls != nil {
		return rep.pulls.handleLeaderRequest(q.Pulls)
	}
	if rep != nil {
		return catchup.ServeMessageRequest(rep.Stream.FileStore(), q)
	}
	return &catchup.Response{}
}
