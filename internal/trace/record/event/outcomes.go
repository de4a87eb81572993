package event

import (
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/store"
)

// A consumer's marks say which messages it has left behind without an acknowledgement. The leader adds the details of
// the latest, and tells those that a filter has excluded from the acknowledged ones. [I-21]

const (
	// maxEndings is how many given-up or terminated messages a consumer remembers.
	maxEndings = 1000
	// maxReasonBytes is how much of the reason for a termination it remembers.
	maxReasonBytes = 100
	// maxInheritedRanges limits the ranges of the messages that were pending when the term began.
	maxInheritedRanges = 4096
	// A filter makes a consumer pass over messages all the time. It keeps its share of maxPassedRangesPerStream,
	// between minPassedRanges and maxPassedRanges. A range takes 24 bytes.
	minPassedRanges          = 32
	maxPassedRanges          = 4096
	maxPassedRangesPerStream = 16 * maxPassedRanges
)

// End is how the deliveries of a message have ended without an acknowledgement.
type End struct {
	Kind    Kind // GivenUp, Terminated or Removed; 0 once a reset or a rollback has undone that
	IsAcked bool // the client's acknowledgement came after that
}

// EndOf returns the kind of the event that leads to an outcome, or 0 if no delivery ends so.
func EndOf(o store.Outcome) Kind {
	switch o {
	case store.OutcomeGivenUp:
		return GivenUp
	case store.OutcomeTerminated:
		return Terminated
	case store.OutcomeRemovedPending:
		return Removed
	}
	return 0
}

// Ending describes a message that was given up, terminated or removed.
type Ending struct {
	End
	After           Failure // for GivenUp
	Seq, Deliveries uint64
	Time            int64                // of the end, or of the acknowledgement after it
	Client          *core.ClientIdentity // nil if unknown
	Reason          string               // the beginning of the text after +TERM
}

// Is reports whether e, which may be nil, is an end of the given kind that still holds.
func (e *Ending) Is(k Kind) bool { return e != nil && e.End == End{Kind: k} }

// Outcomes is what the leader knows about the messages that a consumer has left behind. Only the Observer changes it.
type Outcomes struct {
	Endings              []Ending // the oldest first
	EndingsForgottenUpTo uint64   // the highest sequence whose ending was dropped for lack of room

	Inherited SeqRanges // the messages that were pending when the term began
	Passed    SeqRanges // the sequences that the consumer has moved past without delivering them
}

// BeginTerm is called when the consumer's state has just been loaded or rolled back. Its first message was at startSeq.
func (o *Observer) BeginTerm(startSeq uint64) {
	st := o.consumer.State()
	o.Inherited = SeqRanges{}
	for p := range st.EachPending {
		o.Inherited.add(p.StreamSeq, p.StreamSeq, maxInheritedRanges)
	}
	o.Passed.removeFrom(st.Delivered.Stream + 1)
	if st.Delivered.Stream >= startSeq {
		o.Passed.forgottenUpTo = st.Delivered.Stream
		o.listsForgottenUpTo = st.Delivered.Stream
	}
	o.Holders = Holders{}
	o.matchToState()
}

// NoteAdvance is called before the consumer's position moves to nextSeq without a delivery of the messages in between.
func (o *Observer) NoteAdvance(nextSeq uint64) {
	if first := o.consumer.State().Delivered.Stream + 1; nextSeq > first {
		share := maxPassedRangesPerStream / max(o.shared.NumConsumers, 1)
		o.Passed.add(first, nextSeq-1, min(max(share, minPassedRanges), maxPassedRanges))
		o.charge()
	}
}

// NoteReset is called before the consumer's state is replaced by one that starts at seq.
func (o *Observer) NoteReset(seq uint64) {
	o.NoteAdvance(seq)
	o.Passed.removeFrom(seq)
	if st := o.consumer.State(); seq <= st.Delivered.Stream { // what it passes from now on, it may have delivered before
		o.Passed.forgottenUpTo = max(o.Passed.forgottenUpTo, st.Delivered.Stream)
	}
	o.Inherited.removeFrom(seq)
	o.forgetFrom(seq)
	o.Holders = Holders{}
	o.noteChange()
}

// addEnding remembers e, which ends the deliveries of its message.
func (o *Observer) addEnding(e *Event) *Ending {
	reason := e.Detail
	if len(reason) > maxReasonBytes {
		reason = strings.ToValidUTF8(reason[:maxReasonBytes], "") + "…"
	}
	o.Endings = append(o.keepLatestEndings(limitGrowth(maxEndings, len(o.Endings))-1), Ending{
		End: End{Kind: e.Kind}, After: e.After, Seq: e.Seq, Deliveries: max(e.Delivery, o.countDeliveries(e.Seq)),
		Time: e.Time, Client: e.Client, Reason: reason,
	})
	o.numEndings++
	o.noteChange()
	return &o.Endings[len(o.Endings)-1]
}

// NumEndings returns a count that grows with each new ending.
func (o *Observer) NumEndings() uint64 { return o.numEndings }

func (o *Outcomes) keepLatestEndings(n int) []Ending {
	return keepLatest(o.Endings, n, &o.EndingsForgottenUpTo, func(e Ending) uint64 { return e.Seq })
}

// keepLatest forgets all but the latest n items of the lists that are saved. It does not change their memory.
func (o *Outcomes) keepLatest(n int) {
	o.Endings = o.keepLatestEndings(n)
	o.Passed.ranges = o.Passed.keepLatest(n)
}

// FindEnding returns the latest ending of a message, or nil.
func (o *Outcomes) FindEnding(seq uint64) *Ending {
	for i := len(o.Endings) - 1; i >= 0; i-- {
		if o.Endings[i].Seq == seq {
			return &o.Endings[i]
		}
	}
	return nil
}

// EraseReason forgets why clients have terminated the message at seq, because a reason may quote the message. It
// reports whether there was one. [I-46]
func (o *Outcomes) EraseReason(seq uint64) (hadReason bool) {
	for i := range o.Endings {
		if e := &o.Endings[i]; e.Seq == seq && e.Reason != "" {
			e.Reason, hadReason = "", true
		}
	}
	return hadReason
}
