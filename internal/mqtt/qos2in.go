package mqtt

// This file receives messages of QoS 2. A clean session's message is published at once. A persistent session's message
// is held in a stream until its PUBREL, which may arrive on any server.

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/topic"
	"github.com/midge-nats/midge/internal/sandbox/fault"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

var errUnknownPacketID = packet.NewError(packet.PacketIDNotFound, "unknown packet identifier")

func (c *Conn) publishQoS2(m *message, id uint16, dup bool) {
	if slices.Contains(c.released, id) { // the client reuses the identifier without waiting for PUBCOMP
		c.runBlocking(c.processPubrels)
	}
	c.mu.Lock()
	_, repeated := c.acks.unreleased[id]
	if c.acks.unreleased == nil {
		c.acks.unreleased = make(map[uint16]struct{})
	}
	c.acks.unreleased[id] = struct{}{}
	c.mu.Unlock()
	ack := c.newAck(packet.PUBREC, id)
	switch h, traced := trace.Scan(m.header); {
	case repeated:
		ack.complete(c.conn.Publisher(), nil)
	case !c.isPersistent, traced && (h.Only || (!h.External && !c.mayTrace(h.Dest))):
		c.publish(m, ack)
	default:
		c.storeUntilPubrel(m, dup, ack)
	}
}

// exceedsReceiveMaximum reports whether an MQTT 5 client has no quota left for a publish with the given identifier.
// Only QoS 2 messages that await their PUBREL count. Messages that are still being stored are limited by blocking the
// read loop instead.
func (c *Conn) exceedsReceiveMaximum(id uint16) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, repeated := c.acks.unreleased[id]
	return !repeated && len(c.acks.unreleased)-len(c.released) >= receiveMaximum
}

// hashedIDPrefix precedes the hash that stands for a client ID which is no token.
const hashedIDPrefix = "h."

// qos2SubjectPrefix returns the subject prefix under which a client's QoS 2 messages are stored until their PUBREL.
//
func (a *account) qos2SubjectPrefix(clientID string) string {
	const maxTokenBytes = 1024
	if len(clientID) > maxTokenBytes || strings.ContainsAny(clientID, " .*>") || strings.ContainsFunc(clientID, isControl) {
		clientID = hashedIDPrefix + hashName(clientID)
	}
	return a.qos2in.prefix + clientID + "."
}

// storeUntilPubrel stores a persistent session's message until its PUBREL. The message is traced when it is released,
// or now if it is refused.
func (c *Conn) storeUntilPubrel(in *message, dup bool, ack *pendingAck) {
	a, p := c.account, c.conn.Publisher()
	m := c.pushMsg(in)
	defer p.PopFrame()
	if ok, e := c.admitPublish(m); !ok {
		m.Subject = in.subject
		if c.startTrace(m, in, nil) == nil && m.Trace != nil && e != nil {
			m.Trace.Fail(e.Text)
		}
		ack.complete(p, e)
		return
	}
	p.CountSent(m, false)
	if f := c.chooseFault(m, in); f != nil && !c.injectFaultBeforePubrel(m, in, ack, f) {
		return
	}
	h := appendHeader(a.newSessionHeaderBlock(), qosHeader, []byte{'2', '0' + packet.PublishFlags(2, in.retain)})
	h = appendHeader(h, subjectHeader, m.Subject)
	if !bytes.Equal(m.Subject, in.subject) {
		h = appendHeader(h, unmappedHeader, in.subject)
	}
	if g := c.conn.Grant(); g.Permissions.MayRespond() && !g.Permissions.MayPublish(m.Subject) {
		h = appendHeader(h, responderHeader, hashName(g.User))
	}
	r := request{
		stream: a.qos2in, subject: []byte(a.qos2SubjectPrefix(c.clientID) + strconv.Itoa(int(ack.id))),
		header: finishHeaderForStorage(h, in.header.withoutRetain()), payload: in.payload, deadline: a.messageDeadline(),
	}
	// An MQTT 5 client may abandon a failed publish and reuse its packet identifier. The stream may have stored the
	// abandoned message, so a new message must replace it. With links, the late write of an earlier connection may have
	// left one too, if the stream's leader did not know to refuse it.
	replaces := (c.version == packet.V5 || c.fence != nil) && !dup
	if replaces {
		r.payload = bytes.Clone(r.payload)
	}
	a.storeUnreleasedQoS2(p, r, replaces, ack)
}

// storeUnreleasedQoS2 stores a message until its PUBREL, and completes ack. If the stream already has a message with
// the same packet identifier, that message stays unless replaces is set.
func (a *account) storeUnreleasedQoS2(p *core.Publisher, r request, replaces bool, ack *pendingAck) {
	attempt := r
	attempt.write = ack.newWrite(p)
	a.storeInStream(p, &attempt, func(p *core.Publisher, _ uint64, err error) {
		switch exists := isSubjectFull(err); {
		case exists && replaces:
			a.server.deps.Broker.Go("mqtt replace", func() { a.replaceUnreleasedQoS2(r, ack) })
		case exists, err == nil:
			ack.complete(p, nil)
		default:
			ack.complete(p, toPacketError(err))
		}
	})
}

func (a *account) replaceUnreleasedQoS2(r request, ack *pendingAck) {
	old, err := a.qos2in.loadMsg(r.deadline, object{"last_by_subj": string(r.subject)})
	if old != nil {
		err = ack.conn.checkOwnsSession()
		if err == nil {
			err = a.qos2in.deleteMsg(r.deadline, old.Seq)
		}
	}
	a.server.withPublisher(func(p *core.Publisher) {
		if err != nil {
			ack.complete(p, toPacketError(err))
		} else {
			a.storeUnreleasedQoS2(p, r, false, ack)
		}
	})
}

// checkOwnsSession returns an error if a later connection has claimed the session. A connection does that before it
// writes, so after a nil result, nothing that was read before the call is a later connection's.
func (c *Conn) checkOwnsSession() error {
	if c.fence == nil { // within a server, the later connection waits for c
		return nil
	}
	s, err := c.account.loadSession(c.clientID)
	if err == nil && s.Midge.Owner != c.token {
		return errSuperseded
	}
	return err
}

func (c *Conn) handlePubrel(id uint16) {
	if !c.isPersistent {
		c.sendPubcomp(id, false)
		return
	}
	if slices.Contains(c.released, id) || len(c.released) == maxParallel {
		c.runBlocking(c.processPubrels)
	}
	c.released = append(c.released, id)
}

// sendPubcomp sends PUBCOMP, which frees the packet identifier id. wasHeld is true if the stream had a message for id.
func (c *Conn) sendPubcomp(id uint16, wasHeld bool) {
	c.mu.Lock()
	_, known := c.acks.unreleased[id]
	delete(c.acks.unreleased, id)
	c.mu.Unlock()
	var e *packet.Error
	if !known && !wasHeld {
		e = errUnknownPacketID
	}
	c.newAck(packet.PUBCOMP, id).complete(c.conn.Publisher(), e)
}

// releasedQoS2Message is a message whose PUBREL has arrived.
type releasedQoS2Message struct {
	message
	stored *storedMsg    // nil if the stream has no message with the identifier
	ack    *pendingAck   // the outcome of storing its copies; nil if the message is not published
	fault  *fault.Effect // the fault that was injected into the message, or nil
	taken  []byte        // see takeShares
}

// processPubrels processes the PUBRELs in c.released. After a failure the client resends them, so the order of the
// steps matters. First each message is stored for persistent sessions, which is safe to repeat because the stream
// deduplicates it. Then it is deleted from the qos2in stream. Delivery to connected subscribers comes last, because it
// must not happen twice.
func (c *Conn) processPubrels() {
	a, ids := c.account, c.released
	c.released = nil
	c.awaitAckQueueAtMost(0)
	held := make([]releasedQoS2Message, len(ids))
	err := c.server.runInParallel(len(ids), func(i int) (err error) {
		held[i].stored, err = a.qos2in.loadMsg(a.messageDeadline(), object{"last_by_subj": a.qos2SubjectPrefix(c.clientID) + strconv.Itoa(int(ids[i]))})
		return err
	})
	if err != nil {
		c.fail(err)
		return
	}
	if c.hasLostAuthorization() { // the messages stay held for whoever resumes the session
		return
	}
	for i := range held {
		held[i].fault = c.heldFaults[ids[i]]
		delete(c.heldFaults, ids[i])
		c.storeReleasedQoS2(&held[i])
	}
	c.conn.Publisher().EndBatch()
	c.awaitAckQueueAtMost(0)
	removed := make([]bool, len(ids))
	err = c.server.runInParallel(len(ids), func(i int) (err error) {
		if h := &held[i]; h.ack != nil && h.ack.err.Load() != nil {
			return h.ack.err.Load()
		} else if h.stored != nil {
			err = a.qos2in.deleteMsg(a.messageDeadline(), h.stored.Seq)
		}
		removed[i] = err == nil
		return err
	})
	for i, id := range ids {
		if removed[i] {
			c.deliverReleasedQoS2(&held[i])
			c.sendPubcomp(id, held[i].stored != nil)
		}
	}
	if err != nil {
		c.fail(err)
	}
}

// storeReleasedQoS2 decodes a held message and sends its copies to the streams.
func (c *Conn) storeReleasedQoS2(h *releasedQoS2Message) {
	if h.stored == nil {
		return
	}
	a := c.account
	p := c.conn.Publisher()
	header := h.stored.Header
	h.message = decodeStoredMessage(nil, protocol.HeaderValue(header, subjectHeader), header, h.stored.Payload, 2)
	flags, err := strconv.ParseUint(string(protocol.HeaderValue(header, qosHeader)), 16, 8)
	h.retain = err == nil && flags&packet.FlagRetain != 0
	if h.retain {
		h.header = protocol.AppendWithHeader(nil, h.header, retainHeader, "1")
	}
	if !c.mayRelease(h) {
		c.server.log.Errorf("%s - Publish Violation - Subject %.256q", c.conn, h.subject)
		a.core.RecordConnDrop(drops.PublishDenied, h.subject, h.header, c.conn, nil)
		return
	}
	h.ack = c.newAck(0, 0)
	if h.fault == nil { // otherwise publishWithFault stores the copies
		stored := h.message
		if a.core.HasTraceViewHeader(stored.header) { // startTrace removes it only from the live message [D-2]
			stored.header = protocol.AppendWithoutHeader(nil, protocol.AppendWithIdentity(nil, stored.header, trace.ViewHeader, ""), trace.ViewHeader)
		}
		h.taken = a.takeShares(p, c.pushMsg(&stored), stored.qos)
		p.PopFrame()
		a.storeForSessionsAndRetain(p, &stored, h.ack, fmt.Sprintf("%s-%d-%x", c.hash, h.stored.Seq, h.stored.Time.UnixNano()), h.taken)
		a.publishBirthCertificate(p, &stored, h.ack)
	}
	h.ack.complete(p, nil)
}

// mayRelease reports whether the connection's user may publish a held message now. The permissions may have changed
// since the PUBLISH, and another user may have resumed the session.
func (c *Conn) mayRelease(h *releasedQoS2Message) bool {
	if !subject.ValidLiteral(h.subject) || isInternalSubject(h.subject) || c.account.core.IsReservedSubject(h.subject) {
		return false
	}
	if t, traced := trace.Scan(h.header); traced && !t.External && !c.mayTrace(t.Dest) {
		return false
	}
	g := c.conn.Grant()
	if g.Permissions == nil || g.Permissions.MayPublish(h.subject) {
		return true
	}
	// A response used up its permission when it was stored.
	return g.Permissions.MayRespond() && string(protocol.HeaderValue(h.stored.Header, responderHeader)) == hashName(g.User)
}

// deliverReleasedQoS2 delivers a QoS 2 message to the connected subscribers after its PUBREL has arrived.
func (c *Conn) deliverReleasedQoS2(h *releasedQoS2Message) {
	if h.ack == nil {
		return
	}
	p := c.conn.Publisher()
	if response := protocol.HeaderValue(h.header, responseHeader); response != nil {
		h.reply = topic.AppendSubject(nil, appendUnescaped(nil, response))
	}
	h.header = append(appendStoredHeader(h.header[:len(h.header)-len(crlf)], h.subject), crlf...)
	ack := c.newAck(0, 0)
	ack.stored, ack.retained = h.ack.stored, h.ack.retained
	m := c.pushMsg(&h.message)
	m.SetTakenMQTTShares(h.taken)
	unmapped := protocol.HeaderValue(h.stored.Header, unmappedHeader)
	if unmapped != nil {
		m.Subject = unmapped
	}
	var e *packet.Error
	if c.startTrace(m, &h.message, ack) == nil {
		m.Subject = h.subject
		if m.Trace != nil && unmapped != nil {
			m.Trace.Mapping(string(m.Subject))
		}
		c.embedCorrelationInReply(m)
		if h.fault != nil {
			e = c.publishWithFault(m, &h.message, ack, h.fault)
		} else if p.PublishAllowingNoInterest(m) {
			ack.setUnwanted(m)
		}
	}
	p.PopFrame()
	ack.complete(p, e)
}
