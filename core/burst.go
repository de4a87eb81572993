package core

// Hot path.

import (
	"sync"

	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// burst is a run of messages to one subject within one read from a client or another
// server. Permissions and receivers are looked up for the first message only. The rest
// are collected and then delivered to one receiver after the other: that takes one lock
// per receiver instead of one per message, and keeps the receiver's block in the CPU cache.
//
// The burst is delivered before the next operation is handled, so the order of messages
// stays the same.
type burst struct {
	lead    []byte // start that all messages share, in the read buffer; nil without a burst
	subject []byte // in the read buffer as well
	origin  []byte // leafnode cluster that they come from
	headers bool   // the messages have headers
	plain   bool   // the sender excludes queue groups
	account *accountState
	repeats uint64 // messages after the first

	// The receivers, looked up with the second message: clients here, and links, which
	// are in Publisher.links.
	result  *sublist.Result[*Subscription]
	clients int

	waiting *[maxBurst][]byte // each message after its lead; nil if none is buffered
	count   int               // messages in waiting
	bytes   int               // total length of waiting
	size    int               // header blocks and payloads in it
}

// maxBurst is the number of messages that a burst buffers: a full read, unless they are very small.
// With fewer, the rest of the read would need another write. One receiver's share fits into one
// block.
const maxBurst = 1024

// maxLinePrefix is the part of a delivery's control line before the sizes, without the
// subject, in bytes. A long sid needs more, and then perhaps another block.
const maxLinePrefix = 32

// burstBuffers pools the arrays for burst.waiting, which a connection needs only briefly.
var burstBuffers = sync.Pool{New: func() any { return new([maxBurst][]byte) }}

// StartBurst begins a burst with m, which was just published: messages that start with
// lead may follow. Both are in the read buffer; lead is nil if the sender expects a
// response to each message. A mapping may send each message elsewhere, and members of
// queue groups take turns, so those have no burst.
func (p *Publisher) StartBurst(m *Msg, lead []byte) {
	if lead == nil || len(m.Queues) > 0 || m.Account.Mappings() != nil {
		return
	}
	b := &p.burst
	b.lead, b.subject, b.origin, b.account = lead, m.Subject, m.Origin, p.state(m.Account)
	b.headers, b.plain = m.HdrLen > 0, m.QueuesOnly
}

// extendBurst adds the messages at the front of buf that continue the burst, and returns their length.
// Messages with a reply subject are published singly: the sender may need a "no responders" response.
func (p *Publisher) extendBurst(msg *protocol.Parser, buf []byte) (used int) {
	if p.publishState == nil || p.burst.lead == nil {
		return 0
	}
	b := &p.burst
	for {
		n := msg.Repeat(buf[used:], b.lead, b.headers)
		if n == 0 || b.headers && p.needsInspection(msg.Wire[:msg.HdrLen]) || b.result == nil && !p.findReceivers() {
			return used
		}
		used += n
		b.repeats++
		b.account.stats.in.add(msg.Size)
		if b.clients+len(p.links) > 0 {
			p.addToBurst(msg)
		}
	}
}

// needsInspection reports whether a message's headers have to be looked at: they ask for
// tracing, or a leafnode describes the requester in them.
func (p *Publisher) needsInspection(header []byte) bool {
	return trace.Wanted(header, p.burst.account.acc.Tracing() != nil) ||
		p.kind.IsLeafnode() && protocol.HasIdentity(header, requestInfo)
}

// addToBurst collects a message for delivery with those that follow.
func (p *Publisher) addToBurst(msg *protocol.Parser) {
	b := &p.burst
	if b.count == maxBurst || b.bytes+len(msg.Rest)+(b.count+1)*(maxLinePrefix+len(b.subject)) > blockBytes {
		p.deliverBurst()
	}
	if b.waiting == nil {
		b.waiting = burstBuffers.Get().(*[maxBurst][]byte)
	}
	b.waiting[b.count] = msg.Rest
	b.count++
	b.bytes += len(msg.Rest)
	b.size += msg.Size
}

// endBurst delivers the buffered messages and ends the burst.
func (p *Publisher) endBurst() {
	if p.publishState == nil || p.burst.lead == nil {
		return
	}
	p.deliverBurst()
	b := &p.burst
	if b.repeats > 0 {
		b.account.cache.Repeated(b.repeats)
		if b.clients+len(p.links) == 0 {
			p.dropRepeats()
		}
		p.forgetLinks(0)
	}
	*b = burst{}
}
