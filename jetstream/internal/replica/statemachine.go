package replica

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// This file has the methods that the Raft group calls. They run on the groups' goroutine, and pass their work on to the
// stream.

// Package raft detects these optional interfaces by type assertion. Without the compile-time checks below, a renamed
// method would go unnoticed.
var (
	_ raft.StateMachine               = (*Replica)(nil)
	_ raft.Replayer                   = (*Replica)(nil)
	_ raft.LeadershipTransferPreparer = (*Replica)(nil)
	_ raft.ReadIndexer                = (*Replica)(nil)
	_ raft.ContactWatcher             = (*Replica)(nil)
	_ raft.FollowerReader             = (*Replica)(nil)
	_ raft.UnsyncedAcker              = (*Replica)(nil)
	_ raft.InitialStateHolder         = (*Replica)(nil)
	_ raft.MembershipWatcher          = (*Replica)(nil)
	_ raft.SnapshotPredictor          = (*Replica)(nil)
	_ raft.LossObserver               = (*Replica)(nil)
	_ raft.SpaceLimiter               = (*Replica)(nil)
)

// Applied implements raft.StateMachine.
func (rep *Replica) Applied() uint64 { return rep.stateMachine.Applied() }

// HasInitialState implements raft.InitialStateHolder.
func (rep *Replica) HasInitialState() bool { return rep.opt.IsInitial && rep.Applied() == 0 }

// maxInlineEntryBytes is the size of the largest entry that may be applied on the groups' goroutine instead of the
// stream's goroutine.
const maxInlineEntryBytes = 16 << 10

// Apply implements raft.StateMachine.
func (rep *Replica) Apply(index uint64, text []byte) error {
	rep.addUnsavedBytes(len(text))
	quick := len(text) <= maxInlineEntryBytes && !stream.IsEntrySlow(text)
	if !rep.queueOnStreamGoroutine(quick, func() error { return rep.recordTotalsMismatch(rep.stateMachine.Apply(index, text)) }) {
		// Fail immediately. Otherwise the next entry might be queued although this one was dropped.
		return errStreamQueueFull
	}
	// Start serving direct gets as soon as the replica is current. Waiting for the next call of Maintain could be too
	// late: the leader may be lost by then, and a replica without a leader does not count as current.
	rep.serveDirectGetsIfCurrent()
	return rep.err
}

// Replay implements raft.Replayer.
func (rep *Replica) Replay(_ uint64, text []byte) error {
	rep.queueOnStreamGoroutine(false, func() error { return rep.stateMachine.Replay(text) })
	return rep.err
}

// Committed implements raft.StateMachine.
func (rep *Replica) Committed(index uint64) error {
	rep.queueOnStreamGoroutine(index > rep.lastSyncingIndex, func() error { return rep.stateMachine.Committed(index) })
	return rep.err
}

// ReadIndexConfirmed implements raft.ReadIndexer.
func (rep *Replica) ReadIndexConfirmed(request uint64) {
	rep.queueOnStreamGoroutine(true, func() error {
		rep.stateMachine.ReadIndexConfirmed(request)
		return nil
	})
}

// AcksBeforeSync implements raft.UnsyncedAcker. If sync_interval is set, acknowledgements do not wait for a sync.
func (rep *Replica) AcksBeforeSync() bool { return rep.Stream.SyncLevel() != file.SyncAlways }

// ServesReads implements raft.FollowerReader. Followers serve direct gets if the stream's configuration allows them.
func (rep *Replica) ServesReads() bool { return rep.Stream.Config().AllowDirect }

// NoteEntriesMayBeLost implements raft.LossObserver.
func (rep *Replica) NoteEntriesMayBeLost() {
	rep.queueOnStreamGoroutine(false, func() error {
		rep.stateMachine.NoteMessagesMayBeLost()
		return nil
	})
}

// Lead implements raft.StateMachine. A new stream is served only once a second replica has joined, so that no message
// is acknowledged while only one server has it.
func (rep *Replica) Lead(term uint64) {
	rep.term = term
	select {
	case rep.elected <- struct{}{}:
	default:
	}
	rep.servingDeferred.Store(true)
	rep.servesDirect.Store(true)
	rep.serveAsLeaderIfReady()
}

// Follow implements raft.StateMachine.
func (rep *Replica) Follow(leader string) {
	if rep.term != 0 {
		rep.servesDirect.Store(false)
		// Let a former leader serve direct gets right away, without the usual check that it is current. That check
		// needs a leader, and there may be none.
		rep.opt.Groups.Enqueue(func() { rep.beginServingDirectGets(true) })
	}
	rep.term = 0
	rep.servingDeferred.Store(false)
	rep.queueOnStreamGoroutine(false, func() error {
		last := rep.Leadership().LastTerm
		if rep.streamTerm != 0 {
			rep.handOverIfOutgoingLeader()
			defer rep.gate.signalLeaderDecided()
		}
		rep.streamTerm = 0
		if leader != "" {
			rep.Stream.AbandonSuspension() // that leader may store what is waiting here
		}
		rep.noteLeader(leader)
		rep.hasFollowed.Store(true)
		rep.leadership.Store(&Leadership{Leader: leader, Since: time.Now(), LastTerm: last})
		rep.changed.Notify()
		if leader == "" {
			rep.Stream.Env.Account.SetHasLeaderlessStream(true) // JetStream's periodic maintenance clears the flag
		}
		return rep.stateMachine.Follow()
	})
}

// GroupEnded implements raft.StateMachine.
func (rep *Replica) GroupEnded(err error) {
	rep.Follow("")
	rep.group = nil
	if errors.Is(err, raft.ErrRemoved) {
		if errors.Is(err, raft.ErrDroppedByRescue) {
			rep.droppedByRescue.Store(true)
			s := rep.Stream
			s.Env.Log.Warnf("JetStream stream '%s > %s': it was rescued, and continues from another server's replica; the local replica is quarantined",
				s.Env.Account.Name(), s.Name)
		}
		rep.removed.Store(true)
		rep.opt.OnRemoved()
		return
	}
	if errors.Is(err, raft.ErrClosed) {
		return
	}
	rep.closeAfterFailure(err)
}
