package stream

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/queue"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/msgid"
	"github.com/midge-nats/midge/jetstream/internal/proxy"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/trace"
)

// Stream is one JetStream stream. It works in turns: each turn takes the items from its inbox, applies them, commits
// and replies. Turns normally run on the stream's own goroutine (see loop). A short turn may run on a client's
// goroutine instead (see Stream.Work).
type Stream struct {
	// Immutable after construction.
	Env        *Env
	Name       string
	quotedName []byte // Name as a JSON string
	Dir        string // the stream's directory, or "" for a memory stream
	Created    time.Time
	ID         string // distinguishes the stream from others of the same name; see layout.StreamID
	Replicated bool   // the stream is replicated, or about to be
	// StoreIdentity is the id that a newly created store is given. It is the same on all replicas. If it is 0, the
	// store generates an id.
	StoreIdentity uint64
	Memory        *Memory   // nil unless this is a memory stream with a directory
	constructedAt time.Time // has a monotonic clock reading, unlike Created
	inbox         *inbox
	entrance      *entrance         // immutable once the store is open, as is suspension
	suspension    *Suspension       // of the stream that this one succeeds, or nil
	quit          chan struct{}     // closed to stop the stream's goroutine
	done          chan struct{}     // closed when the stream's goroutine has exited
	Messages      store.TimedStream // the store, which holds the messages and the consumers' states
	log           entryLog          // commits changes, locally or through Raft; immutable once the store is open
	// groupEvents queues callbacks from the stream's Raft group. It is nil if the stream has no group. The field is
	// immutable once the stream's goroutine runs.
	groupEvents *queue.Queue[func()]
	stepDown    func(error) // gives up the Raft leadership after an error

	config              atomic.Pointer[api.StreamConfig] // replaced on update, never modified in place
	readOnlyErr         atomic.Pointer[error]            // the error that made the stream read only, or nil
	usedBytes           atomic.Int64                     // stored bytes counted in the account's usage
	uncountedBytes      atomic.Int64                     // accepted bytes not yet in usedBytes; see claimStorage
	numVisibleConsumers atomic.Int64                     // number of consumers that are visible to users
	committedIndex      atomic.Uint64                    // last committed log index, for readers on other goroutines
	completeIndex       atomic.Uint64                    // below this index, the last snapshot may have left out messages
	offlineNames        atomic.Pointer[[]string]         // file names of offline consumers, for health checks; may be nil
	positionKey         atomic.Uint64                    // cached core.StreamKey of this stream; 0 until first use
	snapshotInstalls    atomic.Uint32                    // number of snapshots that this replica has begun to install
	stopping            atomic.Bool                      // set by StopServing, or after a panic
	isRemoving          atomic.Bool                      // a long removal is unfinished; see removal_steps.go
	sourceCount         atomic.Int64                     // number of running sources; a mirror counts as one
	savedIDsSeq         atomic.Uint64                    // last sequence covered by the message ids saved on disk
	savingIDs           sync.Mutex                       // held while another goroutine saves the message ids
	inlineReadsResumeAt atomic.Int64                     // nanoseconds since constructedAt until which TryServeLast declines
	idFiles             *msgid.Files                     // the saved message ids; immutable
	shortLived          layout.ShortLivedFiles           // the metadata files of short-lived consumers
	pause               pause                            // stops the leader until all its changes are committed
	isRelocated         atomic.Bool                      // the stream continues in another Stream or on other servers, and this one is about to be closed
	maintenance         maintenanceState
	outcomes            keptOutcomes

	busy sync.Mutex // held while the stream processes input; guards the fields below

	// Group is the name of the stream's Raft group, as saved on disk with the configuration. It is "" until a group
	// has been saved. It may be set before the stream's goroutine starts.
	Group string

	consumerFiles      consumerFiles
	loggedAtSpaceCheck int64 // see isSpaceCheckDue

	publisher     *core.Publisher
	sharedBatch   *core.Publisher // see SharedBatch
	isTurnInline  bool            // the turn runs in Stream.Work
	clock         clock.Clock
	input         turnInput    // the inbox items that are being processed
	timer         *time.Timer  // wakes the stream's goroutine at the clock's next deadline
	timerDeadline int64        // when timer fires, on the timeline Real; 0 if it is not set
	scratch       store.Record // reusable buffer for loading a message
	heldCalls     []func()     // calls from the inbox that wait for a long removal
	ackBuf        []byte       // reusable buffer for publish acknowledgements

	hasStagedChanges bool           // the store has staged changes that are not in the log yet
	numStateChanges  int            // how many of those are changes to consumers' states
	index            uint64         // log index of the latest changes
	committed        uint64         // log index of the latest committed changes
	dedupe           msgid.Set      // message ids in the duplicate window, including those of removed messages
	spareIDs         []msgid.Record // empty; reusable memory for the argument of addLoggedMsgIDs
	leaderClock      leaderClock    // dates the message ids that a follower applies
	scheduleIndex    *scheduleIndex // nil unless the stream is replicated and allows schedules; see ensureScheduleIndex
	requests         proxy.Sessions // the committed records of API requests

	committedFastBatches map[string]*fastBatchProgress // the open fast batches as of the last committed entry, by id
	changedFastBatches   []*fastBatch                  // on the leader, those that the next entry must describe

	broken  error       // set when this replica fails to apply or commit an entry; see runUnlessFailed
	haltErr error       // set after a panic in the stream; see halt.go
	divert  Interceptor // intercepts messages during a leader change; otherwise nil
	// holdsDeliveries is set while the consumers must not deliver, because they are being handed over.
	holdsDeliveries bool

	subsMu    sync.Mutex           // guards subs if the stream is replicated
	subs      []*core.Subscription // subscriptions to the stream's subjects and direct gets
	transform *subject.Transform   // applied to incoming subjects; nil if not configured
	republish *republishRule       // nil if republishing is not configured
	// committedConfig is the last committed configuration, which all replicas have or will have. Config may return a
	// newer one on the leader.
	committedConfig *api.StreamConfig
	lostSeq         uint64            // see NoteMessagesMayBeLost
	meter           *core.SharedMeter // see ensureMeter
	// lostMemoryConsumers is set if in-memory consumers were lost in a restart. An interest stream may still have
	// messages that only those consumers needed.
	lostMemoryConsumers bool
	deleting            bool         // the stream is being deleted
	consumerEnv         consumer.Env // shared by all consumers; the stream changes only NumConsumers once the store is open
	ends                unsavedEnds
	records             memlimit.Records // the memory of what the stream and its consumers remember of messages
	sourceEnv           source.Env       // shared by the mirror or sources; immutable once the store is open

	leaderState
}

// Config returns the stream's current configuration.
func (s *Stream) Config() *api.StreamConfig { return s.config.Load() }

// loop is the body of the stream's goroutine. It processes input until quit is closed or the processing panics.
func (s *Stream) loop() {
	defer close(s.done)
	defer s.timer.Stop()
	defer s.AbandonSuspension()
	// The directory of a stopped stream may be removed.
	defer s.shortLived.DiscardDeferred()
	defer s.awaitSavedMsgIDs()
	s.busy.Lock()
	if !s.runWithPanicRecovery(s.runTurns) || s.haltErr != nil {
		s.haltAfterPanic()
	}
}

// runTurns processes the inbox in batches (turns) until the stream is told to stop. The mutex s.busy is held when it is
// called and when it returns.
func (s *Stream) runTurns() {
	if s.haltErr != nil {
		return
	}
	s.endTurn()
	for s.awaitWork() && s.haltErr == nil {
		s.runRaftEvents()
		isPaused := s.commitBeforeTurn()
		if s.mustDelayTurn(isPaused) || !s.reclaimSpaceIfLow() {
			s.yieldToRaftEvents()
			continue
		}
		s.input = s.inbox.take(s.reusableTurnInput(), s.turnByteLimit())
		s.runTurn()
		s.runConsumerDeliveries(deliveryBudget)
		s.commitDeliveries()
		s.continueRemovals()
		s.endTurn()
	}
	if s.haltErr != nil {
		return
	}
	// Process the items that were queued before the inbox was closed.
	s.input = s.inbox.takeAll(s.reusableTurnInput())
	s.runTurn()
	s.drainRemovals()
	if s.commit() {
		s.finishPostCommitEffects()
	}
	s.followed.endAll(trace.FollowStopped)
	s.publisher.EndBatch()
	if !s.deleting {
		s.saveMsgIDsAtStop()
		s.saveOutcomes()
		s.logFailure(s.shortLived.Flush())
	}
	s.batcher.closeAll()
	s.records.Set(0)
}

// awaitWork waits until the inbox has items or the timer fires, and then locks s.busy. It returns false if the stream
// must stop; s.busy is then locked and never unlocked again.
func (s *Stream) awaitWork() bool {
	select {
	case <-s.inbox.ready:
		s.busy.Lock()
	case <-s.timer.C:
		s.busy.Lock()
		s.timerDeadline = 0
	case <-s.quit:
		s.busy.Lock()
		return false
	}
	return true
}

// reusableTurnInput returns the buffers of the previous batch of input for reuse. It leaves out any buffer that an
// unsent response still points to.
func (s *Stream) reusableTurnInput() turnInput {
	if len(s.effects) > 0 && s.isReplicated() {
		return turnInput{}
	}
	// The previous batch still needs its inbox memory, because it is waiting for its commit. Attach the chunks to it,
	// so that they are recycled after the commit.
	if n := len(s.waitingTurns); n > 0 {
		s.waitingTurns[n-1].chunks = append(s.waitingTurns[n-1].chunks, s.input.chunks...)
		return turnInput{items: s.input.items}
	}
	return s.input
}

// endTurn finishes one round of processing: it flushes outgoing messages, schedules the next wake-up and unlocks
// s.busy.
func (s *Stream) endTurn() {
	s.maintenance.pace.markActive()
	s.compactIfOutgrown()
	s.followed.endFinished()
	s.chargeRecords()
	// Streams that have shared a sync respond at the same time, often to the same connections.
	if f := s.FileStore(); f != nil && f.IsSharingSyncs() {
		s.publisher.YieldBeforeFlush()
	}
	s.publisher.EndBatch()
	if len(s.runnable) > 0 || s.hasRemovalWork() {
		s.inbox.signal()
	}
	if at := s.clock.NextWakeUp(); at != 0 && (s.timerDeadline == 0 || at < s.timerDeadline) {
		s.timerDeadline = at
		s.timer.Reset(time.Duration(at - s.clock.ReadRealTime()))
	}
	s.unlockTurn()
}

// unlockTurn unlocks s.busy at the end of a turn.
func (s *Stream) unlockTurn() {
	s.sharedBatch, s.isTurnInline = nil, false
	s.publisher.DelegateFlush(nil)
	s.busy.Unlock()
}

// SharedBatch returns the publisher that was passed to the running call of Stream.Work, if that publisher has more
// deferred work, such as other streams to run. The streams can then batch their output. Otherwise it returns nil. Call
// it on the stream's goroutine.
func (s *Stream) SharedBatch() *core.Publisher { return s.sharedBatch }

// Work implements core.DeferredWorker. After a client has published a few messages to an idle stream, Work processes
// them on that client's goroutine. This is faster than waking the stream's goroutine. If the client would have to wait
// for the disk or for other tasks, Work leaves the messages to the stream's goroutine.
func (s *Stream) Work(p *core.Publisher) {
	if !s.busy.TryLock() {
		s.inbox.signal()
		return
	}
	s.isTurnInline = true
	if p.HasMoreWork() {
		s.sharedBatch = p
		s.publisher.DelegateFlush(p)
	}
	if s.haltErr != nil || !s.runWithPanicRecovery(s.runInlineTurn) {
		s.unlockTurn()
		// The processing has panicked. Wake the stream's goroutine so that it halts the stream.
		s.inbox.signal()
	}
}

// runInlineTurn implements Stream.Work: it processes the inbox on a client's goroutine. It is called with s.busy held,
// and unlocks it.
func (s *Stream) runInlineTurn() {
	if !s.Messages.Quick() || s.isSpaceCheckDue() || !s.runRaftEventsInline() {
		s.unlockTurn()
		s.inbox.signal()
		return
	}
	ok := !s.mayAwaitAllowance() && !s.batcher.mayExceedEntry()
	if ok {
		s.input, ok = s.inbox.takeAllUnlessStreamWoken(s.reusableTurnInput())
	}
	if !ok {
		s.endTurn()
		s.inbox.signal()
		return
	}
	s.runTurn()
	if len(s.runnable) <= maxInlineConsumers {
		s.runConsumerDeliveries(maxInlineDeliveries)
		s.commitDeliveries()
	}
	s.endTurn()
}

// runRaftEvents runs the callbacks that the stream's Raft group has queued. They take precedence over the items in the
// inbox.
func (s *Stream) runRaftEvents() {
	if s.groupEvents == nil {
		return
	}
	for _, do := range s.groupEvents.PopAll(nil) {
		do()
	}
}

// runRaftEventsInline runs the Raft group's queued callbacks on a client's goroutine. It skips them if the stream's
// goroutine has already been woken to run them. It reports whether the caller may go on to process the inbox.
func (s *Stream) runRaftEventsInline() bool {
	if s.groupEvents == nil {
		return true
	}
	events, ok := s.groupEvents.PopUnlessSignalled(nil)
	for _, do := range events {
		do()
	}
	// Stream.Work may proceed only if no commit is due and the leader is not paused for a snapshot or for maintenance.
	// The stream's goroutine handles the other cases.
	return ok && !s.mustCommit && !s.pause.isActive()
}

// commitBeforeTurn commits the changes that a replicated stream must not carry into its next turn. If the stream is
// paused and everything is committed, it tells those who wait for that. It reports whether the stream is paused.
func (s *Stream) commitBeforeTurn() (isPaused bool) {
	if s.groupEvents == nil {
		return false
	}
	isPaused = s.pause.isActive()
	s.mustCommit = s.mustCommit || (isPaused && s.hasStagedChanges) // without waiting for lazyCommitDelay
	if s.mustCommit || isPaused {
		s.commitTurn()
	}
	if isPaused && !s.hasUncommittedChanges() {
		s.pause.signalCommitted()
	}
	return isPaused
}

// mustDelayTurn reports whether a replicated stream must wait before it processes more input. It must if its last
// changes could not be proposed yet. It must also wait while one of these needs all changes to be committed: a snapshot
// for a follower, the store's maintenance, or the start of a new segment.
//
// While the stream waits, the inbox is not read, so it fills up and publishes are refused.
func (s *Stream) mustDelayTurn(isPaused bool) bool {
	if s.groupEvents == nil {
		return false
	}
	return s.mustCommit || isPaused || (s.committed < s.index && s.FileStore().IsSegmentFull())
}

// yieldToRaftEvents is called instead of processing input when a replicated stream has to wait for its Raft group. It
// does not block: it unlocks s.busy, and the next event from the group wakes the stream. Until then the stream's timers
// and consumers do not run.
func (s *Stream) yieldToRaftEvents() {
	s.publisher.EndBatch()
	s.timerDeadline = 0
	s.timer.Reset(lazyCommitDelay)
	s.busy.Unlock()
}

// turnByteLimit returns the maximum number of bytes to take from the inbox at once. A single larger item is taken
// anyway.
func (s *Stream) turnByteLimit() int {
	if s.groupEvents == nil {
		return math.MaxInt
	}
	if s.batcher.mayExceedEntry() {
		return s.inbox.countBytesThrough(endsAtomicBatch, maxTurnBytes)
	}
	return maxTurnBytes
}

// Limits on the messages that Stream.Work delivers to consumers while it runs on a client's goroutine.
const (
	maxInlineConsumers  = 4
	maxInlineDeliveries = 16
)

// runTurn handles the items taken from the inbox, commits the result and sends the replies.
func (s *Stream) runTurn() {
	s.clock.UpdateTimelines()
	size := 0
	for i := range s.input.items {
		it := &s.input.items[i]
		size += len(it.header) + len(it.payload)
		if size > maxCommitBytes {
			s.commitTurn()
			s.publisher.EndBatch()
			s.reclaimSpaceIfLow() // a replicated stream, which might have to wait, has no turn of this size
			size = 0
		}
		s.handleInboxItem(it)
		if len(s.ingester.recs)-s.ingester.numAppended >= maxAppendedAtOnce && s.remover.list.Enabled {
			s.ingester.appendAccepted()
		}
	}
	s.fireDueTimers()
	s.storeQueuedSourceMessages()
	s.commitTurn()
}

// maxAppendedAtOnce keeps the messages that a full stream removes for one append within the store.RemovalList, so that
// their subjects are known.
const maxAppendedAtOnce = store.MaxListedRemovals / 2

// maxCommitBytes is the approximate maximum size of one commit. The limit saves memory: a commit copies its messages,
// and the inbox can grow very large if the disk is slow.
const maxCommitBytes = 8 << 20

// commitTurn commits the pending changes, and sends the responses that were waiting for the commit.
func (s *Stream) commitTurn() {
	s.ingester.appendAccepted()
	if s.uncountedBytes.Load() > 0 {
		s.updateUsage() // before the wait for the disk, because the claims may overstate what was stored
	}
	if s.mustCommit && !s.commit() {
		return
	}
	s.finishPostCommitEffects()
	s.ingester.forgetAccepted()
}

// handleInboxItem dispatches one item by its kind.
func (s *Stream) handleInboxItem(it *inboxItem) {
	switch it.kind {
	case itemPublish:
		if it.traced != nil {
			s.startPublishTrace(it.traced)
		}
		switch {
		case s.divert != nil && s.intercept(it):
			// The leader is changing. The publish is stored later, but its trace ends here.
			o := trace.Outcome{Deferred: true}
			if it.asksForTrace() {
				o.Error = ErrNotLeader.Error()
			}
			s.queueTraceOutcome(&incomingMessage{item: it}, o)
		case !s.IsLeader():
			s.dropForLackOfLeader(it)
			if it.isUntracked {
				s.reportLostPublish(it.reply)
			}
		default:
			s.ingester.processPublish(it)
		}
		return
	case itemSource:
		it.source.Handle(&source.Message{
			Attempt: it.attempt, IsResponse: it.isResponse, Subject: it.subject, Reply: it.reply, Header: it.header, Payload: it.payload,
		})
		return
	}
	// Append the accepted publishes first, so that this item sees them in the store.
	s.ingester.appendAccepted()
	switch it.kind {
	case itemConsumer:
		s.handleConsumerMessage(it)
	case itemCall:
		s.runOrHoldCall(it.call)
	}
}

// runConsumerDeliveries lets each runnable consumer deliver at most the given number of messages.
func (s *Stream) runConsumerDeliveries(budget int) {
	s.sendTime = 0
	list := s.runnable
	s.runnable = s.spareRunnable[:0]
	for i, c := range list {
		if !s.HasRoomForChanges() { // the others go first after the commit
			s.runnable = slices.Insert(s.runnable, 0, list[i:]...)
			break
		}
		c.InRunQueue = false
		if !s.holdsDeliveries && !s.remover.isWaitingForRemoval(c) && c.Deliver(budget) {
			s.WakeConsumer(c)
		}
	}
	clear(list)
	s.spareRunnable = list
}

// commitDeliveries commits once more if consumers have queued deliveries since the last commit. A replicated stream
// sends queued deliveries only after a commit.
func (s *Stream) commitDeliveries() {
	if len(s.effects) > 0 && s.isReplicated() {
		s.mustCommit = true
		s.commitTurn()
	}
}

// deliveryBudget is the maximum number of messages that one consumer delivers before the stream serves the other
// consumers and the inbox.
const deliveryBudget = 256

// WakeConsumer implements consumer.Stream: it schedules a consumer to deliver as soon as the current input has been
// processed.
func (s *Stream) WakeConsumer(c *consumer.Consumer) {
	if !c.InRunQueue && !c.Closed() {
		c.InRunQueue = true
		s.runnable = append(s.runnable, c)
	}
}

// releaseIdleMemory frees the memory left over from a period of heavy traffic.
func (s *Stream) releaseIdleMemory() {
	if !s.busy.TryLock() {
		return
	}
	defer s.busy.Unlock()
	if s.haltErr != nil {
		return
	}
	var quiet bool
	s.input, quiet = s.inbox.shrink(s.reusableTurnInput())
	if quiet && len(s.effects) == 0 {
		s.ingester.recs, s.ingester.pendingAcks = nil, nil
		s.effects, s.spareBuffers = nil, nil
		s.scratch = store.Record{}
		s.remover.list.FreeMemory()
		s.remover.filterGroups, s.remover.bulk = nil, nil
		s.publisher.EndBatchAndFreeBuffers()
	}
}

// updateUsage reports the change in stored bytes to the account.
func (s *Stream) updateUsage() {
	n := int64(s.Messages.State().Bytes)
	if by := n - s.usedBytes.Swap(n); by != 0 {
		s.addUsage(by)
	}
	s.unusedClaimBytes = 0
	s.releaseStorageClaims() // last, so that other streams never find the bytes in neither count
}

// Now returns the time at which the stream began to process its current input, in Unix nanoseconds.
func (s *Stream) Now() int64 { return s.clock.Now() }

// Stopping returns a channel that is closed when the stream is told to stop.
func (s *Stream) Stopping() <-chan struct{} { return s.quit }

// ReleaseStorageUsage subtracts the stream's bytes from the account's usage.
func (s *Stream) ReleaseStorageUsage() {
	s.addUsage(-s.usedBytes.Swap(0))
	s.releaseStorageClaims()
}

// FileStore returns Messages as a file store, or nil if the stream is in memory.
func (s *Stream) FileStore() *file.Store {
	f, _ := s.Messages.(*file.Store)
	return f
}
