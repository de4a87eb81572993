package consumer

// This file collects what the leader needs to say why a consumer is stuck; facts.go hands it to package diagnosis. Much of it is on
// the hot path, and only stores the time of the turn. [I-12]

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/diagnosis"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// evidence is what has happened to a consumer in this term. Times are the stream's, in Unix nanoseconds, and 0 means never.
type evidence struct {
	resumedAt         int64  // when the term began, unless the consumer was created in it
	resumedDeliveries uint64 // the consumer sequence at that time

	lastPull, lastAnswer, lastFirstDelivery int64
	lastNak, lastTimeout, lastArrival       int64
	lastFlowResponseTime                    time.Duration
	hasDelivered                            bool // with its present filter

	numArrived, numDelivered int64 // messages that have matched the filter, and first deliveries
	samples                  []sample

	troubles *troubles // nil until something goes wrong
}

// sample is a diagnosis.Sample in less memory.
type sample struct{ at, arrived, finished int64 }

// troubles has the latest failure of each kind.
type troubles struct {
	ackDrop, deliveryDrop, pullDenial *drop
	lastUnreachablePull               int64
	refusal                           diagnosis.Refusal
	lateness                          diagnosis.Lateness
}

// drop is a notice that the consumer has accepted.
type drop struct {
	*core.ConsumerNotice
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

// recordArrivals counts new messages that match the filter. Sampling the progress here needs no timer, and an idle consumer
// has no samples.
func (c *Consumer) recordArrivals(n uint64) {
	e, now := &c.evidence, c.env.Clock.Now()
	if k := len(e.samples); k == 0 || now-e.samples[k-1].at >= int64(diagnosis.SampleInterval) {
		e.addSample(c.takeSample())
	}
	e.numArrived += int64(n)
	e.lastArrival = now
}

func (c *Consumer) takeSample() sample {
	return sample{c.env.Clock.Now(), c.evidence.numArrived, c.evidence.numDelivered - int64(c.state.State().NumPending())}
}

func (e *evidence) addSample(s sample) {
	switch k := len(e.samples); {
	case k > 0 && s.arrived-s.finished <= 0:
		e.samples = e.samples[:0] // the consumer has caught up, so earlier times say nothing
	case k == diagnosis.MaxSamples && e.samples[0].finished < s.finished && e.samples[1].finished == s.finished:
		e.samples = slices.Delete(e.samples, 1, 2) // keep the last progress of a very slow consumer in view
	case k == diagnosis.MaxSamples:
		e.samples = slices.Delete(e.samples, 0, 1)
	}
	e.samples = append(e.samples, s)
}

// recordAnswer is called for each acknowledgement of any kind. It shows that the message and its answer have got through.
func (c *Consumer) recordAnswer(seq uint64) {
	c.evidence.lastAnswer = c.env.Clock.Now()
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

// recordAckTime checks whether the acknowledgement t of the pending message p, which has had count deliveries, is late.
func (c *Consumer) recordAckTime(t AckTokens, p store.Pending, count uint64) {
	took, wait := time.Duration(c.env.Clock.Now()-p.Time), c.ackWait(t.Deliveries)
	switch {
	case t.Deliveries == 0 || wait <= 0: // a flow control response
		return
	case t.Deliveries < count:
		// The time of an earlier delivery is known only if it was the first. It is a lower bound otherwise.
		if first := c.holders.find(p.StreamSeq).firstDelivered; t.Deliveries == 1 && first != 0 {
			took = time.Duration(c.env.Clock.Now() - first)
		} else {
			took += wait
		}
	}
	if took > wait {
		c.recordLateAck(took, wait)
	} else if c.evidence.troubles != nil && count == 1 {
		c.evidence.troubles.lateness.LastTimely = c.now()
	}
}

// recordAckAfterEnding is called for the acknowledgement of a message that is not pending. It is late if the message was given up.
func (c *Consumer) recordAckAfterEnding(t AckTokens) {
	if c.cfg.MaxDeliver <= 0 {
		return
	}
	if e := c.outcomes.findEnding(t.StreamSeq); e != nil && e.kind == endedByMaxDeliver && c.evidence.lastTimeout >= e.at {
		wait := c.ackWait(e.deliveries)
		c.recordLateAck(wait+time.Duration(c.env.Clock.Now()-e.at), wait)
	}
}

func (c *Consumer) recordLateAck(took, wait time.Duration) {
	l, now := &c.evidence.ensureTroubles().lateness, c.now()
	if !l.IsCurrent(now) {
		l.Count = 0
	}
	l.Count, l.At, l.Took, l.AckWait = l.Count+1, now, took, wait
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
func (e *evidence) recordUpdate(hasNewFilter, hasNewAckWait bool) {
	if hasNewFilter {
		e.hasDelivered, e.samples = false, nil
	}
	if hasNewAckWait && e.troubles != nil {
		e.troubles.lateness = diagnosis.Lateness{}
	}
}

// HandleNotice takes a report of a client's server about this consumer. Call it on the stream's goroutine.
func (c *Consumer) HandleNotice(n *core.ConsumerNotice) {
	d := &drop{ConsumerNotice: n, at: c.env.Clock.Now()}
	if n.Kind == core.NoticePullDenied {
		c.recordRefusal(diagnosis.Refusal{})
		c.evidence.troubles.pullDenial = d
		return
	}
	t, ok := ParseAck([]byte(n.Subject))
	if d.seq = t.StreamSeq; !ok || !c.isOutstanding(d.seq) || !c.isOwnAckSubject(n.Subject, d.seq) {
		return
	}
	_, isPending := c.state.State().GetPending(d.seq)
	switch n.Kind {
	case core.NoticeReceived:
		if isPending && t.Deliveries == c.countDeliveries(d.seq) && !n.IsForeign {
			c.holders.setHolder(c.state.State(), d.seq, n.Client)
		}
	case core.NoticeDeliveryDropped:
		c.evidence.ensureTroubles().deliveryDrop = d
	case core.NoticeAckDropped:
		// While there is no leader, no acknowledgement has a way back.
		isDueToElection := n.Reason == drops.NoInterest.String() && t.ConsumerSeq <= c.evidence.resumedDeliveries
		if isDueToElection || c.cfg.AckPolicy == api.AckNone || d.seq > c.state.State().Delivered.Stream {
			return
		}
		if c.evidence.ensureTroubles().ackDrop = d; isPending && n.Client != nil && t.Deliveries == c.countDeliveries(d.seq) {
			c.holders.setHolder(c.state.State(), d.seq, n.Client)
		}
	}
}

// isOutstanding reports whether the message at seq may still need a client, or was given up.
func (c *Consumer) isOutstanding(seq uint64) bool {
	st := c.state.State()
	if _, isPending := st.GetPending(seq); isPending || seq > st.Delivered.Stream || c.cfg.AckPolicy == api.AckNone {
		return true
	}
	e := c.outcomes.findEnding(seq)
	return e != nil && e.kind == endedByMaxDeliver
}

// isOwnAckSubject reports whether subj is the ack subject of a delivery of the message at seq. Only who has had the message knows
// its timestamp.
func (c *Consumer) isOwnAckSubject(subj string, seq uint64) bool {
	numbers, ok := strings.CutPrefix(subj, protocol.AckPrefix+c.ackAddress+".")
	tokens := strings.Split(numbers, ".")
	if !ok || len(tokens) < 4 {
		return false
	}
	var m store.Record
	if err := c.env.Messages.Load(seq, &m); err != nil {
		return false
	}
	return tokens[3] == strconv.FormatInt(m.Time, 10)
}
