package migrate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// MigratedReplica is a replica migrated from a nats-server cluster that waits for the other replicas.
type MigratedReplica struct {
	Account string `json:"account"`
	Stream  string `json:"stream"`
	ID      string `json:"id"` // as in the stream's assignment
	layout.Migrated
	Dir string `json:"-"`
}

func (c *MigratedReplica) key() meta.Key { return meta.Key{Account: c.Account, Stream: c.Stream} }

// countKept returns how many sequences the replica accounts for.
func (c *MigratedReplica) countKept() uint64 { return c.Last - min(c.Missing, c.Last) }

// offer is what a server has migrated from its nats-server cluster.
type offer struct {
	Server   string            `json:"server"`
	Replicas []MigratedReplica `json:"copies,omitempty"`
	Partial  bool              `json:"part,omitempty"` // the server may have more replicas
	// Term, Index and Servers are those of its natsMeta, 0 if it has none.
	Term    uint64 `json:"term,omitempty"`
	Index   uint64 `json:"index,omitempty"`
	Servers int    `json:"servers,omitempty"`
}

// compareMeta returns a positive number if o's natsMeta is newer than x's.
func (o *offer) compareMeta(x *offer) int {
	return cmp.Or(cmp.Compare(o.Term, x.Term), cmp.Compare(o.Index, x.Index))
}

// newestMeta returns the server with the newest natsMeta, and how many more are needed to be sure that there
// is no newer one. If no server has one, none is needed.
func newestMeta(offers []offer) (server string, missing int) {
	var best offer
	states := 0
	for _, o := range offers {
		if o.Index == 0 {
			continue
		}
		states++
		if o.compareMeta(&best) > 0 {
			best = o
		}
	}
	if states == 0 {
		return "", 0
	}
	return best.Server, max(majority(best.Servers)-states, 0)
}

func majority(n int) int { return n/2 + 1 }

// choice is the replica from which a stream is bootstrapped, and the servers that the stream is assigned to.
type choice struct {
	MigratedReplica
	bootstrapServer string
	servers         []string // the bootstrap server first
	missing         int      // how many more replicas are needed to choose
}

// chooseReplicas finds the most complete replica of each stream.
func chooseReplicas(offers []offer) map[string]*choice {
	type held struct {
		MigratedReplica
		*offer
	}
	replicas := make(map[string][]held)
	for i := range offers {
		for _, c := range offers[i].Replicas {
			replicas[c.ID] = append(replicas[c.ID], held{c, &offers[i]})
		}
	}
	all := make(map[string]*choice)
	for id, list := range replicas {
		slices.SortFunc(list, func(a, b held) int {
			return cmp.Or(b.Compare(&a.Migrated), b.compareMeta(a.offer), cmp.Compare(a.Server, b.Server)) // the server with the newer natsMeta may have a newer configuration
		})
		if list[0].Missing > 0 { // the newest log does not help then
			slices.SortStableFunc(list, func(a, b held) int { return cmp.Compare(b.countKept(), a.countKept()) })
		}
		best := &choice{MigratedReplica: list[0].MigratedReplica, bootstrapServer: list[0].Server}
		for _, c := range list[:min(len(list), max(best.Replicas, 1))] {
			best.servers = append(best.servers, c.Server)
		}
		best.missing = max(majority(best.Replicas)-len(list), 0)
		all[id] = best
	}
	return all
}

// waitReason returns what a stream waits for.
func (c *choice) waitReason() string {
	if c.missing == 0 {
		return "it begins in a moment"
	}
	return fmt.Sprintf("it had %d copies, and %d more of them have to be here", c.Replicas, c.missing)
}
