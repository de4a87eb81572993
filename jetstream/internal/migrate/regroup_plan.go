package migrate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// MigratedReplica describes a stream replica that was migrated from a nats-server cluster and is waiting for the
// stream's other replicas.
type MigratedReplica struct {
	Account string `json:"account"`
	Stream  string `json:"stream"`
	ID      string `json:"id"` // the stream's ID, as used in its assignment
	layout.Migrated
	Dir string `json:"-"`
}

func (c *MigratedReplica) key() meta.Key { return meta.Key{Account: c.Account, Stream: c.Stream} }

// countIntactMessages returns the replica's last sequence minus the number of messages that it has lost to damage.
func (c *MigratedReplica) countIntactMessages() uint64 { return c.Last - min(c.Missing, c.Last) }

// replicaReport is a server's report to the meta leader. It lists the server's waiting migrated replicas, and tells how
// recent the server's state of the nats-server meta group is.
type replicaReport struct {
	Server   string            `json:"server"`
	Replicas []MigratedReplica `json:"copies,omitempty"`
	Partial  bool              `json:"part,omitempty"` // the server is still loading streams, so Replicas may be incomplete
	// Term and Index identify the newest entry of the nats-server meta log on this server, and MetaGroupSize is the
	// size of that meta group. All are 0 if the server was not in a nats-server cluster.
	Term          uint64 `json:"term,omitempty"`
	Index         uint64 `json:"index,omitempty"`
	MetaGroupSize int    `json:"servers,omitempty"`
}

// compareMetaTermAndIndex returns a positive number if o reports a newer state of the nats-server meta group than x
// does.
func (o *replicaReport) compareMetaTermAndIndex(x *replicaReport) int {
	return cmp.Or(cmp.Compare(o.Term, x.Term), cmp.Compare(o.Index, x.Index))
}

// findServerWithNewestMeta returns the server that reports the newest state of the nats-server meta group. That choice
// is final only once a majority of the group has reported; missing is the number of reports still needed. If no server
// reports any meta state, findServerWithNewestMeta returns "" and 0.
func findServerWithNewestMeta(offers []replicaReport) (server string, missing int) {
	var best replicaReport
	states := 0
	for _, o := range offers {
		if o.Index == 0 {
			continue
		}
		states++
		if o.compareMetaTermAndIndex(&best) > 0 {
			best = o
		}
	}
	if states == 0 {
		return "", 0
	}
	return best.Server, max(majority(best.MetaGroupSize)-states, 0)
}

func majority(n int) int { return n/2 + 1 }

// bootstrapReplicaChoice is the replica from which a stream is bootstrapped, and the servers that the stream is
// assigned to.
type bootstrapReplicaChoice struct {
	MigratedReplica
	bootstrapServer string
	servers         []string // the bootstrap server is the first
	reportsNeeded   int      // number of further replicas that must be reported to make a majority
}

// chooseBootstrapReplicas chooses the most up-to-date replica of each stream among those that the servers have
// reported. The result is keyed by stream ID.
func chooseBootstrapReplicas(offers []replicaReport) map[string]*bootstrapReplicaChoice {
	type held struct {
		MigratedReplica
		*replicaReport
	}
	replicas := make(map[string][]held)
	for i := range offers {
		for _, c := range offers[i].Replicas {
			replicas[c.ID] = append(replicas[c.ID], held{c, &offers[i]})
		}
	}
	all := make(map[string]*bootstrapReplicaChoice)
	for id, list := range replicas {
		slices.SortFunc(list, func(a, b held) int {
			// Sort the newest log first. In a tie, prefer the server with the newer nats-server meta state: it may have
			// a newer stream configuration.
			return cmp.Or(b.Compare(&a.Migrated), b.compareMetaTermAndIndex(a.replicaReport), cmp.Compare(a.Server, b.Server))
		})
		// If the replica with the newest log has lost messages, prefer the replica that has the most intact messages.
		if list[0].Missing > 0 {
			slices.SortStableFunc(list, func(a, b held) int { return cmp.Compare(b.countIntactMessages(), a.countIntactMessages()) })
		}
		best := &bootstrapReplicaChoice{MigratedReplica: list[0].MigratedReplica, bootstrapServer: list[0].Server}
		for _, c := range list[:min(len(list), max(best.Replicas, 1))] {
			best.servers = append(best.servers, c.Server)
		}
		best.reportsNeeded = max(majority(best.Replicas)-len(list), 0)
		all[id] = best
	}
	return all
}

// bootstrapWaitReason returns a text for operators that explains why the stream has not been bootstrapped yet.
func (c *bootstrapReplicaChoice) bootstrapWaitReason() string {
	if c.reportsNeeded == 0 {
		return "it begins in a moment"
	}
	return fmt.Sprintf("it had %d replicas, and %d more of them have to be online", c.Replicas, c.reportsNeeded)
}
