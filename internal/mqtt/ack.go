package mqtt

// This file acknowledges a client's publishes, in order, once the streams have responded.

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
)

// pendingAck collects the outcome of one PUBLISH, which has several concurrent steps: the delivery, and one write for
// each stream that stores the message. Each step sets its own fields and then calls complete. The last call reads all
// fields and acknowledges the PUBLISH.
type pendingAck struct {
	account *account
	conn    *Conn       // nil for a message from $MQTT.pub
	reply   []byte      // reply subject of a message from $MQTT.pub
	kind    packet.Type // 0 if the client gets no packet
	id      uint16
	will    *willPublication // nil unless the message is a will

	remaining atomic.Int32 // calls of complete that are outstanding
	err       atomic.Pointer[packet.Error]

	stored      bool   // a persistent session wanted the message
	retained    bool   // the message was sent to the stream of retained messages
	unwanted    []byte // the message's subject and header block if it had no subscriber
	subjectLen  int    // of the subject in unwanted
	trace       *trace.Recorder
	traceDetail *trace.MQTT

	// Guarded by conn.mu.
	finished bool
	next     *pendingAck
}

// ackQueue is the list of a connection's publishes that have not been acknowledged yet, oldest first.
type ackQueue struct {
	first, last *pendingAck
	length      int
	shrunk      chan struct{}       // closed when the queue has become shorter; nil while nobody waits
	unreleased  map[uint16]struct{} // identifiers of the publishes of QoS 2 whose PUBREL has not arrived
}

// newAck appends an acknowledgement to the queue. It blocks the read loop while the queue is full.
func (c *Conn) newAck(kind packet.Type, id uint16) *pendingAck {
	c.mu.Lock()
	if c.acks.length >= receiveMaximum {
		c.mu.Unlock()
		c.runBlocking(func() { c.awaitAckQueueAtMost(receiveMaximum / 2) })
		c.mu.Lock()
	}
	defer c.mu.Unlock()
	return c.newAckLocked(kind, id)
}

// newAckLocked appends an acknowledgement to the queue, even if the queue is full.
func (c *Conn) newAckLocked(kind packet.Type, id uint16) *pendingAck {
	ack := &pendingAck{account: c.account, conn: c, kind: kind, id: id}
	ack.remaining.Store(1)
	q := &c.acks
	q.length++
	if q.first == nil {
		q.first = ack
	} else {
		q.last.next = ack
	}
	q.last = ack
	return ack
}

// awaitAckQueueAtMost waits until at most length acknowledgements are pending. It needs no timeout, because the stream
// writes that they wait for have deadlines.
func (c *Conn) awaitAckQueueAtMost(length int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.acks.length > length {
		shrunk := make(chan struct{})
		c.acks.shrunk = shrunk
		c.mu.Unlock()
		<-shrunk
		c.mu.Lock()
	}
}

// handleStoreResult calls complete with the result of a write to a stream. If the account turns out to have no
// JetStream, no session needs a copy, so only RETAIN fails.
func (k *pendingAck) handleStoreResult(p *core.Publisher, err error) {
	if isNoJetStream(err) && k.retained && !errors.Is(err, errCopyDenied) { // like any denial, it does not close the connection
		k.refuseRetain()
	}
	if err == nil || err == errObsolete || isNoJetStream(err) {
		k.complete(p, nil)
		return
	}
	if !errors.Is(err, errSuperseded) {
		k.account.warnf("a message cannot be stored: %v", err)
	}
	k.complete(p, toPacketError(err))
}

// refuseRetain fails a publish with RETAIN in an account without persistence, unless the operator has chosen that. If
// the publisher expects no acknowledgement, only the log can tell.
func (k *pendingAck) refuseRetain() {
	a := k.account
	if a.server.settings.Load().IgnoresRetain {
		return
	}
	if k.kind != 0 || len(k.reply) > 0 {
		k.err.CompareAndSwap(nil, errRetainUnavailable)
		return
	}
	a.warnRetainOnce.Do(func() {
		a.server.log.Warnf("MQTT in account %q: retained messages are delivered but not kept: that needs JetStream for the account", a.core.Name())
	})
}

// complete records that one part of the publish has ended, with the error e if it is not nil.
func (k *pendingAck) complete(p *core.Publisher, e *packet.Error) {
	if e != nil {
		k.err.CompareAndSwap(nil, e)
	}
	if k.remaining.Add(-1) > 0 {
		return
	}
	e = k.err.Load()
	if e == nil && k.hasNoInterest() {
		var from *core.Conn
		if k.conn != nil {
			from = k.conn.conn
			from.Account().CountLost(from, k.unwanted[:k.subjectLen], 1)
		}
		k.account.core.RecordConnDrop(drops.NoInterest, k.unwanted[:k.subjectLen], k.unwanted[k.subjectLen:], from, nil)
	}
	if k.trace != nil {
		k.finishTrace(p, e)
	}
	if k.conn == nil {
		k.account.respondToNATS(p, k.reply, e)
	} else {
		k.conn.sendFinishedAcks(p, k)
	}
}

// hasNoInterest reports whether the message had no subscriber, and was neither stored for a session nor retained.
//
func (k *pendingAck) hasNoInterest() bool { return k.unwanted != nil && !k.stored && !k.retained }

// setUnwanted records that m had no subscriber, with what its record in the history would need.
func (k *pendingAck) setUnwanted(m *core.Msg) {
	k.unwanted, k.subjectLen = slices.Concat(m.Subject, m.Header()), len(m.Subject)
}

// deferTraceUntilStored keeps the trace r open until the streams have responded. r.SetIngressMQTT must have been
// called.
func (k *pendingAck) deferTraceUntilStored(r *trace.Recorder) {
	r.Hold()
	k.trace, k.traceDetail = r, r.IngressMQTT()
}

// finishTrace records the outcome in the trace and releases it. e is the publish's error, or nil.
func (k *pendingAck) finishTrace(p *core.Publisher, e *packet.Error) {
	d := k.traceDetail
	d.Stored = k.stored
	d.Retained = k.retained && e == nil
	d.End = time.Now()
	if e == nil && k.hasNoInterest() {
		d.Drop = drops.NoInterest.String()
	} else if e != nil && e.Code != packet.NotAuthorized { // a denial is in the trace already
		d.Drop = drops.StreamUnconfirmed.String()
		if e.Code == packet.QuotaExceeded {
			d.Drop = drops.StreamLimits.String()
		}
		if k.conn != nil { // the publisher of a message on $MQTT.pub may still be adding events
			k.trace.Fail(e.Text)
		}
	}
	p.FinishTrace(k.trace)
}

// sendFinishedAcks marks k as finished, and sends the finished acknowledgements at the front of the queue.
func (c *Conn) sendFinishedAcks(p *core.Publisher, k *pendingAck) {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := &c.acks
	k.finished = true
	for ; q.first != nil && q.first.finished; q.first, q.length = q.first.next, q.length-1 {
		k, e := q.first, q.first.err.Load()
		if k.kind == 0 || c.isClosing() {
			continue
		}
		isStoreError := e != nil && e.Code != packet.NotAuthorized && e.Code != packet.PacketIDNotFound
		if isStoreError && c.version != packet.V5 {
			c.fail(packet.NewError(e.Code, "a message cannot be stored: "+e.Text)) // MQTT 3 cannot report an error in an ack
			continue
		}
		if e != nil && k.kind == packet.PUBREC {
			delete(q.unreleased, k.id)
		}
		c.sendAckLocked(p, k.kind, k.id, e)
	}
	if q.shrunk != nil {
		close(q.shrunk)
		q.shrunk = nil
	}
}

// sendAckLocked queues a PUBACK, PUBREC, PUBREL or PUBCOMP, which reports the failure e if that is not nil.
func (c *Conn) sendAckLocked(p *core.Publisher, kind packet.Type, id uint16, e *packet.Error) {
	code := packet.Success
	if e != nil {
		code = e.Code
	}
	c.packetBuf = packet.AppendAck(c.packetBuf[:0], c.version, kind, id, code, c.ackReasonString(e, 0))
	p.QueuePacket(c.conn, c.packetBuf)
}
