package core

// Hot path.

// maxFrames bounds chains of imports: each pushes a frame. A deeper chain is a
// refused delivery, not a stack overflow.
const maxFrames = 8

// Push returns the publisher's next frame, nil when the stack is full. It clears
// only the optional fields; the caller sets all others.
func (p *Publisher) Push() *Msg {
	if p.depth == maxFrames {
		return nil
	}
	if p.publishState == nil {
		p.initPublishState()
	}
	m := &p.frames[p.depth]
	p.depth++
	m.Reply, m.Deliver, m.HdrText, m.Queues, m.Origin = nil, nil, nil, nil, nil
	m.HdrLen, m.QueuesOnly, m.From, m.ToGateways, m.Trace = 0, false, p.kind, false, nil
	m.importedBy, m.firstImport, m.request, m.traceDest, m.imported = nil, nil, nil, "", false
	m.marks = marks{}
	return m
}

// PushCopy pushes a copy of the message of another frame, for a caller that delivers it
// with something changed. It returns nil when the stack is full.
func (p *Publisher) PushCopy(m *Msg) *Msg {
	n := p.Push()
	if n == nil {
		return nil
	}
	memory := n.frameMemory
	*n = *m
	n.frameMemory = memory
	return n
}

// Pop ends the message of the top frame. A traced message's event is
// complete unless a stream still holds it.
func (p *Publisher) Pop() {
	p.depth--
	m := &p.frames[p.depth]
	if r := m.Trace; r != nil {
		m.Trace = nil
		if p.depth == 0 && r.Release() {
			p.traces = append(p.traces, r)
		}
	}
}
