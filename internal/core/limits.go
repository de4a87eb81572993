package core

// This file is on the hot path of message handling.

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// A server closes a link when it receives a control line or payload that is too long, so one user's message could
// disrupt all users of the link. To prevent that, this server does not send a message or subscription that the other
// server is known to refuse; it drops the message or subscription instead. [P-2] [P-9]

// defaultMaxPayload is the server's max_payload, in bytes, unless SetSizeLimits sets another value. [C-9]
const defaultMaxPayload = 1 << 20

// SetSizeLimits sets this server's max_payload and max_control_line, in bytes.
func (b *Broker) SetSizeLimits(maxPayload int64, maxControlLine int) {
	b.maxPayload.Store(maxPayload)
	b.maxSubjectLen.Store(int64(max(maxControlLine, protocol.DefaultControlLine)))
}

// MaxSubjectLen returns the maximum length, in bytes, of a subject that does not arrive in a control line, such as a
// trace destination or the result of a mapping. It is max_control_line, but at least the default of that option.
func (b *Broker) MaxSubjectLen() int { return int(b.maxSubjectLen.Load()) }

// SubjectGrewTooLong reports whether a mapping or transform has lengthened a subject beyond MaxSubjectLen. The
// arguments are the subject before and after the change. Without this check, a chain of mappings could multiply a
// subject's length at every step.
func (b *Broker) SubjectGrewTooLong(from, to []byte) bool {
	return len(to) > len(from) && len(to) > b.MaxSubjectLen()
}

// Broker returns the broker that the account belongs to.
func (a *Account) Broker() *Broker { return a.broker }

// linkLimits are the size limits of the server at the other end of a link.
type linkLimits struct {
	lineBytes    atomic.Int64 // maximum length of a control line's arguments
	payloadBytes atomic.Int64 // maximum size of header block plus payload; 0 means unlimited
}

// SetPeerLimits records the limits of the server at the other end of the link. maxPayload is 0 if that server's
// max_payload does not apply to this link, and maxControlLine is 0 if it has announced no max_control_line. Call
// SetPeerLimits after ConfigureAsLink.
func (c *Conn) SetPeerLimits(maxPayload int64, maxControlLine int) {
	// If the peer announces no limit, assume the lower of the default and this server's own limit.
	if maxControlLine <= 0 {
		maxControlLine = min(cmp.Or(int(c.maxControlLine.Load()), protocol.DefaultControlLine), protocol.DefaultControlLine)
	}
	c.peerLimits.lineBytes.Store(int64(protocol.LinkControlLine(maxControlLine)))
	c.SetPeerMaxPayload(maxPayload)
}

// SetPeerMaxPayload is like SetPeerLimits, but changes only the payload limit.
func (c *Conn) SetPeerMaxPayload(bytes int64) { c.peerLimits.payloadBytes.Store(max(bytes, 0)) }

// PeerMaxPayload returns the max_payload that SetPeerLimits set.
func (c *Conn) PeerMaxPayload() int64 { return c.peerLimits.payloadBytes.Load() }

// acceptsPayload reports whether the other server of a link accepts a message of size bytes.
func (c *Conn) acceptsPayload(size int) bool {
	most := c.peerLimits.payloadBytes.Load()
	return most == 0 || int64(size) <= most
}

func (c *Conn) fitsInternalMQTTLimit(subj []byte, size int) bool {
	return c.PeerIsMidge() && protocol.IsMQTTHousekeeping(subj) && int64(size) <= protocol.MaxMQTTHousekeepingBytes(c.PeerMaxPayload())
}

// peerMaxControlLine returns how many bytes of arguments the other server of a link accepts in a control line.
func (c *Conn) peerMaxControlLine() int { return int(c.peerLimits.lineBytes.Load()) }

// unsendableReason returns why a message of size bytes cannot be written to a link, as a
// trace.NotDelivered reason, or "" if it can.
func (c *Conn) unsendableReason(l *protocol.LinkMsg, size int) string {
	switch {
	case !c.acceptsPayload(size) && !c.fitsInternalMQTTLimit(l.Subject, size):
		return trace.NotDeliveredTooLarge
	case !l.WellFormed() || l.ArgBytes() > c.peerMaxControlLine():
		return trace.NotDeliveredControlLine
	}
	return ""
}

// trimQueuesToFit removes queue groups from the control line l, longest name first, until l fits the link's limit or
// only one group is left. It reports whether it removed any. The removed groups do not get the message: if the message
// were sent a second time for them, the other server's plain subscriptions would receive it twice.
func (c *Conn) trimQueuesToFit(l *protocol.LinkMsg) (cut bool) {
	if len(l.Queues) < 2 {
		return false
	}
	excess := l.ArgBytes() - c.peerMaxControlLine()
	if excess <= 0 {
		return false
	}
	rank := func(name []byte) int {
		if isEnvelope(name) { // must stay, because it restricts where the message goes
			return 0
		}
		return len(name)
	}
	slices.SortStableFunc(l.Queues, func(a, b []byte) int { return cmp.Compare(rank(a), rank(b)) })
	n := len(l.Queues)
	for ; excess > 0 && n > 1; n-- {
		excess -= len(l.Queues[n-1]) + len(" ")
	}
	l.Queues = l.Queues[:n]
	return true
}

// AdmitAnnouncement reports whether the interest update i is well formed and short enough to be sent over the link.
// If an update that adds interest cannot be sent, AdmitAnnouncement counts a drop in acc and logs a warning.
func (c *Conn) AdmitAnnouncement(acc *Account, i *protocol.Interest) bool {
	if i.WellFormed() && i.ArgBytes() <= c.peerMaxControlLine() {
		return true
	}
	if i.Weight > 0 {
		acc.RecordDropsOn([]byte(i.Subject), drops.LinkLimit, 1, func() drops.Record { return drops.Record{Subject: i.Subject, To: c.DescribeForDrop()} })
		c.warnLinkLimit(acc, "subscription", trace.NotDeliveredControlLine)
	}
	return false
}

// limitWarningInterval is the minimum time between two warnings of warnLinkLimit for the same link.
const limitWarningInterval = 10 * time.Second

// warnLinkLimit logs that a message or subscription was not sent over a link. The history has its subject.
func (c *Conn) warnLinkLimit(acc *Account, what, why string) {
	if c.lastLimitWarning.RenewAfter(limitWarningInterval) {
		c.broker.log.Warnf("%s - A %s of account %q is left out: %s; midge find shows its subject", c, what, acc.name, why)
	}
}

// MaxTraceBytes returns the maximum size of a trace message to dest. The message must fit this server's max_payload,
// which is probably the other servers' limit too, and the max_payload of each leafnode that subscribes to dest.
func (p *Publisher) MaxTraceBytes(acc *Account, dest []byte) int {
	most := p.broker.maxPayload.Load()
	lower := func(subs []*Subscription) {
		for _, s := range subs {
			if s.conn != nil && !s.conn.acceptsPayload(int(most)) {
				most = s.conn.peerLimits.payloadBytes.Load()
			}
		}
	}
	r := p.Match(acc, dest)
	lower(r.Plain)
	for i := range r.Queues {
		lower(r.Queues[i].Members)
	}
	return int(most)
}

// smallTraceBytes is the size up to which a trace message is never truncated, because its "server" and "ingress"
// fields alone take about that much.
const smallTraceBytes = 512

// maxTraceHeadroom is the maximum number of bytes that a truncated trace message leaves free below max_payload, for
// headers that are added on the way to its subscriber.
const maxTraceHeadroom = 1024

// encodeTrace encodes r as a trace message for the subject in p.destScratch, and truncates it if it is too large.
// [T-59]
func (p *Publisher) encodeTrace(r *trace.Recorder, server *trace.Server, acc *Account, now time.Time) (header, body []byte) {
	seq := p.broker.NextEventSeq()
	p.traceScratch = r.Append(p.traceScratch[:0], server, seq, now)
	header, body = r.Encode(p.traceScratch)
	if len(p.traceScratch) <= smallTraceBytes {
		return header, body
	}
	most := p.MaxTraceBytes(acc, p.destScratch)
	most -= min(most/16, maxTraceHeadroom)
	if len(header)+len(body) <= most && !trace.TooLargeToParse(len(p.traceScratch)) {
		return header, body
	}
	cut, ok := r.AppendCut(nil, server, seq, now, most-len(header))
	if !ok {
		return header, body
	}
	// Release the buffer of the untruncated trace, which may be many megabytes.
	p.traceScratch = cut
	return r.Encode(cut)
}
