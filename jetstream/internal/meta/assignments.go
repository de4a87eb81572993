package meta

import (
	"encoding/json"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/jetstream/api"
)

// Assignments contains the committed assignments of all streams in the system, as far as this server has applied
// them. It is safe for concurrent use.
type Assignments struct {
	// Warn logs a warning. It is called when the stream configuration in an assignment cannot be decoded.
	Warn func(format string, v ...any)

	changed wake.Signal

	mu       sync.RWMutex // guards the fields below
	accounts map[string]map[string]*Assignment
	configs  map[string]*ConfigIndex // of each account's live streams
}

// Assignment is a stream's record with its decoded configuration. It is immutable: a change creates a new Assignment.
type Assignment struct {
	*Record
	StreamConfig *api.StreamConfig // nil if the stream was deleted
	// ReplacedID is the ID of the deleted stream that previously had this name. It is set only if this server saw the
	// deletion.
	ReplacedID string
	replacedAt time.Time // when the stream with the ID ReplacedID was deleted
}

// ShowsStreamDeleted reports whether the assignment shows that the stream with the given ID was deleted. A server may
// remove a stream's data only if the result is true.
func (a *Assignment) ShowsStreamDeleted(id string) bool {
	return (a.StreamConfig == nil && a.ID == id) || (a.ReplacedID != "" && a.ReplacedID == id) || slices.Contains(a.DeletedIDs, id)
}

// DeletionTime returns when the stream with the given ID was deleted. If the exact time is not known, it returns an
// upper bound. ShowsStreamDeleted(id) must be true.
func (a *Assignment) DeletionTime(id string) time.Time {
	switch {
	case a.ReplacedID == id:
		return a.replacedAt
	case a.StreamConfig == nil:
		return a.Deleted
	}
	return a.Created
}

// WasAccountPurgedSince reports whether an account was purged after the creation of a stream, which has the given
// creation time.
func (as *Assignments) WasAccountPurgedSince(account string, created time.Time) bool {
	a := as.Get(account, purgeName)
	return a != nil && !created.After(a.purgedUpTo())
}

// ChooseCreationTime returns the creation time for a new stream on the named server. That is now, within a microsecond,
// unless a deleted stream of the same name or a purge of the account has a later time, from a clock that was ahead.
// Creation times thus tell which came first, whatever the clocks say. Direct gets rely on that too (see
// core.StreamPosition). [JC-83] [J-171]
func (as *Assignments) ChooseCreationTime(k Key, server string, now time.Time) time.Time {
	after := now.Add(-time.Microsecond)
	if old := as.Get(k.Account, k.Stream); old != nil && old.Created.After(after) {
		after = old.Created
	}
	if purge := as.Get(k.Account, purgeName); purge != nil && purge.purgedUpTo().After(after) {
		after = purge.purgedUpTo()
	}
	// A stream's ID follows from its creation time, so two servers that create it at once must not choose the same.
	offset := time.Duration(crc32.ChecksumIEEE([]byte(server))) % time.Microsecond
	return after.Add(offset + time.Nanosecond)
}

// Apply records a committed change.
func (as *Assignments) Apply(k Key, rec *Record) {
	a := &Assignment{Record: rec}
	if rec.Deleted.IsZero() {
		a.StreamConfig = new(api.StreamConfig)
		if err := json.Unmarshal(rec.Config, a.StreamConfig); err != nil {
			as.Warn("JetStream: the assignment of '%s > %s' has no configuration: %v", k.Account, k.Stream, err)
		}
	}
	defer as.changed.Notify()
	as.mu.Lock()
	defer as.mu.Unlock()
	if as.accounts == nil {
		as.accounts, as.configs = make(map[string]map[string]*Assignment), make(map[string]*ConfigIndex)
	}
	if as.accounts[k.Account] == nil {
		as.accounts[k.Account], as.configs[k.Account] = make(map[string]*Assignment), new(ConfigIndex)
	}
	if old := as.accounts[k.Account][k.Stream]; old != nil && old.ID == rec.ID {
		a.ReplacedID, a.replacedAt = old.ReplacedID, old.replacedAt
	} else if old != nil && old.StreamConfig == nil {
		a.ReplacedID, a.replacedAt = old.ID, old.Deleted
	}
	as.accounts[k.Account][k.Stream] = a
	as.configs[k.Account].Set(k.Stream, a.StreamConfig)
}

// Get returns a stream's assignment, even if the stream was deleted, or nil if there is none.
func (as *Assignments) Get(account, stream string) *Assignment {
	as.mu.RLock()
	defer as.mu.RUnlock()
	return as.accounts[account][stream]
}

// GetLive returns the assignment of a stream, or nil if there is none or the stream was deleted.
func (as *Assignments) GetLive(account, stream string) *Assignment {
	if a := as.Get(account, stream); a != nil && a.StreamConfig != nil {
		return a
	}
	return nil
}

// AwaitDeleted waits until a stream's deletion has been applied, for about a second at most.
func (as *Assignments) AwaitDeleted(k Key, id string) {
	as.await(func() bool {
		a := as.GetLive(k.Account, k.Stream)
		return a == nil || a.ID != id
	})
}

// AwaitUnreplicated waits until a stream's assignment no longer has a group, for about a second at most.
func (as *Assignments) AwaitUnreplicated(k Key) {
	as.await(func() bool {
		a := as.GetLive(k.Account, k.Stream)
		return a == nil || a.Group == ""
	})
}

// AwaitChanged waits until a stream's assignment differs from old, for about a second at most.
func (as *Assignments) AwaitChanged(k Key, old *Assignment) {
	as.await(func() bool { return as.Get(k.Account, k.Stream) != old })
}

// await waits until isDone returns true, for a second at most.
func (as *Assignments) await(isDone func() bool) { as.changed.Await(time.Second, nil, isDone) }

// Each calls f for each live stream of an account, in no particular order, until f returns false.
func (as *Assignments) Each(account string, f func(name string, a *Assignment) bool) {
	as.mu.RLock()
	defer as.mu.RUnlock()
	for name, a := range as.accounts[account] {
		if a.StreamConfig != nil && !f(name, a) {
			return
		}
	}
}

// All returns the assignments of all streams that have not been deleted.
func (as *Assignments) All() map[Key]*Assignment {
	as.mu.RLock()
	defer as.mu.RUnlock()
	all := make(map[Key]*Assignment)
	for account, streams := range as.accounts {
		for name, a := range streams {
			if a.StreamConfig != nil {
				all[Key{account, name}] = a
			}
		}
	}
	return all
}

// IsServerMissingReplica reports whether the named server is missing a replica: a replicated stream is assigned to the
// server, but isOpen returns false for that stream.
func (as *Assignments) IsServerMissingReplica(server string, isOpen func(k Key) bool) bool {
	for k, a := range as.All() {
		if a.Group != "" && slices.Contains(a.Members, server) && !isOpen(k) {
			return true
		}
	}
	return false
}

// Clear removes all assignments. It is called before the server joins another meta group.
func (as *Assignments) Clear() {
	defer as.changed.Notify()
	as.mu.Lock()
	defer as.mu.Unlock()
	as.accounts, as.configs = nil, nil
}

// DescribeMove describes a stream move in progress, in the form that the API reports. The result lists the servers that
// should have the replicas, and has a status with the given type and text. peerID returns the peer ID of a server.
func (a *Assignment) DescribeMove(peerID func(server string) string, typ, text string) *api.Desired {
	d := &api.Desired{Status: api.DesiredStatus{Type: typ, Description: text}}
	if o := a.PlacementBeforeMove; o != nil {
		d.Origin = &api.DesiredOrigin{Replicas: len(o.Members), Placement: o.Placement}
	}
	for _, server := range a.Members {
		d.Replicas = append(d.Replicas, api.Peer{Name: server, Peer: peerID(server)})
	}
	return d
}

// HasSubjectOverlap reports whether another stream of an account has a subject in common with c.
func (as *Assignments) HasSubjectOverlap(account string, c *api.StreamConfig) (yes bool) {
	as.ReadConfigs(account, func(x *ConfigIndex) { yes = x.OverlapsOtherStream(c) })
	return yes
}

// ReadConfigs calls read with the index of an account's live streams. read must not keep the index or call a method of
// as.
func (as *Assignments) ReadConfigs(account string, read func(x *ConfigIndex)) {
	as.mu.RLock()
	defer as.mu.RUnlock()
	x := as.configs[account]
	if x == nil {
		x = new(ConfigIndex)
	}
	read(x)
}
