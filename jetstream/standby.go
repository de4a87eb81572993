// Package standby decides which of several servers with JetStream serves streams where they do not
// share them.
//
// One server leads and serves, and the others stand by. A server with streams wins over one
// without, and otherwise the one that served first; all servers reach the same result from the
// claims that they exchange. A server that has stood by for one with streams remembers that, so it
// does not serve different streams under the same names just because it starts first the next time.
//
// Servers that share their streams (jetstream/internal/cluster) stand by only for a nats-server, and only
// until their list is in use.
package jetstream

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// standbyOptions are what a server needs to know whether it stands by. All but InUse are required.
type standbyOptions struct {
	Server string // the name of this server
	FS     vfs.FS
	Dir    string // of its streams
	Log    core.Logger
	// Claimed is called when Claim has changed; it must not block.
	Claimed func()
	// InUse reports whether the list of streams that this server shares with others is in use; nil for
	// a server that shares none. SharedBefore is set if it ever was.
	InUse        func() bool
	SharedBefore bool
}

// standbyFileName is the file with the record, in the folder of streams.
const standbyFileName = "leader"

// Standby is what a server knows of who serves streams. Its methods may be called by any goroutine.
type Standby struct {
	opt      standbyOptions
	made     time.Time     // when New was called; immutable
	replaced chan struct{} // closed when another one leads

	mu     sync.Mutex // guards the fields below, also while the record is written
	record standbyRecord
	claims bool              // this server serves, or is about to
	leader string            // the server that serves instead, "" if this one does
	claim  api.Claim         // the leader's
	rivals map[string]*rival // others that serve as well, by name
}

// newStandby returns a server that has not claimed anything yet.
func newStandby(opt standbyOptions) *Standby {
	return &Standby{opt: opt, made: time.Now().UTC(), replaced: make(chan struct{})}
}

// standbyRecord is the state that survives a restart.
type standbyRecord struct {
	// Since is when the first stream was made here, zero if there was none.
	Since time.Time `json:"since,omitzero"`
	// Leader is the server that has streams and leads instead of this one.
	Leader string `json:"leader,omitempty"`
	// Claim is what that server said.
	Claim api.Claim `json:"claim,omitzero"`
}

// Role is whether a server serves streams.
type Role uint8

// The roles.
const (
	RoleOpen    Role = iota // the others must be asked
	RoleLeader              // it has streams, or is alone
	RoleStandby             // another one leads
)

// Recall reads the previous role from the record, and claims the lead unless another server has it.
// An unreadable record counts as none, and a server that is alone ignores who led before.
func (s *Standby) Recall(alone bool) Role {
	if s.opt.InUse != nil {
		if alone || s.opt.SharedBefore {
			return RoleLeader
		}
		return RoleOpen
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	m, err := metafile.Read(s.opt.FS, s.opt.Dir, standbyFileName)
	if err == nil {
		err = json.Unmarshal(m.Data, &s.record)
	}
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		s.opt.Log.Warnf("JetStream: the record of the leader cannot be read: %v", err)
	}
	if alone && s.record.Leader != "" {
		s.record.Leader, s.record.Claim = "", api.Claim{}
		s.rememberLocked()
	}
	if s.leader, s.claim = s.record.Leader, s.record.Claim; s.leader != "" {
		close(s.replaced)
		s.opt.Log.Errorf("%s", s.standbyText(s.record.Leader))
		return RoleStandby
	}
	s.claims = true
	if alone || !s.record.Since.IsZero() {
		return RoleLeader
	}
	return RoleOpen
}

// Claim returns what this server sends the others about its streams, nil if it does not
// serve.
func (s *Standby) Claim() *api.Claim {
	if s.opt.InUse != nil { // until there is a list, one that serves for all may go on
		if !s.opt.InUse() {
			return nil
		}
		return &api.Claim{Since: sharedSince, Streams: true, Shared: true}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.claims {
		return nil
	}
	return s.claimLocked()
}

func (s *Standby) claimLocked() *api.Claim {
	if s.record.Since.IsZero() {
		return &api.Claim{Since: s.made}
	}
	return &api.Claim{Since: s.record.Since, Streams: true}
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

// sharedSince is earlier than any other claim, so that servers which expect a single leader stand
// by for those that share their streams.
var sharedSince = time.Unix(0, 0).UTC()

// Replaced returns a channel that is closed when another server leads instead of this one.
func (s *Standby) Replaced() <-chan struct{} { return s.replaced }

// StandsBy reports whether another server leads instead of this one.
func (s *Standby) StandsBy() bool {
	select {
	case <-s.replaced:
		return true
	default:
		return false
	}
}

// NoteClaim records the claim of another server, nil if that server does not serve. It reports
// whether this server stands by from now on, and so must be stopped.
func (s *Standby) NoteClaim(server string, c *api.Claim) (standBy bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.opt.InUse != nil {
		if c != nil && c.Foreign && s.Claim() == nil && !s.StandsBy() {
			s.followLocked(server, *c)
			close(s.replaced)
			s.opt.Log.Warnf("%s", s.standbyText(server))
			return true
		}
		switch {
		case c == nil || c.Shared || s.Claim() == nil:
			delete(s.rivals, server)
		case s.noteRival(server):
			s.opt.Log.Errorf("%s", rivalText(server))
		}
		return false
	}
	if c != nil && !s.claims && (server == s.leader || c.Before(server, &s.claim, s.leader)) {
		s.followLocked(server, *c)
	}
	if c == nil || !s.claims {
		delete(s.rivals, server)
		return false
	}
	if s.claimLocked().Before(s.opt.Server, c, server) {
		if s.noteRival(server) {
			s.opt.Log.Errorf("%s", rivalText(server))
		}
		return false
	}
	s.claims, s.rivals = false, nil
	s.followLocked(server, *c)
	close(s.replaced)
	s.opt.Log.Errorf("%s", s.standbyText(server))
	return true
}

// noteRival records a server that serves streams and should not. It returns true once, when that
// has lasted long enough to be logged.
func (s *Standby) noteRival(server string) bool {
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

// followLocked records the leader, and saves it to disk once the leader has streams.
func (s *Standby) followLocked(server string, c api.Claim) {
	s.leader, s.claim = server, c
	if r := &s.record; c.Streams && (r.Leader != server || !r.Claim.Since.Equal(c.Since)) {
		r.Leader, r.Claim = server, c
		s.rememberLocked()
	}
}

// standbyText returns why this server serves no streams, and what can be done about it.
func (s *Standby) standbyText(leader string) string {
	if s.opt.InUse != nil { // which stands by for nats-servers alone
		return fmt.Sprintf("JetStream stands by: nats-server %q serves streams in this system. This server migrates those in %s when the last nats-server is gone", leader, s.opt.Dir)
	}
	return fmt.Sprintf("JetStream stands by: server %q serves the streams of this system, those in %s are not served. "+
		"Take jetstream out of this server's configuration or, if that server is gone for good, remove %s and restart this one",
		leader, s.opt.Dir, path.Join(s.opt.Dir, standbyFileName+".meta*"))
}

// rememberLocked writes the record.
func (s *Standby) rememberLocked() {
	text, err := json.Marshal(&s.record)
	if err == nil {
		err = metafile.Write(s.opt.FS, s.opt.Dir, standbyFileName, text)
	}
	if err != nil {
		s.opt.Log.Errorf("JetStream: the record of the leader cannot be written: %v", err)
	}
}

// noteStreams notes, with the first stream, that this server leads.
func (s *Standby) noteStreams() {
	if s.opt.InUse != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.record.Since.IsZero() {
		s.record.Since = time.Now().UTC()
		s.rememberLocked()
		s.opt.Claimed()
	}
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

// healthProblems returns the health problems of a server that stands by, and of others that should.
// Standing by is not a fault, and an orchestrator must not replace a server for it; but a check
// that names an account fails, since its streams are not here.
func (s *Standby) healthProblems(account string) []api.HealthProblem {
	var list []api.HealthProblem
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leader != "" {
		return []api.HealthProblem{{Type: "JETSTREAM", Text: s.standbyText(s.leader), Notice: account == ""}}
	}
	for name, r := range s.rivals {
		if r.staysTooLong() {
			list = append(list, api.HealthProblem{Type: "JETSTREAM", Text: rivalText(name)})
		}
	}
	slices.SortFunc(list, func(a, b api.HealthProblem) int { return cmp.Compare(a.Text, b.Text) })
	return list
}

// Forget forgets that another server has led.
func (s *Standby) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.record = standbyRecord{}
	s.rememberLocked()
}
