package core

// This file is on the hot path of message handling.

import (
	"sync"

	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// publishBurst is a run of messages to one subject within one read from a client or another server. Permissions and
// receivers are looked up once for the whole burst. The messages after the first are buffered and then delivered to
// one receiver at a time. That takes one lock per receiver instead of one per message, and keeps the receiver's
// outbound block in the CPU cache.
//
// The burst is delivered before the next operation is handled, so the order of messages is preserved.
type publishBurst struct {
	prefix      []byte // control line prefix that all messages share, in the read buffer; nil if no burst is active
	subject     []byte // points into the read buffer
	origin      []byte // leafnode cluster that the messages come from
	hasHeaders  bool   // the messages have headers
	skipQueues  bool   // the sending server asked that no queue group receive the messages
	account     *publisherAccountState
	repeatCount uint64 // number of messages after the first
	repeatBytes int    // their total size
	// isOnlyCounted is set if nobody receives the messages, and the history takes no more records of them.
	isOnlyCounted bool

	// result holds the subscriptions that match the subject. It is nil until the burst's second message arrives. The
	// links that receive the burst are listed separately, in Publisher.links.
	result      *sublist.Result[*Subscription]
	clientCount int // number of subscriptions in result that belong to local clients

	buffered      *[maxBurst][]byte // the buffered messages, each without the shared prefix; nil if there are none
	count         int               // number of buffered messages
	bufferedBytes int               // total length of the buffered messages
	msgBytes      int               // total length of their header blocks and payloads
	shared        *sharedPayload    // their concatenation, while they are delivered; nil if each receiver gets a copy
}

// maxBurst is the maximum number of messages that a burst buffers. It is enough for all messages of one socket read,
// unless they are very small; a lower limit would cost additional socket writes. A burst buffers fewer messages if more
// would not fit into one outbound block.
const maxBurst = 1024

// controlLineOverhead is the estimated length, in bytes, of a delivery's control line without its subject and size
// fields. With a long sid the estimate is too low, and the delivery may then need another outbound block.
const controlLineOverhead = 32

// burstBuffers pools the arrays for burst.buffered, which a connection needs only briefly.
var burstBuffers = sync.Pool{New: func() any { return new([maxBurst][]byte) }}

// StartBurst begins a burst with m, which has just been published. Later messages join the burst if their control line
// begins with linePrefix. Both m and linePrefix point into the read buffer.
//
// No burst begins if linePrefix is nil, as it is for a message with a reply subject. Nor does one begin if the account
// has mappings or m names queue groups, because each message may then go to different receivers. A traced message does
// not begin a burst either, because a watch may need to trace the next message too.
func (p *Publisher) StartBurst(m *Msg, linePrefix []byte) {
	if linePrefix == nil || m.Trace != nil || m.isOnlyForImport {
		return
	}
	if len(m.Queues) > 0 || m.Account.Mappings() != nil {
		return
	}
	st := p.currentAccount
	if !st.isFor(m.Account) {
		st = p.switchAccount(m.Account)
	}
	b := &p.burst
	b.prefix = linePrefix
	b.subject = m.Subject
	b.origin = m.Origin
	b.account = st
	b.hasHeaders, b.skipQueues = m.HdrLen > 0, m.QueuesOnly
}

// extendBurst parses messages from the front of buf and adds them to the burst, as long as they have the burst's
// prefix. It returns the number of bytes consumed. Messages with a reply subject never join a burst, because the sender
// may need a "no responders" response for each.
func (p *Publisher) extendBurst(msg *protocol.Parser, buf []byte) (used int) {
	if p.publishState == nil || p.burst.prefix == nil {
		return 0
	}
	b := &p.burst
	for {
		n := msg.Repeat(buf[used:], b.prefix, b.hasHeaders)
		if n == 0 || (b.hasHeaders && p.headerPreventsBurst(msg.Wire[:msg.HdrLen])) {
			return used
		}
		if b.result == nil && !p.prepareBurst() {
			return used
		}
		used += n
		b.repeatCount++
		b.repeatBytes += msg.Size
		b.account.stats.in.add(msg.Size)
		if b.isOnlyCounted {
			continue
		}
		if b.clientCount+len(p.links) > 0 {
			p.addToBurst(msg)
		} else {
			b.isOnlyCounted = !p.keepBurstRecord(msg.Wire[:msg.HdrLen])
		}
	}
}

// prepareBurst reports whether the messages of the burst can be delivered together. They cannot if they are responses
// to traced requests that share a reply subject.
func (p *Publisher) prepareBurst() bool {
	awaited := p.burst.account.acc.AwaitedReplies()
	return (awaited == nil || !awaited.AwaitsFrom(p.conn, p.burst.subject)) && p.findBurstReceivers()
}

// headerPreventsBurst reports whether a message has to be processed individually because of its headers: they ask for
// tracing, need the sender's scope, or the message comes from a leafnode and has a request info header.
func (p *Publisher) headerPreventsBurst(header []byte) bool {
	acc := p.burst.account.acc
	return trace.Wanted(header, acc.Tracing() != nil) || acc.HasTraceViewHeader(header) || p.mayNeedScope(header) ||
		(p.kind.IsLeafnode() && protocol.HasIdentity(header, requestInfoHeader))
}

// addToBurst buffers the message that was just parsed. If the buffer is full, the buffered messages are delivered
// first.
func (p *Publisher) addToBurst(msg *protocol.Parser) {
	b := &p.burst
	if b.count == maxBurst || b.bufferedBytes+len(msg.Rest)+(b.count+1)*(controlLineOverhead+len(b.subject)) > blockBytes {
		p.deliverBurst()
	}
	if b.buffered == nil {
		b.buffered = burstBuffers.Get().(*[maxBurst][]byte)
	}
	b.buffered[b.count] = msg.Rest
	b.count++
	b.bufferedBytes += len(msg.Rest)
	b.msgBytes += msg.Size
}

// endBurst delivers the buffered run of messages to one subject, and stops buffering.
func (p *Publisher) endBurst() {
	if p.publishState == nil || p.burst.prefix == nil {
		return
	}
	p.deliverBurst()
	b := &p.burst
	if b.repeatCount > 0 {
		b.account.cache.CountRepeatedMatches(b.repeatCount)
		if p.kind.IsClient() {
			p.countSentBurst(b.clientCount+len(p.links) == 0)
		}
		if b.clientCount+len(p.links) == 0 {
			p.countBurstAsDropped()
		} else if b.account.acc.hasLeaderlessStream() {
			p.dropBurstIfLeaderNotReached()
		}
		if s := b.account.acc.selector(); s != nil {
			s.CountSkipped(p.conn, b.subject, b.repeatCount)
		}
		p.truncateLinkTargets(0)
	}
	*b = publishBurst{}
}
