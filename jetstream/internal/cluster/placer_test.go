package cluster

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// A create request that is sent twice goes to the same server. A new server is chosen if the first has left, the
// placement requirements have changed, or the stream was deleted in between. [JC-30]
func TestRepeatedCreateGetsSameServers(t *testing.T) {
	a := Peer{Server: "A", Place: PlacementInfo{Cluster: "EAST", Tags: []string{"ssd"}}}
	b := Peer{Server: "B", Place: PlacementInfo{Cluster: "WEST", Tags: []string{"hdd"}}}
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
			if got, err := p.ChooseServers(both, key, &api.StreamConfig{Replicas: 1}, "EAST"); err != nil || !slices.Equal(got, []string{"A"}) {
				t.Fatalf("a client in EAST gets %q: %v", got, err)
			}
			if c.deleted {
				p.ForgetPlacement(key)
			}
			got, err := p.ChooseServers(c.state, key, &api.StreamConfig{Replicas: 1, Placement: c.place}, "WEST")
			if err != nil || !slices.Equal(got, []string{c.want}) {
				t.Errorf("then a client in WEST gets %q, want %s: %v", got, c.want, err)
			}
		})
	}
}

// A stream can be scaled down even if its servers have no space for a new replica, and the leader keeps its replica.
// [JC-33]
func TestStreamShrinksOnFullServers(t *testing.T) {
	var p Placer
	st := &State{Members: []string{"A", "B", "C"}}
	for _, name := range st.Members {
		st.Present = append(st.Present, Peer{Server: name, Place: PlacementInfo{TooManyGroups: true}})
	}
	a := &meta.Assignment{Record: &meta.Record{Members: st.Members}, StreamConfig: &api.StreamConfig{Replicas: 3, MaxBytes: 100}}
	if got, err := p.ChooseServersForUpdate(st, meta.Key{}, a, &api.StreamConfig{Replicas: 2, MaxBytes: 100}, "C"); !slices.Equal(got, []string{"A", "C"}) {
		t.Errorf("it is on %v: %v", got, err)
	}
}

// newState returns the State of a meta group of the servers A to E. Each argument lists servers by their one-letter
// names, such as "BC".
func newState(offline, full, removed string) *State {
	st := &State{Members: strings.Split("ABCDE", ""), Memberships: make(Memberships)}
	for _, name := range st.Members {
		st.Memberships[name] = meta.Membership{Server: name, Removed: strings.Contains(removed, name), Place: "{}"}
		if !strings.Contains(offline, name) {
			st.Present = append(st.Present, Peer{Server: name, Place: PlacementInfo{DiskFull: strings.Contains(full, name)}})
		}
	}
	return st
}

// newAssignment returns the assignment of a replicated stream. members lists its servers by their one-letter names,
// such as "ABC".
func newAssignment(members string) *meta.Assignment {
	return &meta.Assignment{
		Record:       &meta.Record{Group: "G", Members: strings.Split(members, "")},
		StreamConfig: &api.StreamConfig{Replicas: len(members)},
	}
}

// The removal of server A takes no replica from another server, and puts none on a full disk. [JC-36] [JC-37]
func TestReassign(t *testing.T) {
	for _, c := range []struct{ name, members, offline, full, want string }{
		{name: "all are online", members: "AB", want: "BC"},
		{name: "it is offline", members: "AB", offline: "A", want: "BC"},
		{name: "the other one is offline", members: "AB", offline: "B", want: "BC"},
		{name: "both are offline", members: "AB", offline: "AB", want: "AB"},
		{name: "the majority is offline", members: "ABC", offline: "AB", want: "BCD"},
		{name: "one disk has space", members: "AB", full: "CD", want: "BE"},
		{name: "no disk has space", members: "AB", full: "CDE", want: "B"},
	} {
		r, a := &Registrar{Placer: new(Placer), Log: new(testutil.Log)}, newAssignment(c.members)
		next := cmp.Or(r.reassign(newState(c.offline, c.full, "A"), meta.Key{}, a), a.Record)
		if got := strings.Join(next.Members, ""); got != c.want {
			t.Errorf("%s: the stream is assigned to %s, want %s", c.name, got, c.want)
		}
	}
}

// No stream is moved to a full disk, or scaled up so that it cannot store messages. [J-70] [JC-35]
func TestPlacementAvoidsFullDisks(t *testing.T) {
	var p Placer
	st := newState("", "CDE", "")
	st.Present[2].Place.Tags = []string{"ssd"}
	expect := func(what, want string) func([]string, *api.Error) {
		return func(got []string, err *api.Error) {
			t.Helper()
			if strings.Join(got, "") != want || (err == nil) != (want != "") {
				t.Errorf("%s: placed on %v, want %q: %v", what, got, want, err)
			}
		}
	}
	isA := func(server string) bool { return server == "A" }
	ssd := &api.StreamConfig{Replicas: 1, Placement: &api.Placement{Tags: []string{"ssd"}}}
	expect("evacuate one replica", "B")(p.PlaceWithoutLeavingServers(st, newAssignment("A"), isA))
	expect("evacuate two", "")(p.PlaceWithoutLeavingServers(st, newAssignment("AB"), isA))
	expect("evacuate beside a full disk", "BC")(p.PlaceWithoutLeavingServers(st, newAssignment("AC"), isA))
	expect("move", "")(p.ChooseServersForMove(st, newAssignment("AB"), &api.MoveRequest{Server: "A"}))
	expect("new placement", "")(p.ChooseServersForUpdate(st, meta.Key{}, newAssignment("A"), ssd, "A"))
	expect("scale to three", "ABC")(p.ChooseServersForUpdate(st, meta.Key{}, newAssignment("A"), &api.StreamConfig{Replicas: 3}, "A"))
	expect("scale to four", "")(p.ChooseServersForUpdate(st, meta.Key{}, newAssignment("A"), &api.StreamConfig{Replicas: 4}, "A"))
}

// A stream is scaled up onto offline servers only while they are fewer than half of its servers. [JC-32]
func TestScalingUpNeedsAMajorityOnline(t *testing.T) {
	for _, c := range []struct{ members, offline, want string }{
		{members: "A", offline: "CDE", want: "ABC"},
		{members: "A", offline: "BCDE"},
		{members: "AB", offline: "BCDE"},
	} {
		var p Placer
		p.ClusterOf(newState("", "", ""), nil) // the placer learns of the servers while they are online
		got, err := p.ChooseServersForUpdate(newState(c.offline, "", ""), meta.Key{}, newAssignment(c.members), &api.StreamConfig{Replicas: 3}, "A")
		if strings.Join(got, "") != c.want || (c.want == "" && (err == nil || err.ErrCode != 10005)) {
			t.Errorf("from %s while %s are offline: placed on %v, want %q: %v", c.members, c.offline, got, c.want, err)
		}
	}
}

// A step-down that no replica can satisfy is refused with the reason, and transfers nothing. [JC-41]
func TestStepDownRefusals(t *testing.T) {
	st, replicas := newState("", "", ""), []raft.Progress{{Member: raft.Member{Server: "B"}}, {Member: raft.Member{Server: "C"}}}
	for preferred, want := range map[string]string{
		"A": `preferred server "A" is already leader`,
		"D": `preferred server "D" not known`, // it is online, but has no replica
		"Z": `preferred server "Z" not known`,
	} {
		var q api.StepDownRequest
		q.Placement.Preferred = preferred
		err := st.TransferStreamLeadership("A", replicas, &q, func(server string) error {
			t.Errorf("with %s preferred, leadership is transferred to %s", preferred, server)
			return nil
		})
		if err == nil || err.ErrCode != 10005 || !strings.HasSuffix(err.Description, want) {
			t.Errorf("with %s preferred: %v, want %s", preferred, err, want)
		}
	}
}

// Servers that `midge js rescue` has dropped from the meta group are listed until they are removed, and do not count
// toward the majority. [JC-100]
func TestMetaGroupListsServersDroppedByRescue(t *testing.T) {
	st := newState("BCDE", "", "C")
	st.Members = []string{"A"}
	st.Memberships["D"] = meta.Membership{Server: "D", RenamedTo: "E"}
	g := st.DescribeMetaGroup("A", "")
	var offline []string
	for _, r := range g.Replicas {
		if r.Offline {
			offline = append(offline, r.Name)
		}
	}
	if !slices.Equal(offline, []string{"B", "E"}) || g.Size != 1 {
		t.Errorf("the meta group has %d members, and %v are offline", g.Size, offline)
	}
}

// A removed server gets no replicas. Once it is admitted again it gets them, even if it has gone offline. [JC-37]
func TestRemovalExcludesAServerOnlyWhileItLasts(t *testing.T) {
	var p Placer
	key, config := meta.Key{Account: "APP", Stream: "S"}, &api.StreamConfig{Replicas: 5}
	if servers, err := p.ChooseServers(newState("", "", "E"), key, config, ""); err == nil {
		t.Errorf("E is removed, and the stream is placed on %q", servers)
	}
	if _, err := p.ChooseServers(newState("E", "", ""), key, config, ""); err != nil {
		t.Errorf("E is admitted and offline: %v", err)
	}
}
