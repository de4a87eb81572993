package reconcile

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

var storedCreated = time.Unix(1000, 0)

// allAssignments returns an assignment for each combination of what matters to a stream on disk with the ID "id".
func allAssignments() []*meta.Assignment {
	list := []*meta.Assignment{{Record: &meta.Record{ID: "id", Created: storedCreated}, StreamConfig: new(api.StreamConfig)}}
	vary := func(changes ...func(a *meta.Assignment)) {
		var next []*meta.Assignment
		for _, a := range list {
			for _, change := range changes {
				b := &meta.Assignment{Record: new(*a.Record), StreamConfig: a.StreamConfig}
				change(b)
				next = append(next, b)
			}
		}
		list = next
	}
	same := func(*meta.Assignment) {}
	vary(same,
		func(a *meta.Assignment) { a.ID, a.Created = "older", storedCreated.Add(-time.Second) },
		func(a *meta.Assignment) { a.ID, a.Created = "newer", storedCreated.Add(time.Second) },
		func(a *meta.Assignment) {
			a.ID = "successor"
			a.Created = storedCreated.Add(time.Second)
			a.DeletedIDs = []string{"id"}
		})
	vary(same, func(a *meta.Assignment) { a.FoundOnDiskAt = storedCreated.Add(time.Hour) })
	vary(func(a *meta.Assignment) { a.Members = []string{"N1"} }, func(a *meta.Assignment) { a.Members = []string{"N2"} })
	vary(same, func(a *meta.Assignment) { a.DissolvedGroups = []string{"G"} })
	vary(same,
		func(a *meta.Assignment) { a.StreamConfig, a.DissolvedGroups = nil, nil },
		func(a *meta.Assignment) { a.Group, a.BootstrapServer = "G", "N1" },
		func(a *meta.Assignment) { a.Group, a.BootstrapServer = "G", "N2" },
		func(a *meta.Assignment) { a.Group, a.BootstrapServer = "H", "N1" },
		func(a *meta.Assignment) { a.Group, a.BootstrapServer = "H", "N2" })
	return append(list, nil)
}

// eachStoredCase calls f with each combination of an assignment and a stream on the disk of the server N1.
func eachStoredCase(f func(want *meta.Assignment, have *LocalState)) {
	for _, want := range allAssignments() {
		for bits := range 1 << 5 {
			is := func(bit int) bool { return bits>>bit&1 == 1 }
			s := &Stored{ID: "id", Created: storedCreated, IsDue: true, MayLackAssignment: is(0)}
			if is(1) {
				s.Group = "G"
			}
			if want.IsLive() {
				mayReplace := is(2) && want.IsSupersededBy(s.Created)
				s.Conflicts = !mayReplace && (want.ID != s.ID || !want.HasMember("N1"))
				s.IsOnFormerName = is(3) && !want.IsReplicated() && !want.HasMember("N1")
			} else {
				s.Conflicts = is(2)
			}
			f(want, &LocalState{Server: "N1", AccountLoaded: true, Standalone: is(4) && want == nil, Stored: s})
		}
	}
}

func describeStoredCase(want *meta.Assignment, have *LocalState) string {
	if want == nil {
		return fmt.Sprintf("no assignment, %+v", *have.Stored)
	}
	return fmt.Sprintf("assignment of %q (live: %v) to %v with group %q, %+v", want.ID, want.IsLive(), want.Members, want.Group, *have.Stored)
}

func TestStoredStreamIsNeverLostOrServedTwice(t *testing.T) {
	seen := map[Action]bool{}
	eachStoredCase(func(want *meta.Assignment, have *LocalState) {
		s, action := have.Stored, NextStep(want, have).Action
		seen[action] = true
		isOwn := want.IsLive() && want.ID == s.ID
		var allowed bool
		switch action {
		case DiscardStored:
			wasDissolved := isOwn && slices.Contains(want.DissolvedGroups, s.Group)
			allowed = want.ShowsStreamDeleted(s.ID) || wasDissolved
		case QuarantineStored:
			allowed = isOwn && s.Group != want.Group && !s.MayLackAssignment
		case OpenReplica:
			allowed = isOwn && s.Group != "" && s.Group == want.Group
		case OpenAndBootstrap:
			allowed = isOwn && s.Group == "" && want.BootstrapServer == have.Server
		case OpenUnreplicated:
			isLastReplica := isOwn && want.HasMember(have.Server) && !want.IsReplicated()
			allowed = !s.Conflicts && (s.Group == "" || isLastReplica)
		case RefuseUnassigned:
			allowed = !want.Mentions(s.ID)
		case RefuseNameTaken:
			isHere := isOwn && want.HasMember(have.Server)
			allowed = !s.MayLackAssignment && (!isHere || s.Group != want.Group)
		case RefuseUntilCaughtUp:
			allowed = s.MayLackAssignment
		case RefuseUnclustered:
			allowed = have.Standalone
		default:
		}
		if !allowed {
			t.Errorf("%s: action %d", describeStoredCase(want, have), action)
		}
	})
	if len(seen) != 9 {
		t.Errorf("the cases lead to the actions %v, want all nine", seen)
	}
}
