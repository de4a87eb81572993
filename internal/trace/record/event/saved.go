package event

import (
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// This file encodes what an Observer knows, for a later leader. That one may find the consumer further on, and then
// knows nothing about the messages that were finished in between. [I-91]

// typicalItemBytes is the approximate size of an encoded range or ending.
const typicalItemBytes = 16

// Head is what a consumer saves together with its Observer.
type Head struct {
	// Created and ExclusiveSeq tell the consumer from one of the same name, and from itself after a reset.
	Created      int64
	ExclusiveSeq uint64
	Delivered    store.SeqPair
	NumRemoved   uint64 // grows with each message that the stream removes
	MissedUpTo   uint64 // the last message that may have been removed before its delivery
	StartSeq     uint64 // it is not saved
	Evidence     string // encoded by the consumer
}

type saved struct {
	Head
	Outcomes
	attemptLog
	savedMarks
	pending []store.SeqRange // sorted; the last one may include other messages
}

func (s *saved) transfer(c *Codec) {
	Number(c, &s.Created)
	c.Epoch = s.Created
	c.Fields(&s.ExclusiveSeq, &s.Delivered.Stream, &s.Delivered.Consumer, &s.NumRemoved, &s.skippedUpTo, &s.missedUpTo)
	List(c, &s.pending, maxPassedRanges, func(r *store.SeqRange) {
		n := r.Last - r.First
		c.Fields(&r.First, &n)
		r.Last = r.First + n
	})
	for _, set := range [...]*SeqRanges{&s.unknown, &s.Passed, &s.abandoned} {
		c.Fields(&set.forgottenUpTo)
		List(c, &set.ranges, maxPassedRanges, func(r *store.SeqSpan) { c.Fields(r) })
	}
	List(c, &s.Endings, maxEndings, func(e *Ending) {
		c.Fields(&e.Seq, &e.Deliveries)
		Enum(c, &e.End, End{GivenUp, false}, End{Terminated, false}, End{Removed, false}, End{GivenUp, true}, End{Removed, true}, End{})
		Enum(c, &e.After, Failure{}, Failure{Nak, false}, Failure{Nak, true}, Failure{TimedOut, false})
		c.Fields(&e.Time, &e.Client, &e.Reason)
	})
	c.Fields(&s.EndingsForgottenUpTo)
	List(c, &s.firstTries, maxFirstTries, func(t *firstTry) { c.Fields(&t.seq, &t.start, &t.ended, &t.client) })
	c.Fields(&s.listsForgottenUpTo)
	List(c, &s.lists, maxAttemptLists, func(l **attemptList) {
		if c.IsReading {
			*l = new(attemptList)
		}
		c.Fields(&(*l).seq)
		List(c, &(*l).attempts, maxAttemptsPerList, func(a *attempt) {
			c.Fields(&a.delivery)
			Enum(c, &a.end, Delivered, Acknowledged, Nak, TimedOut, GivenUp, Terminated, 0)
			c.Fields(&a.start, &a.ended, &a.lateAck, &a.client)
		})
	})
	c.Fields(&s.Evidence)
}

// AppendTo appends at most maxBytes, and leaves out the oldest records as needed.
func (o *Observer) AppendTo(b []byte, h Head, maxBytes int) []byte {
	o.orderFirstTries()
	for limit := min(maxBytes/typicalItemBytes, maxPassedRanges); limit > 0; limit /= 2 {
		s := saved{h, o.Outcomes, o.attemptLog, o.describeMarks(h.MissedUpTo, max(limit, 2)), listPending(o.consumer.State(), limit)}
		s.keepLatest(limit)
		s.lists = s.keepLatestLists(min(limit, o.attemptListLimit()))
		s.lists = append(o.listOpenFirstAttempts(min(limit, o.attemptListLimit())-len(s.lists)), s.lists...)
		s.firstTries = s.firstTries[max(len(s.firstTries)-limit, 0):]
		c := Codec{Output: b}
		s.transfer(&c)
		if len(c.Output)-len(b) <= maxBytes {
			return c.Output
		}
	}
	return b
}

// listPending returns the pending messages as at most limit ranges.
func listPending(st *store.ConsumerState, limit int) (list []store.SeqRange) {
	for p := range st.EachPending {
		switch n := len(list); {
		case n == limit:
			list[n-1].Last = st.Delivered.Stream
			return list
		case n > 0 && list[n-1].Last+1 == p.StreamSeq:
			list[n-1].Last++
		default:
			list = append(list, store.SeqRange{First: p.StreamSeq, Last: p.StreamSeq})
		}
	}
	return list
}

// listOpenFirstAttempts returns lists for the oldest pending messages that have none.
func (o *Observer) listOpenFirstAttempts(limit int) (lists []*attemptList) {
	for p := range o.consumer.State().EachPending {
		if len(lists) >= min(limit, maxFirstTries) {
			break
		}
		if o.bySeq[p.StreamSeq] != nil {
			continue
		}
		a := o.currentAttempt(p.StreamSeq)
		if a.start == 0 { // nothing is known, not even that it has had no NAK
			a.end = 0
		}
		lists = append(lists, &attemptList{p.StreamSeq, []attempt{a}})
	}
	return lists
}

// ParseEndings returns the endings in the result of AppendTo, as far as it can be read.
func ParseEndings(text []byte) []Ending {
	var s saved
	s.transfer(NewReader(text))
	return s.Endings
}

// Recall continues with what an earlier leader has saved, if that is about the consumer which now describes. It returns
// the head that was saved. It follows BeginTerm. inferred is nil unless the state has no marks, and then gets them.
func (o *Observer) Recall(text []byte, now Head, inferred *store.Marks) (_ Head, ok bool) {
	st := o.consumer.State()
	s, ok := o.parseSaved(text, now)
	if !ok {
		s = saved{}
	}
	if s.NumRemoved != now.NumRemoved || !ok {
		s.missedUpTo = max(s.missedUpTo, now.MissedUpTo)
	}
	s.MissedUpTo = s.missedUpTo
	if inferred != nil {
		s.inferMarks(inferred, st, now.StartSeq)
	}
	if !ok {
		return s.Head, false
	}
	s.Inherited = o.Inherited
	if s.Delivered.Stream < st.Delivered.Stream {
		s.Passed.forgottenUpTo, s.listsForgottenUpTo = st.Delivered.Stream, st.Delivered.Stream
	}
	o.Outcomes, o.attemptLog = s.Outcomes, s.attemptLog
	o.matchToState()
	return s.Head, true
}

func (o *Observer) parseSaved(text []byte, now Head) (s saved, ok bool) {
	c := NewReader(text)
	s.transfer(c)
	isSame := !c.Bad && len(c.Rest) == 0 && s.Created == now.Created && s.ExclusiveSeq == now.ExclusiveSeq
	if !isSame || s.Delivered.Stream > now.Delivered.Stream || s.Delivered.Consumer > now.Delivered.Consumer {
		return s, false
	}
	mayBeImplied := o.consumer.Config().AckPolicy == api.AckAll // it is not saved which acknowledgements were
	for i := range s.firstTries {
		s.firstTries[i].isImplied = mayBeImplied
	}
	s.bySeq = make(map[uint64]*attemptList, len(s.lists))
	for _, l := range s.lists {
		if len(l.attempts) == 0 || s.bySeq[l.seq] != nil {
			return s, false
		}
		s.bySeq[l.seq], s.longestList = l, max(s.longestList, len(l.attempts))
		for i := range l.attempts {
			l.attempts[i].isImplied = mayBeImplied && l.attempts[i].end == Acknowledged
		}
	}
	return s, true
}
