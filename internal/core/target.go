package core

// This file is on the hot path of message handling.

import (
	"bytes"
	"cmp"

	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// linkTarget is a link that the current message will be sent over. The message is sent only once, even if the other
// server has several matching subscriptions. The field queues names the queue groups for which the other server must
// deliver the message to a member.
type linkTarget struct {
	conn           *Conn
	renamingImport *StreamImport // the import that changes the subject; nil if none does
	viaImport      *StreamImport // one of the stream imports through which the link gets the message, or nil
	untraced       bool          // the link gets the message only through imports that forbid tracing
	isOverheard    bool          // the link gets the message only for subscriptions that are eavesdroppers
	reply          []byte        // replaces the message's reply subject, unless nil
	queues         [][]byte
	marks          string  // for the envelope; see Crossing.AddMarks
	parentSpan     string  // for the envelope; replaces the message's, unless empty
	predatedFence  fenceID // for the envelope; see Publisher.oldestFenceOf
}

// arrivedOver reports whether m arrived over the link c, and so must not be sent back over it. It is false for a
// message that this server itself publishes on the link's read loop, such as a trace.
func (p *Publisher) arrivedOver(c *Conn, m *Msg) bool { return c == p.conn && m.From == p.kind }

// mayForward reports whether m may be sent over the link that sub belongs to. A message is not sent back over the
// link that it arrived on, nor to the leafnode cluster that it came from. A spoke does not send messages from routes
// to its hub, except responses to the hub's service requests. [L-10] [L-11]
func (p *Publisher) mayForward(sub *Subscription, m *Msg) bool {
	c := sub.conn
	leadsToOrigin := len(m.Origin) > 0 && sub.viaImport == nil && sub.origin.String() == string(m.Origin)
	if leadsToOrigin || p.arrivedOver(c, m) || c.isIsolatedFrom(m) {
		return false
	}
	if m.isKeptFromLeafnodes && c.Kind().IsLeafnode() {
		return false
	}
	if sub.viaImport != nil && (sub.viaImport.refuses(m.Subject) || p.importsServerTraffic(sub, m)) {
		return false
	}
	if m.From.IsSpoke() && c.Kind().IsSpoke() && p.wouldLoopBackToHub(sub, m) {
		return false
	}
	return m.From.MayDeliverTo(c.Kind()) ||
		(alwaysGetResponses&(1<<c.Kind()) != 0 && len(m.Subject) > len(replyPrefix) && string(m.Subject[:len(replyPrefix)]) == replyPrefix)
}

// wouldLoopBackToHub reports whether an import on this server would send m back to the hub that it came from, through
// the hub's subscription sub. Such a message is not sent, because the hub itself applies the imports between its
// accounts. If either hub has no cluster name, the two are assumed to be the same hub. [leafnode.md 7.4]
func (p *Publisher) wouldLoopBackToHub(sub *Subscription, m *Msg) bool {
	if sub.viaImport == nil && !m.crossedAccount {
		return false
	}
	from, to := string(p.frames[0].Origin), sub.Original().origin.String()
	return from == "" || to == "" || from == to
}

// addLinkTarget adds the link of sub to the message's targets, p.links[first:]. If queue is not empty, that queue
// group is added to the target.
func (p *Publisher) addLinkTarget(first int, m *Msg, sub *Subscription, queue string) {
	im := sub.viaImport
	untraced := im != nil && m.Trace != nil && !m.mayTraceInto(sub.original.acc, im.AllowTrace)
	if im != nil && im.toLocal == nil {
		im = nil
	}
	numTargets := len(p.links)
	t := p.findOrAddLinkTarget(first, m, sub.conn, im, untraced)
	if len(m.DeliverSubject) > 0 {
		t.isOverheard = sub.IsEavesdropper() && (t.isOverheard || len(p.links) > numTargets)
	}
	t.viaImport = cmp.Or(t.viaImport, sub.viaImport)
	if queue != "" {
		t.addQueue(queue)
	}
}

// findOrAddLinkTarget returns the target for the link c in p.links[first:]. If there is none, it adds a target without
// queue groups. A link gets one target for each subject that stream imports translate m's subject to.
func (p *Publisher) findOrAddLinkTarget(first int, m *Msg, c *Conn, renamed *StreamImport, untraced bool) *linkTarget {
	for i := first; i < len(p.links); i++ {
		if t := &p.links[i]; t.conn == c && (t.renamingImport == renamed || p.sameLocalSubject(t.renamingImport, renamed, m.Subject)) {
			t.untraced = t.untraced && untraced
			return t
		}
	}
	t := p.newLinkTarget(c)
	t.renamingImport, t.untraced = renamed, untraced
	return t
}

// newLinkTarget appends a target for the link c, without queue groups, to p.links.
func (p *Publisher) newLinkTarget(c *Conn) *linkTarget {
	n := len(p.links)
	if n < cap(p.links) {
		// The spare element may hold a queue list from earlier use. Reslice instead of appending, to reuse its memory.
		p.links = p.links[:n+1]
	} else {
		p.links = append(p.links, linkTarget{})
	}
	t := &p.links[n]
	*t = linkTarget{conn: c, queues: t.queues[:0]}
	return t
}

// addGatewayTargets adds the gateways that m has to be sent over to p.links. The parameter served names the queue
// groups that have already received m in this cluster.
func (p *Publisher) addGatewayTargets(m *Msg, served []string) {
	if g := p.broker.gateways; g != nil && (m.From.IsOfferedToGateways() || m.ToGateways) && !m.isRepeat {
		g.AddTargets(p, m, served)
	}
}

// AddTarget adds the link c to the targets of the current message, for delivery to the named queue groups. If reply
// is not nil, it replaces the message's reply subject on that link. Implementations of [Gateways] call AddTarget.
func (p *Publisher) AddTarget(c *Conn, reply []byte, queues []string) {
	t := p.newLinkTarget(c)
	t.reply = reply
	for _, q := range queues {
		if !isEnvelope(q) {
			t.addQueue(q)
		}
	}
}

// addQueue adds a queue group name to the target, reusing the memory of a previous name if possible.
func (t *linkTarget) addQueue(name string) {
	n := len(t.queues)
	if n == cap(t.queues) {
		t.queues = append(t.queues, nil)
	}
	t.queues = t.queues[:n+1]
	t.queues[n] = append(t.queues[n][:0], name...)
}

// sameLocalSubject reports whether the imports a and b translate the given subject to the same local subject. A nil
// import leaves the subject unchanged.
func (p *Publisher) sameLocalSubject(a, b *StreamImport, subject []byte) bool {
	both := a.appendLocalSubject(p.subjectScratch[:0], subject)
	n := len(both)
	both = b.appendLocalSubject(both, subject)
	p.subjectScratch = both
	return bytes.Equal(both[:n], both[n:])
}

// appendLocalSubject appends subject to dst, translated to the importing account. If im is nil, the subject is appended
// unchanged.
func (im *StreamImport) appendLocalSubject(dst, subject []byte) []byte {
	if im == nil || im.toLocal == nil {
		return append(dst, subject...)
	}
	return im.toLocal.Append(dst, subject)
}

// sendToLinks sends m to the targets p.links[first:] and removes them. It reports whether any link accepted the
// message.
func (p *Publisher) sendToLinks(first int, m *Msg) (delivered bool) {
	if m.needsScope() {
		p.addScopes(p.links[first:], m)
	}
	for i := first; i < len(p.links); i++ {
		t := &p.links[i]
		isRestricted := m.intent != intentPeer && t.conn.Kind().IsLeafnode()
		var refused string
		switch {
		case isRestricted && t.conn.mustWithholdFromLeafnode(m):
			continue
		case isRestricted && m.intent.isAboutState() && IsStateSubject(m.Subject):
			refused = p.sendStateToLeafnode(t, m)
		case m.Trace == nil:
			refused = p.sendToTarget(t, m)
		default:
			refused = p.sendTraced(t, m)
		}
		// A JetStream delivery that is too large for the link is reported as delivered, as if it had been lost in
		// transit. The consumer then redelivers it up to max_deliver times, and the message does not block later
		// messages.
		delivered = delivered || refused == "" || (refused == trace.NotDeliveredTooLarge && len(m.DeliverSubject) > 0)
		if refused != "" {
			p.countRefusedDelivery(m, refused, t.conn)
		} else if len(m.DeliverSubject) > 0 && !t.isOverheard && !t.conn.PeerIsMidge() && !m.intent.isAboutState() {
			p.countUnseenDelivery(m)
		}
	}
	p.truncateLinkTargets(first)
	return delivered
}

// truncateLinkTargets removes the targets p.links[first:], but keeps the memory of their queue lists for reuse.
func (p *Publisher) truncateLinkTargets(first int) {
	for i := first; i < len(p.links); i++ {
		p.links[i] = linkTarget{queues: p.links[i].queues}
	}
	p.links = p.links[:first]
}

// sendToTarget sends m over the link of t, and returns "" or a trace.NotDelivered reason. If the other server knows the
// account by a different name, sendToTarget writes that name into the Nats-Request-Info header as the requester's
// account. [L-30] [T-31]
func (p *Publisher) sendToTarget(t *linkTarget, m *Msg) string {
	if m.HdrLen > 0 && p.needsMQTTImportedHeader(t, m) {
		m = p.pushWithHeader(m, protocol.MQTTImportedHeader, "1")
		if m == nil {
			return trace.NotDeliveredClientClosed
		}
		defer p.PopFrame()
	}
	if t.conn.remoteAccount == "" || m.HdrLen == 0 {
		return p.sendToLink(t, m)
	}
	info, ok := replaceRequester(protocol.HeaderValue(m.Header(), requestInfoHeader), t.conn.remoteAccount)
	if !ok {
		return p.sendToLink(t, m)
	}
	n := p.pushWithHeader(m, requestInfoHeader, info)
	if n == nil {
		return trace.NotDeliveredClientClosed
	}
	failed := p.sendToLink(t, n)
	p.PopFrame()
	return failed
}

// pushCopyWithoutContent adds a copy of m to the stack p.frames and returns the copy, or nil if the stack is full. The
// copy has m's subjects and routing fields, but no header block or payload.
func (p *Publisher) pushCopyWithoutContent(m *Msg) *Msg {
	n := p.PushFrame()
	if n != nil {
		n.Account = m.Account
		n.Subject = m.Subject
		n.Reply = m.Reply
		n.DeliverSubject = m.DeliverSubject
		n.From = m.From
		n.Origin = m.Origin
		n.linkMetadata, n.position = m.linkMetadata, m.position
	}
	return n
}

// pushWithHeader adds a copy of m to the stack p.frames and returns the copy, or nil if the stack is full. In the copy,
// which is meant for one link, the named header has the given value.
func (p *Publisher) pushWithHeader(m *Msg, name, value string) *Msg {
	n := p.pushCopyWithoutContent(m)
	if n == nil {
		return nil
	}
	n.wire = protocol.AppendWithHeader(n.wire[:0], m.Header(), name, value)
	n.appendPayload(m.Payload())
	return n
}

// accountKey precedes the requester's account name in the JSON of a request info header. A search for it cannot match
// inside a JSON string value, because quotes are escaped there.
var accountKey = []byte(`"acc":"`)

// replaceRequester returns the request info JSON with the requester's account replaced by the given name, which must
// already be quoted. It returns false if info names no account.
func replaceRequester(info []byte, quoted string) (string, bool) {
	before, rest, ok := bytes.Cut(info, accountKey)
	if !ok {
		return "", false
	}
	for i := 0; i < len(rest); i++ {
		switch rest[i] {
		case '\\':
			i++
		case '"':
			return string(before) + `"acc":` + quoted + string(rest[i+1:]), true
		}
	}
	return "", false
}

// sendToLink checks m against the link's permissions and size limits, and queues it. It returns "", or a
// trace.NotDelivered reason.
func (p *Publisher) sendToLink(t *linkTarget, m *Msg) string {
	c, subject := t.conn, p.importedSubject(t.renamingImport, m.Subject)
	if reason := c.sendDeniedReason(subject, ""); reason != "" {
		return reason
	}
	if t.viaImport.refuses(m.Subject) {
		return NoMatch
	}
	reply := m.Reply
	if t.reply != nil {
		reply = t.reply
	}
	if len(m.DeliverSubject) > 0 {
		p.noteLinkDelivery(c, m)
		reply = p.joinReplyAndDeliverSubject(reply, m.DeliverSubject)
	}
	if p.isRelayingFence() {
		t.predatedFence = p.oldestFenceOf(c, m)
	}
	if m.linkMetadata != (linkMetadata{}) || t.marks != "" || t.parentSpan != "" || t.predatedFence != 0 {
		t.addEnvelope(m)
	}
	line := &p.line
	*line = protocol.LinkMsg{
		Origin: m.Origin, Account: m.Account.nameBytes, Subject: subject, Reply: reply, Queues: t.queues,
		HdrText: m.HdrText, SizeText: m.SizeText,
	}
	cut := c.trimQueuesToFit(line)
	if reason := c.unsendableReason(line, m.Size()); reason != "" {
		return reason
	}
	if cut {
		// Count a drop for the queue groups that did not fit into the control line.
		p.countRefusedDelivery(m, trace.NotDeliveredControlLine, c)
	}
	if o := c.linkObserver.Load(); o != nil && len(reply) > 0 {
		if p.isFromNATSClient(m) {
			(*o).NoteRequest(subject, reply)
		}
	}
	return p.queueForLink(c, line, m)
}

// queueForLink appends a message and its control line to the outbound buffer of the link c. It returns "", or a
// trace.NotDelivered reason.
func (p *Publisher) queueForLink(c *Conn, line *protocol.LinkMsg, m *Msg) string {
	reply := line.Reply
	if len(reply) > 0 && len(m.DeliverSubject) > 0 {
		reply = reply[:len(reply)-len("@")-len(m.DeliverSubject)] // the acknowledgement's subject
	}
	var permission *access.Responses
	if len(reply) > 0 && c.hasAllowResponses.Load() && !p.isCurrentMsgTraceOnly() {
		permission = c.allowResponsesRule(TrimGatewayPrefix(reply))
	}
	wire := m.Wire
	if len(wire) > minSharedBytes {
		p.share(m)
	}
	o := &c.outbound
	o.mu.Lock()
	// Refuse a message so large that it alone would get the link closed as a slow consumer.
	if int64(len(wire))/linkPendingFactor >= o.maxPending {
		o.mu.Unlock()
		return trace.NotDeliveredTooLarge
	}
	if o.flags&(outSlow|outClosed) != 0 {
		if reason := p.stallForSlowConsumerLocked(c, m); reason != "" {
			o.mu.Unlock()
			return reason
		}
	}
	if permission != nil {
		c.allowLinkResponseLocked(line.Subject, reply, permission)
	}
	// Strip the headers if the other server does not support them.
	if m.HdrLen > 0 && o.flags&outHeaders == 0 {
		wire = wire[m.HdrLen:]
		p.lineScratch = appendInt(p.lineScratch[:0], len(wire)-len(crlf))
		line.HdrText, line.SizeText = nil, p.lineScratch
	}
	b := o.reserveMsgLocked(len("HMSG \r\n")+line.ArgBytes(), m)
	before := len(b)
	b = c.style(b, line)
	if m.shared == nil {
		o.finishMsgLocked(b, before, wire)
	} else {
		o.finishSharedMsgLocked(b, before, wire, m.shared)
	}
	size := len(wire) - len(crlf)
	o.sent.add(size)
	behind := o.isBehindLocked()
	listed := o.flags&outDirty != 0
	o.flags |= outDirty
	o.mu.Unlock()
	if t := p.broker.protocolLog.Load(); t != nil {
		c.logLinkDelivery(t, line, m, wire)
	}
	st := &p.accountStateFor(m.Account).stats
	st.out.add(size)
	st.links[c.Kind().linkStatsIndex()].add(size)
	if !listed {
		p.toFlush = append(p.toFlush, c)
	}
	if behind {
		p.checkBacklog(c)
	}
	return ""
}
