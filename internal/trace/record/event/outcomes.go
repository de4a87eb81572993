package event

import (
	"strings"

	"github.com/midge-nats/midge/internal/core"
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

// End is how the deliveries of a message have ended without an acknowledgement.
type End struct {
	Kind    Kind // GivenUp, Terminated or Removed; 0 once a reset or a rollback has undone that
	IsAcked bool // the client's acknowledgement came after that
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

	Unknown   SeqRanges // what was finished before the term began, unless an earlier leader has said how
	Inherited SeqRanges // the messages that were pending when the term began
	Passed    SeqRanges // the sequences that the consumer has moved past without delivering them
	Abandoned SeqRanges // pending messages that a purge or reset has dropped

	SkippedUpTo uint64 // up to here, a stored message may have been passed although it matches the filter
	MissedUpTo  uint64 // up to here, a message may have been removed while it waited
}

// BeginTerm forgets which messages were acknowledged, because the consumer's state has just been loaded or rolled back.
// msgs is the state of the stream.
func (o *Observer) BeginTerm(msgs store.State) {
	st := o.consumer.State()
	o.Unknown, o.Inherited = SeqRanges{}, SeqRanges{}
	o.addUnknown(st, []store.SeqRange{{First: 1, Last: st.Delivered.Stream}})
	for p := range st.EachPending {
		o.Inherited.add(p.StreamSeq, p.StreamSeq, maxInheritedRanges)
	}
	o.Passed.removeFrom(st.Delivered.Stream + 1)
	o.NoteMissed(max(msgs.FirstSeq, 1) - 1)
	if msgs.Deleted > 0 {
		o.NoteMissed(msgs.LastSeq)
	}
	o.Holders = Holders{}
	o.matchToState()
}

// addUnknown adds those sequences of the sorted ranges to o.Unknown that are not pending.
func (o *Outcomes) addUnknown(st *store.ConsumerState, ranges []store.SeqRange) {
	for p := range st.EachPending {
		for len(ranges) > 0 && ranges[0].Last < p.StreamSeq {
			o.Unknown.add(ranges[0].First, ranges[0].Last, maxInheritedRanges)
			ranges = ranges[1:]
		}
		if len(ranges) > 0 && ranges[0].First <= p.StreamSeq {
			o.Unknown.add(ranges[0].First, p.StreamSeq-1, maxInheritedRanges)
			ranges[0].First = p.StreamSeq + 1
		}
	}
	for _, r := range ranges {
		o.Unknown.add(r.First, r.Last, maxInheritedRanges)
	}
}

// NoteMissed notes that the messages up to seq may have been removed while they waited.
func (o *Outcomes) NoteMissed(seq uint64) { o.MissedUpTo = max(o.MissedUpTo, seq) }

// NoteSkipped notes that the consumer may have passed the messages up to seq although they match its filter.
func (o *Outcomes) NoteSkipped(seq uint64) { o.SkippedUpTo = max(o.SkippedUpTo, seq) }

// NoteAbandoned notes that a purge or reset drops a pending message.
func (o *Outcomes) NoteAbandoned(seq uint64) { o.Abandoned.add(seq, seq, maxSkippedRanges) }

// NoteAdvance is called before the consumer's position moves to nextSeq without a delivery of the messages in between.
func (o *Observer) NoteAdvance(nextSeq uint64) {
	if first := o.consumer.State().Delivered.Stream + 1; nextSeq > first {
		share := maxPassedRangesPerStream / max(o.shared.NumConsumers, 1)
		o.Passed.add(first, nextSeq-1, min(max(share, maxSkippedRanges), maxPassedRanges))
		o.charge()
	}
}

// NoteReset is called before the consumer's state is replaced by one that starts at seq.
func (o *Observer) NoteReset(seq uint64) {
	st := o.consumer.State()
	for p := range st.EachPending {
		if p.StreamSeq >= seq {
			break
		}
		o.NoteAbandoned(p.StreamSeq)
	}
	if seq > st.Delivered.Stream+1 {
		o.NoteSkipped(seq - 1)
	}
	o.NoteMissed(st.Delivered.Stream)
	o.NoteAdvance(seq)
	o.Passed.removeFrom(seq)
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
	o.noteChange()
	return &o.Endings[len(o.Endings)-1]
}

func (o *Outcomes) keepLatestEndings(n int) []Ending {
	return keepLatest(o.Endings, n, &o.EndingsForgottenUpTo, func(e Ending) uint64 { return e.Seq })
}

// keepLatest forgets all but the latest n items of the lists that are saved. It does not change their memory.
func (o *Outcomes) keepLatest(n int) {
	o.Endings = o.keepLatestEndings(n)
	for _, set := range [...]*SeqRanges{&o.Unknown, &o.Passed, &o.Abandoned} {
		set.ranges = set.keepLatest(n)
	}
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
