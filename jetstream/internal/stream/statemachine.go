package stream

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/midge-nats/midge/internal/base/queue"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/msgid"
	"github.com/midge-nats/midge/jetstream/store"
)

// StateMachine is the local replica of a stream, as the state machine of its Raft group. Its methods are
// called on the stream's goroutine.
type StateMachine struct {
	stream *Stream

	servesDirect bool // this replica may serve direct gets while it is a follower

	// Used while sending a snapshot to another replica.
	snapshotSender   catchup.SnapshotSender
	firstStorePart   []byte           // the first part of the store's snapshot
	snapshotMetadata []metadataChange // the snapshot's configuration and consumer metadata
	snapshotIDEnds   msgid.Positions  // where its message ids end

	saveMu        sync.Mutex // held by Save
	comparedIndex uint64     // index of the last entry that asked followers to compare their totals

	// Used while receiving a snapshot.
	snapshotReceiver catchup.SnapshotReceiver
	storePartBegun   bool // the first part of the store's snapshot has been received
}

// ConvertToReplica makes an open stream a replica in its Raft group. The stream is a follower until Lead is
// called. onFailure is called if the replica is the leader and cannot store its changes: another
// replica must then lead.
func (s *Stream) ConvertToReplica(group Proposer, onFailure func(error)) (*StateMachine, error) {
	err := s.stopLeading(s.commitChanges)
	s.awaitSavedMsgIDs() // from now on, StateMachine.Save writes that file
	s.log = groupLog{Messages: s.FileStore(), Proposer: group}
	s.groupEvents = queue.New[func()](maxGroupEvents)
	s.stepDown = onFailure
	return &StateMachine{stream: s}, err
}

// SaveRaftGroupName records on disk which Raft group the stream belongs to. An empty name means that it belongs to
// none.
func (s *Stream) SaveRaftGroupName(group string) error {
	var err error
	gone := s.Inspect(func() {
		s.Group = group
		err = s.SaveConfig(s.committedConfig)
	})
	return errors.Join(gone, err)
}

// maxGroupEvents is the maximum number of callbacks that a Raft group may queue for its stream.
const maxGroupEvents = 1 << 20

// RunBetweenTurns queues a function for a replicated stream's goroutine. The function runs before the stream takes more
// items from its inbox. The result is false if the queue is full. If deferWake is true, the goroutine is not woken, and
// the caller must call Stream.Work or Stream.Notify soon.
func (s *Stream) RunBetweenTurns(deferWake bool, do func()) bool {
	if deferWake {
		return s.groupEvents.PushWithoutSignal(do)
	}
	defer s.inbox.signal()
	return s.groupEvents.Push(do)
}

// Notify wakes the stream's goroutine, so that it runs the functions that RunBetweenTurns queued with deferWake set,
// and looks at its clock.
func (s *Stream) Notify() { s.inbox.signal() }

// Applied returns the index of the last entry that the replica has applied.
func (sm *StateMachine) Applied() uint64 { return sm.stream.Messages.State().Applied }

// Checkpoint is a point up to which a replica can be saved: a log index and the last message at that index. Once it is
// saved, the Raft log may be truncated up to its index.
type Checkpoint struct {
	Index uint64
	ids   *dedupeMeta
}

// Checkpoint returns a checkpoint at the replica's last committed entry. A leader may already have applied later
// entries.
func (sm *StateMachine) Checkpoint() Checkpoint {
	s := sm.stream
	s.dedupe.Expire(s.clock.ReadStreamTime())
	if s.IsLeader() {
		return Checkpoint{s.committed, s.markMsgIDs(s.lastCommittedSeq)}
	}
	return Checkpoint{sm.Applied(), s.markMsgIDs(s.Messages.State().LastSeq)}
}

// Save makes the replica's state durable up to the checkpoint m. Any goroutine may call it.
func (sm *StateMachine) Save(m *Checkpoint) error {
	sm.saveMu.Lock()
	defer sm.saveMu.Unlock()
	if err := sm.stream.shortLived.Flush(); err != nil {
		return err
	}
	sm.stream.writeOutcomes()
	// Skip saving the message ids if m.Index is 0. That means a snapshot is being installed, so the ids may be
	// incomplete.
	if err := sm.stream.Messages.Sync(); err != nil || m.Index == 0 {
		return err
	}
	return sm.stream.saveMsgIDs(m.ids)
}

// Apply applies a committed entry that another replica has proposed.
func (sm *StateMachine) Apply(index uint64, text []byte) error {
	defer sm.stream.updateUsage()
	var metadata []metadataChange
	if err := sm.stream.runUnlessFailed(func() (err error) { metadata, err = sm.stream.applyEntry(index, text); return err }); err != nil {
		return err
	}
	if sm.servesDirect && slices.ContainsFunc(metadata, func(n metadataChange) bool { return n.Kind == metadataConfig }) {
		if err := sm.StartServingDirectGets(); err != nil {
			return err
		}
	}
	if sm.snapshotReceiver.MayLackMessagesAt(index) {
		return nil
	}
	return compareTotals(index, metadata, sm.stream.Messages)
}

// Replay restores message ids, records of API requests and short-lived consumers from a log entry that the replica
// applied before a restart. The log may be their only source, because they are written to disk only when the replica is
// saved.
func (sm *StateMachine) Replay(text []byte) error {
	metadata, changes, err := ParseEntry(text)
	var ids []msgid.Record
	if err == nil && len(changes) > 0 {
		err = format.EachMessage(changes, func(m *store.Record) { ids = appendMsgID(ids, m) })
	}
	sm.stream.addLoggedMsgIDs(append(ids, noInterestMsgIDs(metadata)...), sm.stream.clock.ReadStreamTime(), nil)
	for _, n := range metadata {
		if n.Kind == metadataOutcomes {
			sm.stream.keepOutcomes(n.Outcomes, true)
		}
	}
	// If the entry erases a message, record that again for PopLastErasureLogIndex. The earlier record was lost in the
	// restart, and the message's data may still be in the Raft log.
	if sm.stream.eraseTracesOfEntry(metadata, changes) {
		sm.stream.recordErasure(sm.Applied())
	}
	unsaved := slices.DeleteFunc(metadata, func(n metadataChange) bool { return !n.Consumer.Passing && n.Kind != metadataAttempt })
	return errors.Join(err, sm.stream.writeMetadataFiles(unsaved))
}

// Committed tells the leader that its entries up to the given index are committed. Raft may have refused an earlier
// proposal because too many entries were uncommitted. The stream retries that proposal when it next runs.
func (sm *StateMachine) Committed(index uint64) error {
	return sm.stream.runUnlessFailed(func() error { return sm.stream.completeTurns(index) })
}

// ProposeTotalsComparison proposes an entry that makes the followers compare their totals (message count, bytes and so
// on) with the leader's. It does nothing on a follower, or if the stream has not changed since the last comparison.
func (sm *StateMachine) ProposeTotalsComparison() {
	if s := sm.stream; s.IsLeader() && s.Messages.State().LastSeq > 0 && sm.Applied() > sm.comparedIndex {
		sm.comparedIndex = sm.Applied() + 1
		s.mustCommit, s.metadataChanges = true, append(s.metadataChanges, metadataChange{Kind: metadataTotals})
	}
}

// Lead makes this replica the leader: the stream accepts publishes, and its consumers deliver. The stream takes over
// the given subscriptions to its subjects instead of subscribing again.
func (sm *StateMachine) Lead(existing ...*core.Subscription) error {
	s := sm.stream
	s.initLeaderState()
	s.completeIndex.Store(0) // a leader has applied all committed entries
	s.batcher.resumeFastBatches()
	s.SkipLostSeqs()
	// Call Serve even if an earlier step fails. Serve takes ownership of the existing subscriptions, so that they are
	// unsubscribed when the stream steps down.
	// A follower's store only repeats the leader's removals, so it still has the limits that it was opened with.
	failed := errors.Join(s.remover.setStoreLimits(layout.LimitsOf(s.Config())), s.RecoverConsumers(), s.Serve(existing...))
	if err := s.runUnlessFailed(func() error { return failed }); err != nil {
		return fmt.Errorf("lead stream %s: %w", s.Name, err)
	}
	s.ResumeAfterRecovery()
	s.reconcileSources()
	return nil
}

// BeginLeadershipTransfer proposes all outstanding changes, including deliveries, and then calls transfer, which must
// start the leadership transfer. This replica delivers nothing after that, unless it remains the leader.
func (sm *StateMachine) BeginLeadershipTransfer(transfer func() error) {
	s := sm.stream
	if s.IsLeader() {
		s.proposeOutcomes()
	}
	if s.mustCommit {
		s.commitTurn()
	}
	if s.mustCommit {
		// The changes could not be proposed: too many entries are uncommitted. Retry when some have been committed.
		s.groupEvents.Push(func() { sm.BeginLeadershipTransfer(transfer) })
	} else if transfer() == nil && s.IsLeader() {
		// The stream must process no requests during the transfer. These flags make it wait for a commit first, and the
		// Raft group accepts no proposal while the transfer lasts.
		s.hasStagedChanges, s.mustCommit = true, true
	}
}

// OnWaitingPullsChanged registers a function that is called whenever a pull request starts or stops waiting; see
// consumer.Env.PullsChanged. Call it before the stream starts.
func (sm *StateMachine) OnWaitingPullsChanged(changed func(isNew bool)) {
	sm.stream.consumerEnv.PullsChanged = changed
}

// EachLongWaitingPull calls f with the reply subject of each long-waiting pull request of the stream's consumers. A
// request is long-waiting if it was already waiting at the previous call of this method, or if all is set. The result
// reports whether newer requests are waiting too.
func (sm *StateMachine) EachLongWaitingPull(all bool, f func(pullmsg.Rest)) (newer bool) {
	for _, x := range sm.stream.consumers {
		newer = x.EachLongWaitingPull(all, f) || newer
	}
	return newer
}

// StartServingDirectGets makes this replica serve direct gets from now on, whenever the stream's allow_direct setting
// is on. A follower keeps serving them during an election.
func (sm *StateMachine) StartServingDirectGets() error {
	s := sm.stream
	sm.servesDirect = true
	if !s.IsLeader() && !s.Config().AllowDirect {
		s.unsubscribe()
	}
	s.subsMu.Lock()
	defer s.subsMu.Unlock()
	if s.stopping.Load() || slices.ContainsFunc(s.subs, isForDirectGets) || !s.Config().AllowDirect {
		return nil
	}
	subs, err := s.Env.Host.SubscribeDirectGets(s)
	s.subs = append(s.subs, subs...)
	return err
}

// StopServingDirectGets leaves the direct gets to the other replicas, until StartServingDirectGets or Lead is called.
func (sm *StateMachine) StopServingDirectGets() error {
	sm.servesDirect = false
	sm.stream.removeHandlers(sm.stream.takeSubscriptions(isForDirectGets))
	return nil
}

// ReadIndexConfirmed is called when the group has confirmed a request from entryLog.ReadIndex.
func (sm *StateMachine) ReadIndexConfirmed(request uint64) {
	if s := sm.stream; s.IsLeader() {
		s.confirmedReadIndex = request
		s.finishWaitingTurns()
	}
}

// AwaitCommitted waits until all changes that can currently be read from the store are committed. It returns at once
// if the stream is not replicated or has no uncommitted changes.
func (s *Stream) AwaitCommitted() error {
	if s.isStoreCommitted() {
		return nil
	}
	return s.RunAndAwaitCommit(func() {}, nil)
}

// isStoreCommitted reports whether Raft has committed all entries that the store has applied, and no long removal is
// half done. Any goroutine may call it.
func (s *Stream) isStoreCommitted() bool {
	return !s.isRemoving.Load() && (s.groupEvents == nil || s.Messages.State().Applied <= s.committedIndex.Load())
}

// Follow rolls back the uncommitted changes, and makes this replica a follower.
func (sm *StateMachine) Follow() error {
	if !sm.stream.IsLeader() {
		return nil
	}
	err := sm.stream.stopLeading(sm.stream.FileStore().Rollback)
	sm.stream.broken = cmp.Or(sm.stream.broken, err)
	return err
}
