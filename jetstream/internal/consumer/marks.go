package consumer

// This file marks the messages that the consumer leaves behind without an acknowledgement; see store.Marks. [J-183]

import (
	"math"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// storeMarksDelay is the time between two attempts to put the marks into the stored state.
const storeMarksDelay = time.Second

// Marks returns the consumer's marks, which the caller must not change. It is on the hot path of acknowledgements.
func (c *Consumer) Marks() *store.Marks {
	if m := c.state.State().Marks; m != nil {
		return m
	}
	if c.unstoredMarks == nil { // a rollback has taken back the consumer's creation
		c.unstoredMarks = &store.Marks{ForgottenUpTo: c.stream.LastSeq()}
	}
	return c.unstoredMarks
}

// HasStoredMarks reports whether the marks outlast the leader. They do unless a server of the cluster cannot read them.
func (c *Consumer) HasStoredMarks() bool { return c.state.State().Marks != nil }

func (c *Consumer) mayStoreMarks() bool {
	return c.IsVolatile() || c.HasStoredMarks() || c.env.MayStoreMarks()
}

// storeMarks puts the marks into the stored state as soon as that is possible.
func (c *Consumer) storeMarks() {
	if !c.HasStoredMarks() && c.mayStoreMarks() && c.stream.HasRoomForChanges() {
		c.propose(StateChange{Kind: ChangeMarks, Marks: &store.MarkChange{Kind: store.ReplaceMarks, Marks: c.Marks()}})
	}
	if !c.HasStoredMarks() {
		c.env.Clock.Real.SetTimer(&c.storeMarksTimer, store.Later(c.env.Clock.Real.Now(), storeMarksDelay))
	}
}

func (c *Consumer) changeMarks(ch store.MarkChange) {
	c.markChange = ch // so that it is not allocated
	if c.HasStoredMarks() {
		c.propose(StateChange{Kind: ChangeMarks, Marks: &c.markChange})
	} else {
		c.Marks().Apply(&c.markChange, c.state.State())
	}
}

// newMarks returns the marks of a consumer that has left nothing behind.
func (c *Consumer) newMarks() *store.Marks {
	cfg, msgs := c.stream.Config(), c.env.Messages.State()
	m := &store.Marks{IsBrief: !c.ExpectsAcks() || !c.isInFlows() || cfg.MaxMsgsPerSubject > 0 || cfg.AllowRollup}
	if msgs.Deleted > 0 || c.lastPerSubjectEnd > 0 {
		m.HolesUpTo = msgs.LastSeq
	}
	return m
}

// fillMarks gives those sequences from first to last the outcome that have none.
func (c *Consumer) fillMarks(first, last uint64, o store.Outcome) {
	if first <= last {
		c.changeMarks(store.MarkChange{Kind: store.FillMark, Mark: store.Mark{First: first, Last: last, Outcome: o}})
	}
}

func (c *Consumer) setMark(x store.Mark) {
	c.changeMarks(store.MarkChange{Kind: store.SetMark, Mark: x})
}

// markFailed is called before the state drops a message that has failed after so many deliveries.
func (c *Consumer) markFailed(seq, deliveries uint64, o store.Outcome) {
	c.noteEndOfRetry(seq)
	if o == store.OutcomeGivenUp && c.Marks().Count(o) == 0 {
		c.changeMarks(store.MarkChange{Kind: store.SetGivenUpSince, Value: uint64(c.env.Clock.Now())})
	}
	c.setMark(store.Mark{First: seq, Last: seq, Deliveries: uint32(min(deliveries, math.MaxUint32)), Outcome: o})
}

// unmark is called before the state has the acknowledgement of a message. It is on the hot path.
func (c *Consumer) unmark(seq uint64) {
	if c.Marks().Find(seq).Outcome != 0 {
		c.noteEndOfRetry(seq)
		c.setMark(store.Mark{First: seq, Last: seq})
	}
}

// unmarkLate is unmark for a message that is not pending, and the given delivery of it.
func (c *Consumer) unmarkLate(seq, delivery uint64) {
	x := c.Marks().Find(seq)
	isTakenBack := x.Outcome == store.OutcomeTerminated && delivery == uint64(x.Deliveries) // a library may answer after the handler
	if delivery > 0 && x.Outcome != store.OutcomeRemoved && !isTakenBack {
		c.unmark(seq)
	}
}

// dropRemoved takes a pending message out of the state, because the stream has removed it.
func (c *Consumer) dropRemoved(seq uint64) {
	c.noteEndOfRetry(seq)
	if c.HasStoredMarks() && !c.state.State().HasPendingBetween(0, seq-1) {
		c.changeMarks(store.MarkChange{Kind: store.DropPending, Value: seq})
		return
	}
	c.setMark(c.Marks().MarkRemoved(seq))
	c.propose(StateChange{Kind: Ack, Seq: seq})
}

// reached returns the highest position that the consumer has had.
func (c *Consumer) reached() uint64 { return max(c.state.State().Delivered.Stream, c.Marks().Reached) }

// wantsAllFrom returns the sequence from which each has been that of a message for this consumer, or of one that the
// stream has lost.
func (c *Consumer) wantsAllFrom() uint64 {
	if c.cfg.FilterSubject != "" || len(c.cfg.FilterSubjects) > 0 || c.stream.Config().Mirror != nil {
		return math.MaxUint64
	}
	return max(c.Marks().HolesUpTo, c.lastPerSubjectEnd, c.refilteredUpTo) + 1
}

// noteMissed notes that messages from first to last, which the consumer had yet to deliver, may have been removed.
func (c *Consumer) noteMissed(first, last uint64) {
	c.missedUpTo = max(c.missedUpTo, last)
	if from := c.Marks().MissedFrom; (from == 0 || first < from) && first < c.wantsAllFrom() {
		c.changeMarks(store.MarkChange{Kind: store.SetMissedFrom, Value: first})
	}
}

// mayHaveMissed reports whether a removed message that is ahead of the consumer may have been meant for it.
func (c *Consumer) mayHaveMissed(seq uint64) bool {
	from := c.Marks().MissedFrom
	return seq >= c.wantsAllFrom() || (from != 0 && from <= seq && seq <= c.missedUpTo)
}

// markPassed is called before the position moves to nextSeq without a delivery of the messages in between. It is on the
// hot path of filtered consumers.
func (c *Consumer) markPassed(nextSeq uint64) {
	c.observer.NoteAdvance(nextSeq)
	first, last := c.reached()+1, nextSeq-1
	if from := c.Marks().MissedFrom; from != 0 {
		c.fillMarks(max(first, from), min(last, c.missedUpTo), store.OutcomeRemoved)
		if last >= c.missedUpTo {
			c.changeMarks(store.MarkChange{Kind: store.SetMissedFrom})
		}
	}
	c.fillMarks(max(first, c.wantsAllFrom()), last, store.OutcomeRemoved)
}

// markReset is called before the state is replaced by one that starts at seq.
func (c *Consumer) markReset(seq uint64) {
	if c.cfg.AckPolicy == api.AckFlowControl { // a mirror or source skips only what it has stored
		return
	}
	c.changeMarks(store.MarkChange{Kind: store.SkipPending})
	reached := c.reached()
	if firstSeq := c.env.Messages.State().FirstSeq; firstSeq > reached+1 && seq > reached+1 {
		c.markPassed(min(firstSeq, seq))
	}
	c.fillMarks(reached+1, seq-1, store.OutcomeSkipped)
	reached = min(reached, c.stream.LastSeq())
	if seq <= reached {
		c.changeMarks(store.MarkChange{Kind: store.SetReached, Value: reached})
	}
}

// markRefiltered is called when an update has replaced the filters old.
func (c *Consumer) markRefiltered(old []string) {
	if c.isInFlows() {
		f := store.FormerFilters{Subjects: slices.Clone(old), Reached: c.reached(), LastSeq: c.stream.LastSeq()}
		c.changeMarks(store.MarkChange{Kind: store.AddFormerFilters, Filters: f})
	}
}

// completeInferredMarks adds what the metadata and the stream tell about a state that had no marks.
func (c *Consumer) completeInferredMarks(missedUpTo uint64) {
	if missedUpTo >= c.nextSeq {
		c.noteMissed(c.nextSeq, missedUpTo)
	}
	if c.cfg.DeliverPolicy == api.DeliverAll { // only a reset can have moved its start past a stored message
		c.fillMarks(max(c.env.Messages.State().FirstSeq, 1), c.startSeq-1, store.OutcomeSkipped)
	}
}
