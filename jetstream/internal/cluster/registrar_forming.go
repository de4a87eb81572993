package cluster

import (
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// A new stream's group begins with one member. If that server is lost before the other members become voters, the group
// can never elect a leader. A new assignment is therefore provisional, and is marked as "forming". The stream's leader
// confirms the assignment before it serves the stream. Alternatively, another server withdraws (deletes) the
// assignment. The meta leader accepts whichever request arrives first.

// resolveProvisionalRequest asks the meta leader to confirm or delete the provisional ("forming") assignment of a new
// stream.
type resolveProvisionalRequest struct {
	Account string `json:"account"`
	Stream  string `json:"stream"`
	ID      string `json:"id"`
	// Withdraw is set to delete the provisional assignment rather than confirm it.
	Withdraw bool `json:"failed,omitempty"`
}

// ConfirmStreamCreated makes the provisional assignment of a new stream final, by clearing meta.Record.Forming. It
// fails if the stream with the given ID was withdrawn or deleted.
func (r *Registrar) ConfirmStreamCreated(k meta.Key, id string) *api.Error {
	if a := r.Streams.GetLive(k.Account, k.Stream); a != nil && a.ID == id && !a.Forming {
		return nil
	}
	return r.requestResolveProvisional(&resolveProvisionalRequest{Account: k.Account, Stream: k.Stream, ID: id})
}

// DeleteHalfCreatedStream deletes the half-created stream with the given ID. It does nothing once ConfirmStreamCreated
// has recorded that the creation is complete.
func (r *Registrar) DeleteHalfCreatedStream(k meta.Key, id string) *api.Error {
	return r.requestResolveProvisional(&resolveProvisionalRequest{Account: k.Account, Stream: k.Stream, ID: id, Withdraw: true})
}

// requestResolveProvisional asks the meta leader to confirm or withdraw the assignment of a new stream.
func (r *Registrar) requestResolveProvisional(q *resolveProvisionalRequest) *api.Error {
	return r.requestFromLeader(EndFormingMethod, q, nil, func() *api.Error { return r.resolveProvisionalAssignment(q) })
}

// resolveProvisionalAssignment runs on the meta leader, and confirms or withdraws the assignment of a new stream. A
// confirmation takes no lock, so several confirmations can be committed together. That is safe because the record is
// checked inside Node.CommitMetaChange, where uncommitted changes are visible.
func (r *Registrar) resolveProvisionalAssignment(q *resolveProvisionalRequest) *api.Error {
	if q.Withdraw {
		// Keep assignStream from running concurrently. It could otherwise read the assignment before the deletion, and
		// write it back afterwards.
		r.assignMu.Lock()
		defer r.assignMu.Unlock()
	}
	var refused *api.Error
	err := r.Node.CommitMetaChange(func(sm *meta.StateMachine) error {
		k := meta.Key{Account: q.Account, Stream: q.Stream}
		rec := sm.Get(k)
		switch gone := rec == nil || rec.ID != q.ID; {
		case q.Withdraw && (gone || !rec.Forming):
			return nil
		case q.Withdraw:
			return sm.Withdraw(k)
		case gone:
			refused = api.ErrStreamNotFound
			return nil
		}
		// Write the record even if Forming is already false. The earlier change that cleared Forming may not be
		// committed yet, and would be lost if this leader failed.
		formed := *rec
		formed.Forming = false
		return sm.Put(k, &formed)
	})
	if err != nil {
		return r.toAPIError(err)
	}
	return refused
}
