package cluster

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// TransferStream chooses among the other copies of a stream that this server leads one that the
// request allows, and passes its server to handOver. [JC-41]
func (s *State) TransferStream(own string, copies []raft.Progress, q *api.StepDownRequest, handOver func(server string) error) *api.Error {
	preferred := q.Placement.Preferred
	if err := s.CheckPreferred(own, preferred); err != nil {
		return err
	}
	if preferred != "" && !slices.ContainsFunc(copies, func(c raft.Progress) bool { return c.Server == preferred }) {
		return api.ErrClusterNoPeers.With(fmt.Sprintf("preferred server %q not known", preferred))
	}
	if best := s.Successor(copies, q); best == "" || handOver(best) != nil {
		return api.ErrClusterNoPeers.With("no replacement peer connected")
	}
	return nil
}
