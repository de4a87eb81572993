package registrar

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/meta"
)

// RemoveServer removes a server from the list, which this server must lead, and gives its copies to
// others. A stream with no other server to go to has one copy fewer until there is one. [JC-37]
func (r *Registrar) RemoveServer(leaves func(server string) bool) *api.Error {
	members := r.Site.State().Members
	i := slices.IndexFunc(members, leaves)
	if i < 0 {
		return api.ErrClusterServerNotMember
	}
	if err := r.Site.Remove(members[i]); err != nil {
		return api.ErrClusterNotAvail
	}
	r.changes.Lock()
	defer r.changes.Unlock()
	for k, l := range r.Streams.All() {
		if l.Group == "" || !slices.ContainsFunc(l.Members, leaves) {
			continue
		}
		servers, err := r.Placer.PlaceWithout(r.Site.State(), l, leaves)
		if err != nil {
			r.Log.Warnf("JetStream stream '%s > %s' has a copy less until another server can have it", k.Account, k.Stream)
			servers = slices.DeleteFunc(slices.Clone(l.Members), leaves)
		}
		if len(servers) == 0 {
			continue
		}
		entry := *l.Stream
		entry.Members, entry.Revision = servers, l.Revision+1
		if err := r.changeError(r.Site.Change(func(l *meta.List) error { return l.Put(k, &entry) })); err != nil {
			return err
		}
	}
	return nil
}

// DeleteAll deletes the streams of an account from the list, and returns how many there were. The
// servers that have them remove their files when they hear of it. [JC-63]
func (r *Registrar) DeleteAll(account string) (deleted int, err *api.Error) {
	for k, l := range r.Streams.All() {
		if k.Account != account {
			continue
		}
		if err := r.Unlist(account, k.Stream, l.ID, ""); err != nil {
			return deleted, err
		}
		deleted++
	}
	return deleted, nil
}
