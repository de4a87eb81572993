package jetstream

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// leaderName returns the name of the server that serves the streams while s is a standby, or "" if s is not a standby.
func (s *Standby) leaderName() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leader
}

func newTestStandby(disk vfs.FS) *Standby {
	return newSingleLeaderStandby(standbyModeOptions{Server: "me", FS: disk, Dir: "streams", Log: new(testutil.Log), OnClaimChange: func() {}})
}

// A server becomes a standby for the server that has had streams the longest, in whatever order it learns of the other
// servers. The same holds after a restart.
func TestLeaderIsTheSameForAll(t *testing.T) {
	now := time.Now().UTC()
	claims := map[string]*api.Claim{
		"new": {Since: now.Add(-time.Hour)}, "old": {Since: now.Add(-time.Minute), Streams: true},
		"older": {Since: now.Add(-2 * time.Minute), Streams: true}, "none": nil,
	}
	for _, order := range [][]string{{"new", "old", "older", "none"}, {"none", "older", "old", "new"}, {"old", "older", "new", "older", "old"}} {
		disk := vfs.NewMem()
		for _, life := range []Role{RoleUndecided, RoleStandby} {
			e := newTestStandby(disk)
			if role := e.InitialRole(false); role != life {
				t.Fatalf("%v: the role is %d, want %d", order, role, life)
			}
			stood := 0
			for _, name := range order {
				if e.HandleLeaderClaim(name, claims[name]) {
					stood++
				}
			}
			if e.leaderName() != "older" || e.OwnLeaderClaim() != nil || (life == RoleUndecided && stood != 1) {
				t.Errorf("%v: %q leads, stood by %d times", order, e.leaderName(), stood)
			}
		}
		alone := newTestStandby(disk)
		if role := alone.InitialRole(true); role != RoleLeader || alone.leaderName() != "" {
			t.Errorf("a server that is alone stands by for %q", alone.leaderName())
		}
	}
}

// A server with streams takes precedence over servers without streams, even if they started earlier. If such a server
// does not become a standby within competitorTimeout, the leader reports a health problem until it does.
func TestLeaderReportsCompetingServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newTestStandby(vfs.NewMem())
		e.InitialRole(false)
		e.policy.onStreamOpened()
		early := &api.Claim{Since: time.Now().Add(-time.Hour)}
		if e.HandleLeaderClaim("other", early) || len(e.healthProblems("")) != 0 {
			t.Errorf("with one that has just come: %+v", e.healthProblems(""))
		}
		<-time.After(competitorTimeout)
		if e.HandleLeaderClaim("other", early) || len(e.healthProblems("")) != 1 {
			t.Errorf("with two that serve: %+v", e.healthProblems(""))
		}
		if e.HandleLeaderClaim("other", nil) || len(e.healthProblems("")) != 0 {
			t.Errorf("with one that serves: %+v", e.healthProblems(""))
		}
		e.HandleLeaderClaim("other", &api.Claim{Since: time.Now().Add(-time.Hour), Streams: true})
		if e.OwnLeaderClaim() != nil {
			t.Error("the one who has had streams longer does not lead")
		}
	})
}
