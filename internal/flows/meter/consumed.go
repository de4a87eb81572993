package meter

// This file counts a worker's deliveries and acknowledgements. Their ack subjects say all that it needs, whichever
// server has the consumer.

import (
	"bytes"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
)

// The numbers of a flow's deliveries that are timed at once. A consumer may need no acknowledgements, so it gets more
// than a few only after the first.
const (
	freeOpenDeliveries  = 16
	firstOpenDeliveries = 128
	maxOpenDeliveries   = 4096
)

// maxHandlingTime is how long an idle flow waits for an acknowledgement.
const maxHandlingTime = time.Hour

// deliveries is what a flow with the role flows.Consume remembers of its deliveries.
type deliveries struct {
	open     map[uint64]mono.Time // by the hash of the ack subject
	capacity int                  // of open, as charged
	latestAt mono.Time

	numTimed  int // in this second
	secondEnd mono.Time

	// Of the latest first delivery that was timed.
	streamSeq, backlog uint64
}

// areAwaited reports whether acknowledgements may still come. d may be nil.
func (d *deliveries) areAwaited(now mono.Time) bool {
	return d != nil && len(d.open) > 0 && now.Sub(d.latestAt) < maxHandlingTime
}

// lastConsumed spares a meter the parsing of the ack subjects of one consumer.
type lastConsumed struct {
	prefix []byte // up to the numbers
	flow   *Flow  // nil if prefix is not valid
}

// NoteEphemeral records that the client creates an ephemeral consumer on a stream. Its deliveries do not say so.
func (m *Meter) NoteEphemeral(stream []byte) { m.ephemeralStreams |= bitOfStream(stream) }

func bitOfStream(name []byte) uint64 { return 1 << (xxhash.Sum64(name) % 64) }

// ConsumedAgain is a fast Consumed for the same consumer as in its last call, and returns nil for any other. m may be
// nil.
func (m *Meter) ConsumedAgain(ack []byte) *Flow {
	if m != nil && m.lastConsumed.flow != nil && bytes.HasPrefix(ack, m.lastConsumed.prefix) {
		return m.lastConsumed.flow
	}
	return nil
}

// Consumed returns the flow of the consumer of an ack subject, or nil if it is none. guesses is set if the meter does
// not see which consumers its workers create.
func (m *Meter) Consumed(ack []byte, guesses bool) *Flow {
	var buf [flows.MaxTextBytes]byte
	name, prefix := m.appendConsumer(buf[:0], ack, guesses)
	if prefix == nil {
		return nil
	}
	f := m.ensure(&m.consumed, name, false)
	if f.deliveries == nil {
		f.deliveries = new(deliveries)
	}
	l := &m.lastConsumed
	l.prefix, l.flow = append(l.prefix[:0], prefix...), f
	return f
}

// HasConsumed reports whether Consumed has a flow for ack already.
func (m *Meter) HasConsumed(ack []byte, guesses bool) bool {
	var buf [flows.MaxTextBytes]byte
	name, _ := m.appendConsumer(buf[:0], ack, guesses)
	return m.consumed[string(name)] != nil
}

// appendConsumer appends the name of the flow for an ack subject. prefix is the subject up to its numbers, or nil.
func (m *Meter) appendConsumer(dst, ack []byte, guesses bool) (name, prefix []byte) {
	names := acksubject.JoinedNames(ack)
	stream, consumer, _ := bytes.Cut(names, []byte("."))
	if len(consumer) == 0 || bytes.HasPrefix(stream, []byte("$MQTT_")) { // those consumers are the servers' own
		return dst, nil
	}
	isEphemeral := m.ephemeralStreams&bitOfStream(stream) != 0 || (guesses && flows.LooksMadeUp(consumer))
	name = flows.AppendConsumer(append(append(dst, stream...), '\n'), consumer, isEphemeral)
	end := cap(ack) - cap(names) + len(names) // names is a part of ack
	return name, ack[:end+1]
}

// SetStreamAccount records that the consumer is in another account than the worker.
func (f *Flow) SetStreamAccount(name string) {
	if len(f.interest) == 0 {
		f.addInterest(flows.Interest{Account: name, IsKept: true})
	}
	f.interest[0].Messages = 1
}

// CountDelivery counts a delivery. It reports whether TimeDelivery should follow, which it does for the first ones in
// each second, and for the one that ends a backlog.
func (f *Flow) CountDelivery(ack []byte, size int, now mono.Time) (mustTime bool) {
	f.Count(1, size)
	d := f.deliveries
	if now >= d.secondEnd {
		d.numTimed, d.secondEnd = 0, now.Add(time.Second)
	}
	return d.numTimed < exactPerSecond || (d.backlog > 0 && bytes.HasSuffix(ack, []byte(".0")))
}

// TimeDelivery counts how long a message has waited in its stream, and begins to wait for its acknowledgement. wall is
// now in nanoseconds since 1970.
func (f *Flow) TimeDelivery(ack []byte, now mono.Time, wall int64) {
	n, ok := acksubject.Parse(ack)
	if !ok {
		return
	}
	d := f.deliveries
	d.numTimed++
	if n.Deliveries == 1 {
		f.counts.Waited.Observe(time.Duration(wall-n.Time), 1)
		// The first delivery of a consumer, also after a reset, says nothing about the earlier backlog.
		if d.streamSeq != 0 && n.StreamSeq > d.streamSeq && n.ConsumerSeq > 1 {
			f.counts.BacklogGrowth += int64(n.Pending - d.backlog)
		}
		d.streamSeq, d.backlog = n.StreamSeq, n.Pending
	}
	if len(d.open) >= max(d.capacity, freeOpenDeliveries) && !f.growOpenDeliveries() {
		for key := range d.open { // at random, because a cumulative acknowledgement leaves the earlier ones open
			delete(d.open, key)
			break
		}
	}
	if d.open == nil {
		d.open = make(map[uint64]mono.Time)
	}
	d.open[keyOf(ack, Received)], d.latestAt = now, now
}

func (f *Flow) growOpenDeliveries() bool {
	d, limit := f.deliveries, firstOpenDeliveries
	if f.hasResponded {
		limit = maxOpenDeliveries
	}
	more := max(d.capacity, 2*freeOpenDeliveries)
	if d.capacity >= limit || !f.account.hasRoomForFlows(more*timeBytes, false) {
		return false
	}
	d.capacity += more
	f.charge(more * timeBytes)
	return true
}

// AckKind is what a worker says of a delivery.
type AckKind uint8

// The kinds of acknowledgements.
const (
	Ack AckKind = iota
	Nak
	Term
	InProgress
)

// CountAck counts an acknowledgement that ends a delivery. It reports whether another one is being timed.
func (f *Flow) CountAck(ack []byte, kind AckKind, now mono.Time) (isTiming bool) {
	f.hasResponded = true
	switch kind {
	case Nak:
		f.counts.Errors++
		f.counts.Naks++
	case Term:
		f.counts.Errors++
		f.counts.Terminated++
	}
	d, key := f.deliveries, keyOf(ack, Received)
	if at, isOpen := d.open[key]; isOpen {
		delete(d.open, key)
		f.countTime(now.Sub(at))
	}
	return len(d.open) > 0
}

// IsTiming reports whether any delivery is being timed.
func (m *Meter) IsTiming() bool {
	for _, f := range m.consumed {
		if len(f.deliveries.open) > 0 {
			return true
		}
	}
	return false
}

// Copied returns the flow of the messages that a stream copies from its origins; see Flow.CountStream.
func (m *Meter) Copied() *Flow { return m.ensure(&m.received, []byte(flows.Other), false) }
