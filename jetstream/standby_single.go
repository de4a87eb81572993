package jetstream

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// singleLeaderStandbyPolicy is the standbyPolicy of servers that are not clustered: one server leads and serves all
// streams, and the others stand by.
//
// A server with streams takes precedence over a server without streams. Between equals, the server that began to serve
// first takes precedence. All servers reach the same result from the claims that they exchange. Once the leader has
// streams, a standby records the leader's name on disk. Without that record, a standby that restarted before the leader
// would take over, and serve different streams under the same names.
type singleLeaderStandbyPolicy struct {
	*standbyModeState
	started time.Time // when the policy was created at startup; immutable
	serving bool      // this server serves streams, or is about to; guarded by mu
}

// initialRole implements standbyPolicy. It reads the savedStandbyState of the previous run, and treats an unreadable
// record as missing. If no other servers are configured, the saved leader is ignored.
func (s *singleLeaderStandbyPolicy) initialRole(alone bool) Role {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, err := metafile.Read(s.opt.FS, s.recordDir(), layout.LeaderFile)
	if err == nil {
		err = json.Unmarshal(m.Data, &s.record)
	}
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		s.opt.Log.Warnf("JetStream: the record of the leader cannot be read: %v", err)
	}
	if alone && s.record.Leader != "" {
		s.record.Leader, s.record.Claim = "", api.Claim{}
		s.saveLocked()
	}
	s.leader, s.leaderClaim = s.record.Leader, s.record.Claim
	if s.leader != "" {
		close(s.becameStandby)
		s.opt.Log.Errorf("%s", s.standbyReason(s.record.Leader))
		return RoleStandby
	}
	s.serving = true
	if alone || !s.record.Since.IsZero() {
		return RoleLeader
	}
	return RoleUndecided
}

func (s *singleLeaderStandbyPolicy) ownLeaderClaim() *api.Claim {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.serving {
		return nil
	}
	return s.ownLeaderClaimLocked()
}

func (s *singleLeaderStandbyPolicy) ownLeaderClaimLocked() *api.Claim {
	if s.record.Since.IsZero() {
		return &api.Claim{Since: s.started}
	}
	return &api.Claim{Since: s.record.Since, Streams: true}
}

func (s *singleLeaderStandbyPolicy) handleLeaderClaimLocked(server string, c *api.Claim) (standBy bool) {
	if c != nil && !s.serving && (server == s.leader || c.Before(server, &s.leaderClaim, s.leader)) {
		s.setLeaderLocked(server, *c)
	}
	if c == nil || !s.serving {
		delete(s.rivals, server)
		return false
	}
	if s.ownLeaderClaimLocked().Before(s.opt.Server, c, server) {
		if s.recordCompetingServerLocked(server) {
			s.opt.Log.Errorf("%s", competingLeaderWarning(server))
		}
		return false
	}
	s.serving, s.rivals = false, nil
	s.setLeaderLocked(server, *c)
	close(s.becameStandby)
	s.opt.Log.Errorf("%s", s.standbyReason(server))
	return true
}

// onStreamOpened records when the first stream was created, so that this server takes precedence over servers without
// streams.
func (s *singleLeaderStandbyPolicy) onStreamOpened() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.record.Since.IsZero() {
		s.record.Since = time.Now().UTC()
		s.saveLocked()
		s.opt.OnClaimChange()
	}
}

func (s *singleLeaderStandbyPolicy) standbyReason(leader string) string {
	return fmt.Sprintf("JetStream stands by: server %q serves the streams of this system, those in %s are not served. "+
		"Take jetstream out of this server's configuration or, if that server is gone for good, remove %s and restart this one",
		leader, s.opt.Dir, path.Join(s.recordDir(), layout.LeaderFile+".meta*"))
}
