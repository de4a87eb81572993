package stream

import (
	"math"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// updateLimits applies the limits of a new configuration, in steps if they remove many messages.
func (rm *remover) updateLimits(old *api.StreamConfig) error {
	s := rm.stream
	st, l := s.Messages.State(), layout.LimitsOf(s.Config())
	lowersPerSubject := l.MaxMsgsPerSubject > 0 && (old.MaxMsgsPerSubject <= 0 || l.MaxMsgsPerSubject < old.MaxMsgsPerSubject)
	trims := lowersPerSubject && !fitsInOneStep(st.Messages-min(st.Messages, uint64(st.Subjects)), &st)
	if !trims && limitsOfNextStep(l, &st) == l {
		defer rm.notifyRemoved()
		return s.storeForWrite().SetLimits(l)
	}
	rm.startRemoval(&longRemoval{kind: removeOverLimit, filter: ">", trimsSubjects: trims})
	if len(rm.longRemovals) > 0 {
		rm.runRemovalStep() // so that no publish meets the old limits
	}
	return nil
}

// lowerLimits runs a step towards the limits of the configuration, and reports whether that was the last step. Like the
// store, it enforces the per-subject limit first. It ignores disk errors, because the next commit reports them.
func (rm *remover) lowerLimits(r *longRemoval) (done bool) {
	s := rm.stream
	l := layout.LimitsOf(s.Config())
	if r.trimsSubjects && l.MaxMsgsPerSubject > 0 {
		meanwhile := l
		if l.DiscardNewPerSubject {
			meanwhile.DeferSubjectTrim = true // the store needs the limit at once to refuse publishes
		} else {
			meanwhile.MaxMsgsPerSubject = 0
		}
		if !l.DiscardNew {
			meanwhile.MaxMsgs, meanwhile.MaxBytes = 0, 0
		}
		_ = s.storeForWrite().SetLimits(meanwhile)
		rm.trimNextSubjects(r, uint64(l.MaxMsgsPerSubject))
		if !r.trimsSubjects {
			// Enforce the limit on the messages that were published meanwhile.
			meanwhile.MaxMsgsPerSubject, meanwhile.DeferSubjectTrim = l.MaxMsgsPerSubject, false
			_ = s.Messages.SetLimits(meanwhile)
		}
		return false
	}
	if f := s.FileStore(); f != nil {
		s.storeForWrite()
		f.DropSegmentOverLimits(l, rm.findFirstUnhandledSeq())
	}
	st := s.Messages.State()
	next := limitsOfNextStep(l, &st)
	return s.storeForWrite().SetLimits(next) != nil || next == l
}

// trimNextSubjects runs a step that enforces a per-subject limit.
func (rm *remover) trimNextSubjects(r *longRemoval, maxMsgs uint64) {
	const msgsPerCall = 32
	st := rm.stream.Messages.State()
	deadline := time.Now().Add(stepTime)
	disk := rm.stream.FileStore()
	if disk != nil && r.scanLimit != maxMsgs {
		r.trimScan, r.scanLimit = disk.PlanTrimScan(maxMsgs), maxMsgs
	}
	if r.trimScan != nil {
		if disk.ContinueTrimScan(r.trimScan, countMessagesPerStep(&st), deadline) {
			r.trimScan = nil
		}
		return
	}
	budget := max(int(countMessagesPerStep(&st))/2, 1) // the messages are not read in order
	for n := 0; n < budget && r.trimsSubjects && !store.IsStepOverdue(n, deadline); n += msgsPerCall {
		r.nextSubject, r.trimsSubjects = rm.stream.Messages.TrimSubjects(maxMsgs, r.nextSubject, min(msgsPerCall, budget-n))
	}
}

// findFirstUnhandledSeq returns a sequence before which the consumers have handled all remaining messages. Later
// messages must be read when they are removed, so that their loss can be reported.
func (rm *remover) findFirstUnhandledSeq() uint64 {
	first, oldest := uint64(math.MaxUint64), rm.stream.Messages.State().FirstSeq
	for _, c := range rm.stream.consumers {
		if first <= oldest { // there may be thousands of consumers
			break
		}
		if seq, state := c.FirstWaitingSeq(); state != "" {
			first = min(first, seq)
		}
		st := c.State()
		if st.NumPending() > 0 {
			first = min(first, st.AckFloor.Stream+1)
		}
		for seq := range st.Redelivered {
			first = min(first, seq)
		}
	}
	return first
}

// limitsOfNextStep returns l, with MaxMsgs and MaxBytes raised so far that the store can enforce them in one step.
func limitsOfNextStep(l store.Limits, st *store.State) store.Limits {
	n := countMessagesPerStep(st)
	if l.DiscardNew || st.Messages <= n {
		return l
	}
	if l.MaxMsgs > 0 {
		l.MaxMsgs = max(l.MaxMsgs, int64(st.Messages-n))
	}
	if l.MaxBytes > 0 {
		l.MaxBytes = max(l.MaxBytes, int64(st.Bytes-n*(st.Bytes/st.Messages)))
	}
	return l
}

// setStoreLimits gives the store its limits at once, unless a long removal is lowering them. If that removes messages,
// the next commit includes the removals.
func (rm *remover) setStoreLimits(l store.Limits) error {
	s := rm.stream
	if slices.Contains(s.Messages.Consumers(), store.LimitsRemovalState) {
		return nil
	}
	before := s.Messages.State().Messages
	err := s.Messages.SetLimits(l)
	if s.Messages.State().Messages != before {
		s.storeForWrite()
	}
	return err
}
