package mqtt

// This file limits the number of unacknowledged messages to a client, and resends those that stay unacknowledged.
//

import (
	"bytes"
	"cmp"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// maxWindow is the maximum number of unacknowledged messages. It also divides the packet identifiers: messages from
// consumers use those above maxWindow, and all other messages use 1 to maxWindow.
const maxWindow = 1<<15 - 1

// deliveryWindow holds a connection's messages until the client has acknowledged them.
type deliveryWindow struct {
	limit    int
	waiting  []*delivery
	hold     *liveHold // nil unless live messages wait for retained ones
	byID     map[uint16]*delivery
	bySource map[deliverySource]*delivery // the messages from consumers, to recognize redeliveries

	inFlight        int   // deliveries that the client has yet to acknowledge
	inFlightBytes   int64 // total size of the deliveries in flight
	waitingBytes    int64 // size of the waiting messages that exist only in memory
	prefetchedBytes int64 // size of the waiting messages from consumers
	retainedBytes   int64 // the part of waitingBytes that belongs to retained messages
	numReplays      int   // subscriptions whose retained messages have not all been queued
	waitingRetained int   // number of waiting retained messages
	waitingQoS0     int   // number of QoS 0 messages queued behind retained messages; later ones must queue too
	lastID          uint16
	lastOrder       uint64
	numFinished     uint64      // deliveries that have ended
	loading         bool        // the first waiting message is being read from the stream, or waits for the socket
	knowsOpen       bool        // the session's record listed all messages that earlier connections had sent
	resendTimer     *time.Timer // nil unless the timer is running
	acks            *scratch    // ack subjects to publish to when Conn.mu is released, each followed by a space; may be nil

	checksummed string // the consumer of the last stored message that got a packet identifier
	checksum    uint16 // of that consumer's name
}

// queueAck queues the JetStream acknowledgement of a message of s for unlockAndSendAcks.
func (w *deliveryWindow) queueAck(s *stream, src deliverySource, consumerSeq uint64) {
	if w.acks == nil {
		w.acks = borrowScratch()
	}
	w.acks.bytes = append(s.appendAckSubject(w.acks.bytes, src, consumerSeq), ' ')
}

// unlockAndSendAcks releases c.mu, and then publishes the JetStream acknowledgements that were queued while it was
// held.
func (c *Conn) unlockAndSendAcks(p *core.Publisher) {
	if cap(c.packetBuf) > bufpool.Medium || cap(c.propertyBuf) > bufpool.Medium || cap(c.topicBuf) > bufpool.Medium {
		c.packetBuf, c.topicBuf = bufpool.Trim(c.packetBuf), bufpool.Trim(c.topicBuf)
		c.propertyBuf = bufpool.Trim(c.propertyBuf)
	}
	acks := c.window.acks
	if acks == nil {
		c.mu.Unlock()
		return
	}
	c.window.acks = nil
	c.mu.Unlock()
	for rest := acks.bytes; len(rest) > 0; {
		var subject []byte
		subject, rest, _ = bytes.Cut(rest, []byte(" "))
		c.account.publish(p, subject, nil)
	}
	acks.release()
}

// withLockIfOpen calls f with c.mu held and a publisher, unless the connection has closed.
func (c *Conn) withLockIfOpen(f func(p *core.Publisher)) {
	c.server.withPublisher(func(p *core.Publisher) {
		c.mu.Lock()
		defer c.unlockAndSendAcks(p)
		if !c.closed {
			f(p)
		}
	})
}

// adjustCounts adds d to the window's totals if sign is 1, and removes it if sign is -1.
func (w *deliveryWindow) adjustCounts(d *delivery, sign int) {
	if d.state == stateCompleted {
		return
	}
	switch size := int64(sign) * d.size(); {
	case d.state != stateWaiting:
		w.inFlight, w.inFlightBytes = w.inFlight+sign, w.inFlightBytes+size
	case d.isRetained:
		w.waitingRetained, w.waitingBytes = w.waitingRetained+sign, w.waitingBytes+size
		w.retainedBytes += size
	case d.source.Seq != 0:
		w.prefetchedBytes += size
	case d.qos == 0:
		w.waitingQoS0, w.waitingBytes = w.waitingQoS0+sign, w.waitingBytes+size
	default:
		w.waitingBytes += size
	}
}

// add registers d, and appends it to the waiting messages unless it has been sent.
func (w *deliveryWindow) add(d *delivery) {
	if w.byID == nil {
		w.byID, w.bySource = make(map[uint16]*delivery), make(map[deliverySource]*delivery)
	}
	w.lastOrder++
	d.order = w.lastOrder
	if d.id != 0 {
		w.byID[d.id] = d
	}
	if d.source.Seq != 0 {
		w.bySource[d.source] = d
	}
	if d.member != nil {
		d.member.addHeld(1)
	}
	w.adjustCounts(d, 1)
	if d.state != stateWaiting {
		return
	}
	if w.hold != nil && !d.isRetained {
		w.hold.held = append(w.hold.held, d)
	} else {
		w.waiting = append(w.waiting, d)
	}
}

// holdsBackQoS0 reports whether a live message of QoS 0 has to wait for other messages.
func (w *deliveryWindow) holdsBackQoS0() bool {
	return w.hold != nil || w.waitingRetained+w.waitingQoS0 > 0
}

// remove unregisters d, which must not be in w.waiting any more.
func (w *deliveryWindow) remove(d *delivery) {
	w.adjustCounts(d, -1)
	delete(w.byID, d.id)
	delete(w.bySource, d.source)
	if d.member != nil {
		d.member.addHeld(-1)
	}
}

// assignID gives d a free packet identifier. For a stored message, the identifier is derived from the consumer and the
// stream sequence. A redelivery after a crash then nearly always has the same identifier, so that the client can
// recognize a duplicate of a QoS 2 message.
func (w *deliveryWindow) assignID(d *delivery) {
	if d.source.Seq != 0 {
		if name := d.source.Consumer; name != w.checksummed {
			w.checksummed, w.checksum = name, uint16(crc32.ChecksumIEEE([]byte(name)))
		}
		d.id = uint16(d.source.Seq) + w.checksum | (maxWindow + 1)
		for w.byID[d.id] != nil {
			d.id = d.id + 1 | (maxWindow + 1)
		}
	} else {
		for d.id == 0 || w.byID[d.id] != nil {
			w.lastID = w.lastID%maxWindow + 1
			d.id = w.lastID
		}
	}
	w.byID[d.id] = d
}

// enqueueLocked sends d as soon as the window has space.
func (c *Conn) enqueueLocked(p *core.Publisher, d *delivery) {
	c.window.add(d)
	c.sendWaitingLocked(p)
	c.limitWaitingLocked(p)
}

// limitWaitingLocked closes a client for which too many messages wait. Before that can happen, it stops holding live
// messages back for retained ones.
func (c *Conn) limitWaitingLocked(p *core.Publisher) {
	w, most := &c.window, c.server.settings.Load().affordablePending()
	if w.hold != nil && w.waitingBytes-w.retainedBytes > most/2 {
		c.releaseLiveLocked(p)
	}
	if w.waitingBytes > most {
		c.conn.CloseSlowConsumer()
	}
}

// sendWaitingLocked sends waiting messages while the window has space. The messages in flight may take up half of
// max_pending, so that a session's large backlog does not make its client a slow consumer.
func (c *Conn) sendWaitingLocked(p *core.Publisher) {
	w, maxBytes := &c.window, c.server.settings.Load().pacedPending()/2
	for len(w.waiting) > 0 && !w.loading {
		d := w.waiting[0]
		if d.id == 0 && len(w.byID) >= maxWindow { // completed deliveries hold identifiers, but no space in the window
			return
		}
		if d.qos > 0 || d.unloaded {
			isFull := w.inFlight >= w.limit || (w.inFlight > 0 && w.inFlightBytes+d.size() > maxBytes)
			if isFull {
				return
			}
		}
		if d.unloaded {
			w.loading = true
			c.server.deps.Broker.Go("mqtt load", func() { c.loadFirstWaitingMsg(d) })
			return
		}
		if d.qos == 0 && d.source.Seq != 0 && c.conn.Stats().Pending > maxBytes/2 {
			c.pauseSendingLocked()
			return
		}
		w.waiting[0] = nil
		if len(w.waiting) == 1 && cap(w.waiting) == 1 {
			w.waiting = w.waiting[:0] // keep the slice's memory for reuse
		} else {
			w.waiting = w.waiting[1:]
		}
		w.adjustCounts(d, -1)
		d.state = statePublished
		w.adjustCounts(d, 1)
		c.sendLocked(p, d)
	}
}

// pauseSendingLocked lets the socket catch up. No acknowledgements pace the stored messages that go out with QoS 0.
func (c *Conn) pauseSendingLocked() {
	c.window.loading = true
	time.AfterFunc(retryPause, func() {
		c.withLockIfOpen(func(p *core.Publisher) {
			c.window.loading = false
			c.sendWaitingLocked(p)
		})
	})
}

// sendLocked sends the PUBLISH for d, or finishes d if the client must not get it.
func (c *Conn) sendLocked(p *core.Publisher, d *delivery) {
	w, rules := &c.window, c.conn.Grant().Permissions
	if d.id == 0 && d.qos > 0 {
		w.assignID(d)
	}
	switch payload, refusal := c.encodePublishLocked(d); {
	case d.subject == nil: // the stream no longer has the message, or the subscription leaves it out
	case !c.maySubscribe(d.sub) && d.source.Seq != 0:
		w.remove(d) // not acknowledged, so a user with permission can still receive it
		return
	case !c.maySubscribe(d.sub), rules != nil && !rules.MayReceive(d.subject, d.sub.group):
		c.dropDelivery(d, drops.SubscriptionDenied)
	case d.isExpired() && !d.dup:
		c.dropDelivery(d, drops.Expired)
	case refusal != "":
		c.dropDelivery(d, drops.ReasonFromTrace(refusal))
	default:
		c.writePublishLocked(p, d, payload)
		if d.qos > 0 {
			c.startAckWaitLocked(d)
			return
		}
	}
	c.finishDeliveryLocked(d)
}

func (c *Conn) dropDelivery(d *delivery, why drops.Reason) {
	c.account.core.RecordConnDrop(why, d.subject, d.header, nil, c.conn)
}

// finishDeliveryLocked removes d from the window, and queues the JetStream ack for its stored PUBREL or message, if
// any.
func (c *Conn) finishDeliveryLocked(d *delivery) {
	w := &c.window
	w.remove(d)
	w.numFinished++
	if d.source.Seq != 0 && d.sub != nil && d.sub.consumer == d.source.Consumer {
		d.sub.progress.addFinished(storedID{d.source.Seq, d.storedAt}, c.server.settings.Load())
	}
	if d.pubrelSeq != 0 {
		c.queuePubrelAckLocked(d.pubrelSeq)
	} else if d.source.Seq != 0 {
		w.queueAck(c.account.messages, d.source, d.consumerSeq)
	}
}

// handleAck processes a PUBACK, PUBREC or PUBCOMP.
func (c *Conn) handleAck(kind packet.Type, id uint16, code packet.Code) {
	p, w := c.conn.Publisher(), &c.window
	var received *delivery
	c.mu.Lock()
	switch d, refused := w.byID[id], code >= packet.UnspecifiedError; {
	case d == nil || d.state == stateCompleted:
		if kind == packet.PUBREC && !refused {
			c.sendAckLocked(p, packet.PUBREL, id, errUnknownPacketID)
		}
	case d.state == stateReleased && kind == packet.PUBCOMP && d.isUnconfirmed:
		w.adjustCounts(d, -1)
		d.state, d.message = stateCompleted, message{qos: 2}
		c.sendWaitingLocked(p)
	case d.isFinishedBy(kind, refused):
		c.finishDeliveryLocked(d)
		if kind == packet.PUBACK { // with QoS 2, a request about the PUBREL may still refer to d
			d.release()
		}
		c.sendWaitingLocked(p)
	case kind == packet.PUBREC && d.qos == 2:
		if d.state == statePublished && d.source.Seq != 0 {
			d.state, received = stateReceived, d
		} else if d.state == statePublished || d.state == stateReleased {
			c.sendPubrelLocked(p, d)
		}
	}
	c.unlockAndSendAcks(p)
	if received != nil {
		c.storePubrel(p, received)
	}
}

// isFinishedBy reports whether an acknowledgement of the given kind is the last packet of the delivery.
func (d *delivery) isFinishedBy(kind packet.Type, refused bool) bool {
	switch kind {
	case packet.PUBACK:
		return d.state == statePublished && d.qos == 1
	case packet.PUBREC:
		return d.state == statePublished && refused
	case packet.PUBCOMP:
		return d.state == stateReleased
	}
	return false
}

func (c *Conn) sendPubrelLocked(p *core.Publisher, d *delivery) {
	d.state = stateReleased
	c.sendAckLocked(p, packet.PUBREL, d.id, nil)
	c.startAckWaitLocked(d)
}

// startAckWaitLocked schedules d to be resent if it is not acknowledged within AckWait. It does nothing for MQTT 5,
// which forbids resending on the same connection.
func (c *Conn) startAckWaitLocked(d *delivery) {
	w := &c.window
	if c.version != packet.V5 {
		d.sentAt = time.Now()
		if w.resendTimer == nil {
			w.resendTimer = time.AfterFunc(c.server.settings.Load().AckWait, func() { c.withLockIfOpen(c.resendLocked) })
		}
	}
}

// resendLocked repeats the PUBLISH or PUBREL of each delivery whose ack wait has passed.
func (c *Conn) resendLocked(p *core.Publisher) {
	w, wait := &c.window, c.server.settings.Load().AckWait
	next, congested := wait, c.conn.Stats().Pending > 0 && c.conn.Stats().Pending >= w.inFlightBytes/2
	for _, d := range w.listUnacked() {
		if left := wait - time.Since(d.sentAt); left > 0 {
			next = min(next, left)
			continue
		}
		if congested {
			continue // much of the first attempt is still in the outbound queue
		}
		switch d.state {
		case statePublished:
			d.dup = true
			c.sendLocked(p, d)
		case stateReleased:
			c.sendPubrelLocked(p, d)
		}
	}
	c.sendWaitingLocked(p)
	if w.inFlight == 0 {
		w.resendTimer = nil
	} else {
		w.resendTimer.Reset(max(next, wait/10))
	}
}

// listUnacked returns the deliveries that have a packet identifier, in the order in which they were sent.
func (w *deliveryWindow) listUnacked() []*delivery {
	return slices.SortedFunc(maps.Values(w.byID), func(a, b *delivery) int { return cmp.Compare(a.order, b.order) })
}
