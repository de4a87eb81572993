package core

// This file is on the hot path of message handling.

// maxFrames is the number of messages that a publisher's message stack can hold. It limits the length of a chain of
// imports, because each import pushes a copy of the message. A message that would need a longer chain is not delivered.
const maxFrames = 8

// PushFrame pushes a reused Msg onto the publisher's message stack and returns it, or returns nil if the stack is full. Only
// the optional fields of the Msg are cleared; the caller must set all others.
func (p *Publisher) PushFrame() *Msg {
	if p.depth == maxFrames {
		return nil
	}
	if p.publishState == nil {
		p.initPublishState()
	}
	m := &p.frames[p.depth]
	p.depth++
	m.Reply, m.DeliverSubject, m.HdrText, m.Queues, m.Origin = nil, nil, nil, nil, nil
	m.HdrLen, m.QueuesOnly, m.From, m.ToGateways, m.Trace = 0, false, p.kind, false, nil
	m.importedBy, m.firstImport, m.originalRequest, m.traceDest, m.crossedAccount = nil, nil, nil, "", false
	m.linkMetadata, m.matched.length, m.unmapped = linkMetadata{}, 0, nil
	return m
}

// PushFrameCopy pushes a copy of m onto the publisher's message stack and returns the copy, which the caller can modify and
// deliver. It returns nil if the stack is full.
func (p *Publisher) PushFrameCopy(m *Msg) *Msg {
	n := p.PushFrame()
	if n == nil {
		return nil
	}
	memory := n.msgBuffers
	*n = *m
	n.matched.length, n.unmapped = 0, nil
	n.msgBuffers = memory
	return n
}

// PopFrame removes the top message from the publisher's message stack. If that was the last message and it was traced, PopFrame
// queues the trace for publication, unless a stream still has a reference to the trace.
func (p *Publisher) PopFrame() {
	p.depth--
	m := &p.frames[p.depth]
	if r := m.Trace; r != nil {
		m.Trace = nil
		if p.depth == 0 && r.Release() {
			p.traces = append(p.traces, r)
		}
	}
}

// IsFirstFrame reports whether m is the message at the bottom of p's stack, rather than a copy or a message that it has caused.
func (p *Publisher) IsFirstFrame(m *Msg) bool { return m == &p.frames[0] }
