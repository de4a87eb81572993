package migrate

import (
	"cmp"
	"slices"
)

// BootstrapRequest instructs the server that has the chosen replica of a stream to bootstrap the stream from that
// replica.
type BootstrapRequest struct {
	Replica *MigratedReplica `json:"copy"`
	// Servers are the servers to assign the stream to. The first is the server that receives this request.
	Servers []string `json:"servers"`
	// Consumers holds the newest version of each of the stream's consumers. It is empty if the chosen replica's
	// consumers are already up to date.
	Consumers []NATSConsumer `json:"consumers,omitempty"`
	// DeletedConsumers names the chosen replica's consumers that the nats-server cluster had deleted.
	DeletedConsumers []string `json:"deleted,omitempty"`
}

// replicaConsumers is a server's response with the consumers of a stream in its nats-server files.
type replicaConsumers struct {
	Readable bool           `json:"known"` // false if the server could not read its nats-server files
	List     []NATSConsumer `json:"list,omitempty"`
}

// planBootstrap builds the BootstrapRequest for the chosen replica c. It asks all of the stream's servers for their
// consumers, to find the newest version of each consumer. newestServer is the server with the newest meta state from
// the nats-server cluster.
func (p *ClusterMigrator) planBootstrap(c *bootstrapReplicaChoice, newestServer string) (*BootstrapRequest, error) {
	b := &BootstrapRequest{Replica: &c.MigratedReplica, Servers: c.servers}
	if len(c.servers) == 1 {
		return b, nil
	}
	var own replicaConsumers
	var others []NATSConsumer
	var ids []string
	for _, server := range c.servers {
		var x replicaConsumers
		if err := p.sendRequest(server, &clusterMigrationRequest{ConsumersOf: &c.MigratedReplica}, &x); err != nil {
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
	if !own.Readable || len(ids) == 0 {
		return b, nil
	}
	assigned, err := p.filterOutDeletedIDs(newestServer, ids)
	if err != nil {
		return nil, err
	}
	list, deleted, same := mergeConsumers(own.List, others, assigned)
	if !same {
		b.Consumers, b.DeletedConsumers = list, deleted
	}
	return b, nil
}

// mergeConsumers merges the consumers of the chosen replica with those of the other replicas. existingIDs holds the IDs
// of the consumers that still exist.
//
// The result newest has the newest version of each existing consumer; the chosen replica wins a tie. The result deleted
// names the chosen replica's consumers that no longer exist. The result same is true if the chosen replica is already
// up to date.
func mergeConsumers(chosen, others []NATSConsumer, existingIDs map[string]bool) (newest []NATSConsumer, deleted []string, same bool) {
	for _, x := range chosen {
		if existingIDs[x.ID] {
			newest = append(newest, x)
		} else {
			deleted = append(deleted, x.Name)
		}
	}
	same = len(deleted) == 0
	for _, x := range others {
		if !existingIDs[x.ID] {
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
