package stream

import (
	"errors"
	"fmt"
	"math"

	"github.com/midge-nats/midge/internal/base/rate"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/failover"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/internal/msgid"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// leaderState is the state that only a stream's leader has, apart from its subscriptions. All of it is derived from the
// store, so it can be discarded and rebuilt at each leader change.
type leaderState struct {
	ingester  ingester
	batcher   batcher
	scheduler scheduler
	remover   remover
	expirer   expirer
	followed  messageFollower

	unusedClaimBytes int64                      // the part of Stream.uncountedBytes that was claimed for messages still to come
	restoredBytes    uint64                     // bytes that a restore has stored since its last commit
	lastSeq          uint64                     // the stream's last sequence, including the accepted messages
	sendTime         int64                      // see readSendTime; 0 until that is called
	mustCommit       bool                       // the current batch of input needs a commit
	hasHandedOver    bool                       // see StateMachine.HandOver
	lazyCommitTimer  clock.Timer                // triggers a delayed commit of changes that no response waits for
	deletionLog      *deletionLog               // nil until a consumer is deleted
	refusals         []diagnosis.PublishRefusal // see refusals.go
	sourceBlockage   string                     // why a message from an origin was last not stored
	sourceRefusal    *api.Error                 // the error behind sourceBlockage
	sourceErrorKind  drops.ErrorKind
	flushTimer       clock.Timer // flushes a stream with asynchronous persistence

	drop             event.Drop // the one that is being reported
	comparisons      rate.Bucket
	outcomesSchedule outcomesSchedule
	backlogs         []backlog   // of deleted consumers
	departures       []departure // the oldest first
	tracedUpTo       uint64      // no later message has a trace id
	unlisted         unlistedSpans
	impliedRecord    store.Record    // see noteIfImplied
	refusedIDs       map[uint64]bool // hashes; see retries.go

	metadataChanges  []metadataChange     // pending changes to metadata, such as the configuration
	effects          []postCommitEffect   // responses and other output that wait for the next commit
	waitingTurns     []turnAwaitingCommit // processed batches whose Raft entries are not committed yet
	nextTiming       *commitTiming        // timing of the next commit; nil unless a traced message waits for it
	spareBuffers     []turnBuffers        // buffers of finished batches, for reuse
	lastCommittedSeq uint64               // sequence of the last committed message

	// A response to a read is correct only if this replica is still the leader. Either of two events proves that: the
	// next entry is committed, or the Raft group confirms a read index request.
	needsLeaderCheck   bool   // a pending response needs proof that this replica still leads
	readIndex          uint64 // number of the latest read index request, or 0 if an entry was proposed after it
	confirmedReadIndex uint64 // number of the latest read index request that the Raft group has confirmed

	consumers         map[string]*consumer.Consumer
	offlineReasons    map[string]string                    // why each offline consumer failed to open, by its file name
	consumersByFilter *sublist.Sublist[*consumer.Consumer] // consumers by filter subject
	workQueueFilters  subject.Index                        // the filters of a work queue's consumers, by consumer name
	purgeFilters      *subject.Index                       // the same for other streams; nil until overlapIndex is called
	visibleConsumers  []*consumer.Consumer                 // all but the direct consumers, sorted by name
	runnable          []*consumer.Consumer                 // consumers that may have messages to deliver
	spareRunnable     []*consumer.Consumer                 // spare slice that is swapped with the runnable field
	awaitingCommit    map[*consumer.Consumer]struct{}      // consumers whose next message is not committed yet
	numSourcing       int                                  // number of consumers that feed mirrors or sources
	deletedConsumers  consumer.ApproximateNameSet          // deleted consumers whose state may still be on disk

	sources            []*source.Source
	nextBlockedWarning int64 // earliest time of the next warning that a source is blocked, in Unix nanoseconds
}

// ErrNotLeader is returned when changes were not committed because another server is the leader.
var ErrNotLeader = api.ErrLeaderLost

// ErrFollower is the case of ErrNotLeader in which nothing was attempted, because this replica was a follower already.
// After any other ErrNotLeader, the next leader may still commit the changes.
var ErrFollower = fmt.Errorf("%w", ErrNotLeader)

// IsLeader reports whether this replica is the stream's leader. It is always true for an unreplicated stream. Call it
// on the stream's goroutine.
func (s *Stream) IsLeader() bool { return s.consumers != nil }

// clearLeaderState gives the stream the empty leader's state of a follower.
func (s *Stream) clearLeaderState() {
	s.pause.end(pauseForSnapshot)
	s.followed.endAll(trace.FollowLeaderChange)
	s.leaderState = leaderState{
		ingester: ingester{stream: s}, batcher: batcher{stream: s}, scheduler: scheduler{stream: s},
		remover: remover{stream: s}, expirer: expirer{stream: s}, followed: messageFollower{stream: s},
	}
}

// initLeaderState initializes the leader's state from the store. The caller completes the setup by calling
// RecoverConsumers, Serve, ResumeAfterRecovery and StartSources.
func (s *Stream) initLeaderState() {
	s.clock.UpdateTimelines() // an earlier step of the clock does not concern the leader's state
	s.clearLeaderState()
	s.consumers, s.offlineReasons = make(map[string]*consumer.Consumer), make(map[string]string)
	s.consumersByFilter = sublist.New[*consumer.Consumer]()
	s.lazyCommitTimer.Fire = func(int64) { s.mustCommit = true }
	s.remover.retryTimer.Fire = func(int64) { s.remover.retryRemovals() }
	s.outcomesSchedule.timer.Fire = func(int64) { s.saveDueOutcomes() }
	s.flushTimer.Fire = func(int64) { s.flushFileStore() }
	s.expirer.timer.Fire = func(int64) { s.expirer.expireMessages() }
	s.scheduler.reloadTimer.Fire = func(int64) {
		s.ingester.appendAccepted()
		s.scheduler.reload()
	}
	s.scheduler.timer.Fire = s.scheduler.fireNext
	s.remover.list.KeepsDetails = true
	s.updateConsumerCount()
	s.Messages.SetRemovalList(&s.remover.list)
	s.remover.enableRollupSteps()
	state := s.Messages.State()
	s.hasStagedChanges, s.numStateChanges = false, 0
	s.lastSeq, s.lastCommittedSeq = state.LastSeq, state.LastSeq
	s.tracedUpTo = state.LastSeq
	s.recallOutcomes()
	s.consumerEnv.ForgetPredecessors(state.LastSeq)
	s.index, s.committed = state.Applied, state.Applied
	s.committedIndex.Store(state.Applied)
	if !state.LastTime.IsZero() {
		s.ingester.lastTime = state.LastTime.UnixNano()
	}
}

// reportLostPublish tells a client or leafnode of this server that the leader of its publish has been deposed. Other
// publishes are tracked by package failover on the server where they have entered, which may repeat them instead.
// [JC-141]
func (s *Stream) reportLostPublish(reply []byte) {
	if len(reply) > 0 && !s.Config().NoAck {
		s.SendNow(reply, nil, nil, nil, failover.EncodeUnknownOutcome(s.Name))
	}
}

// stopLeading discards the leader's state and calls rollback to undo the uncommitted changes.
func (s *Stream) stopLeading(rollback func() error) error {
	if !s.hasHandedOver {
		s.unsubscribe()
	}
	// If the latest changes could not be proposed, their responses are still unsent. Add those responses to
	// waitingTurns, so that the code below fails them with all the others.
	s.waitingTurns = append(s.waitingTurns, turnAwaitingCommit{turnBuffers: turnBuffers{effects: s.effects}})
	// A follower applies only committed entries, so set committedIndex to the maximum: everything in its store counts
	// as committed.
	defer s.committedIndex.Store(math.MaxUint64)
	for _, o := range s.waitingTurns {
		for i := range o.effects {
			e := &o.effects[i]
			if e.kind == effectStored || e.kind == effectDuplicate {
				// The entry may be in a Raft log already, in which case the next leader can still commit it.
				s.reportFailedCommit(e, trace.CommitUnconfirmed, drops.StreamUnconfirmed)
			} else if e.traced != nil && !e.traced.outcome.Deferred {
				e.traced.fail(ErrNotLeader.Error(), drops.StreamNoLeader)
			}
			if e.isUntracked {
				s.reportLostPublish(e.reply)
			}
			e.kind = effectNothing
			s.runPostCommitEffect(e, ErrNotLeader)
		}
	}
	// Clear the queued output before ending the pull requests. Otherwise the status messages for those requests would
	// be queued too, and would wait for a commit that never comes.
	s.waitingTurns, s.effects = nil, nil
	for _, c := range s.consumers {
		endPullsForLeaderChange(c)
		if !s.hasHandedOver {
			c.AnnounceLoss()
		}
		c.Close()
	}
	for _, src := range s.sources {
		src.StopKeepingOriginConsumer()
	}
	s.batcher.closeAll()
	s.remover.abandonRemovals(ErrNotLeader)
	err := rollback()
	s.hasStagedChanges = false
	s.numStateChanges = 0
	s.index = s.committed
	s.rollBackMsgIDs(s.Messages.State().LastSeq)
	s.scheduleIndex.rollBack(s.lastSeq)
	if last := s.Messages.State().LastTime; !last.IsZero() {
		s.leaderClock.lastTime = last.UnixNano()
	}
	s.clock.StopAllTimers()
	s.numVisibleConsumers.Store(0)
	s.offlineNames.Store(nil)
	s.clearLeaderState()
	if s.committedConfig != s.Config() {
		err = errors.Join(err, s.configure(s.committedConfig))
	}
	return err
}

// runUnlessFailed calls fn, and marks the replica as failed if fn returns an error. The store of a failed replica no
// longer matches the log, so later calls return the same error without calling fn. Such calls can happen because the
// Raft group learns of the failure with a delay.
func (s *Stream) runUnlessFailed(fn func() error) error {
	if s.broken == nil {
		s.broken = fn()
	}
	// A failed leader must process no more requests. Setting mustCommit makes it wait for a commit that can never
	// succeed.
	s.mustCommit = s.mustCommit || (s.broken != nil && s.IsLeader())
	return s.broken
}

// applyEntry applies one of the leader's log entries to a follower. It returns the entry's changes to state outside the
// store, such as the configuration.
func (s *Stream) applyEntry(index uint64, text []byte) ([]metadataChange, error) {
	metadata, changes, err := ParseEntry(text)
	if err == nil {
		// Write the configuration and consumer metadata before the store's changes. If the replica stops in between,
		// the whole entry is applied again.
		err = s.writeMetadataFiles(metadata)
	}
	ids, hasErasures := s.spareIDs, s.eraseTracesOfEntry(metadata, changes)
	if err == nil && len(changes) > 0 {
		err = s.FileStore().Apply(index, changes, func(m *store.Record) {
			ids = appendMsgID(ids, m)
			s.scheduleIndex.add(m)
		})
	}
	for _, n := range metadata {
		if err == nil && n.Kind == metadataConfig {
			old := s.Config()
			err = s.configure(n.Config)
			s.openDuplicateWindow(old)
		}
	}
	if err == nil && needsSync(metadata) {
		err = s.saveMemoryMeta(index) // last, so that it reserves sequences beyond those of the entry
	}
	if err != nil {
		return nil, err
	}
	ids = append(ids, noInterestMsgIDs(metadata)...)
	if len(ids) > 0 {
		s.addLoggedMsgIDs(ids, s.clock.ReadStreamTime(), &s.leaderClock)
	}
	if hasErasures {
		s.recordErasure(index)
	}
	s.ensureScheduleIndex()
	s.maintainScheduleIndex(scheduleReadsPerEntry)
	if s.Memory != nil {
		s.reserveSeqs(index, s.Messages.State().LastSeq)
	}
	return metadata, nil
}

// appendMsgID appends the Nats-Msg-Id of message m to rows. If m has no id, it appends a row with an empty id, so that
// Nats-Expected-Last-Msg-Id is not compared with an older message's id. The next call drops that empty row.
func appendMsgID(rows []msgid.Record, m *store.Record) []msgid.Record {
	if n := len(rows); n > 0 && rows[n-1].ID == "" {
		rows = rows[:n-1]
	}
	r := msgid.Record{ID: string(protocol.HeaderValue(m.Header, "Nats-Msg-Id")), Seq: m.Seq, At: m.Time}
	if r.ID != "" {
		r.TraceID = headers.TraceID(m.Header)
	}
	return append(rows, r)
}
