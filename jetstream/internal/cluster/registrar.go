package cluster

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/longlock"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
)

// ElectionTimeout is how long a request waits for a leader. [JC-23]
const ElectionTimeout = 2 * time.Second

// The RPC method names of the requests that servers send to the meta leader. Released versions send these
// strings, so they cannot change.
const (
	AssignMethod     = "list"   // carries an assignRequest
	UnassignMethod   = "strike" // carries an unassignRequest
	EndFormingMethod = "formed" // carries a resolveProvisionalRequest; see meta.Record.Forming
)

// Registrar lets any server create, change and remove the assignments of streams. It sends each change to the meta
// leader, which checks that no two streams share a name or a subject. Any goroutine may call its methods.
type Registrar struct {
	// Immutable after construction; all are required.
	Server  string // the name of this server
	Node    *Node
	Streams *meta.Assignments
	RPC     *rpc.Endpoint
	Placer  *Placer
	Log     core.Logger
	// BlockedByMigration reports whether a new stream must be refused because a stream with the same name is being
	// migrated from a nats-server cluster.
	BlockedByMigration func(k meta.Key, id string) bool
	// CheckLimits returns an error if a new or updated stream would exceed the account's limits.
	CheckLimits func(account string, c *api.StreamConfig) *api.Error

	assignMu longlock.Mutex // held while the leader checks and assigns a stream

	// Owned by the goroutine that calls Maintain.
	lastMemberships Memberships
	reassignedAt    time.Time // when Maintain last called reassignAll
	numPresent      int       // how many servers were online when Maintain last called reassignAll
}

// assignRequest asks the meta leader to record the assignment of a stream that exists on the requesting server.
type assignRequest struct {
	Account string      `json:"account"`
	Stream  string      `json:"stream"`
	Record  meta.Record `json:"entry"`
	// FoundOnDisk is set if the server found the stream on its disk, instead of creating it. Such a stream may already
	// be assigned to other servers.
	FoundOnDisk bool `json:"offered,omitempty"`
}

// unassignRequest asks the meta leader to remove the assignment of a stream that the requesting server is about to
// delete.
type unassignRequest struct {
	Account string `json:"account"`
	Stream  string `json:"stream"`
	ID      string `json:"id"`
	// Request identifies the API request that the server is handling, or is "" if there is none.
	Request string `json:"reply,omitempty"`
	// Deadlines has the API request's deadline for each server that may be the meta leader.
	Deadlines map[string]Deadline `json:"deadlines,omitempty"`
}

// Leader returns the meta leader, and whether there is one.
func (r *Registrar) Leader() (string, bool) {
	st := r.Node.State()
	if st.Leads {
		return r.Server, true
	}
	return st.Leader, st.Leader != "" && st.Usable
}

// Assign stores a stream's record, with the configuration c, in the meta group. To change an existing assignment,
// entry.Revision must be the revision on which the change is based. Assign fails if the assignment has a later
// revision.
func (r *Registrar) Assign(account string, entry *meta.Record, c *api.StreamConfig, foundOnDisk bool) *api.Error {
	text, err := json.Marshal(c)
	if err != nil {
		return api.ErrStreamCreate.With(err)
	}
	entry.Config = text
	q := &assignRequest{account, c.Name, *entry, foundOnDisk}
	// assignStream modifies the request, so each attempt gets its own clone.
	return r.requestFromLeader(AssignMethod, q, nil, func() *api.Error { return r.assignStream(new(*q)) })
}

// errOutdated is the error for a change that is based on an outdated assignment. A paused or partitioned server can
// request such a change. requestFromLeader does not retry after this error, and returns ErrClusterNotAvail in its
// place. [JC-24]
var errOutdated = &api.Error{
	Code: api.ErrClusterNotAvail.Code, ErrCode: api.ErrClusterNotAvail.ErrCode, Description: "the stream has changed meanwhile",
}

// ErrInDoubt is the error for a change that the meta group may still commit. It is recognized by its address, and
// otherwise equals api.ErrClusterNotAvail. [JC-24]
var ErrInDoubt = new(*api.ErrClusterNotAvail)

// errUnconfirmed is the error for a request that the meta leader has not responded to, or has proposed but not
// committed. requestFromLeader does not return it.
var errUnconfirmed = &api.Error{
	Code: api.ErrClusterNotAvail.Code, ErrCode: api.ErrClusterNotAvail.ErrCode, Description: "the change is not confirmed",
}

// Unassign marks a stream as deleted in the meta group, and returns once this server has applied the change. request
// identifies the API request that deletes the stream, or "" if there is none.
func (r *Registrar) Unassign(account, name, id, request string) *api.Error {
	return r.UnassignBefore(account, name, id, request, 0)
}

// UnassignBefore is like Unassign, but has no effect if it reaches the meta leader after a deadline of this server.
func (r *Registrar) UnassignBefore(account, name, id, request string, deadline Deadline) *api.Error {
	q := &unassignRequest{account, name, id, request, r.Node.translateDeadline(deadline)}
	err := r.requestFromLeader(UnassignMethod, q, nil, func() *api.Error { return r.unassignStream(q) })
	if err == nil {
		r.Streams.AwaitDeleted(meta.Key{Account: account, Stream: name}, id)
	}
	return err
}

// requestFromLeader sends a request to the meta leader, and decodes the response into resp unless that is nil. If this
// server is the meta leader, it calls handleLocally instead. It retries for up to ElectionTimeout while no leader is
// available, and waits up to rpc.Timeout for one that is silent.
func (r *Registrar) requestFromLeader(method string, q, resp any, handleLocally func() *api.Error) *api.Error {
	unavailable := api.ErrClusterNotAvail
	latest := time.Now().Add(rpc.Timeout)
	for deadline := time.Now().Add(ElectionTimeout); ; {
		err, askedAt := api.ErrClusterNotAvail, time.Now()
		leader, known := r.Leader()
		if known && leader == r.Server {
			err = handleLocally()
		} else if known {
			err = r.requestFromServer(leader, method, q, resp)
		}
		if err != nil && *err == *errOutdated {
			return api.ErrClusterNotAvail
		}
		// During a change of leader, neither the old nor the new leader accepts changes, so retry. That is safe
		// because the requests are idempotent.
		if err == nil || err.ErrCode != api.ErrClusterNotAvail.ErrCode {
			return err
		}
		if isChange := method != AppliedMethod; isChange && *err == *errUnconfirmed {
			unavailable = ErrInDoubt
		}
		deadline = deadline.Add(time.Since(askedAt))
		if !time.Now().Before(deadline) || !time.Now().Before(latest) {
			return unavailable
		}
		wait := time.Until(deadline)
		if known { // nothing tells when a leader that has refused accepts changes again
			wait = raft.TickInterval / 10
		}
		r.Node.AwaitState(wait, nil, func(*State) bool {
			now, isKnown := r.Leader()
			return isKnown && (!known || now != leader)
		})
	}
}

// requestFromServer sends a request to the meta leader, and waits for the response. It stops waiting if another server
// becomes the leader.
func (r *Registrar) requestFromServer(leader, method string, q, resp any) *api.Error {
	err := r.RPC.Call(leader, method, q, resp, func() bool {
		now, known := r.Leader()
		return known && now != leader
	})
	if refused := (*api.Error)(nil); errors.As(err, &refused) {
		return refused
	} else if err != nil {
		r.Log.Debugf("JetStream: %v", err)
		return errUnconfirmed
	}
	return nil
}

// assignStream handles an assignRequest on the meta leader.
func (r *Registrar) assignStream(q *assignRequest) *api.Error {
	config := new(api.StreamConfig)
	if err := json.Unmarshal(q.Record.Config, config); err != nil {
		return api.ErrBadRequest
	}
	r.assignMu.Lock()
	defer r.assignMu.Unlock()
	if q.Record.Recreates != "" {
		return r.assignRecreatedStream(q)
	}
	if old := r.Streams.Get(q.Account, q.Stream); old.IsDeleted() && q.Record.TombstoneID != nil && *q.Record.TombstoneID != old.ID {
		// A stream of this name was deleted after the request was made. The request may be a duplicate of the one that
		// created the deleted stream. Refuse it, so that the deleted stream is not recreated.
		return errOutdated
	}
	q.Record.TombstoneID = nil
	if q.FoundOnDisk && q.Record.Migrated == nil {
		if a := r.Streams.Get(q.Account, q.Stream); a != nil && a.ShowsStreamDeleted(q.Record.ID) {
			return api.ErrStreamNotFound // the requesting server has not applied the deletion yet
		}
		if older, ok := r.Streams.FindSuperseded(q.Account, config, q.Record.Created); ok {
			return r.assignRecoveredStream(q, older)
		}
	}
	if a := r.Streams.GetLive(q.Account, q.Stream); a != nil {
		otherBootstrapServer := q.Record.Migrated != nil && a.BootstrapServer != q.Record.BootstrapServer
		otherServers := otherBootstrapServer || !slices.Equal(a.Members, q.Record.Members)
		if a.ID != q.Record.ID || (q.FoundOnDisk && otherServers) {
			return api.ErrStreamNameExist
		}
		if !q.FoundOnDisk && q.Record.Revision != a.Revision {
			return r.checkChangeAlreadyApplied(&q.Record, a.Record)
		}
		mayReserveMore := config.MaxBytes > a.StreamConfig.MaxBytes || config.Replicas != a.StreamConfig.Replicas
		if mayReserveMore && !q.FoundOnDisk {
			if err := r.CheckLimits(q.Account, config); err != nil {
				return err
			}
		}
		q.Record.Revision, q.Record.FoundOnDiskAt = a.Revision+1, a.FoundOnDiskAt
	} else if r.BlockedByMigration(meta.Key{Account: q.Account, Stream: q.Stream}, q.Record.ID) {
		return api.ErrClusterNotAvail
	} else if old := r.Streams.Get(q.Account, q.Stream); old != nil && !q.FoundOnDisk && !q.Record.Created.After(old.Created) {
		// The new stream is no newer than a deleted stream of the same name. This means that the creating server has a
		// slow clock and has not seen the deletion yet. [JC-83]
		return api.ErrClusterNotAvail
	} else if !q.FoundOnDisk {
		// Account limits apply only to new streams. A stream that was found on a disk is never refused because of them.
		if err := r.CheckLimits(q.Account, config); err != nil {
			return err
		}
	}
	if r.Streams.HasSubjectOverlap(q.Account, config) {
		return api.ErrStreamSubjectOverlap
	}
	k := meta.Key{Account: q.Account, Stream: q.Stream}
	return r.commitChange(func(sm *meta.StateMachine) error { return sm.Put(k, &q.Record) })
}

// assignRecreatedStream replaces the assignment of a memory stream whose data was lost with that of a new, empty
// stream. It fails if the old stream has been deleted or moved in the meantime. [JC-59]
func (r *Registrar) assignRecreatedStream(q *assignRequest) *api.Error {
	switch a := r.Streams.GetLive(q.Account, q.Stream); {
	case !r.Node.State().Leads:
		return api.ErrClusterNotAvail
	case a != nil && a.ID == q.Record.ID: // a retry of a request that has already succeeded
		return nil
	case a == nil || a.ID != q.Record.Recreates || !slices.Equal(a.Members, q.Record.Members):
		return errOutdated
	}
	q.Record.AssignPrecondition = meta.AssignPrecondition{}
	k := meta.Key{Account: q.Account, Stream: q.Stream}
	return r.toAPIError(r.Node.CommitMetaChange(func(sm *meta.StateMachine) error { return sm.Replace(k, &q.Record) }))
}

// checkChangeAlreadyApplied handles a change whose base revision is not the current one. The change may be a retry
// after a lost response. checkChangeAlreadyApplied returns nil if the change has already been applied, and an error
// otherwise.
func (r *Registrar) checkChangeAlreadyApplied(change, current *meta.Record) *api.Error {
	if !r.Node.State().Leads || change.Revision > current.Revision {
		return api.ErrClusterNotAvail // this server is out of date, not the requester
	}
	hasSameContent := change.Group == current.Group && slices.Equal(change.Members, current.Members) &&
		bytes.Equal(change.Config, current.Config)
	if change.Revision+1 == current.Revision && hasSameContent {
		return nil
	}
	return errOutdated
}

// assignRecoveredStream assigns a stream that a server found on its disk. The stream replaces the older assignments
// that conflict with it.
func (r *Registrar) assignRecoveredStream(q *assignRequest, older []*meta.Assignment) *api.Error {
	k := meta.Key{Account: q.Account, Stream: q.Stream}
	if r.Streams.GetLive(k.Account, k.Stream) == nil && r.BlockedByMigration(k, q.Record.ID) {
		return api.ErrClusterNotAvail
	}
	q.Record.FoundOnDiskAt = time.Now().UTC()
	return r.toAPIError(r.Node.CommitMetaChange(func(sm *meta.StateMachine) error {
		if err := sm.Put(k, &q.Record); err != nil {
			return err
		}
		for _, o := range older {
			if o.StreamConfig.Name == q.Stream {
				continue
			}
			if err := sm.UnassignSuperseded(meta.Key{Account: q.Account, Stream: o.StreamConfig.Name}, q.Record.ID); err != nil {
				// Only log the error: the Put above is already staged and has to be proposed, so this function must
				// not fail.
				r.Log.Warnf("JetStream: %v", err)
			}
		}
		return nil
	}))
}

// unassignStream handles an unassignRequest on the meta leader.
func (r *Registrar) unassignStream(q *unassignRequest) *api.Error {
	r.assignMu.Lock()
	defer r.assignMu.Unlock()
	a := r.Streams.Get(q.Account, q.Stream)
	if !r.Node.State().Leads {
		return api.ErrClusterNotAvail
	}
	if a == nil {
		return nil
	}
	requestsDeletedStream := q.Request != "" && a.ShowsStreamDeleted(q.ID)
	switch {
	case requestsDeletedStream && a.DeletedBy == q.Request && !a.IsLive():
		return nil
	case requestsDeletedStream && (a.IsLive() || a.DeletedBy != "" || a.Withdrawn):
		// Another request has deleted the stream with this ID, or it was withdrawn and its create request is tried
		// again. The client may mean a new stream, so do not report success.
		return errOutdated
	case !a.IsLive() || a.ID != q.ID:
		return nil
	case r.Node.HasPassed(q.Deadlines[r.Server]):
		return errOutdated
	}
	k := meta.Key{Account: q.Account, Stream: q.Stream}
	return r.commitChange(func(sm *meta.StateMachine) error { return sm.DeleteFor(k, q.Request) })
}

// commitChange commits a change in the meta group. It returns errUnconfirmed if the next leader may commit it instead.
func (r *Registrar) commitChange(change func(sm *meta.StateMachine) error) *api.Error {
	var isProposed atomic.Bool
	err := r.toAPIError(r.Node.CommitMetaChange(func(sm *meta.StateMachine) error {
		err := change(sm)
		isProposed.Store(err == nil)
		return err
	}))
	if err != nil && isProposed.Load() {
		return errUnconfirmed
	}
	return err
}

func (r *Registrar) toAPIError(err error) *api.Error {
	if err == nil {
		return nil
	}
	if !errors.Is(err, ErrNoLeader) {
		r.Log.Warnf("JetStream: %v", err)
	}
	return api.ErrClusterNotAvail
}

// Serve handles an AssignMethod, UnassignMethod or EndFormingMethod request from another server.
func (r *Registrar) Serve(c *rpc.Request) *api.Error {
	switch c.Method {
	case AssignMethod:
		return decodeAndHandle(c, r.assignStream)
	case EndFormingMethod:
		return decodeAndHandle(c, r.resolveProvisionalAssignment)
	}
	return decodeAndHandle(c, r.unassignStream)
}

// decodeAndHandle decodes the body of a request and passes it to handle.
func decodeAndHandle[Q any](c *rpc.Request, handle func(q *Q) *api.Error) *api.Error {
	q := new(Q)
	if err := c.Decode(q); err != nil {
		return err
	}
	return handle(q)
}
