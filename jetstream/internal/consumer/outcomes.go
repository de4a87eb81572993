package consumer

import (
	"strings"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/store"
)

// A consumer's stored state does not say why a message is no longer pending. The leader therefore remembers every other
// way in which it gets past a message. A message is known to be acknowledged if all of those can be ruled out. [I-21]

const (
	// maxEndings is how many given-up or terminated messages a consumer remembers.
	maxEndings = 1000
	// maxReasonBytes is how much of the reason for a termination it remembers.
	maxReasonBytes = 100
	// maxInheritedRanges limits the ranges of the messages that were pending when the term began.
	maxInheritedRanges = 4096
	// maxSkippedRanges limits the ranges of the messages that a consumer has abandoned.
	maxSkippedRanges = 32
	// A filter makes a consumer pass over messages all the time. It keeps its share of maxPassedRangesPerStream,
	// between maxSkippedRanges and maxPassedRanges. A range takes 24 bytes.
	maxPassedRanges          = 4096
	maxPassedRangesPerStream = 16 * maxPassedRanges
)

// endingKind is how the deliveries of a message have ended without an acknowledgement.
type endingKind uint8

const (
	endedByMaxDeliver       endingKind = iota
	endedByClient                      // with +TERM
	endedByRemoval                     // the stream removed the message
	endedThenAcked                     // given up, but the client's acknowledgement came after that
	endedByRemovalThenAcked            // removed, but the client's acknowledgement came after that
	endedThenRepeated                  // one of the others, but a reset or a rollback has undone it
)

// ending describes a message that was given up or terminated.
type ending struct {
	seq, deliveries uint64
	at              int64                // in the stream's time
	holder          *core.ClientIdentity // nil if unknown
	kind            endingKind
	failure         failure // for endedByMaxDeliver
	reason          string  // for endedByClient; see clipReason
}

// failure is how a delivery has failed.
type failure uint8

const (
	failedSomehow failure = iota
	failedByNak
	failedByDelayedNak
	failedByTimeout
)

// clipReason returns what an ending keeps of the text after +TERM.
func clipReason(text string) string {
	if len(text) > maxReasonBytes {
		return strings.ToValidUTF8(text[:maxReasonBytes], "") + "…"
	}
	return text
}

// outcomes is what the leader knows about the messages that a consumer has left behind.
type outcomes struct {
	endings       []ending // a ring
	nextEnding    int      // where the next ending goes once the ring is full
	forgottenUpTo uint64   // the highest sequence whose ending has left the ring

	unknown   seqRanges // what was finished before the term began, unless an earlier leader has said how
	inherited seqRanges // the messages that were pending when the term began
	passed    seqRanges // the sequences that the consumer has moved past without delivering them
	abandoned seqRanges // pending messages that a purge or reset has dropped

	skippedUpTo    uint64 // up to here, a stored message may have been passed although it matches the filter
	missedUpTo     uint64 // up to here, a message may have been removed while it waited
	refilteredUpTo uint64 // up to here, a message may have been removed while the consumer had other filters
}

// beginTerm forgets which messages were acknowledged, because the consumer's state has just been loaded or rolled back.
func (o *outcomes) beginTerm(c *Consumer) {
	st, msgs := c.state.State(), c.env.Messages.State()
	o.unknown, o.inherited = seqRanges{}, seqRanges{}
	o.addUnknown(st, []store.SeqRange{{First: 1, Last: st.Delivered.Stream}})
	st.EachPending(func(p store.Pending) bool {
		o.inherited.add(p.StreamSeq, p.StreamSeq, maxInheritedRanges)
		return true
	})
	o.passed.removeFrom(st.Delivered.Stream + 1)
	o.markUnfinished(st)
	o.missedUpTo = max(o.missedUpTo, max(msgs.FirstSeq, 1)-1)
	if msgs.Deleted > 0 {
		o.missedUpTo = max(o.missedUpTo, msgs.LastSeq)
	}
}

// addUnknown adds those sequences of the sorted ranges to o.unknown that are not pending.
func (o *outcomes) addUnknown(st *store.ConsumerState, ranges []store.SeqRange) {
	for p := range st.EachPending {
		for len(ranges) > 0 && ranges[0].Last < p.StreamSeq {
			o.unknown.add(ranges[0].First, ranges[0].Last, maxInheritedRanges)
			ranges = ranges[1:]
		}
		if len(ranges) > 0 && ranges[0].First <= p.StreamSeq {
			o.unknown.add(ranges[0].First, p.StreamSeq-1, maxInheritedRanges)
			ranges[0].First = p.StreamSeq + 1
		}
	}
	for _, r := range ranges {
		o.unknown.add(r.First, r.Last, maxInheritedRanges)
	}
}

// markUnfinished marks the endings that a state does not have.
func (o *outcomes) markUnfinished(st *store.ConsumerState) {
	o.markRepeated(func(seq uint64) bool {
		_, isPending := st.GetPending(seq)
		return isPending || seq > st.Delivered.Stream
	})
}

// recordAdvance is called before the consumer's position moves to nextSeq without a delivery of the messages in
// between.
func (c *Consumer) recordAdvance(nextSeq uint64) {
	if first := c.state.State().Delivered.Stream + 1; nextSeq > first {
		share := maxPassedRangesPerStream / max(c.env.NumConsumers, 1)
		c.outcomes.passed.add(first, nextSeq-1, min(max(share, maxSkippedRanges), maxPassedRanges))
	}
}

// recordReset is called before the consumer's state is replaced by one that starts at seq.
func (c *Consumer) recordReset(seq uint64) {
	o, st := &c.outcomes, c.state.State()
	st.EachPending(func(p store.Pending) bool {
		if p.StreamSeq < seq {
			o.abandoned.add(p.StreamSeq, p.StreamSeq, maxSkippedRanges)
		}
		return p.StreamSeq < seq
	})
	if seq > st.Delivered.Stream+1 {
		o.skippedUpTo = max(o.skippedUpTo, seq-1)
	}
	o.missedUpTo = max(o.missedUpTo, st.Delivered.Stream)
	c.recordAdvance(seq)
	o.passed.removeFrom(seq)
	o.inherited.removeFrom(seq)
	o.markRepeated(func(ended uint64) bool { return ended >= seq })
	c.forgetAttemptsFrom(seq)
	c.env.noteOutcome()
}

// markRepeated marks the endings of the messages that will be delivered again.
func (o *outcomes) markRepeated(isRepeated func(seq uint64) bool) {
	for i := range o.endings {
		if e := &o.endings[i]; isRepeated(e.seq) {
			e.kind = endedThenRepeated
		}
	}
}

// recordEnding remembers that a message is being given up or terminated. It sets the time and the holder of e.
func (c *Consumer) recordEnding(e ending) {
	o := &c.outcomes
	e.at, e.holder = c.env.Clock.Now(), c.findHolder(e.seq)
	c.env.noteOutcome()
	if len(o.endings) < maxEndings {
		o.endings = append(o.endings, e)
		return
	}
	o.forgottenUpTo = max(o.forgottenUpTo, o.endings[o.nextEnding].seq)
	o.endings[o.nextEnding], o.nextEnding = e, (o.nextEnding+1)%maxEndings
}

// findEnding returns the latest ending of a message, or nil.
func (o *outcomes) findEnding(seq uint64) *ending {
	for _, part := range [...][]ending{o.endings[:o.nextEnding], o.endings[o.nextEnding:]} {
		for i := len(part) - 1; i >= 0; i-- {
			if part[i].seq == seq {
				return &part[i]
			}
		}
	}
	return nil
}
