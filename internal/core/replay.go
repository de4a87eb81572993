package core

import (
	"bytes"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// HeldMsg is a copy of a client's or leafnode's message that can be published later, in the sender's name. The message
// has passed the sender's permissions, mappings and imports.
type HeldMsg struct {
	Subject, Reply []byte

	from                    *Conn
	account                 *Account
	memory                  []byte // from bufpool; the other slices point into it
	header, payload, origin []byte
	sentSubject             []byte // the subject before the imports, which the sender must not learn to be different
	queues                  [][]byte
	queuesOnly              bool
	crossedAccount          bool
	scope                   *access.Scope // see Publisher.ScopeFor
	trace                   *trace.Recorder
	repeatFor               string // see RepeatFor
}

// CanHold reports whether HoldMsg may be called for m. A trace-only message cannot wait, because it asks what would
// happen now. Nor can a request that is traced through an import, which would no longer pass its trace messages on.
func (m *Msg) CanHold() bool {
	return !m.IsTraceOnly() && !(m.crossedAccount && m.Trace.Requested() && !m.Trace.IsOnlyForSpans())
}

// HoldMsg returns a copy of m that takes the place of m. Its trace stays open until a Replayer has published or
// discarded it.
func (p *Publisher) HoldMsg(m *Msg) HeldMsg {
	h := p.CopyMsg(m)
	for _, name := range m.Queues {
		h.queues = append(h.queues, bytes.Clone(name))
	}
	if m.Trace != nil {
		m.Trace.Hold()
		h.trace = m.Trace
	}
	return h
}

// CopyMsg returns a copy of m with which it can be repeated. It allocates nothing if earlier copies have been freed.
func (p *Publisher) CopyMsg(m *Msg) HeldMsg {
	h := HeldMsg{from: p.conn, account: m.Account, crossedAccount: m.crossedAccount}
	// Other replicas may be serving direct gets by the time that the copy is published.
	h.queuesOnly = m.QueuesOnly && !subject.HasPrefix(m.Subject, directPrefix)
	if m.needsScope() {
		h.scope = p.scopeOf(m)
	}
	var sent []byte
	if m.originalRequest != nil {
		sent = m.originalRequest.Subject
	}
	h.memory = bufpool.Get(len(m.Subject) + len(m.Reply) + m.Size() + len(m.Origin) + len(sent))[:0]
	h.Subject = h.keep(m.Subject)
	h.Reply = h.keep(m.Reply)
	h.header = h.keep(m.Header())
	h.payload = h.keep(m.Payload())
	h.origin = h.keep(m.Origin)
	h.sentSubject = h.keep(sent)
	return h
}

func (h *HeldMsg) keep(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	start := len(h.memory)
	h.memory = append(h.memory, b...)
	return h.memory[start:len(h.memory):len(h.memory)]
}

// Size returns the memory of the copy in bytes. It is 0 for the zero HeldMsg.
func (h *HeldMsg) Size() int { return cap(h.memory) }

// Sender returns the connection on which the message has arrived.
func (h *HeldMsg) Sender() *Conn { return h.from }

// RepeatFor restricts the copy to the streams of this server and of the named one, which must have a route to this one.
func (h *HeldMsg) RepeatFor(server string) { h.repeatFor = server }

// Free releases the copy's memory, and leaves the zero HeldMsg.
func (h *HeldMsg) Free() {
	if h.memory != nil {
		bufpool.Put(h.memory)
		*h = HeldMsg{}
	}
}

// IsReplaying reports whether m is the message that a Replayer has passed to p.
func (p *Publisher) IsReplaying(m *Msg) bool { return p.failover.replayed != nil && p.IsFirstFrame(m) }

// Replayer publishes held messages. The publisher of a connection belongs to its read loop, so a Replayer has its own
// for each sender. The zero value is ready to use. Call EndBatch after the last message.
type Replayer struct{ publishers map[*Conn]*Publisher }

// Publish publishes h, and reports whether anybody has received it.
func (x *Replayer) Publish(h *HeldMsg) (delivered bool) {
	p := x.publisherFor(h.from)
	m := p.PushFrame()
	m.Account = h.account
	m.Subject = h.Subject
	m.Reply = h.Reply
	m.Origin = h.origin
	m.Trace = h.trace
	m.Queues = h.queues
	m.QueuesOnly = h.queuesOnly
	m.crossedAccount = h.crossedAccount
	m.isRepeat = h.repeatFor != ""
	m.SetContent(h.header, h.payload)
	p.failover.replayed = h
	delivered = p.Publish(m)
	p.failover.replayed = nil
	p.PopFrame()
	return delivered
}

// Discard ends the trace of a message that is no longer needed.
func (x *Replayer) Discard(h *HeldMsg) {
	if h.trace != nil {
		x.publisherFor(h.from).FinishTrace(h.trace)
	}
}

// NoRespondersHeader returns the header of the "no responders" status for h. It returns nil if h is no request, or if
// its sender is a client that has not asked for the status.
func (h *HeldMsg) NoRespondersHeader() []byte {
	connect := h.from.connect.Load()
	switch {
	case len(h.Reply) == 0, h.from.Kind().IsClient() && (connect == nil || !connect.NoResponders):
		return nil
	case h.sentSubject != nil:
		return protocol.AppendNoResponders(nil, h.sentSubject)
	}
	return protocol.AppendNoResponders(nil, h.Subject)
}

func (x *Replayer) publisherFor(c *Conn) *Publisher {
	p := x.publishers[c]
	if p == nil {
		p = c.NewPublisher()
		if x.publishers == nil {
			x.publishers = make(map[*Conn]*Publisher)
		}
		x.publishers[c] = p
	}
	return p
}

// EndBatch writes what has been published.
func (x *Replayer) EndBatch() {
	for _, p := range x.publishers {
		p.EndBatch()
	}
}
