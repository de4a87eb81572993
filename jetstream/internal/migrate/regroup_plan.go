package migrate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// MigratedReplica is a copy of a stream that waits for others.
type MigratedReplica struct {
	Account string `json:"account"`
	Stream  string `json:"stream"`
	ID      string `json:"id"` // as the list of streams has it
	layout.Migrated
	Dir string `json:"-"`
}

func (c *MigratedReplica) key() meta.Key { return meta.Key{Account: c.Account, Stream: c.Stream} }

// countKept returns how many sequences the copy accounts for.
func (c *MigratedReplica) countKept() uint64 { return c.Last - min(c.Missing, c.Last) }

// offer is what a server has from its former cluster.
type offer struct {
	Server string            `json:"server"`
	Copies []MigratedReplica `json:"copies,omitempty"`
	Part   bool              `json:"part,omitempty"` // the server may have more copies
	// Term and Index are the position of its list of the cluster's streams, 0 if it has none. Servers
	// is how many servers kept that list.
	Term    uint64 `json:"term,omitempty"`
	Index   uint64 `json:"index,omitempty"`
	Servers int    `json:"servers,omitempty"`
}

// compareMeta returns a number above 0 if the server's list is newer than another one's.
func (o *offer) compareMeta(x *offer) int {
	return cmp.Or(cmp.Compare(o.Term, x.Term), cmp.Compare(o.Index, x.Index))
}

// newestMeta returns the server with the newest list, and how many more lists are needed to be sure
// that there is no newer one. If no server has a list, none is needed.
func newestMeta(offers []offer) (server string, missing int) {
	var best offer
	lists := 0
	for _, o := range offers {
		if o.Index == 0 {
			continue
		}
		lists++
		if o.compareMeta(&best) > 0 {
			best = o
		}
	}
	if lists == 0 {
		return "", 0
	}
	return best.Server, max(majority(best.Servers)-lists, 0)
}

func majority(n int) int { return n/2 + 1 }

// choice is a stream, the copy that it begins with, and the servers that are to have it.
type choice struct {
	MigratedReplica
	holder  string
	servers []string // the holder first
	missing int      // how many more copies are needed to choose
}

// chooseReplicas finds the most complete copy of each stream.
func chooseReplicas(offers []offer) map[string]*choice {
	type held struct {
		MigratedReplica
		*offer
	}
	copies := make(map[string][]held)
	for i := range offers {
		for _, c := range offers[i].Copies {
			copies[c.ID] = append(copies[c.ID], held{c, &offers[i]})
		}
	}
	all := make(map[string]*choice)
	for id, list := range copies {
		slices.SortFunc(list, func(a, b held) int {
			return cmp.Or(b.Compare(&a.Migrated), b.compareMeta(a.offer), cmp.Compare(a.Server, b.Server)) // the server with the newer list may have a newer configuration
		})
		if list[0].Missing > 0 { // the newest log does not help then
			slices.SortStableFunc(list, func(a, b held) int { return cmp.Compare(b.countKept(), a.countKept()) })
		}
		best := &choice{MigratedReplica: list[0].MigratedReplica, holder: list[0].Server}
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
