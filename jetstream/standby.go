package jetstream

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Standby decides whether this server serves streams, or stands by because another server would respond to the same
// requests. It is safe for concurrent use.
type Standby struct {
	*standbyModeState
	policy standbyPolicy
}

// standbyPolicy decides whether this server serves streams or leaves that to another server and becomes a standby.
// There are two policies, singleLeaderStandbyPolicy and clusteredStandbyPolicy. The meta group cannot make this
// decision, because the other server may not be a member: it may be a midge that is not clustered, or a nats-server.
type standbyPolicy interface {
	initialRole(alone bool) Role                              // returns the role at startup; alone is true if no other servers are configured
	ownLeaderClaim() *api.Claim                               // returns the announcement that this server serves streams, or nil if it does not
	handleLeaderClaimLocked(server string, c *api.Claim) bool // records whether another server serves streams; true means this one must stand by
	onStreamOpened()                                          // called whenever a stream is opened
	standbyReason(leader string) string                       // describes why this server stands by, and what to do about it
}

// standbyModeOptions configure a Standby. All fields are required.
type standbyModeOptions struct {
	Server string // the name of this server
	FS     vfs.FS
	Dir    string // the store directory
	Log    core.Logger
	// OnClaimChange is called when this server must tell the other servers again whether it serves streams.
	// Standby.OwnLeaderClaim returns the announcement to send. OnClaimChange must not block.
	OnClaimChange func()
}

// standbyModeState is the state that a Standby shares with its standbyPolicy.
type standbyModeState struct {
	// Immutable after construction.
	opt           standbyModeOptions
	becameStandby chan struct{} // closed when this server becomes a standby

	mu          sync.Mutex // guards the fields below; held while the savedStandbyState is saved to disk
	record      savedStandbyState
	leader      string                      // the server that serves the streams while this one is a standby; otherwise ""
	leaderClaim api.Claim                   // the leader's announcement that it serves streams
	rivals      map[string]*competingServer // other servers that also serve streams although they should stand by, by name
}

// recordDir returns the directory of layout.LeaderFile, which holds the savedStandbyState.
func (s *standbyModeState) recordDir() string { return layout.FindLeaderDir(s.opt.FS, s.opt.Dir) }

// savedStandbyState is the part of a Standby's state that survives a restart.
type savedStandbyState struct {
	// Since is when the first stream was created on this server, or zero if none has been created.
	Since time.Time `json:"since,omitzero"`
	// Leader is the server that serves the streams while this server is a standby. It is recorded only once that server
	// has streams.
	Leader string `json:"leader,omitempty"`
	// Claim is the announcement that was received from Leader, saying that it serves streams.
	Claim api.Claim `json:"claim,omitzero"`
}

// Role is what a server does in JetStream: it either serves streams, or is a standby for the server that does.
type Role uint8

// The roles.
const (
	RoleUndecided Role = iota // the role depends on whether another server announces that it serves streams
	RoleLeader                // the server serves streams, because it already has some or is the only server
	RoleStandby               // another server serves the streams
)

// newSingleLeaderStandby returns the Standby of a server that is not clustered. The server does not announce that it
// serves streams until InitialRole is called.
func newSingleLeaderStandby(opt standbyModeOptions) *Standby {
	st := &standbyModeState{opt: opt, becameStandby: make(chan struct{})}
	return &Standby{st, &singleLeaderStandbyPolicy{standbyModeState: st, started: time.Now().UTC()}}
}

// newClusteredStandby returns the Standby of a clustered server.
func newClusteredStandby(opt standbyModeOptions, hadMeta bool, isMetaBootstrapped func() bool) *Standby {
	st := &standbyModeState{opt: opt, becameStandby: make(chan struct{})}
	return &Standby{st, &clusteredStandbyPolicy{standbyModeState: st, hadMeta: hadMeta, isMetaBootstrapped: isMetaBootstrapped}}
}

// InitialRole returns the role in which this server starts, based on its previous run. The argument is true if the
// server is configured without links to other servers.
func (s *Standby) InitialRole(alone bool) Role { return s.policy.initialRole(alone) }

// OwnLeaderClaim returns the announcement with which this server tells the other servers that it serves streams. It
// returns nil if this server does not serve streams.
func (s *Standby) OwnLeaderClaim() *api.Claim { return s.policy.ownLeaderClaim() }

// HandleLeaderClaim records another server's announcement that it serves streams; c is nil if that server serves none.
// HandleLeaderClaim returns true if this server has just become a standby. The caller must then stop the engine.
func (s *Standby) HandleLeaderClaim(server string, c *api.Claim) (standBy bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.policy.handleLeaderClaimLocked(server, c)
}

// Demoted returns a channel that is closed when another server takes over the streams, and this server becomes a
// standby.
func (s *Standby) Demoted() <-chan struct{} { return s.becameStandby }

// IsStandingBy reports whether this server stands by while another server serves the streams.
func (s *Standby) IsStandingBy() bool { return s.isStandby() }

// ClearSavedState clears the standby state on disk, so that this server does not stand by after a restart.
func (s *Standby) ClearSavedState() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.record = savedStandbyState{}
	s.saveLocked()
}

// savedLeader reads from disk the name of the server that served the streams while this server was a standby. It
// returns "" if no name was saved.
func (s *Standby) savedLeader() string {
	var r savedStandbyState
	m, err := metafile.Read(s.opt.FS, s.recordDir(), layout.LeaderFile)
	if err != nil || json.Unmarshal(m.Data, &r) != nil {
		return ""
	}
	return r.Leader
}

// healthProblems returns the /healthz findings about standing by. A standby reports its own state. Any other server
// reports each peer that should stand by but does not.
//
// Standing by is only a notice: it is not a fault, and an orchestrator must not replace the server for it. But a health
// check for a specific account does fail, since the account's streams are not on this server.
func (s *Standby) healthProblems(account string) []api.HealthProblem {
	var list []api.HealthProblem
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leader != "" {
		return []api.HealthProblem{{Type: "JETSTREAM", Text: s.policy.standbyReason(s.leader), Notice: account == ""}}
	}
	for name, r := range s.rivals {
		if r.hasCompetedTooLong() {
			list = append(list, api.HealthProblem{Type: "JETSTREAM", Text: competingLeaderWarning(name)})
		}
	}
	slices.SortFunc(list, func(a, b api.HealthProblem) int { return cmp.Compare(a.Text, b.Text) })
	return list
}

func (s *standbyModeState) isStandby() bool {
	select {
	case <-s.becameStandby:
		return true
	default:
		return false
	}
}

// setLeaderLocked records the given server as the leader. If that server has streams, the record is also saved to disk.
func (s *standbyModeState) setLeaderLocked(server string, c api.Claim) {
	s.leader, s.leaderClaim = server, c
	if r := &s.record; c.Streams && (r.Leader != server || !r.Claim.Since.Equal(c.Since)) {
		r.Leader, r.Claim = server, c
		s.saveLocked()
	}
}

// saveLocked writes the savedStandbyState to disk, and logs any error.
func (s *standbyModeState) saveLocked() {
	text, err := json.Marshal(&s.record)
	if err == nil {
		err = metafile.Write(s.opt.FS, s.recordDir(), layout.LeaderFile, text)
	}
	if err != nil {
		s.opt.Log.Errorf("JetStream: the record of the leader cannot be written: %v", err)
	}
}

// recordCompetingServerLocked records a server that serves streams although it should stand by. It returns true exactly
// once, when the conflict has lasted long enough to be logged.
func (s *standbyModeState) recordCompetingServerLocked(server string) bool {
	if s.rivals == nil {
		s.rivals = make(map[string]*competingServer)
	}
	r := s.rivals[server]
	if r == nil {
		s.rivals[server] = &competingServer{since: time.Now()}
		return false
	}
	if r.logged || !r.hasCompetedTooLong() {
		return false
	}
	r.logged = true
	return true
}

// competingServer is another server that serves streams although it should stand by.
type competingServer struct {
	since  time.Time // when the conflict was first noticed
	logged bool      // the conflict has been logged
}

// competitorTimeout is how long another server may keep serving streams, when it should be a standby, before this
// server reports the conflict.
const competitorTimeout = 2 * time.Second

func (r *competingServer) hasCompetedTooLong() bool { return time.Since(r.since) >= competitorTimeout }

// competingLeaderWarning returns the warning that the named server also serves streams although it should stand by.
func competingLeaderWarning(server string) string {
	return fmt.Sprintf("JetStream is on at server %q as well: both respond to the same requests. Take jetstream out of its configuration", server)
}
