package cluster

import (
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// If a forming stream (one whose assignment is still provisional) is both confirmed and withdrawn, only the first of
// the two requests takes effect.
func TestFormingEndsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 1)
		n.start("A")
		defer n.stop("A")
		time.Sleep(10 * time.Second)
		r := &Registrar{Server: "A", Node: n.nodes["A"], Streams: new(meta.Assignments), Log: n.logs["A"]}
		k := meta.Key{Account: "APP", Stream: "S"}
		put := func(id string) {
			t.Helper()
			if err := r.Node.CommitMetaChange(func(sm *meta.StateMachine) error { return sm.Put(k, &meta.Record{ID: id, Forming: true}) }); err != nil {
				t.Fatal(err)
			}
		}
		expect := func(what string, got, want *api.Error, assigned string) {
			t.Helper()
			id := ""
			err := r.Node.CommitMetaChange(func(sm *meta.StateMachine) error {
				if rec := sm.Get(k); rec != nil {
					id = rec.ID
				}
				return nil
			})
			if err != nil || got != want || id != assigned {
				t.Errorf("%s: error %v and stream %q, want %v and %q", what, got, id, want, assigned)
			}
		}
		put("1")
		expect("withdraw", r.DeleteHalfCreatedStream(k, "1"), nil, "")
		expect("confirm too late", r.ConfirmStreamCreated(k, "1"), api.ErrStreamNotFound, "")
		put("2")
		expect("withdraw the predecessor", r.DeleteHalfCreatedStream(k, "1"), nil, "2")
		expect("confirm the predecessor", r.ConfirmStreamCreated(k, "1"), api.ErrStreamNotFound, "2")
		expect("confirm", r.ConfirmStreamCreated(k, "2"), nil, "2")
		expect("withdraw too late", r.DeleteHalfCreatedStream(k, "2"), nil, "2")
		put("2")
		expect("withdraw after an outdated change", r.DeleteHalfCreatedStream(k, "2"), nil, "2")
	})
}

// startRegistrar returns the registrar of a meta group with one server, and the configuration of a stream S.
func startRegistrar(t *testing.T) (*Registrar, *api.StreamConfig) {
	n := newNetwork(t, 1)
	n.start("A")
	t.Cleanup(func() { n.stop("A") })
	time.Sleep(10 * time.Second)
	r := &Registrar{
		Server: "A", Node: n.nodes["A"], Streams: new(meta.Assignments), Log: n.logs["A"],
		BlockedByMigration: func(meta.Key, string) bool { return false }, CheckLimits: func(string, *api.StreamConfig) *api.Error { return nil },
	}
	n.failOnError(r.Node.driver.call(func() { r.Node.opt.OnCommitted = r.Streams.Apply }))
	config := new(api.StreamConfig)
	n.failOnError(json.Unmarshal([]byte(`{"name":"S","storage":"file","retention":"limits","discard":"old","compression":"none"}`), config))
	return r, config
}

// A memory stream whose data was lost is replaced in a single change, so that a concurrent delete request cannot get
// lost. A stream that has already been deleted is not recreated. [JC-59]
func TestRecreateDoesNotUndoADeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, config := startRegistrar(t)
		assign := func(id, recreates, server string) *api.Error {
			rec := &meta.Record{ID: id, Members: []string{server}, Created: time.Now(), AssignPrecondition: meta.AssignPrecondition{Recreates: recreates}}
			return r.Assign("APP", rec, config, false)
		}
		expect := func(what string, got, want *api.Error, assigned string) {
			t.Helper()
			id := ""
			if a := r.Streams.GetLive("APP", "S"); a != nil {
				id = a.ID + a.Recreates
			}
			if got != want || id != assigned {
				t.Fatalf("%s: error %v and stream %q, want %v and %q", what, got, id, want, assigned)
			}
		}
		expect("create", assign("1", "", "A"), nil, "1")
		expect("recreate on another server", assign("2", "1", "B"), api.ErrClusterNotAvail, "1")
		expect("recreate", assign("2", "1", "A"), nil, "2")
		expect("the same request again", assign("2", "1", "A"), nil, "2")
		expect("recreate the predecessor", assign("3", "1", "A"), api.ErrClusterNotAvail, "2")
		expect("a client's delete reaches the predecessor", r.Unassign("APP", "S", "1", "inbox"), api.ErrClusterNotAvail, "2")
		expect("the client repeats it", r.Unassign("APP", "S", "2", "other"), nil, "")
		expect("recreate after the deletion", assign("3", "2", "A"), api.ErrClusterNotAvail, "")
	})
}

// A change that is based on an outdated assignment, such as one from a server that was paused, is refused. [JC-24]
func TestOutdatedChangesAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, config := startRegistrar(t)
		assign := func(id string, revision uint64, server string) *api.Error {
			rec := &meta.Record{ID: id, Revision: revision, Members: []string{server}, Created: time.Now()}
			return r.Assign("APP", rec, config, false)
		}
		expect := func(what string, got, want *api.Error, server string) {
			t.Helper()
			if a := r.Streams.GetLive("APP", "S"); got != want || a == nil || a.Members[0] != server {
				t.Fatalf("%s: error %v and assignment %+v, want %v and server %s", what, got, a, want, server)
			}
		}
		expect("create", assign("1", 0, "A"), nil, "A")
		expect("move", assign("1", 0, "B"), nil, "B")
		expect("the same request again", assign("1", 0, "B"), nil, "B")
		expect("a move from the former assignment", assign("1", 0, "C"), api.ErrClusterNotAvail, "B")
		expect("a move from the present one", assign("1", 1, "C"), nil, "C")

		for range 2 {
			if err := r.Unassign("APP", "S", "1", "inbox"); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		expect("create again", assign("2", 0, "A"), nil, "A")
		expect("a client's delete reaches the predecessor", r.Unassign("APP", "S", "1", "other"), api.ErrClusterNotAvail, "A")
		expect("a server gives up the predecessor", r.Unassign("APP", "S", "1", ""), nil, "A")
	})
}

// A server that is assigned a replica, but goes offline before it has joined the meta group, is replaced. [JC-37]
func TestUnknownServerIsReplaced(t *testing.T) {
	for _, c := range []struct {
		name    string
		members []string // of the meta group
		present []string
		found   time.Time
		want    []string // nil for no change
	}{
		{name: "it never joined", members: []string{"A", "C"}, present: []string{"A", "C"}, want: []string{"A", "C"}},
		{name: "no other server", members: []string{"A"}, present: []string{"A"}},
		{name: "it is joining", members: []string{"A", "C"}, present: []string{"A", "B", "C"}},
		{name: "it is offline", members: []string{"A", "B", "C"}, present: []string{"A", "C"}},
		{name: "it was in a former meta group", members: []string{"A", "C"}, present: []string{"A", "C"}, found: time.Now()},
	} {
		st := &State{Members: c.members}
		for _, server := range c.present {
			st.Present = append(st.Present, Peer{Server: server, Place: PlacementInfo{FreeDisk: 1 << 30}})
		}
		a := &meta.Assignment{
			Record:       &meta.Record{Group: "G", Members: []string{"A", "B"}, BootstrapServer: "A", FoundOnDiskAt: c.found},
			StreamConfig: &api.StreamConfig{Replicas: 2, Storage: api.FileStorage},
		}
		var got []string
		if next := (&Registrar{Placer: new(Placer)}).reassign(st, meta.Key{}, a); next != nil {
			got = next.Members
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: it is reassigned to %q, want %q", c.name, got, c.want)
		}
	}
}

// A server that has not applied a deletion yet cannot bring the stream back by requesting the assignment of the copy on
// its disk.
func TestDeletedStreamFoundOnDiskIsNotAssigned(t *testing.T) {
	r := &Registrar{Streams: new(meta.Assignments), BlockedByMigration: func(meta.Key, string) bool { return true }}
	r.Streams.Apply(meta.Key{Account: "APP", Stream: "S"}, &meta.Record{ID: "1", Deleted: time.Now()})
	q := &assignRequest{Account: "APP", Stream: "S", Record: meta.Record{ID: "1", Config: []byte(`{"name":"S"}`)}, FoundOnDisk: true}
	if err := r.assignStream(q); err != api.ErrStreamNotFound {
		t.Errorf("the offer gets %v", err)
	}
}

// The create request of a withdrawn stream is tried again. A delete request that comes too late for that stream must
// not succeed, or the deleted stream would seem to return. [JC-21]
func TestWithdrawnStreamIsNotDeletedByAClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, config := startRegistrar(t)
		if err := r.Assign("APP", &meta.Record{ID: "1", Members: []string{"A"}, Created: time.Now(), Forming: true}, config, false); err != nil {
			t.Fatal(err)
		}
		if err := r.DeleteHalfCreatedStream(meta.Key{Account: "APP", Stream: "S"}, "1"); err != nil {
			t.Fatal(err)
		}
		if err := r.Unassign("APP", "S", "1", "inbox"); err != api.ErrClusterNotAvail {
			t.Errorf("the delete request gets %v", err)
		}
	})
}
