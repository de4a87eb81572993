package cluster

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// TransferStreamLeadership transfers the leadership of a stream that this server leads. It chooses the next leader
// among the other replicas that the request allows, and passes that server's name to the transfer function. [JC-41]
func (s *State) TransferStreamLeadership(own string, replicas []raft.Progress, q *api.StepDownRequest, transfer func(server string) error) *api.Error {
	preferred := q.Placement.Preferred
	if err := s.CheckPreferredLeader(own, preferred); err != nil {
		return err
	}
	if preferred != "" && !slices.ContainsFunc(replicas, func(c raft.Progress) bool { return c.Server == preferred }) {
		return api.ErrClusterNoPeers.With(fmt.Sprintf("preferred server %q not known", preferred))
	}
	if best := s.ChooseNextLeader(replicas, q); best == "" || transfer(best) != nil {
		return api.ErrClusterNoPeers.With("no replacement peer connected")
	}
	return nil
}
