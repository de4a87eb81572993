package core

// Hot path.

// maxFrames is the capacity of a publisher's frame stack. It limits the length of a chain of imports, each of which
// pushes a frame. A longer chain causes a refused delivery, not a stack overflow.
const maxFrames = 8

// Push pushes a frame on the publisher's stack and returns it, or returns nil if the stack is full. Only the frame's
// optional fields are cleared; the caller must set all others.
func (p *Publisher) Push() *Msg {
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
	m.importedBy, m.firstImport, m.request, m.traceDest, m.crossedAccount = nil, nil, nil, "", false
	m.marks = marks{}
	return m
}

// PushCopy pushes a frame with a copy of m, which the caller can modify and deliver. It returns nil if the stack is
// full.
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

// Pop removes the top frame. If the stack is then empty and the message was traced, Pop queues the trace for
// publication, unless a stream still has a reference to the trace.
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
