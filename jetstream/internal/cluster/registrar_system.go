package cluster

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// reassignInterval is how often the meta leader looks for streams that are assigned to removed, renamed or unknown
// servers. Such an assignment can come from a server with an outdated view of the cluster.
const reassignInterval = 10 * time.Second

// RemoveServer removes a server from the meta group, and reassigns its replicas to other servers. This server must be
// the meta leader. [JC-37]
func (r *Registrar) RemoveServer(matches func(server string) bool) *api.Error {
	st := r.Node.State()
	server := findServer(st, matches)
	if st.Memberships[server].RenamedTo != "" && !slices.Contains(st.Members, server) {
		r.reassignAll()
		// The server was renamed and is a member under its new name, so there is nothing to remove.
		return nil
	}
	if err := r.membershipError(r.Node.RemoveServer(server)); err != nil {
		return err
	}
	r.Node.AwaitState(ElectionTimeout, nil, func(st *State) bool { return st.Memberships[server].Removed })
	r.reassignAll()
	// Wait until the server has lost its vote, because the caller may shut it down next.
	r.Node.AwaitState(ElectionTimeout, nil, func(st *State) bool { return !slices.Contains(st.Members, server) })
	return nil
}

// ReadmitServer lets a removed server join the meta group again. This server must be the meta leader.
func (r *Registrar) ReadmitServer(matches func(server string) bool) *api.Error {
	return r.membershipError(r.Node.ReadmitServer(findServer(r.Node.State(), matches)))
}

// findServer returns the name of the first current or former member of the meta group that matches, or "" if none
// does.
func findServer(st *State, matches func(server string) bool) string {
	servers := slices.Concat(st.Members, slices.Sorted(maps.Keys(st.Memberships)))
	if i := slices.IndexFunc(servers, matches); i >= 0 {
		return servers[i]
	}
	return ""
}

func (r *Registrar) membershipError(err error) *api.Error {
	switch {
	case errors.Is(err, ErrNotMember):
		return api.ErrClusterServerNotMember
	case errors.Is(err, ErrNoMajority):
		return api.ErrClusterNoPeers.With(err)
	}
	return r.toAPIError(err)
}

// Maintain moves assignments off removed, renamed and unknown servers, if this server leads the meta group.
// This lets a new meta leader finish the reassignments that the previous leader began. A single goroutine calls
// Maintain every second.
func (r *Registrar) Maintain() {
	st := r.Node.State()
	if !st.Leads {
		r.lastMemberships = nil
		return
	}
	if maps.Equal(st.Memberships, r.lastMemberships) && len(st.Present) == r.numPresent && time.Since(r.reassignedAt) < reassignInterval {
		return
	}
	r.lastMemberships = st.Memberships
	r.reassignedAt = time.Now()
	r.numPresent = len(st.Present)
	r.reassignAll()
}

// reassignAll changes the assignments that name a removed, renamed or unknown server. It stops when this
// server loses the leadership.
func (r *Registrar) reassignAll() {
	r.assignMu.Lock()
	defer r.assignMu.Unlock()
	for k, a := range r.Streams.All() {
		entry := r.reassign(r.Node.State(), k, a)
		if entry != nil && r.toAPIError(r.Node.CommitMetaChange(func(sm *meta.StateMachine) error { return sm.Put(k, entry) })) != nil {
			return
		}
	}
}

// reassign returns a stream's assignment, updated for removed, renamed and unknown servers. It returns nil if nothing
// changes.
//
// If a removed server has no replacement, the stream has one replica fewer for now. It never loses its last replica.
// While all of a stream's servers are offline, none is replaced, because a new replica would have no source for the
// data.
func (r *Registrar) reassign(st *State, k meta.Key, a *meta.Assignment) *meta.Record {
	leaves := func(server string) bool { return st.Memberships[server].Removed }
	entry := *a.Record
	entry.Members, entry.BootstrapServer = st.Memberships.CurrentNames(a.Members), st.Memberships.CurrentName(a.BootstrapServer)
	if a.Group != "" && slices.ContainsFunc(entry.Members, st.IsPresent) && slices.ContainsFunc(entry.Members, leaves) {
		if servers := r.Placer.replaceLeavingServers(st, &meta.Assignment{Record: &entry, StreamConfig: a.StreamConfig}, leaves); servers != nil {
			entry.Members = servers
		} else if stay := slices.DeleteFunc(slices.Clone(entry.Members), leaves); len(stay) > 0 {
			entry.Members = stay
			r.Log.Warnf("JetStream stream '%s > %s' has one replica fewer until another server can have it", k.Account, k.Stream)
		}
	}
	if a.Group != "" && a.FoundOnDiskAt.IsZero() && a.Migrated == nil {
		// Replace the servers that never joined the meta group. Streams that were found on disk or migrated are exempt,
		// because they are older than this meta group.
		entry.Members = r.replaceUnknownServers(st, &meta.Assignment{Record: &entry, StreamConfig: a.StreamConfig})
	}
	if slices.Equal(entry.Members, a.Members) && entry.BootstrapServer == a.BootstrapServer {
		return nil
	}
	if o := a.PlacementBeforeMove; o != nil {
		entry.PlacementBeforeMove = &meta.PreviousPlacement{Members: st.Memberships.CurrentNames(o.Members), Placement: o.Placement}
	}
	entry.Revision++
	return &entry
}

// replaceUnknownServers returns the members of an assignment, with unknown servers replaced if replacements are
// available. An unknown server is one that went offline before it joined the meta group. It has no replica, an operator
// cannot remove it, and it would not be recognized if it returned under a new name.
func (r *Registrar) replaceUnknownServers(st *State, a *meta.Assignment) []string {
	isUnknown := func(server string) bool {
		_, recorded := st.Memberships[server]
		return !recorded && !slices.Contains(st.Members, server) && !st.IsPresent(server) && server != a.BootstrapServer
	}
	if slices.ContainsFunc(a.Members, isUnknown) {
		if servers := r.Placer.replaceLeavingServers(st, a, isUnknown); servers != nil {
			return servers
		}
	}
	return a.Members
}

// DeleteAccountStreams unassigns all streams of an account, and returns their number. Each server removes the files of
// its replicas when it applies the change. [JC-63]
func (r *Registrar) DeleteAccountStreams(account string) (deleted int, err *api.Error) {
	for k, a := range r.Streams.All() {
		if k.Account != account {
			continue
		}
		if err := r.Unassign(account, k.Stream, a.ID, ""); err != nil {
			return deleted, err
		}
		deleted++
	}
	return deleted, r.toAPIError(r.Node.CommitMetaChange(func(sm *meta.StateMachine) error { return sm.RecordAccountPurge(account) }))
}
