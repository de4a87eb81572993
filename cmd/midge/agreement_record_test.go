package main

// This file has the record that TestToolsAgreeWithTheRecord keeps. It is made only of what its own clients have sent
// and received, and of reads with the ordinary JetStream API.

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace"
)

// recordedMessage is one publish. Its id is the last token of its subject.
type recordedMessage struct {
	id, subject string
	isRefused   bool
	isTaken     bool // the stream that sources it already has another message with its id
	hasOrder    bool // a message in the stream orders has its trace id
	isLeft      bool // a consumer was deleted before it had handled it
	copies      map[string]*recordedCopy
	attempts    map[string][]recordedAttempt // by consumer
}

// recordedCopy is a message in one stream, also in the first.
type recordedCopy struct {
	seq    uint64
	isGone bool
}

// recordedAttempt is a delivery to a worker.
type recordedAttempt struct {
	number uint64
	client string
	answer trace.LifeType // LifeAck, LifeNak, LifeTerm, or LifeTimeout for none
	at     time.Time
}

// recordedConsumer is a pull consumer. No two have the same name.
type recordedConsumer struct {
	stream string
	config api.ConsumerConfig
	// answeredUpTo is the highest sequence that a worker has acknowledged or terminated.
	answeredUpTo uint64
}

// fate is what a consumer has done with a message.
type fate int

const (
	notMeant fate = iota
	undelivered
	unsettled
	overdue // the ack wait of the last delivery that max_deliver allows has passed, which the server may not know yet
	acknowledged
	terminated
	givenUp
	removedFirst
	passedOver // by the acknowledgement of a later message, with ack_policy all
)

func (f fate) String() string {
	return [...]string{"not meant", "undelivered", "unsettled", "overdue", "acknowledged", "terminated", "given up", "removed first", "passed over"}[f]
}

func (c *recordedConsumer) findFate(m *recordedMessage) fate {
	stored := m.copies[c.stream]
	if stored == nil || !c.matches(m) {
		return notMeant
	}
	var last recordedAttempt
	if list := m.attempts[c.config.Durable]; len(list) > 0 {
		last = list[len(list)-1]
	}
	isFinal := c.config.MaxDeliver > 0 && last.number >= uint64(c.config.MaxDeliver)
	switch {
	case last.answer == trace.LifeAck:
		return acknowledged
	case last.answer == trace.LifeTerm:
		return terminated
	case isFinal && last.answer == trace.LifeNak:
		return givenUp
	case c.config.AckPolicy == api.AckAll && stored.seq < c.answeredUpTo:
		return passedOver
	case stored.isGone:
		return removedFirst
	case isFinal && time.Since(last.at) >= c.config.AckWait:
		return overdue
	case last.number == 0:
		return undelivered
	}
	return unsettled
}

// matches compares the second tokens, which are all that the filters differ in.
func (c *recordedConsumer) matches(m *recordedMessage) bool {
	filter := c.config.FilterSubject
	return filter[2] == '*' || filter[2] == m.subject[2]
}

// hasUsedUp reports whether the last delivery that max_deliver allows has failed, or is going to.
func (c *recordedConsumer) hasUsedUp(m *recordedMessage) bool {
	return slices.ContainsFunc(m.attempts[c.config.Durable], func(a recordedAttempt) bool {
		return a.number == uint64(c.config.MaxDeliver) && (a.answer == trace.LifeNak || a.answer == trace.LifeTimeout)
	})
}

// truth says which verdicts on a message are true. Unknown always is.
type truth struct {
	mayBeDone, mayBeOpen, mayHaveFailed bool
	// hasFailed and isOpen are set if that is certain, and a server has seen it.
	hasFailed, isOpen bool
	// mayBeAckedLate is set if a worker had the message when it was removed.
	mayBeAckedLate bool
}

func (t *truth) addFailure(isSeen bool) {
	t.mayBeDone, t.mayHaveFailed = false, true
	t.hasFailed = t.hasFailed || isSeen
}

func (t *truth) addOpenWork(isCertain bool) {
	t.mayBeDone, t.mayBeOpen = false, true
	t.isOpen = t.isOpen || isCertain
}

func (t truth) allows(s outcome.Status) bool {
	return s == outcome.Unknown || (s == outcome.Done && t.mayBeDone) || (s == outcome.UnderWay && t.mayBeOpen) || (s == outcome.Failed && t.mayHaveFailed)
}

// findTruth judges what the named streams and their consumers have done with m.
func (w *agreementWorld) findTruth(m *recordedMessage, streams ...string) truth {
	t := truth{mayBeDone: true}
	if m.isRefused {
		t.addFailure(true)
		return t
	}
	hasConsumer := false
	for _, c := range w.consumers {
		if !slices.Contains(streams, c.stream) {
			continue
		}
		f := c.findFate(m)
		hasConsumer = hasConsumer || (f != notMeant && c.stream == origin)
		switch f {
		case undelivered, unsettled:
			t.addOpenWork(true)
		case overdue:
			t.addOpenWork(false)
			t.addFailure(false)
		case terminated, givenUp, removedFirst, passedOver:
			t.addFailure(f != passedOver)
			t.mayBeAckedLate = t.mayBeAckedLate || (f == removedFirst && len(m.attempts[c.config.Durable]) > 0)
		case notMeant, acknowledged:
		}
	}
	isGone := m.copies[origin].isGone
	switch {
	case hasConsumer:
	case w.retention == api.InterestRetention: // to discard it is what the stream is meant to do, but nobody has got it
		t.mayHaveFailed = true
	case w.retention == api.WorkQueueRetention && isGone:
		t.addFailure(true)
	case w.retention == api.WorkQueueRetention:
		t.addOpenWork(true)
	}
	for _, name := range []string{mirror, sourcing} {
		if !slices.Contains(streams, name) || !slices.Contains(w.streams, name) || m.copies[name] != nil {
			continue
		}
		isDiscarded := m.isTaken && name == sourcing
		if isDiscarded || isGone {
			t.addFailure(isDiscarded && !isGone)
		}
		if !isDiscarded || w.numFaults > 0 { // the copy may not have arrived yet
			t.addOpenWork(false)
		}
	}
	return t
}
