package consumer

// This file collects what the leader needs to say why a consumer is stuck; facts.go hands it to package diagnosis. Much
// of it is on the hot path, and only stores the time of the turn. [I-12]

import (
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/internal/trace/record/notice"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// evidence is what has happened to a consumer in this term, and what recallEvidence adds. Times are the stream's, in
// Unix nanoseconds, and 0 means never.
type evidence struct {
	resumedAt         int64  // when the term began, unless the consumer was created in it
	resumedDeliveries uint64 // the consumer sequence at that time
	// The last delivery and acknowledgement of earlier terms show whether a trouble of those was over.
	earlierDelivery, earlierAck time.Time

	lastPull, lastAnswer, lastFirstDelivery int64
	lastNak, lastTimeout                    int64
	isLastNakPlain                          bool   // it had no delay
	loopingSeq                              uint64 // a message that has failed again and again, last without a delay; it may not be pending any more
	lastHandlingTime                        time.Duration
	lastUnreported                          int64 // when a delivery was last said to have gone to a server that sends no notices
	hasDelivered                            bool  // with its present filter

	numArrived, numDelivered int64 // messages that have matched the filter, and first deliveries
	progress                 diagnosis.Progress

	troubles *troubles // nil until something goes wrong
}

// troubles has the latest failure of each kind.
type troubles struct {
	ackDrop, deliveryDrop, pullDenial *drop
	remoteDepartures                  []*notice.Departure // of clients of other servers or earlier terms, oldest first
	lastUnreachablePull               int64
	unreachableInbox                  string
	refusal                           diagnosis.Refusal
	lateness                          diagnosis.Lateness
}

// drop is a notice that the consumer has accepted.
type drop struct {
	*notice.Notice
	at  int64
	seq uint64
}

func (e *evidence) ensureTroubles() *troubles {
	if e.troubles == nil {
		e.troubles = new(troubles)
	}
	return e.troubles
}

// now returns the stream's time.
func (c *Consumer) now() time.Time { return clock.UnixTime(c.env.Clock.Now()) }

// recordArrivals counts n new messages that match the filter, and that are not yet in c.pending.
func (c *Consumer) recordArrivals(n uint64) {
	e, s := &c.evidence, c.takeSample()
	isCaughtUp := c.pending.n == 0 && s.Finished == e.numDelivered
	e.progress.RecordArrival(s, c.sampleInterval, isCaughtUp)
	if isCaughtUp { // a message may bring an old timestamp from its origin, but has not waited here
		c.recordProgress(false)
	}
	e.numArrived += int64(n)
}

func (c *Consumer) takeSample() diagnosis.Sample {
	return diagnosis.Sample{At: c.env.Clock.Real.Now(), Arrived: c.evidence.numArrived, Finished: c.evidence.numDelivered - int64(c.state.State().NumPending())}
}

// recordPull is called for each pull request, and when one expires whose client has waited until then.
func (c *Consumer) recordPull() {
	c.evidence.lastPull = c.env.Clock.Now()
	c.recordSignOfLife()
}

// recordAnswer is called for each acknowledgement of any kind. It shows that the message and its answer have got
// through.
func (c *Consumer) recordAnswer(seq uint64) {
	c.evidence.lastAnswer = c.env.Clock.Now()
	c.recordSignOfLife()
	t := c.evidence.troubles
	if t == nil {
		return
	}
	if t.ackDrop != nil && t.ackDrop.seq == seq {
		t.ackDrop = nil
	}
	if t.deliveryDrop != nil && t.deliveryDrop.seq == seq {
		t.deliveryDrop = nil
	}
}

// findFailureOfDue returns why a pending message has become due. The stored state does not tell a plain NAK from a
// timeout.
func (c *Consumer) findFailureOfDue(seq uint64) event.Failure {
	switch p, _ := c.state.State().GetPending(seq); {
	case c.isPutOff(p):
		return event.Failure{Kind: event.Nak, IsDelayed: true}
	case c.observer.Inherited.MayHave(seq) && c.observer.FindReceiver(seq) == nil:
		return event.Failure{}
	}
	return event.Failure{Kind: event.TimedOut}
}

// recordPullInbox notes whether the reply subject of a pull request had a subscriber when the request arrived.
func (c *Consumer) recordPullInbox(reply []byte, hasSubscriber bool) {
	if !hasSubscriber {
		t := c.evidence.ensureTroubles()
		t.lastUnreachablePull, t.unreachableInbox = c.env.Clock.Now(), string(reply)
	} else if t := c.evidence.troubles; t != nil {
		t.lastUnreachablePull, t.unreachableInbox = 0, ""
	}
}

// recordRefusal notes a refused pull request, of which r describes the reason.
func (c *Consumer) recordRefusal(r diagnosis.Refusal) {
	t := c.evidence.ensureTroubles()
	old := &t.refusal
	r.At = c.now()
	r.IsRecurring = r.At.Sub(old.At) < diagnosis.RecurrenceWindow && (old.IsRecurring || !old.Accepted.IsZero())
	t.refusal, t.pullDenial = r, nil
}

// recordAcceptedPull notes a pull request that was not refused.
func (c *Consumer) recordAcceptedPull() {
	if t := c.evidence.troubles; t != nil {
		t.refusal.Accepted = c.now()
	}
}

// recordUpdate forgets the evidence that an update of the configuration may have made obsolete.
func (e *evidence) recordUpdate(old, next *api.ConsumerConfig) {
	if !slices.Equal(old.Filters(), next.Filters()) {
		e.hasDelivered, e.progress = false, diagnosis.Progress{}
	}
	t := e.troubles
	if t == nil {
		return
	}
	if old.AckWait != next.AckWait || !slices.Equal(old.BackOff, next.BackOff) {
		t.lateness = diagnosis.Lateness{}
	}
	hasSameLimits := old.MaxWaiting == next.MaxWaiting && old.MaxRequestBatch == next.MaxRequestBatch &&
		old.MaxRequestExpires == next.MaxRequestExpires && old.MaxRequestMaxBytes == next.MaxRequestMaxBytes
	hasSameGroups := old.PriorityPolicy == next.PriorityPolicy && slices.Equal(old.PriorityGroups, next.PriorityGroups)
	if t.refusal.Status != "" && (!hasSameLimits || !hasSameGroups) {
		t.refusal = diagnosis.Refusal{}
	}
}

// HandleNotice takes a report of a client's server about this consumer. Call it on the stream's goroutine.
func (c *Consumer) HandleNotice(n *notice.Notice) {
	d := &drop{Notice: n, at: c.env.Clock.Now()}
	switch {
	case n.Kind == notice.PullDenied:
		c.recordRefusal(diagnosis.Refusal{})
		c.evidence.troubles.pullDenial = d
		return
	case n.Kind == notice.Unreported: // it needs no proof, because it only makes the answer more careful
		c.evidence.lastUnreported = d.at
		return
	case n.Kind == notice.Departed:
		c.recordRemoteDeparture(n)
		return
	case n.Kind == notice.Received && n.Inbox != "" && c.cfg.DeliverGroup != "":
		return // the client is in no queue group, so it merely listens
	case n.Kind == notice.Received && n.Inbox != "" && n.Client != nil && !n.IsForeign:
		c.nameInbox(n)
	}
	t, ok := acksubject.Parse([]byte(n.Subject))
	d.seq = t.StreamSeq
	if !ok {
		return
	}
	_, isPending := c.state.State().GetPending(d.seq)
	isLast, isNamed := isPending && t.Deliveries == c.countDeliveries(d.seq), event.IsNamed(c.observer.FindDelivery(d.seq, t.Deliveries).Client)
	isNews := c.isOutstanding(d.seq)
	if n.Kind == notice.Received {
		isNews = !n.IsForeign && (isLast || !isNamed)
	}
	if !isNews || !c.isOwnAckSubject(n.Subject, d.seq) {
		return
	}
	switch n.Kind {
	case notice.Received:
		c.observer.NameClient(d.seq, t.Deliveries, n.Client)
	case notice.DeliveryDropped:
		c.evidence.ensureTroubles().deliveryDrop = d
	case notice.AckDropped:
		// While there is no leader, no acknowledgement has a way back.
		isBetweenTerms := t.ConsumerSeq <= c.evidence.resumedDeliveries || c.subs == nil
		isDueToElection := n.Reason == drops.NoInterest.String() && isBetweenTerms
		if isDueToElection || c.cfg.AckPolicy == api.AckNone || d.seq > c.state.State().Delivered.Stream {
			return
		}
		c.evidence.ensureTroubles().ackDrop = d
		if n.Reason != drops.NoInterest.String() {
			c.observer.NoteDeniedAck(d.seq, t.Deliveries)
		}
		// The receiver may have passed the message on to the client that acknowledges it.
		if isLast && !isNamed && n.Client != nil {
			c.observer.NameClient(d.seq, t.Deliveries, n.Client)
		}
	}
}

// isOutstanding reports whether the message at seq may still need a client, or was given up.
func (c *Consumer) isOutstanding(seq uint64) bool {
	st := c.state.State()
	if _, isPending := st.GetPending(seq); isPending || seq > st.Delivered.Stream || c.cfg.AckPolicy == api.AckNone {
		return true
	}
	return c.observer.FindEnding(seq).Is(event.GivenUp)
}

// isOwnAckSubject reports whether subj is the ack subject of a delivery of the message at seq. Only who has had the
// message knows its timestamp.
func (c *Consumer) isOwnAckSubject(subj string, seq uint64) bool {
	t, ok := acksubject.Parse([]byte(subj))
	isOwn := strings.HasPrefix(subj, protocol.AckPrefix+c.plainAddress+".") || strings.HasPrefix(subj, protocol.AckPrefix+c.fullAddress+".")
	if !ok || !isOwn {
		return false
	}
	var m store.Record
	if err := c.env.Messages.Load(seq, &m); err != nil {
		return false
	}
	return t.Time == m.Time
}
