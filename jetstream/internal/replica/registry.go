package replica

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/longlock"
	"github.com/midge-nats/midge/internal/base/rate"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// Registry holds this server's replicas of replicated streams. Any goroutine may use it.
type Registry struct {
	// MustCompactSoon reports whether logs have to be compacted soon, because a disk is full. It is optional, and must
	// be set before RunSaveLoop is called.
	MustCompactSoon func() bool

	// unsavedBytes approximates the sum of Replica.unsavedBytes over all replicas. RunSaveLoop reads it four times a
	// second, which is too often to visit every replica. The exact sum is recomputed after each round of saves.
	unsavedBytes atomic.Int64
	// promptScans limits how often all replicas together report new pull requests at once.
	promptScans rate.Bucket

	transfers transferPacer

	saveMu   longlock.Mutex // held while replicas are saved, which waits for commits; guards erasures
	erasures pendingErasures

	mu       sync.Mutex // guards the fields below
	byGroup  map[string]*Replica
	byStream map[*stream.Stream]*Replica
}

// Add adds a replica.
func (r *Registry) Add(rep *Replica) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byGroup == nil {
		r.byGroup, r.byStream = make(map[string]*Replica), make(map[*stream.Stream]*Replica)
	}
	r.byGroup[rep.Group()], r.byStream[rep.Stream] = rep, rep
	rep.registry.Store(r)
}

// Remove removes a replica.
func (r *Registry) Remove(rep *Replica) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byGroup[rep.Group()] == rep {
		delete(r.byGroup, rep.Group())
	}
	delete(r.byStream, rep.Stream)
}

// FindByStream returns the Replica of a stream, or nil if the stream is not replicated.
func (r *Registry) FindByStream(s *stream.Stream) *Replica {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byStream[s]
}

// FindByGroup returns the replica that belongs to the named group, or nil if there is none.
func (r *Registry) FindByGroup(group string) *Replica {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byGroup[group]
}

// HandleAddedToGroup is called when the named group has added this server as a member. It returns the group's replica,
// or nil if there is none. It must be called on the groups' goroutine.
func (r *Registry) HandleAddedToGroup(group string) raft.StateMachine {
	// Refuse a replica that has just left its group, or may have done so before a restart. It would rejoin under its
	// old member ID with an empty log, and the leader's next heartbeat would make this server conclude that its whole
	// journal was rolled back.
	rep := r.FindByGroup(group)
	if rep == nil || rep.hasLeft || !rep.opt.MayJoin() {
		return nil // a nil interface, not a nil *Replica
	}
	rep.opt.Groups.Enqueue(rep.attachGroup)
	return rep
}

// All returns all replicas, in no particular order.
func (r *Registry) All() []*Replica {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.byStream))
}

// Count returns how many replicas there are.
func (r *Registry) Count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.byStream)
}

// CountLedStreams returns how many streams this server leads.
func (r *Registry) CountLedStreams() (n int) {
	for _, rep := range r.All() {
		if rep.Leadership().Leads {
			n++
		}
	}
	return n
}

// IsTransferring reports whether any replica takes part in a leadership transfer.
func (r *Registry) IsTransferring() bool {
	return slices.ContainsFunc(r.All(), (*Replica).IsInTransfer)
}

// AwaitTransfers waits until the leadership transfers from and to this server have ended, and reports whether they have
// done so before the deadline.
func (r *Registry) AwaitTransfers(deadline time.Time) bool {
	return !slices.ContainsFunc(r.All(), func(rep *Replica) bool { return !rep.awaitTransfers(time.Until(deadline)) })
}

// PrepareShutdown gives up the transfers that wait for their turn, and removes erased messages from the journal.
func (r *Registry) PrepareShutdown() {
	r.transfers.isClosed.Store(true)
	r.eraseFromJournalNow()
}
