package reconcile

import (
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// newAssignment returns an assignment for the stream with the ID "id". If the stream has a group, N2 is its bootstrap
// server.
func newAssignment(group string, replicas int, servers []string, with ...func(a *meta.Assignment)) *meta.Assignment {
	a := &meta.Assignment{
		Record: &meta.Record{ID: "id", Group: group, Members: servers}, StreamConfig: &api.StreamConfig{Replicas: replicas, Storage: api.FileStorage},
	}
	if group != "" {
		a.BootstrapServer = "N2"
	}
	for _, f := range with {
		f(a)
	}
	return a
}

// In each test case, the local server is N1.
func TestNext(t *testing.T) {
	var (
		here, other = []string{"N1"}, []string{"N2"}
		all, others = []string{"N1", "N2", "N3"}, []string{"N2", "N3", "N4"}
		bootstraps  = func(a *meta.Assignment) { a.BootstrapServer = "N1" }
		inMemory    = func(a *meta.Assignment) { a.StreamConfig.Storage = api.MemoryStorage }
		replaces    = func(a *meta.Assignment) { a.ReplacedID = "old" }
		dissolved   = func(a *meta.Assignment) { a.DissolvedGroups = []string{"former"} }
		migrated    = func(a *meta.Assignment) { a.Migrated = new(layout.Migrated) }
		forming     = func(a *meta.Assignment) { a.Forming = true }
		unformed    = &Replica{Group: "G", DesiredServers: all, CannotForm: true}
		deleted     = &meta.Assignment{Record: &meta.Record{ID: "id", Members: all}}
		r1, r3      = newAssignment("", 1, here), newAssignment("G", 3, all)
		nothing     = LocalState{AccountLoaded: true}
		open        = func(id string) LocalState { return LocalState{AccountLoaded: true, ID: id} }
		offline     = func(c OfflineCause) LocalState {
			return LocalState{
				AccountLoaded: true, OfflineReason: "why", Cause: c, Stored: &Stored{ID: "id", Group: map[OfflineCause]string{Unassigned: "G"}[c]},
			}
		}
		taken = func(id string) LocalState {
			return LocalState{AccountLoaded: true, OfflineReason: "why", Cause: NameTaken, Stored: &Stored{ID: id}}
		}
		replica = func(id string, r Replica) LocalState { return LocalState{AccountLoaded: true, ID: id, Replica: &r} }
	)
	for _, c := range []struct {
		name string
		want *meta.Assignment
		have LocalState
		next Action
	}{
		{"no assignment deletes nothing", nil, open("id"), Done},
		{"nor a replica", nil, replica("id", Replica{Group: "G", Removed: true}), Done},
		{"left over from a create", r3, LocalState{AccountLoaded: true, Unconfirmed: true}, Wait},
		{"and there is a meta leader", nil, LocalState{AccountLoaded: true, Unconfirmed: true, MetaCurrent: true}, ResolveUnconfirmed},
		{"its create was given up", r1, LocalState{AccountLoaded: true, CreateAbandoned: true}, Unassign},
		{
			"its bootstrap server is lost", newAssignment("G", 3, all, forming),
			LocalState{AccountLoaded: true, MetaCurrent: true, ID: "id", Replica: unformed}, DeleteHalfCreated,
		},
		{"and it may have formed since", newAssignment("G", 3, all, forming), replica("id", *unformed), Done},
		{"its partner was removed", r3, replica("id", Replica{Group: "G", DesiredServers: all, PartnerRemoved: true}), ContinueAlone},
		{"deleted", deleted, open("id"), Delete},
		{"deleted, and written since", deleted, LocalState{AccountLoaded: true, ID: "id", StoredAfterDeletion: true}, QuarantineDeleted},
		{"deleted, and failed", deleted, LocalState{AccountLoaded: true, ID: "id", Failed: true, Replica: &Replica{Group: "G"}}, Delete},
		{"deleted, and quarantined", deleted, LocalState{HasLeftoverFiles: true}, DeleteLeftoverFiles},
		{"its group was dissolved", newAssignment("", 1, other, dissolved), replica("id", Replica{Group: "former"}), DropReplica},
		{"and it has another one", newAssignment("G", 3, all, dissolved), replica("id", Replica{Group: "former"}), DropReplica},
		{"it was dissolved after a rescue", newAssignment("", 1, other), replica("id", Replica{Group: "former"}), ReplaceReplica},
		{"it is the one that continues", newAssignment("", 1, here, dissolved), replica("id", Replica{Group: "former"}), Done},
		{"deleted, without the account", deleted, LocalState{ID: "id"}, DeleteFiles},
		{"deleted and gone needs no account", deleted, LocalState{}, Done},
		{"another stream of the name was deleted", deleted, open("old"), Done},
		{"deleted, and the name used again", newAssignment("G", 3, all, replaces), replica("old", Replica{Group: "F"}), Delete},

		{"no account", r3, LocalState{}, LoadAccount},
		{"no account, unreplicated", r1, LocalState{}, LoadAccount},
		{"no account, assigned elsewhere", newAssignment("G", 3, others), LocalState{}, Done},
		{"missing replica", r3, nothing, Create},
		{"missing, assigned elsewhere", newAssignment("G", 3, others), nothing, Done},
		{"the only replica is never created empty", r1, nothing, Wait},
		{"memory stream", newAssignment("", 1, here, inMemory), LocalState{AccountLoaded: true, MetaCurrent: true}, Recreate},
		{"memory stream, old assignment", newAssignment("", 1, here, inMemory), nothing, Wait},
		{"damaged", r3, offline(OtherCause), Wait},
		{"offline before the assignment came", r3, offline(Unassigned), OpenReplica},
		{"another stream's directory", r3, offline(NameTaken), QuarantineOffline},
		{"unreplicated, and assigned to a former name before", r1, offline(NameTaken), OpenUnreplicated},
		{"grows, and assigned to a former name before", newAssignment("G", 3, all, bootstraps), taken("id"), OpenAndBootstrap},
		{"moves away, and assigned to a former name before", newAssignment("G", 1, other, bootstraps), taken("id"), OpenAndBootstrap},
		{"another stream's directory on the bootstrap server", newAssignment("G", 3, all, bootstraps), taken("old"), QuarantineOffline},
		{"a former copy on another server", r3, taken("id"), QuarantineOffline},
		{"another stream's directory, assigned elsewhere", newAssignment("G", 3, others), offline(NameTaken), Done},
		{"a stale replica, assigned elsewhere", newAssignment("", 1, other), offline(Unassigned), QuarantineStored},
		{"a stale replica, deleted", deleted, offline(Unassigned), DiscardStored},
		{"no assignment yet", nil, offline(Unassigned), Done},
		{"superseded", newAssignment("", 1, other), LocalState{AccountLoaded: true, MetaCurrent: true, ID: "old", Superseded: true}, QuarantineSuperseded},
		{
			"superseded by its subjects", nil, LocalState{AccountLoaded: true, MetaCurrent: true, OfflineReason: "why", Cause: NameTaken, Superseded: true},
			QuarantineSuperseded,
		},
		{"superseded, old assignment", newAssignment("", 1, other), LocalState{AccountLoaded: true, ID: "old", Superseded: true}, Wait},
		{"migrated, not chosen", r3, LocalState{AccountLoaded: true, HasMigratedReplica: true}, QuarantineMigrated},
		{"migrated and chosen", newAssignment("G", 3, all, bootstraps), LocalState{AccountLoaded: true, HasMigratedReplica: true}, Done},

		{"unreplicated", r1, open("id"), Done},
		{"grows", newAssignment("G", 3, all, bootstraps), open("id"), CloseForBootstrap},
		{"moves away", newAssignment("G", 1, other, bootstraps), open("id"), CloseForBootstrap},
		{"only one server bootstraps", r3, open("id"), Wait},
		{"another stream is open", newAssignment("G", 3, all, bootstraps), open("old"), Wait},

		{"follower", r3, replica("id", Replica{Group: "G", DesiredServers: all}), Done},
		{"leader", r3, replica("id", Replica{Group: "G", DesiredServers: all, Leads: true}), Done},
		{"new members", r3, replica("id", Replica{Group: "G", DesiredServers: others}), SetDesiredServers},
		{"failed", r3, LocalState{AccountLoaded: true, ID: "id", Failed: true, Replica: &Replica{Group: "G"}}, CloseFailed},
		{"just halted", nil, LocalState{AccountLoaded: true, ID: "id", AwaitsRetry: true}, Wait},
		{"halted", nil, LocalState{AccountLoaded: true, ID: "id", Failed: true}, CloseFailed},
		{"not reopened", nil, LocalState{AccountLoaded: true, OfflineReason: "why", AwaitsRetry: true}, Wait},
		{"leaving, still a member", newAssignment("G", 3, others), replica("id", Replica{Group: "G", DesiredServers: others}), Wait},
		{
			"leaving, never joined", newAssignment("G", 3, others),
			LocalState{AccountLoaded: true, MetaCurrent: true, ID: "id", Replica: &Replica{Group: "G", DesiredServers: others, NeverJoined: true}},
			DiscardEmptyReplica,
		},
		{
			"leaving, journal lost", newAssignment("G", 3, others),
			LocalState{AccountLoaded: true, MetaCurrent: true, ID: "id", Replica: &Replica{Group: "G", DesiredServers: others, LostRaftState: true}},
			QuarantineIfDropped,
		},
		{
			"staying, journal lost", r3,
			LocalState{AccountLoaded: true, MetaCurrent: true, ID: "id", Replica: &Replica{Group: "G", DesiredServers: all, LostRaftState: true}}, Done,
		},
		{
			"joining", r3,
			LocalState{AccountLoaded: true, MetaCurrent: true, ID: "id", Replica: &Replica{Group: "G", DesiredServers: all, NeverJoined: true}}, Done,
		},
		{"leaving, removed", newAssignment("G", 3, others), replica("id", Replica{Group: "G", Removed: true}), Delete},
		{"removed and assigned again", r3, replica("id", Replica{Group: "G", DesiredServers: all, Removed: true}), Done},
		{"left out is kept", newAssignment("G", 3, others), replica("id", Replica{Group: "G", Removed: true, DroppedByRescue: true}), ReplaceReplica},
		{"of an earlier group", r3, replica("id", Replica{Group: "F"}), ReplaceReplica},
		{"its group was dissolved elsewhere", newAssignment("", 1, other), replica("id", Replica{Group: "G"}), ReplaceReplica},
		{"the name is another stream's", newAssignment("", 1, other), replica("old", Replica{Group: "F"}), Wait},
		{
			"and its own group is gone", newAssignment("", 1, other),
			LocalState{AccountLoaded: true, MetaCurrent: true, ID: "old", Replica: &Replica{Group: "F", Leaderless: true}}, ReplaceReplica,
		},
		{"a learner lags", r3, replica("id", Replica{Group: "G", DesiredServers: all, Leads: true, MembershipDiff: "N3"}), Wait},
		{"too few servers", newAssignment("G", 5, all), replica("id", Replica{Group: "G", DesiredServers: all, Leads: true}), AssignMissingReplicas},
		{"too few servers, follower", newAssignment("G", 5, all), replica("id", Replica{Group: "G", DesiredServers: all}), Done},
		{"migrated", newAssignment("G", 3, all, migrated), replica("id", Replica{Group: "G", DesiredServers: all, Leads: true}), AssignMissingReplicas},
		{"shrinks", newAssignment("G", 1, here), replica("id", Replica{Group: "G", DesiredServers: here, Leads: true, MembershipDiff: "N2"}), Wait},
		{"has just shrunk", newAssignment("G", 1, here), replica("id", Replica{Group: "G", DesiredServers: here, Leads: true}), Wait},
		{"has shrunk", newAssignment("G", 1, here), replica("id", Replica{Group: "G", DesiredServers: here, Leads: true, AloneFor: time.Second}), Dissolve},
		{"half dissolved", r1, replica("id", Replica{Group: "G", Leads: true, AloneFor: time.Second}), Dissolve},
		{
			"alone as its move begins", newAssignment("G", 1, other),
			replica("id", Replica{Group: "G", DesiredServers: other, Leads: true, AloneFor: time.Second, MembershipDiff: "N2"}), Wait,
		},
	} {
		c.have.Server = "N1"
		if got := NextStep(c.want, &c.have); got.Action != c.next || (got.Reason == "") != (c.next == Done) {
			t.Errorf("%s: %+v, want action %d", c.name, got, c.next)
		}
	}
}

func TestDescribeMembershipDiff(t *testing.T) {
	obstacle := func(server string) string { return map[string]string{"N3": "offline"}[server] }
	for _, c := range []struct {
		members []Member
		want    string
	}{
		{[]Member{{"N3", false}, {"N2", false}}, ""},
		{[]Member{{"N2", true}, {"N3", true}}, "N2: its replica is catching up; N3: offline"},
		{[]Member{{"N1", false}, {"N3", false}}, "N2: its replica has not been added yet; N1: its replica has not been removed yet"},
	} {
		if got := DescribeMembershipDiff([]string{"N2", "N3"}, c.members, obstacle); got != c.want {
			t.Errorf("%v: %q, want %q", c.members, got, c.want)
		}
	}
}

// A server that learns of its offline replica's removal before it has caught up must look again, because nothing else
// makes it. [JC-33]
func TestDroppedOfflineReplicaWaitsForTheMetaGroup(t *testing.T) {
	want := &meta.Assignment{Record: &meta.Record{ID: "1", Group: "S-1", Members: []string{"B", "C"}}, StreamConfig: &api.StreamConfig{Name: "S", Replicas: 2}}
	for isCurrent, action := range map[bool]Action{false: Wait, true: QuarantineOfflineIfDropped} {
		have := &LocalState{Server: "A", AccountLoaded: true, IsOfflineReplica: true, MetaCurrent: isCurrent}
		if step := NextStep(want, have); step.Action != action {
			t.Errorf("with MetaCurrent %v: %+v, want action %d", isCurrent, step, action)
		}
	}
}

// A server was renamed while its stream was scaled down to it. Until the assignment has the new name, the replica is
// offline, and looks like one that was dropped. [JC-37]
func TestOfflineReplicaOnAFormerNameIsKept(t *testing.T) {
	want := &meta.Assignment{
		Record:       &meta.Record{ID: "1", Members: []string{"former"}, DissolvedGroups: []string{"S-1"}},
		StreamConfig: &api.StreamConfig{Name: "S", Replicas: 1},
	}
	have := &LocalState{
		Server: "A", AccountLoaded: true, IsOfflineReplica: true, MetaCurrent: true, Cause: NameTaken,
		Stored: &Stored{ID: "1", Group: "S-1", IsOnFormerName: true},
	}
	if step := NextStep(want, have); step.Action != Done {
		t.Errorf("%+v, want no action", step)
	}
}
