package core

// This file is on the hot path of message handling.

import (
	"bytes"
	"strconv"

	"github.com/midge-nats/midge/protocol"
)

// deliverBurst delivers the buffered messages.
func (p *Publisher) deliverBurst() {
	b := &p.burst
	if b.count == 0 {
		return
	}
	if b.bufferedBytes >= b.count*minSharedBytes && b.clientCount+len(p.links) > 1 {
		b.shared = newSharedPayload(b.bufferedBytes, b.buffered[:b.count]...)
	}
	if b.clientCount > 0 {
		for _, sub := range b.result.Plain {
			if !sub.conn.Kind().IsLink() && !p.deliverBurstToClient(sub) {
				p.deliverBurstOneByOne(func(m *Msg) {
					if refused := p.deliver(sub, m); refused != "" {
						p.countRefusedByClient(m, refused, sub)
					}
				})
			}
		}
	}
	for i := range p.links {
		if t := &p.links[i]; !p.sendBurstToLink(t) {
			p.deliverBurstOneByOne(func(m *Msg) {
				if refused := p.sendToTarget(t, m); refused != "" {
					p.countRefusedDelivery(m, refused, t.conn)
				}
			})
		}
	}
	if len(p.exhaustedSubs) > 0 {
		p.removeExhaustedSubs()
	}
	if b.shared != nil {
		b.shared.release()
		b.shared = nil
	}
	clear(b.buffered[:b.count])
	burstBuffers.Put(b.buffered)
	b.buffered = nil
	b.count = 0
	b.bufferedBytes = 0
	b.msgBytes = 0
}

// deliverBurstToClient queues the buffered messages for a client's subscription. It returns false,
// having done nothing, if they have to be delivered one by one.
func (p *Publisher) deliverBurstToClient(sub *Subscription) bool {
	if sub.needsDeliveryCheck.Load() || sub.closed.Load() {
		return false
	}
	b := &p.burst
	if sub.viaImport.refuses(b.subject) {
		return false
	}
	verb := "MSG "
	if b.hasHeaders {
		verb = "HMSG "
	}
	subject := p.importedSubject(sub.viaImport, b.subject)
	p.lineScratch = append(append(append(append(append(p.lineScratch[:0], verb...), subject...), ' '), sub.sid...), ' ')
	if !p.queueBurst(sub.conn, p.lineScratch, sub.Original()) {
		return false
	}
	b.account.stats.client.addMany(b.count, b.msgBytes)
	return true
}

// sendBurstToLink queues the buffered messages for a link. It returns false, having done nothing, if they have to be
// delivered one by one.
func (p *Publisher) sendBurstToLink(t *linkTarget) bool {
	b, c := &p.burst, t.conn
	if (b.hasHeaders && c.remoteAccount != "") || c.sendDeniedReason(b.subject, "") != "" {
		return false
	}
	// Format the control line once and remove its size fields, because each buffered message begins with its own size
	// fields.
	line, sizes := &p.line, len(crlf)
	*line = protocol.LinkMsg{Origin: b.origin, Account: b.account.acc.nameBytes, Subject: b.subject, Queues: t.queues}
	if b.hasHeaders {
		line.HdrText, sizes = placeholderSize, len(placeholderSize)+len(" ")+len(crlf)
	}
	if !b.fitsPayloadLimit(c) || !line.WellFormed() || line.ArgBytes()+maxSizeFieldsLen > c.peerMaxControlLine() {
		return false
	}
	p.lineScratch = c.style(p.lineScratch[:0], line)
	if !p.queueBurst(c, p.lineScratch[:len(p.lineScratch)-sizes], nil) {
		return false
	}
	b.account.stats.links[c.Kind().linkStatsIndex()].addMany(b.count, b.msgBytes)
	return true
}

// fitsPayloadLimit reports whether each buffered message is certain to be within the max_payload of the link c. The
// check is conservative: it may count a few protocol bytes as payload, and so return false for a message just below the
// limit. The caller then delivers the messages one by one, which checks their exact sizes.
func (b *publishBurst) fitsPayloadLimit(c *Conn) bool {
	if c.acceptsPayload(b.msgBytes) {
		return true
	}
	for _, rest := range b.buffered[:b.count] {
		if !c.acceptsPayload(len(rest)) {
			return false
		}
	}
	return true
}

// maxSizeFieldsLen is the maximum length of the header size and total size fields of a control line.
const maxSizeFieldsLen = len("999999999 999999999")

// placeholderSize is a dummy header size. Formatting a control line with it yields the HMSG form. The dummy is then cut
// off, so that each message of a burst can append its real sizes.
var placeholderSize = []byte("0")

// queueBurst queues the buffered messages for c, each preceded by line, and flushes c if its backlog reaches
// earlyFlushBytes. It increases the delivery count of sub, which is nil if c is a link. queueBurst returns false,
// having done nothing, if the messages have to be delivered one by one.
func (p *Publisher) queueBurst(c *Conn, line []byte, sub *Subscription) bool {
	b, o := &p.burst, &c.outbound
	total := b.bufferedBytes + b.count*len(line)
	needs := uint8(0)
	if b.hasHeaders {
		needs = outHeaders
	}
	o.mu.Lock()
	if o.flags&(outSlow|outClosed|needs) != needs || (o.flags&outNoEcho != 0 && c == p.conn) {
		o.mu.Unlock()
		return false
	}
	if (sub != nil && sub.max != 0) || o.pendingBytes+int64(total) > o.stallThreshold {
		o.mu.Unlock()
		return false
	}
	if sub != nil {
		sub.delivered += uint64(b.count)
		p.countReceivedBurstLocked(sub)
	}
	before := o.sent.Msgs
	if b.shared == nil {
		o.appendBurstLocked(b, line, total)
	} else {
		o.appendSharedBurstLocked(b, line)
	}
	o.sent = Traffic{before + int64(b.count), o.sent.Bytes + int64(b.msgBytes)}
	behind := o.isBehindLocked()
	much := o.pendingBytes >= earlyFlushBytes
	listed := o.flags&outDirty != 0
	if !much {
		o.flags |= outDirty
	}
	o.mu.Unlock()

	b.account.stats.out.addMany(b.count, b.msgBytes)
	if much && b.clientCount+len(p.links) > 1 {
		p.flushFanOutReceiver(c)
	} else if much {
		c.flush(true, p.BatchStart())
	} else if !listed {
		p.toFlush = append(p.toFlush, c)
	}
	if behind {
		p.checkBacklog(c)
	}
	return true
}

// appendBurstLocked queues a copy of the buffered messages, each preceded by line. Together they have total bytes.
func (o *Outbound) appendBurstLocked(b *publishBurst, line []byte, total int) {
	before := o.sent.Msgs
	o.pendingBytes += int64(total)
	to := o.reserveLocked(total)
	for i, rest := range b.buffered[:b.count] {
		for len(line)+len(rest) > cap(to)-len(to) && (len(to) > 0 || cap(to) < blockBytes) {
			o.tail = to
			// growLocked labels the full block with sent.Msgs, so first add the i messages that are already queued.
			o.sent.Msgs = before + int64(i)
			to = o.growLocked(len(line) + len(rest))
		}
		to = append(append(to, line...), rest...)
	}
	o.tail = to
	if cap(to) > blockBytes { // a single large message
		o.chargeTailLocked()
	}
}

// appendSharedBurstLocked is like appendBurstLocked, but refers to b.shared.
func (o *Outbound) appendSharedBurstLocked(b *publishBurst, line []byte) {
	o.reserveBeforeSharedLocked(b.count * len(line))
	b.shared.refs.Add(int32(b.count))
	parts := b.shared.bytes
	for _, rest := range b.buffered[:b.count] {
		o.appendLocked(line)
		o.appendSharedLocked(b.shared, parts[:len(rest)])
		parts = parts[len(rest):]
	}
	o.chargeTailLocked()
}

// earlyFlushBytes is the size of a receiver's backlog at which a burst is written to the socket immediately, instead of
// at the end of the batch. The data is then still in the CPU cache.
const earlyFlushBytes = blockBytes / 2

// deliverBurstOneByOne delivers the buffered messages one by one, by calling send for each.
func (p *Publisher) deliverBurstOneByOne(send func(*Msg)) {
	b := &p.burst
	for _, rest := range b.buffered[:b.count] {
		m := p.pushBurstMsg()
		m.mayRecur = b.shared != nil
		end := bytes.IndexByte(rest, '\r')
		m.SizeText, m.Wire = rest[:end], rest[end+len(crlf):]
		if b.hasHeaders {
			m.HdrText, m.SizeText, _ = bytes.Cut(m.SizeText, []byte(" "))
			m.HdrLen, _ = strconv.Atoi(string(m.HdrText))
		}
		send(m)
		p.PopFrame()
	}
}
