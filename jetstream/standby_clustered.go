package jetstream

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// clusteredStandbyPolicy is the standbyPolicy of a clustered server. Such a server becomes a standby only if a
// nats-server serves the streams. Once its meta group has been bootstrapped, it no longer becomes a standby.
type clusteredStandbyPolicy struct {
	*standbyModeState
	isMetaBootstrapped func() bool // reports whether the meta group has been bootstrapped
	hadMeta            bool        // the meta group was already in use in an earlier run of this server
}

// clusteredSince is the start time that every clustered server announces in api.Claim.Since. The server with the
// earlier start time takes precedence. The Unix epoch therefore makes unclustered servers yield to clustered ones.
var clusteredSince = time.Unix(0, 0).UTC()

func (s *clusteredStandbyPolicy) initialRole(alone bool) Role {
	if alone || s.hadMeta {
		return RoleLeader
	}
	return RoleUndecided
}

// ownLeaderClaim returns the announcement that this server serves streams. It returns nil until the meta group has been
// bootstrapped, so that an unclustered server may keep serving its streams until then.
func (s *clusteredStandbyPolicy) ownLeaderClaim() *api.Claim {
	if !s.isMetaBootstrapped() {
		return nil
	}
	return &api.Claim{Since: clusteredSince, Streams: true, Shared: true}
}

func (s *clusteredStandbyPolicy) handleLeaderClaimLocked(server string, c *api.Claim) (standBy bool) {
	isForeignClaim := c != nil && c.Foreign
	if isForeignClaim && s.ownLeaderClaim() == nil && !s.isStandby() {
		s.setLeaderLocked(server, *c)
		close(s.becameStandby)
		s.opt.Log.Warnf("%s", s.standbyReason(server))
		return true
	}
	switch {
	case c == nil || c.Shared || s.ownLeaderClaim() == nil:
		delete(s.rivals, server)
	case s.recordCompetingServerLocked(server):
		s.opt.Log.Errorf("%s", competingLeaderWarning(server))
	}
	return false
}

// onStreamOpened does nothing, because a clustered server makes the same announcement with or without streams.
func (s *clusteredStandbyPolicy) onStreamOpened() {}

func (s *clusteredStandbyPolicy) standbyReason(leader string) string {
	return fmt.Sprintf("JetStream stands by: nats-server %q serves streams in this system. This server migrates those in %s when the last nats-server is gone",
		leader, s.opt.Dir)
}
