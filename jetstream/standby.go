package jetstream

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Standby decides whether this server serves streams, or stands by for another one that would respond to
// the same requests. Its methods may be called by any goroutine.
type Standby struct {
	*standbyState
	policy standbyPolicy
}

// standbyPolicy decides for which servers this one stands by. There are two, and the meta group can replace
// neither: it covers neither servers without a name nor a nats-server beside midge.
type standbyPolicy interface {
	recall(alone bool) Role                           // see Standby.Recall
	ownClaim() *api.Claim                             // see Standby.Claim
	noteClaimLocked(server string, c *api.Claim) bool // see Standby.NoteClaim
	noteStreams()                                     // is called whenever a stream is opened
	explain(leader string) string                     // why this server stands by, and what to do about it
}

// standbyOptions configure a Standby. All are required.
type standbyOptions struct {
	Server string // the name of this server
	FS     vfs.FS
	Dir    string // the store directory
	Log    core.Logger
	// Claimed is called when Claim has changed; it must not block.
	Claimed func()
}

// standbyState is the state that both policies work on.
type standbyState struct {
	// Immutable after construction.
	opt      standbyOptions
	replaced chan struct{} // closed when another server leads

	mu     sync.Mutex // guards the fields below; held while the record is written
	record standbyRecord
	leader string            // the server that serves instead, "" if this one does
	claim  api.Claim         // the leader's
	rivals map[string]*rival // other servers that serve as well, by name
}

// standbyFileName is the file in the store directory that holds the standbyRecord.
const standbyFileName = "leader"

// standbyRecord is the state that survives a restart.
type standbyRecord struct {
	// Since is when the first stream was created here, zero if there was none.
	Since time.Time `json:"since,omitzero"`
	// Leader is the server that has streams and leads instead of this one.
	Leader string `json:"leader,omitempty"`
	// Claim is that server's claim.
	Claim api.Claim `json:"claim,omitzero"`
}

// Role is whether a server serves streams.
type Role uint8

// The roles.
const (
	RoleUndecided Role = iota // the other servers' claims decide
	RoleLeader                // it has streams, or is alone
	RoleStandby               // another server leads
)

// newSingleStandby returns the Standby of a server that is not clustered. It has not claimed anything yet.
func newSingleStandby(opt standbyOptions) *Standby {
	st := &standbyState{opt: opt, replaced: make(chan struct{})}
	return &Standby{st, &singlePolicy{standbyState: st, started: time.Now().UTC()}}
}

// newClusteredStandby returns the Standby of a clustered server.
func newClusteredStandby(opt standbyOptions, hadMeta bool, isMetaUsable func() bool) *Standby {
	st := &standbyState{opt: opt, replaced: make(chan struct{})}
	return &Standby{st, &clusteredPolicy{standbyState: st, hadMeta: hadMeta, isMetaUsable: isMetaUsable}}
}

// InitialRole returns the role that this server starts in, going by its previous run. alone is set if it is
// configured without links to other servers.
func (s *Standby) InitialRole(alone bool) Role { return s.policy.recall(alone) }

// Claim returns what this server announces to the others about its streams, or nil if it does not serve.
func (s *Standby) Claim() *api.Claim { return s.policy.ownClaim() }

// NoteClaim records the claim of another server, nil if that server does not serve. It reports
// whether this server stands by from now on, and so must be stopped.
func (s *Standby) NoteClaim(server string, c *api.Claim) (standBy bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.policy.noteClaimLocked(server, c)
}

// Replaced returns a channel that is closed when another server leads instead of this one.
func (s *Standby) Replaced() <-chan struct{} { return s.replaced }

// StandsBy reports whether another server leads instead of this one.
func (s *Standby) StandsBy() bool { return s.standsBy() }

// Forget clears the record, so that this server does not stand by after a restart.
func (s *Standby) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.record = standbyRecord{}
	s.saveLocked()
}

// formerLeader returns the server that this one has stood by for, "" for none.
func (s *Standby) formerLeader() string {
	var r standbyRecord
	m, err := metafile.Read(s.opt.FS, s.opt.Dir, standbyFileName)
	if err != nil || json.Unmarshal(m.Data, &r) != nil {
		return ""
	}
	return r.Leader
}

// healthProblems returns the health problems of a server that stands by, and of others that should.
// Standing by is not a fault, and an orchestrator must not replace a server for it; but a check
// that names an account fails, since its streams are not here.
func (s *Standby) healthProblems(account string) []api.HealthProblem {
	var list []api.HealthProblem
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leader != "" {
		return []api.HealthProblem{{Type: "JETSTREAM", Text: s.policy.explain(s.leader), Notice: account == ""}}
	}
	for name, r := range s.rivals {
		if r.staysTooLong() {
			list = append(list, api.HealthProblem{Type: "JETSTREAM", Text: rivalText(name)})
		}
	}
	slices.SortFunc(list, func(a, b api.HealthProblem) int { return cmp.Compare(a.Text, b.Text) })
	return list
}

func (s *standbyState) standsBy() bool {
	select {
	case <-s.replaced:
		return true
	default:
		return false
	}
}

// followLocked records the leader, and saves it to disk once the leader has streams.
func (s *standbyState) followLocked(server string, c api.Claim) {
	s.leader, s.claim = server, c
	if r := &s.record; c.Streams && (r.Leader != server || !r.Claim.Since.Equal(c.Since)) {
		r.Leader, r.Claim = server, c
		s.saveLocked()
	}
}

// saveLocked writes the record.
func (s *standbyState) saveLocked() {
	text, err := json.Marshal(&s.record)
	if err == nil {
		err = metafile.Write(s.opt.FS, s.opt.Dir, standbyFileName, text)
	}
	if err != nil {
		s.opt.Log.Errorf("JetStream: the record of the leader cannot be written: %v", err)
	}
}

// noteRivalLocked records a server that serves streams and should not. It returns true once, when that
// has lasted long enough to be logged.
func (s *standbyState) noteRivalLocked(server string) bool {
	if s.rivals == nil {
		s.rivals = make(map[string]*rival)
	}
	r := s.rivals[server]
	if r == nil {
		s.rivals[server] = &rival{since: time.Now()}
		return false
	}
	if r.logged || !r.staysTooLong() {
		return false
	}
	r.logged = true
	return true
}

// rival is a server that serves although it should stand by.
type rival struct {
	since  time.Time // when it was first noticed
	logged bool      // it has been logged
}

// rivalTimeout is how long a server may take until it stands by.
const rivalTimeout = 2 * time.Second

func (r *rival) staysTooLong() bool { return time.Since(r.since) >= rivalTimeout }

func rivalText(server string) string {
	return fmt.Sprintf("JetStream is on at server %q as well: both respond to the same requests. Take jetstream out of its configuration", server)
}
