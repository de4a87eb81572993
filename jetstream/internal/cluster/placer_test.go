package cluster

import (
	"slices"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// A create that is sent twice goes to the same server, but only while that server is present, the request
// needs the same, and the stream was not deleted. [JC-30]
func TestChosenServersAreKeptWhileTheySuit(t *testing.T) {
	a := Peer{Server: "A", Place: Place{Cluster: "EAST", Tags: []string{"ssd"}}}
	b := Peer{Server: "B", Place: Place{Cluster: "WEST", Tags: []string{"hdd"}}}
	both := &State{Members: []string{"A", "B"}, Present: []Peer{a, b}}
	key := meta.Key{Account: "APP", Stream: "S"}
	for _, c := range []struct {
		name    string
		state   *State
		place   *api.Placement
		deleted bool
		want    string
	}{
		{name: "the same request", state: both, want: "A"},
		{name: "the server has left", state: &State{Members: both.Members, Present: []Peer{b}}, want: "B"},
		{name: "other tags", state: both, place: &api.Placement{Tags: []string{"hdd"}}, want: "B"},
		{name: "deleted", state: both, deleted: true, want: "B"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var p Placer
			if got, err := p.Choose(both, key, &api.StreamConfig{Replicas: 1}, "EAST"); err != nil || !slices.Equal(got, []string{"A"}) {
				t.Fatalf("a client in EAST gets %q: %v", got, err)
			}
			if c.deleted {
				p.Forget(key)
			}
			got, err := p.Choose(c.state, key, &api.StreamConfig{Replicas: 1, Placement: c.place}, "WEST")
			if err != nil || !slices.Equal(got, []string{c.want}) {
				t.Errorf("then a client in WEST gets %q, want %s: %v", got, c.want, err)
			}
		})
	}
}

// A stream may shrink on servers that have no space for a new replica, and keeps its leader's. [JC-33]
func TestStreamShrinksOnFullServers(t *testing.T) {
	var p Placer
	st := &State{Members: []string{"A", "B", "C"}}
	for _, name := range st.Members {
		st.Present = append(st.Present, Peer{Server: name, Place: Place{Full: true}})
	}
	a := &meta.Assignment{Record: &meta.Record{Members: st.Members}, StreamConfig: &api.StreamConfig{Replicas: 3, MaxBytes: 100}}
	if got, err := p.PlaceUpdated(st, a, &api.StreamConfig{Replicas: 2, MaxBytes: 100}, "C"); !slices.Equal(got, []string{"A", "C"}) {
		t.Errorf("it is on %v: %v", got, err)
	}
}
