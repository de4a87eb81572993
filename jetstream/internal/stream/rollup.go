package stream

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// This file is on the hot path of message handling.

var (
	rollupSub             = []byte("sub")
	rollupAll             = []byte("all")
	errRollupNotPermitted = errors.New("rollup not permitted")
)

// checkRollup validates the rollup header and sets p.rollup. [J-28]
func checkRollup(p *incomingMessage, c *api.StreamConfig) *publishRefusal {
	v := p.headers.Rollup
	switch {
	case !c.AllowRollup || c.DenyPurge:
		return &publishRefusal{err: api.ErrStreamRollupFailed.With(errRollupNotPermitted), traceText: errRollupNotPermitted.Error()}
	case bytes.EqualFold(v, rollupSub):
		p.rollup = store.RollupSubject
		// A marker for an expired message is about that message's subject alone, also in a mirror.
		if subject.HasWildcard(p.subject) && subject.Valid(p.subject) && !headers.IsServerMarker(p.header) {
			p.rollup = store.RollupMatching
		}
	case bytes.EqualFold(v, rollupAll):
		p.rollup = store.RollupAll
	default:
		err := fmt.Errorf("rollup value invalid: %q", v)
		return &publishRefusal{err: api.ErrStreamRollupFailed.With(err), traceText: err.Error()}
	}
	return nil
}

// checkRollup refuses a message of an atomic batch that would roll up an earlier message of the same batch. No reader
// could ever see that message. [J-101]
func (b *batchStaging) checkRollup(p *incomingMessage) *publishRefusal {
	kind, overlaps := rollupSub, false
	switch p.rollup {
	case store.RollupAll:
		kind, overlaps = rollupAll, b.numMessages > 0
	case store.RollupSubject:
		overlaps = b.subjects[string(p.subject)]
	case store.RollupMatching:
		for earlier := range b.subjects {
			overlaps = overlaps || subject.Matches(earlier, p.subject)
		}
	}
	if !overlaps {
		return nil
	}
	return &publishRefusal{err: api.ErrStreamRollupFailed.With(fmt.Errorf("batch rollup %s invalid", kind))}
}

// A large subject rollup in a file store is a long removal with a difference: the store logs all of it together with
// its message, and only the leader's memory catches up in steps. So the followers and a restarted server have nothing
// left to remove. They use the stored description only to bring the consumers up to date.

// enableRollupSteps makes a file store leave large rollups unfinished.
func (rm *remover) enableRollupSteps() {
	f := rm.stream.FileStore()
	if f == nil {
		return
	}
	f.SetRollupSteps(file.RollupSteps{Messages: stepMessages, Bytes: stepBytes, Time: stepTime, OnUnfinished: func(filter string, seq uint64) {
		rm.stream.isRemoving.Store(true)
		rm.newRollups = append(rm.newRollups, &longRemoval{kind: removeRolledUp, filter: filter, endSeq: seq})
	}})
}

// startNewRollups starts a long removal for each rollup that the last append has left unfinished.
func (rm *remover) startNewRollups() {
	for len(rm.newRollups) > 0 {
		r := rm.newRollups[0]
		rm.newRollups = rm.newRollups[1:]
		rm.startRemoval(r)
	}
}

// isRollingUp reports whether a rollup is among the long removals.
func (rm *remover) isRollingUp() bool { return rm.hasRemoval(removeRolledUp) }

// continueRollup runs a step of a rollup, and reports whether that was the last step.
func (rm *remover) continueRollup(r *longRemoval) (done bool) {
	if f := rm.stream.FileStore(); f != nil && !f.ContinueRollup(r.filter) {
		return false
	}
	if r.isResumed {
		rm.list.SetPurging(true)
		rm.list.AddUnlisted(r.endSeq - 1)
		rm.list.SetPurging(false)
	}
	rm.notifyPurged(r.filter)
	return true
}

// finishStoreRollups makes the store's memory agree with its log.
func (rm *remover) finishStoreRollups() {
	if f := rm.stream.FileStore(); f != nil {
		f.FinishRollups()
	}
}

// claimStorageAfterRollups is like claimStorage, but refuses only when no unfinished rollup has space left to free.
func (in *ingester) claimStorageAfterRollups(size int64) *api.Error {
	s := in.stream
	why := s.claimStorage(size, 0)
	for why != nil && s.remover.isRollingUp() {
		s.remover.runRemovalStep()
		// updateUsage counts the freed space, but also releases all claims. The earlier messages of an atomic batch are
		// not stored yet and still need their space, so it is claimed again together with this message's.
		earlierClaims := s.uncountedBytes.Load()
		s.updateUsage()
		size += earlierClaims
		why = s.claimStorage(size, 0)
	}
	return why
}
