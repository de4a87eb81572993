package core

// Hot path.

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// A server closes a link over one line or payload that is too long, and all users of the link would suffer for
// one user's message. So nothing is written to a link that the other server is known to refuse: the message or
// subscription is left out instead. [P-2] [P-9]

// defaultMaxPayload is max_payload until the owner sets another, in bytes. [C-9]
const defaultMaxPayload = 1 << 20

// SetSizeLimits sets this server's max_payload and max_control_line, in bytes.
func (b *Broker) SetSizeLimits(maxPayload int64, maxControlLine int) {
	b.maxPayload.Store(maxPayload)
	b.maxSubject.Store(int64(max(maxControlLine, protocol.DefaultControlLine)))
}

// MaxSubject returns the length in bytes of the longest subject that a user may name where no
// control line limits it, or make by a mapping: max_control_line, but no less than its default.
func (b *Broker) MaxSubject() int { return int(b.maxSubject.Load()) }

// Outgrows reports whether a mapping or transform has made a subject longer than the limit.
// Chains of them would multiply its length otherwise.
func (b *Broker) Outgrows(from, to []byte) bool {
	return len(to) > len(from) && len(to) > b.MaxSubject()
}

// Broker returns the server that the account belongs to.
func (a *Account) Broker() *Broker { return a.broker }

// linkLimits are what the other server of a link accepts.
type linkLimits struct {
	lineBytes    atomic.Int64 // of the arguments of a control line
	payloadBytes atomic.Int64 // of header block and payload; 0 for no limit
}

// SetPeerLimits sets the other server's max_payload, 0 if it does not apply to this link, and its
// max_control_line, 0 if it has announced none. Call it after SetLink.
func (c *Conn) SetPeerLimits(maxPayload int64, maxControlLine int) {
	if maxControlLine <= 0 { // it has the default, or is configured like this server
		maxControlLine = min(cmp.Or(int(c.maxControlLine.Load()), protocol.DefaultControlLine), protocol.DefaultControlLine)
	}
	c.peerLimits.lineBytes.Store(int64(protocol.LinkControlLine(maxControlLine)))
	c.peerLimits.payloadBytes.Store(max(maxPayload, 0))
}

// PeerMaxPayload returns the max_payload that SetPeerLimits set.
func (c *Conn) PeerMaxPayload() int64 { return c.peerLimits.payloadBytes.Load() }

// acceptsPayload reports whether the other server of a link accepts a message of size bytes.
func (c *Conn) acceptsPayload(size int) bool {
	most := c.peerLimits.payloadBytes.Load()
	return most == 0 || int64(size) <= most
}

// maxLine returns how many bytes of arguments the other server of a link accepts in a control line.
func (c *Conn) maxLine() int { return int(c.peerLimits.lineBytes.Load()) }

// checkLinkMsg returns why a message of size bytes cannot be written to a link, as a
// trace.NotDelivered reason, or "" if it can.
func (c *Conn) checkLinkMsg(l *protocol.LinkMsg, size int) string {
	switch {
	case !c.acceptsPayload(size):
		return trace.NotDeliveredTooLarge
	case !l.WellFormed() || l.ArgBytes() > c.maxLine():
		return trace.NotDeliveredControlLine
	}
	return ""
}

// fitQueues removes the queue groups with the longest names from a control line until it fits, and
// reports whether it removed any. Sending the rest with a second copy would deliver the message
// twice to plain subscriptions.
func (c *Conn) fitQueues(l *protocol.LinkMsg) (cut bool) {
	if len(l.Queues) < 2 {
		return false
	}
	excess := l.ArgBytes() - c.maxLine()
	if excess <= 0 {
		return false
	}
	slices.SortStableFunc(l.Queues, func(a, b []byte) int { return cmp.Compare(len(a), len(b)) })
	n := len(l.Queues)
	for ; excess > 0 && n > 1; n-- {
		excess -= len(l.Queues[n-1]) + len(" ")
	}
	l.Queues = l.Queues[:n]
	return true
}

// MayAnnounce reports whether an interest can be written to a link. One that cannot is counted in
// its account when it begins.
func (c *Conn) MayAnnounce(acc *Account, i *protocol.Interest) bool {
	if i.WellFormed() && i.ArgBytes() <= c.maxLine() {
		return true
	}
	if i.Weight > 0 {
		acc.Drop(drops.LinkLimit, 1, func() drops.Example { return drops.Example{Subject: i.Subject, To: c.party()} })
		c.warnLeftOut(acc, "subscription", i.Subject, trace.NotDeliveredControlLine)
	}
	return false
}

// leftOutInterval is the least time between two warnings about one link.
const leftOutInterval = 10 * time.Second

// warnLeftOut logs that a message or subscription was not sent over a link.
func (c *Conn) warnLeftOut(acc *Account, what, subject, why string) {
	now, last := time.Now().UnixNano(), c.lastLeftOut.Load()
	if now-last >= int64(leftOutInterval) && c.lastLeftOut.CompareAndSwap(last, now) {
		c.broker.log.Warnf("%s - A %s on %.128q of account %q is left out: %s", c, what, subject, acc.name, why)
	}
}

// maxTraceBytes returns how large a trace message to a subject may be: it has to pass this server's
// max_payload, which other servers are likely to share, and that of the leafnodes that wait for it.
func (p *Publisher) maxTraceBytes(acc *Account, dest []byte) int {
	most := p.broker.maxPayload.Load()
	lower := func(subs []*Subscription) {
		for _, s := range subs {
			if s.conn != nil && !s.conn.acceptsPayload(int(most)) {
				most = s.conn.peerLimits.payloadBytes.Load()
			}
		}
	}
	r := p.match(acc, dest)
	lower(r.Plain)
	for i := range r.Queues {
		lower(r.Queues[i].Members)
	}
	return int(most)
}

// smallTraceBytes is the size up to which a trace message is not worth cutting: server and ingress
// take about as much.
const smallTraceBytes = 512

// maxTraceHeadroom is what a cut trace message leaves for headers that it gets on its way, in bytes.
const maxTraceHeadroom = 1024

// encodeTrace returns a trace message for the subject in destScratch, cut if it is too large. [T-59]
func (p *Publisher) encodeTrace(r *trace.Recorder, server *trace.Server, acc *Account, now time.Time) (header, body []byte) {
	seq := p.broker.NextSeq()
	p.traceScratch = r.Append(p.traceScratch[:0], server, seq, now)
	header, body = r.Encode(p.traceScratch)
	if len(p.traceScratch) <= smallTraceBytes {
		return header, body
	}
	most := p.maxTraceBytes(acc, p.destScratch)
	most -= min(most/16, maxTraceHeadroom)
	if len(header)+len(body) <= most && !trace.TooLargeToParse(len(p.traceScratch)) {
		return header, body
	}
	cut, ok := r.AppendCut(nil, server, seq, now, most-len(header))
	if !ok {
		return header, body
	}
	p.traceScratch = cut // the whole one may be many megabytes
	return r.Encode(cut)
}
