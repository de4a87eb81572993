package stream

import (
	"errors"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// A purge, a rollup, a lowered limit or the deletion of a consumer may remove millions of messages. Such a long removal
// goes in steps, and the stream serves publishes and acknowledgements between them. It still takes effect as a whole:
//
//   - Its first step stores a description of the removal, and its last step deletes that. After a restart or a leader
//     change, the stream finds the description and finishes the work. The steps are ordinary removals to the followers,
//     except those of a rollup; see rollup.go.
//   - Until the last step, the stream holds back API requests, direct gets and expiry, and consumers deliver no message
//     that may be about to go. So num_pending is exact. [JC-58]
//   - A publish whose outcome depends on such messages waits until they are gone; see settleSubject and makeRoomFor.

// The size of one step, which takes up to about 10 ms of CPU time. Scattered messages may each need a read from the
// disk, so a step that removes those also ends after stepTime.
const (
	stepMessages = 4096
	stepBytes    = 8 << 20
	stepTime     = 10 * time.Millisecond
)

// removalKind says which messages a long removal removes. The values are stored.
type removalKind string

const (
	removePurged    removalKind = "purge"    // all that match the filter
	removeRolledUp  removalKind = "rollup"   // the same, for the rollup whose message is at endSeq
	removeOverLimit removalKind = "limits"   // those that the stream's limits do not allow
	removeUnneeded  removalKind = "unneeded" // see RemoveUnneededMessages
	removeConsumed  removalKind = "consumed" // see removeConsumedMessages
	removeSourced   removalKind = "sourced"  // see removeMsgsKeptForSourcing
	removeEnded     removalKind = "ended"    // schedules that a later message has ended; see scheduler.reconfigure
)

// longRemoval is a removal that may take several steps.
type longRemoval struct {
	kind   removalKind
	filter string // ">" for all subjects
	endSeq uint64 // messages from this sequence on are not affected, except by limits

	matcher       *store.Filter
	nextSeq       uint64 // where the next step begins
	skippedSome   bool   // a message could not be read
	trimsSubjects bool   // the per-subject limit has yet to be enforced, from nextSubject on
	nextSubject   uint32
	trimScan      *file.TrimScan // comes before that, unless it is nil
	scanLimit     uint64         // the limit for which a scan was considered; 0 before that
	isResumed     bool           // the removal was found in the store
	result        *PurgeResult   // nil unless a request waits for the purge

	requester *api.RemovalRequester // who has asked for the purge; nil if it is resumed
}

// cause returns the cause of the removals that the stream makes for r. Those for limits are made by the store.
func (r *longRemoval) cause() store.RemovalCause {
	switch r.kind {
	case removePurged:
		return store.CausePurge
	case removeRolledUp:
		return store.CauseRollup
	default:
		return store.CauseAck
	}
}

// stateName returns the name of the internal consumer whose state describes the removal. Its delivered consumer
// sequence is endSeq.
func (r *longRemoval) stateName() string {
	return store.RemovalStatePrefix + string(r.kind) + " " + r.filter
}

// hidesMessages reports whether consumers could want the messages that r removes.
func (r *longRemoval) hidesMessages() bool {
	return r.kind == removePurged || r.kind == removeRolledUp || r.kind == removeOverLimit
}

// fitsInOneStep reports whether one step can remove n messages of the stream's average size.
func fitsInOneStep(n uint64, st *store.State) bool { return n <= countMessagesPerStep(st) }

// countMessagesPerStep returns how many messages of the stream's average size one step removes.
func countMessagesPerStep(st *store.State) uint64 {
	return min(max(stepBytes/(st.Bytes/max(st.Messages, 1)+1), 1), stepMessages)
}

// startRemoval stores the description of a long removal, and queues it. If the description cannot be stored, because
// the filter is very long or the disk is full, it runs all steps at once.
func (rm *remover) startRemoval(r *longRemoval) {
	s := rm.stream
	// The new removal covers an unfinished one with the same description.
	rm.longRemovals = slices.DeleteFunc(rm.longRemovals, func(o *longRemoval) bool {
		if o.kind != r.kind || o.filter != r.filter || o.result != nil {
			return false
		}
		r.endSeq, r.isResumed = max(r.endSeq, o.endSeq), o.isResumed
		r.nextSeq = min(r.nextSeq, o.nextSeq)
		return true
	})
	state, err := s.storeForWrite().Consumer(r.stateName())
	if err == nil {
		s.Propose(state, consumer.StateChange{Kind: consumer.Reset, State: &store.ConsumerState{Delivered: store.SeqPair{Consumer: r.endSeq}}})
	}
	s.mustCommit = true
	rm.queueRemoval(r)
	if err != nil {
		s.FinishRemovals()
	}
}

func (rm *remover) queueRemoval(r *longRemoval) {
	if r.matcher == nil {
		r.matcher = store.NewFilter(r.filter)
	}
	rm.longRemovals = append(rm.longRemovals, r)
	rm.stream.isRemoving.Store(true)
}

// resumeRemovals queues the long removals that the store describes.
func (rm *remover) resumeRemovals() {
	for _, name := range rm.stream.Messages.Consumers() {
		rest, ok := strings.CutPrefix(name, store.RemovalStatePrefix)
		kind, filter, _ := strings.Cut(rest, " ")
		if !ok || !subject.Valid(filter) || slices.ContainsFunc(rm.longRemovals, func(r *longRemoval) bool { return r.stateName() == name }) {
			continue
		}
		if state, err := rm.stream.Messages.Consumer(name); err == nil {
			endSeq := state.State().Delivered.Consumer
			rm.queueRemoval(&longRemoval{kind: removalKind(kind), filter: filter, endSeq: endSeq, trimsSubjects: true, isResumed: true})
		}
	}
}

// hasRemoval reports whether a long removal of the given kind is unfinished.
func (rm *remover) hasRemoval(kind removalKind) bool {
	return slices.ContainsFunc(rm.longRemovals, func(r *longRemoval) bool { return r.kind == kind })
}

// IsRemoving reports whether a long removal is unfinished. The stream holds back further calls until it is.
func (s *Stream) IsRemoving() bool { return s.isRemoving.Load() }

// hasRemovalWork reports whether continueRemovals has anything to do.
func (s *Stream) hasRemovalWork() bool { return s.remover.isBusy() || len(s.heldCalls) > 0 }

// isBusy reports whether a long removal is unfinished, or the expirer is catching up.
func (rm *remover) isBusy() bool { return len(rm.longRemovals) > 0 || rm.stream.expirer.catchUpTo != 0 }

// runNextStep runs a step of whatever makes the remover busy. Unlike runRemovalStep, it may store delete markers, so it
// must not be called between the checks of a message and its append.
func (rm *remover) runNextStep() {
	if len(rm.longRemovals) > 0 {
		rm.runRemovalStep()
	} else {
		rm.stream.expirer.continueCatchUp()
	}
}

// continueRemovals runs the next step of a long removal. After the last step, it runs the calls that were held back.
func (s *Stream) continueRemovals() {
	if !s.hasRemovalWork() {
		return
	}
	s.publisher.EndBatch()
	runtime.Gosched() // on a single core, the connections run only if the stream yields
	if s.remover.isBusy() {
		s.remover.runNextStep()
	} else {
		s.runHeldCalls()
	}
	s.commitTurn()
}

// runOrHoldCall runs a function from the inbox, or holds it back until the long removals have finished.
func (s *Stream) runOrHoldCall(call func()) {
	if s.hasRemovalWork() {
		s.heldCalls = append(s.heldCalls, call)
	} else {
		call()
	}
}

// runHeldCalls runs the calls that were held back, until one of them starts another long removal.
func (s *Stream) runHeldCalls() {
	s.clock.UpdateTimelines()
	for len(s.heldCalls) > 0 && !s.remover.isBusy() {
		call := s.heldCalls[0]
		s.heldCalls = s.heldCalls[1:]
		if len(s.heldCalls) == 0 {
			s.heldCalls = nil
		}
		call()
		s.ingester.appendAccepted()
	}
}

// drainRemovals finishes the long removals and the calls that wait for them, for a stream that stops.
func (s *Stream) drainRemovals() {
	for s.FinishRemovals(); len(s.heldCalls) > 0; s.FinishRemovals() {
		for s.remover.isBusy() {
			s.remover.runNextStep()
		}
		s.runHeldCalls()
	}
}

// FinishRemovals runs all remaining steps of the long removals. A call that may have started one needs it before it
// reads the stream. Call it on the stream's goroutine.
func (s *Stream) FinishRemovals() {
	for len(s.remover.longRemovals) > 0 {
		if r := s.remover.longRemovals[0]; r.kind == removePurged {
			s.remover.purgeBefore(r, r.endSeq, r.filter) // this logs the filter instead of each message
			r.nextSeq = r.endSeq
		}
		s.remover.runRemovalStep()
	}
}

// runRemovalStep runs one step of the oldest long removal.
func (rm *remover) runRemovalStep() {
	s := rm.stream
	r := rm.longRemovals[0]
	var done bool
	switch {
	case r.kind == removeOverLimit:
		done = rm.lowerLimits(r)
	case r.kind == removeRolledUp:
		done = rm.continueRollup(r)
	case r.kind == removeEnded:
		done = s.scheduler.removeEnded(r)
	case r.kind == removePurged && r.filter == ">":
		done = rm.purgeOldest(r)
	default:
		done = rm.removeMatching(r)
	}
	s.AttributeRemovals(r.requester, rm.notifyRemoved)
	// Each step is an entry of its own, so that the followers work in steps too.
	s.mustCommit = s.mustCommit || done || (s.hasStagedChanges && s.isReplicated())
	if !done {
		return
	}
	if r.kind == removePurged {
		rm.finishPurge(r)
	}
	s.removeStoredState(r.stateName())
	rm.longRemovals = slices.Delete(rm.longRemovals, 0, 1)
	rm.endRemoval(r.hidesMessages())
}

// endRemoval lets those go on who have waited for a removal that has just ended.
func (rm *remover) endRemoval(hasHeldConsumers bool) {
	s := rm.stream
	s.isRemoving.Store(rm.isBusy() || len(rm.newRollups) > 0)
	if hasHeldConsumers {
		for _, c := range s.consumers {
			s.WakeConsumer(c)
		}
	}
}

// removeMatching runs a step that reads the messages that match r's filter in order, and removes those of r's kind. It
// reports whether that was the last step.
func (rm *remover) removeMatching(r *longRemoval) (done bool) {
	if r.kind != removePurged && !rm.mayRemoveUnneeded() {
		return true
	}
	// A consumer whose filters have changed may still wait for an unneeded message. As after a purge, it sends no
	// advisory.
	rm.list.SetPurging(true)
	defer rm.list.SetPurging(false)
	if f := rm.stream.FileStore(); f != nil && r.kind == removePurged {
		rm.storeForRemoval(r.cause())
		var err error
		limit := store.Totals{Messages: stepMessages, Bytes: stepBytes}
		r.nextSeq, err = f.RemoveMatching(r.matcher, r.nextSeq, r.endSeq, limit, time.Now().Add(stepTime))
		if err == nil {
			return r.nextSeq >= r.endSeq
		}
	}
	return rm.readNextStep(r, func(m *store.Record) {
		if r.kind == removePurged || rm.isUnneeded(r.kind, m.Seq, m.Subject) {
			rm.removeMessage(m.Seq, r.cause())
		}
	})
}

// readNextStep calls visit with the messages of r's next step, in order. It reports whether that was the last step.
func (rm *remover) readNextStep(r *longRemoval, visit func(m *store.Record)) (done bool) {
	m := &rm.stream.scratch
	deadline := time.Now().Add(stepTime)
	for n, size := 0, 0; n < stepMessages && size < stepBytes && !store.IsStepOverdue(n, deadline); n++ {
		seq, err := rm.stream.Messages.Next(r.matcher, r.nextSeq, m)
		r.skippedSome = r.skippedSome || (err != nil && !errors.Is(err, store.ErrNotFound))
		if seq == 0 || seq >= r.endSeq {
			return true
		}
		r.nextSeq = seq + 1
		if err != nil {
			continue
		}
		size += len(m.Header) + len(m.Payload)
		visit(m)
	}
	return false
}

// isWaitingForRemoval reports whether c must not deliver, because its next message may be about to be removed.
func (rm *remover) isWaitingForRemoval(c *consumer.Consumer) bool {
	hides := func(r *longRemoval) bool { return r.hidesMessages() && c.FiltersOverlap(r.filter) }
	return rm.stream.expirer.catchUpTo != 0 || slices.ContainsFunc(rm.longRemovals, hides)
}

// settleSubject removes the messages on subj that a long removal has yet to reach. Call it before a decision that
// depends on them. subj may contain wildcards.
func (rm *remover) settleSubject(subj string) {
	for _, r := range rm.longRemovals {
		switch {
		case r.kind == removeOverLimit || r.kind == removeEnded:
		case !subject.Valid(subj) || !subject.Overlaps(subj, r.filter):
		case (r.kind == removePurged || r.kind == removeRolledUp) && subject.IsSubset(subj, r.filter):
			rm.purgeBefore(r, r.endSeq, subj)
		default:
			rm.stream.FinishRemovals()
			return
		}
	}
}

// settleLastMessage is like settleSubject, for a decision that depends only on the last message on subj.
func (rm *remover) settleLastMessage(subj string) {
	if len(rm.longRemovals) == 0 || !subject.Valid(subj) {
		return
	}
	last := uint64(0)
	if !subject.HasWildcard(subj) {
		last = rm.stream.Messages.SubjectState(subj).Last
	}
	if slices.ContainsFunc(rm.longRemovals, func(r *longRemoval) bool { return last < r.endSeq && subject.Overlaps(subj, r.filter) }) {
		rm.settleSubject(subj)
	}
}

// makeRoomFor runs steps of the unfinished removals until msgs fit within the limits of the stream, the account and the
// server. Otherwise the messages that are about to be removed would cause the limits to remove others, or to refuse
// msgs.
func (rm *remover) makeRoomFor(msgs ...incomingMessage) {
	const maxGrowthBytes = 1024 // by a transform, a counter's value and the headers that the stream adds
	s := rm.stream
	need := store.Totals{Messages: uint64(len(msgs))}
	for i := range msgs {
		need.Bytes += store.FileMsgBytes(len(msgs[i].subject), len(msgs[i].header), len(msgs[i].payload)) + maxGrowthBytes
	}
	s.ingester.appendAccepted()
	for rm.isBusy() && rm.lacksRoomFor(need) {
		rm.runNextStep()
	}
}

// lacksRoomFor reports whether new messages must wait for another step.
func (rm *remover) lacksRoomFor(need store.Totals) bool {
	s := rm.stream
	c, st := s.Config(), s.Messages.State()
	s.updateUsage()
	if s.Env.Host.CheckStorageLimits(c, int64(need.Bytes)) != nil {
		return true
	}
	// A stream that discards old messages does so for new ones as it does for its limits and for max_age.
	removesOthers := func(r *longRemoval) bool { return r.kind != removeOverLimit }
	if c.Discard != api.DiscardNew && !slices.ContainsFunc(rm.longRemovals, removesOthers) {
		return false
	}
	limits := store.Limits{MaxMsgs: c.MaxMsgs, MaxBytes: c.MaxBytes}
	return limits.Exceeded(store.Totals{Messages: st.Messages + need.Messages, Bytes: st.Bytes + need.Bytes})
}

// abandonRemovals forgets the long removals after their latest steps were rolled back. Their descriptions stay in the
// store.
func (rm *remover) abandonRemovals(err error) {
	for _, r := range rm.longRemovals {
		if r.result != nil {
			r.result.done <- err
		}
	}
	rm.finishStoreRollups()
	rm.longRemovals, rm.newRollups = nil, nil
	rm.stream.expirer.catchUpTo = 0
	rm.stream.isRemoving.Store(false)
}

// removalRetryDelay is how long after a failed commit the stream finishes the long removals that the store describes.
const removalRetryDelay = time.Second

// retryRemovals finishes the long removals after a failed commit. It does so in one commit, which a full disk needs to
// get its space back.
func (rm *remover) retryRemovals() {
	s := rm.stream
	if s.readOnlyErr.Load() != nil {
		return
	}
	s.ingester.appendAccepted()
	rm.resumeRemovals()
	s.FinishRemovals()
	// A removal that has lost its description may have left the limits of one of its steps.
	s.logFailure(rm.setStoreLimits(layout.LimitsOf(s.Config())))
	rm.notifyRemoved()
	s.expirer.catchUp()
}
