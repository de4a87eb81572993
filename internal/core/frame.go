package core

// This file is on the hot path of message handling.

import (
	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/protocol"
)

// maxFrames is the number of messages that a publisher's message stack can hold. It limits the length of a chain of
// imports, because each import pushes a copy of the message. A message that would need a longer chain is not delivered.
const maxFrames = 8

// PushFrame pushes a reused Msg onto the publisher's message stack and returns it, or returns nil if the stack is full.
// Only the optional fields of the Msg are cleared; the caller must set all others.
func (p *Publisher) PushFrame() *Msg {
	if p.depth == maxFrames {
		return nil
	}
	if p.publishState == nil {
		p.initPublishState()
	}
	m := &p.frames[p.depth]
	p.depth++
	m.Reply = nil
	m.DeliverSubject = nil
	m.HdrText = nil
	m.Queues = nil
	m.Origin = nil
	m.HdrLen = 0
	m.QueuesOnly = false
	m.From = p.kind
	m.ToGateways = false
	m.Trace = nil
	m.importedBy = nil
	m.firstImport = nil
	m.originalRequest = nil
	m.traceDest = ""
	m.crossedAccount = false
	m.linkMetadata = linkMetadata{}
	m.matched.length = 0
	m.unmapped = nil
	return m
}

// PushFrameCopy pushes a copy of m onto the publisher's message stack and returns the copy, which the caller can modify
// and deliver. It returns nil if the stack is full.
func (p *Publisher) PushFrameCopy(m *Msg) *Msg {
	n := p.PushFrame()
	if n == nil {
		return nil
	}
	memory := n.msgBuffers
	*n = *m
	n.matched.length, n.unmapped = 0, nil
	n.msgBuffers, n.msgSharing = memory, msgSharing{}
	return n
}

// PopFrame removes the top message from the publisher's message stack. If that was the last message and it was traced,
// PopFrame queues the trace for publication, unless a stream still has a reference to the trace.
func (p *Publisher) PopFrame() {
	p.depth--
	m := &p.frames[p.depth]
	if m.mayRecur || max(len(m.Wire), cap(m.wire), cap(m.header)) > minSharedBytes {
		m.endSharing()
		p.hasLargeBuffers = true
	}
	if r := m.Trace; r != nil {
		m.Trace = nil
		if p.depth == 0 && r.Release() {
			p.traces = append(p.traces, r)
		}
	}
}

// trimBuffers gives up the memory of large messages, and all that points into the caller's buffers.
func (p *Publisher) trimBuffers() {
	if p.publishState == nil {
		return
	}
	for i := p.depth; i < maxFrames; i++ {
		m := &p.frames[i]
		m.wire, m.header = bufpool.Trim(m.wire), bufpool.Trim(m.header)
		*m = Msg{msgBuffers: m.msgBuffers}
	}
	p.traceScratch = bufpool.Trim(p.traceScratch)
	p.line = protocol.LinkMsg{}
	p.hasLargeBuffers = false
}

// IsFirstFrame reports whether m is the message at the bottom of p's stack, rather than a copy or a message that it has
// caused.
func (p *Publisher) IsFirstFrame(m *Msg) bool { return m == &p.frames[0] }
