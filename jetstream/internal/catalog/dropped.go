package catalog

import (
	"errors"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// A replica that cannot be opened takes no part in its Raft group, so it never learns that the group has removed it.
// Its server finds that out from the assignment and the stream's leader instead. [JC-33]

// isOfflineReplicaOf reports whether the entry's directory is offline, and holds a replica of the assigned stream. If
// its metadata cannot be read, the journal must show that this server has been a member.
func (ch *Change) isOfflineReplicaOf(want *meta.Assignment) bool {
	if ch.cl == nil || ch.state != offline || !want.IsLive() {
		return false
	}
	if ch.stored != nil {
		return ch.stored.Group != "" && ch.storedID() == want.ID
	}
	if _, isAnotherStream := errors.AsType[*layout.DirMismatchError](ch.why); isAnotherStream {
		return false
	}
	wasMember := false
	_ = ch.cl.Node.Call(func() { // fails only during shutdown
		h := ch.cl.Node.Host()
		wasMember = slices.ContainsFunc(h.SavedGroups(), func(group string) bool { return isGroupOf(group, want.ID) && h.HasSavedGroup(group) })
	})
	return wasMember
}

// isGroupOf reports whether a Raft group is, or has been, that of the stream with the given ID.
func isGroupOf(group, id string) bool {
	return group == "S-"+id || strings.HasPrefix(group, "S-"+id+"-")
}

// quarantineOfflineIfDropped quarantines an offline replica once the stream has a leader without it. The files are
// kept, because a rescue may have dropped the replica, which may then have messages that the stream lacks.
func (ch *Change) quarantineOfflineIfDropped(want *meta.Assignment) error {
	if !ch.cl.IsStable(ch.key, want) {
		return nil
	}
	ch.logf(ch.srv.log.Noticef, " has no replica on this server any more")
	return ch.quarantineDir()
}
