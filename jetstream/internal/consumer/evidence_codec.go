package consumer

// This file encodes what a leader has seen go wrong with a consumer, as a part of its outcomes. [I-12]

import (
	"cmp"
	"time"

	"github.com/midge-nats/midge/internal/investigate/diagnosis"
	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/internal/investigate/notice"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// maxSavedLosses is more than two for each cause of a removal.
const maxSavedLosses = 64

// encodeEvidence returns nil if nothing has gone wrong.
func (c *Consumer) encodeEvidence() []byte {
	e, closed := &c.evidence, c.findClosedClient()
	if e.troubles == nil && c.incidents == nil && closed == nil && e.lastNak == 0 && e.lastTimeout == 0 {
		return nil
	}
	w := outcomeWriter{epoch: c.created.UnixNano()}
	w.writeIncidents(cmp.Or(c.incidents, new(incidents)))
	w.writeUints(uint64(c.state.State().NumPending()), c.activity.deliveredAtAck, e.loopingSeq)
	w.writeFlag(e.isLastNakPlain)
	w.writeTimes(e.lastNak, e.lastTimeout, e.lastAnswer)
	w.writeDates(cmp.Or(c.lastDeliveryTime, e.earlierDelivery), cmp.Or(c.lastAckTime, e.earlierAck))
	w.writeTroubles(cmp.Or(e.troubles, new(troubles)))
	w.writeDeparture(closed)
	return w.text
}

// recallEvidence continues with the evidence of an earlier leader. If the consumer has moved since that was saved, as
// before a crash, its troubles may be over, and only the incidents still hold.
func (c *Consumer) recallEvidence(saved *savedOutcomes) {
	if len(saved.evidence) == 0 {
		return
	}
	r := outcomeReader{Varints: store.Varints{Rest: saved.evidence}, epoch: saved.created}
	e, in := c.evidence, r.readIncidents()
	numPending, deliveredAtAck := r.Uint(), r.Uint()
	e.loopingSeq, e.isLastNakPlain = r.Uint(), r.readFlag()
	e.lastNak, e.lastTimeout = r.readTime(), r.readTime()
	e.lastAnswer = r.readTime()
	e.earlierDelivery, e.earlierAck = r.readDate(), r.readDate()
	e.troubles = r.readTroubles()
	isFromFuture := c.env.Clock.IsFuture(r.latest) // such evidence would not age
	if d := r.readDeparture(); d != nil {
		e.troubles.remoteDepartures = []*notice.Departure{d}
	}
	if r.Bad || isFromFuture {
		return
	}
	c.incidents = in
	if st := c.state.State(); st.Delivered == saved.delivered && uint64(st.NumPending()) == numPending {
		c.evidence, c.activity.deliveredAtAck = e, deliveredAtAck
	}
}

func (w *outcomeWriter) writeIncidents(in *incidents) {
	w.writeDates(in.reset.At)
	w.writeUints(in.reset.From, in.reset.To, uint64(len(in.losses)))
	for _, l := range in.losses {
		w.writeTexts(string(l.Cause))
		w.writeFlag(l.WasDelivered)
		w.writeUints(l.Count, l.Possible, l.Seq)
		w.writeDates(l.At)
	}
}

func (r *outcomeReader) readIncidents() *incidents {
	in := &incidents{reset: diagnosis.Reset{At: r.readDate(), From: r.Uint(), To: r.Uint()}}
	for range r.readBelow(maxSavedLosses) {
		in.losses = append(in.losses, diagnosis.Loss{
			Cause: api.RemovalCause(r.Text()), WasDelivered: r.readFlag(),
			Count: r.Uint(), Possible: r.Uint(), Seq: r.Uint(), At: r.readDate(),
		})
	}
	return in
}

func (w *outcomeWriter) writeTroubles(t *troubles) {
	for _, d := range [...]*drop{t.ackDrop, t.deliveryDrop, t.pullDenial} {
		w.writeDrop(d)
	}
	w.writeTimes(t.lastUnreachablePull)
	w.writeTexts(t.unreachableInbox)

	r := &t.refusal
	w.writeDates(r.At, r.Accepted)
	w.writeFlag(r.IsRecurring)
	w.writeTexts(r.Status)
	w.writeUints(uint64(r.MessageBytes), uint64(r.MaxBytes), r.Message.Seq)

	l := &t.lateness
	w.writeUints(uint64(l.Count), uint64(l.Harmful), uint64(l.Rounds))
	w.writeUints(uint64(l.Took), uint64(l.AckWait), uint64(l.Longest))
	w.writeDates(l.RoundStart, l.At, l.LastTimely)
}

func (r *outcomeReader) readTroubles() *troubles {
	return &troubles{
		ackDrop:             r.readDrop(notice.AckDropped),
		deliveryDrop:        r.readDrop(notice.DeliveryDropped),
		pullDenial:          r.readDrop(notice.PullDenied),
		lastUnreachablePull: r.readTime(),
		unreachableInbox:    r.Text(),
		refusal: diagnosis.Refusal{
			At: r.readDate(), Accepted: r.readDate(), IsRecurring: r.readFlag(), Status: r.Text(),
			MessageBytes: int(r.Uint()), MaxBytes: int(r.Uint()), Message: diagnosis.Message{Seq: r.Uint()},
		},
		lateness: diagnosis.Lateness{
			Count: int(r.Uint()), Harmful: int(r.Uint()), Rounds: int(r.Uint()),
			Took: time.Duration(r.Uint()), AckWait: time.Duration(r.Uint()), Longest: time.Duration(r.Uint()),
			RoundStart: r.readDate(), At: r.readDate(), LastTimely: r.readDate(),
		},
	}
}

func (w *outcomeWriter) writeDrop(d *drop) {
	w.writeFlag(d != nil)
	if d == nil {
		return
	}
	w.writeTimes(d.at)
	w.writeUints(d.seq)
	w.writeTexts(d.Subject, d.Reason, d.Server, d.Rule)
	w.writeFlag(d.IsAtLink)
	w.writeFlag(d.IsForeign)
	w.writeClient(d.Client)
}

func (r *outcomeReader) readDrop(kind notice.Kind) *drop {
	if !r.readFlag() {
		return nil
	}
	return &drop{at: r.readTime(), seq: r.Uint(), Notice: &notice.Notice{
		Kind: kind, Subject: r.Text(), Reason: r.Text(), Server: r.Text(), Rule: r.Text(),
		IsAtLink: r.readFlag(), IsForeign: r.readFlag(), Client: r.readClient(),
	}}
}

func (w *outcomeWriter) writeDeparture(d *notice.Departure) {
	if d == nil || !isNamed(d.Client) {
		w.writeClient(nil)
		return
	}
	w.writeClient(d.Client)
	w.writeTexts(string(d.Why))
	w.writeDates(d.At)
}

func (r *outcomeReader) readDeparture() *notice.Departure {
	client := r.readClient()
	if client == nil {
		return nil
	}
	return &notice.Departure{Client: client, Why: drops.Closing(r.Text()), At: r.readDate()}
}

func (w *outcomeWriter) writeFlag(isSet bool) {
	if isSet {
		w.writeUints(1)
	} else {
		w.writeUints(0)
	}
}

func (r *outcomeReader) readFlag() bool { return r.readBelow(2) == 1 }

func (w *outcomeWriter) writeDates(times ...time.Time) {
	for _, t := range times {
		if t.IsZero() {
			w.writeTimes(0)
		} else {
			w.writeTimes(t.UnixNano())
		}
	}
}

func (r *outcomeReader) readDate() time.Time { return timeOrZero(r.readTime()) }
