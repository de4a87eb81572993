package migrate

import (
	"cmp"
	"slices"
)

// BootstrapOrder instructs the server with the chosen replica of a stream to bootstrap it.
type BootstrapOrder struct {
	Replica *MigratedReplica `json:"copy"`
	// Servers are the servers to assign the stream to, this one first.
	Servers []string `json:"servers"`
	// Consumers are all consumers of the stream, and Deleted the names of those that the nats-server cluster
	// had deleted. Both are empty if the chosen replica's consumers are already the newest.
	Consumers []NATSConsumer `json:"consumers,omitempty"`
	Deleted   []string       `json:"deleted,omitempty"`
}

// replicaConsumers are a stream's consumers as one server had them.
type replicaConsumers struct {
	Known bool           `json:"known"` // the files of the nats-server are still there
	List  []NATSConsumer `json:"list,omitempty"`
}

// planBootstrap returns the instruction to bootstrap a stream. newest is the server with the newest natsMeta.
func (p *Regrouper) planBootstrap(c *choice, newest string) (*BootstrapOrder, error) {
	b := &BootstrapOrder{Replica: &c.MigratedReplica, Servers: c.servers}
	if len(c.servers) == 1 {
		return b, nil
	}
	var own replicaConsumers
	var others []NATSConsumer
	var ids []string
	for _, server := range c.servers {
		var x replicaConsumers
		if err := p.callServer(server, &regroupRequest{Consumers: &c.MigratedReplica}, &x); err != nil {
			return nil, err
		}
		if server == c.bootstrapServer {
			own = x
		} else {
			others = append(others, x.List...)
		}
		for i := range x.List {
			ids = append(ids, x.List[i].ID)
		}
	}
	if !own.Known || len(ids) == 0 {
		return b, nil
	}
	assigned, err := p.findAssigned(newest, ids)
	if err != nil {
		return nil, err
	}
	list, deleted, same := compareConsumers(own.List, others, assigned)
	if !same {
		b.Consumers, b.Deleted = list, deleted
	}
	return b, nil
}

// compareConsumers returns the newest version of each consumer, and the names of those that were
// deleted. same reports whether own needs no change; in a tie own wins.
func compareConsumers(own, others []NATSConsumer, assigned map[string]bool) (newest []NATSConsumer, deleted []string, same bool) {
	for _, x := range own {
		if assigned[x.ID] {
			newest = append(newest, x)
		} else {
			deleted = append(deleted, x.Name)
		}
	}
	same = len(deleted) == 0
	for _, x := range others {
		if !assigned[x.ID] {
			continue
		}
		i := slices.IndexFunc(newest, func(o NATSConsumer) bool { return o.ID == x.ID })
		if i < 0 {
			newest, same = append(newest, x), false
		} else if b := &newest[i]; cmp.Or(cmp.Compare(x.Term, b.Term), cmp.Compare(x.Index, b.Index)) > 0 {
			*b, same = x, false
		}
	}
	return newest, deleted, same
}
