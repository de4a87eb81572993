package migrate

import (
	"fmt"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/store/layout"
)

// Two of a stream's three replicas are enough to choose one. The replica with the newest log is chosen, rather than the
// longest, which may have uncommitted entries.
func TestNewestLogIsChosen(t *testing.T) {
	replicaOf := func(id string, replicas int, term, index, last uint64) MigratedReplica {
		return MigratedReplica{Account: "A", Stream: id, ID: id, Migrated: layout.Migrated{Replicas: replicas, Term: term, Index: index, Last: last}}
	}
	got := chooseBootstrapReplicas([]replicaReport{
		{Server: "N1", Replicas: []MigratedReplica{replicaOf("ORDERS", 3, 4, 90, 120), replicaOf("ALONE", 3, 1, 5, 5)}},
		{Server: "N2", Replicas: []MigratedReplica{replicaOf("ORDERS", 3, 5, 80, 100), replicaOf("SINGLE", 1, 0, 0, 7)}},
	})
	if c := got["ORDERS"]; c.bootstrapServer != "N2" || c.reportsNeeded != 0 || !slices.Equal(c.servers, []string{"N2", "N1"}) {
		t.Errorf("ORDERS is bootstrapped from %+v", c)
	}
	if c := got["ALONE"]; c.reportsNeeded != 1 {
		t.Errorf("one of three replicas is enough: %+v", c)
	}
	if c := got["SINGLE"]; c.bootstrapServer != "N2" || c.reportsNeeded != 0 {
		t.Errorf("the only replica of SINGLE does not count: %+v", c)
	}
}

// The newest meta state is trusted only once a majority of the nats-server cluster's servers has reported its meta
// state.
func TestNewestMetaNeedsAMajority(t *testing.T) {
	states := []replicaReport{{Server: "N1", Term: 2, Index: 50, MetaGroupSize: 5}, {Server: "N2"}, {Server: "N3", Term: 3, Index: 40, MetaGroupSize: 5}}
	if server, missing := findServerWithNewestMeta(states); server != "N3" || missing != 1 {
		t.Errorf("that of %s, %d are missing", server, missing)
	}
	if server, missing := findServerWithNewestMeta(append(states, replicaReport{Server: "N4", Term: 3, Index: 39, MetaGroupSize: 5})); server != "N3" ||
		missing != 0 {
		t.Errorf("that of %s, %d are missing", server, missing)
	}
	if server, missing := findServerWithNewestMeta([]replicaReport{{Server: "N1"}}); server != "" || missing != 0 {
		t.Errorf("without any meta state: that of %q, %d are missing", server, missing)
	}
}

// Each consumer gets its newest position, whichever server has it, and a deleted one does not come back.
func TestNewestConsumerStatesAreChosen(t *testing.T) {
	of := func(id, name string, term, index uint64) NATSConsumer {
		return NATSConsumer{ID: id, Name: name, Term: term, Index: index}
	}
	own := []NATSConsumer{of("1", "OLDER", 1, 90), of("2", "NEWER", 2, 20), of("3", "GONE", 1, 5), of("4", "AGAIN", 1, 5)}
	others := []NATSConsumer{
		of("1", "OLDER", 1, 91), of("2", "NEWER", 1, 90), of("3", "GONE", 1, 5), of("5", "AGAIN", 1, 1), of("6", "SINGLE", 0, 0), of("1", "OLDER", 2, 3),
	}
	newest, deleted, same := mergeConsumers(own, others, map[string]bool{"1": true, "2": true, "5": true, "6": true})
	if same || !slices.Equal(deleted, []string{"GONE", "AGAIN"}) {
		t.Errorf("deleted were %q", deleted)
	}
	var got []string
	for _, x := range newest {
		got = append(got, fmt.Sprint(x.ID, " ", x.Name, " ", x.Term, " ", x.Index))
	}
	if !slices.Equal(got, []string{"1 OLDER 2 3", "2 NEWER 2 20", "5 AGAIN 1 1", "6 SINGLE 0 0"}) {
		t.Errorf("the newest are %q", got)
	}
	if _, _, same := mergeConsumers(own[:2], own, map[string]bool{"1": true, "2": true}); !same {
		t.Error("a server with the newest of all gets them again")
	}
}

// If the newest replica has lost messages to damage, a replica with more intact messages is chosen instead. A replica
// that is far behind is not.
func TestIntactReplicaIsPreferredToDamaged(t *testing.T) {
	on := func(server string, index, last, missing uint64) replicaReport {
		return replicaReport{
			Server: server, Replicas: []MigratedReplica{{ID: "S", Migrated: layout.Migrated{Replicas: 3, Term: 1, Index: index, Last: last, Missing: missing}}},
		}
	}
	for want, offers := range map[string][]replicaReport{
		"as new":  {on("damaged", 90, 90, 1), on("as new", 90, 90, 0)},
		"older":   {on("damaged", 90, 90, 30), on("older", 88, 88, 0), on("far behind", 5, 5, 0)},
		"damaged": {on("damaged", 90, 90, 30), on("far behind", 5, 5, 0)},
	} {
		if got := chooseBootstrapReplicas(offers)["S"].bootstrapServer; got != want {
			t.Errorf("the replica %q is chosen, want %q", got, want)
		}
	}
}
