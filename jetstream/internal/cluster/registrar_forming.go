package cluster

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// A new stream's group begins with one member, and never gets a leader if that server is lost before others
// have votes. So its assignment is forming at first, which ends in one of two ways: the stream's leader
// confirms it before serving, or another server withdraws it. The meta leader admits whichever comes first.

// formedRequest asks the meta leader to confirm or withdraw a stream that is forming.
type formedRequest struct {
	Account string `json:"account"`
	Stream  string `json:"stream"`
	ID      string `json:"id"`
	// Failed is set to withdraw the stream rather than confirm it.
	Failed bool `json:"failed,omitempty"`
}

// SupportsForming reports whether a new stream on these servers may be assigned as forming. A leader of an earlier
// version would serve it unconfirmed, and the version of an offline server is unknown.
func (s *State) SupportsForming(servers []string) bool {
	return !slices.ContainsFunc(s.Present, func(peer Peer) bool { return !peer.SupportsForming }) &&
		!slices.ContainsFunc(servers, func(server string) bool { return !s.IsPresent(server) })
}

// ConfirmFormed records that the stream with an ID has formed. It fails if the stream was withdrawn or deleted.
func (r *Registrar) ConfirmFormed(k meta.Key, id string) *api.Error {
	if a := r.Streams.Live(k.Account, k.Stream); a != nil && a.ID == id && !a.Forming {
		return nil
	}
	return r.requestFormed(&formedRequest{Account: k.Account, Stream: k.Stream, ID: id})
}

// Withdraw deletes the stream with an ID, unless it was confirmed.
func (r *Registrar) Withdraw(k meta.Key, id string) *api.Error {
	return r.requestFormed(&formedRequest{Account: k.Account, Stream: k.Stream, ID: id, Failed: true})
}

func (r *Registrar) requestFormed(q *formedRequest) *api.Error {
	return r.callLeader(FormedMethod, q, func() *api.Error { return r.endForming(q) })
}

// endForming handles a formedRequest on the meta leader. It decides within the change, which sees those that
// are not committed yet, so confirmations need no lock and share their commits.
func (r *Registrar) endForming(q *formedRequest) *api.Error {
	if q.Failed { // an assignment that was checked before must not bring the stream back
		r.assignMu.Lock()
		defer r.assignMu.Unlock()
	}
	var refused *api.Error
	err := r.Node.Change(func(sm *meta.StateMachine) error {
		k := meta.Key{Account: q.Account, Stream: q.Stream}
		rec := sm.Get(k)
		switch gone := rec == nil || rec.ID != q.ID; {
		case q.Failed && (gone || !rec.Forming):
			return nil
		case q.Failed:
			return sm.Delete(k)
		case gone:
			refused = api.ErrStreamNotFound
			return nil
		}
		formed := *rec // also if it has formed already: that may not be committed
		formed.Forming = false
		return sm.Put(k, &formed)
	})
	if err != nil {
		return r.changeError(err)
	}
	return refused
}
