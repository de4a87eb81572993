package core

// This file counts the flows of clients in their meters. It is on the hot path of message handling.

import (
	"strings"

	"github.com/midge-nats/midge/internal/flows/meter"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Large messages and long bursts are not sampled. They cost far more than folding a subject does, and would distort the
// figures of the other subjects.
const (
	minUnsampledBytes = 4 << 10
	minUnsampledBurst = 32
)

// publisherFlows is the part of a client's Publisher that counts what it sends.
type publisherFlows struct {
	sampler meter.Sampler
	// Conn.RecordOrIntercept sets these for the current message, and CountSent resets them.
	isRecorded bool        // it is a request or a response
	request    *meter.Flow // where it has been counted, or nil
	// startsFlowBurst is set if the last message was counted, so that a burst that follows it has to be too.
	startsFlowBurst bool
}

// isPlumbing reports whether subj is for responses, acknowledgements, flow control or the servers themselves. Such
// messages are no flows, unless they are requests.
func isPlumbing(subj []byte) bool {
	if len(subj) == 0 || !mayBePlumbing(subj[0]) {
		return false
	}
	return subject.HasPrefix(subj, meter.InboxPrefix) || isGeneratedReply(subj) || subject.HasPrefix(subj, "$SYS.")
}

func mayBePlumbing(first byte) bool { return first == '_' || first == '$' }

// isGeneratedReply reports whether a server has made up s as a reply subject, so that only responses go to it.
func isGeneratedReply(s []byte) bool {
	if subject.HasPrefix(s, "_") {
		return subject.HasPrefix(s, replyPrefix) || subject.HasPrefix(s, protocol.GatewayReplyPrefix)
	}
	return subject.HasPrefix(s, "$") && (subject.HasPrefix(s, ackPrefix) || subject.HasPrefix(s, "$JS.FC.") || subject.HasPrefix(s, "$MQTT.reply."))
}

// isStatus reports whether m is only a status, such as a consumer's heartbeat.
func (m *Msg) isStatus() bool {
	return m.HdrLen > 0 && m.HdrLen == m.Size() && subject.HasPrefix(m.Wire, "NATS/1.0 ")
}

// publishedSubject returns the subject of m before any mapping.
func (m *Msg) publishedSubject() []byte {
	if m.unmapped != nil {
		return m.unmapped
	}
	return m.Subject
}

// meterLocked returns the client's meter, or nil if its flows are not counted.
func (c *Conn) meterLocked() *meter.Meter {
	if c.meter == nil && c.broker.countsFlows.Load() && !c.hasLeftFlows && c.Kind().IsClient() {
		c.meter = meter.New(&c.Account().flows)
	}
	return c.meter
}

// sentFlowLocked returns the flow of the client's messages on a subject, or nil if they are not counted. mapped is that
// subject after any mapping. It may release the lock for a moment.
func (c *Conn) sentFlowLocked(published, mapped []byte) *meter.Flow {
	now := c.lastRead.Load()
	if f := c.meter.SentAgain(published, now); f != nil {
		return f
	}
	if c.meterLocked() == nil {
		return nil
	}
	if f := c.meter.SentAlike(published, now); f != nil {
		return f
	}
	c.outbound.mu.Unlock()
	x := c.Account().matchForFlow(published, mapped)
	defer x.release()
	c.outbound.mu.Lock()
	if c.meterLocked() == nil {
		return nil
	}
	return c.meter.Sent(published, &x.Match, now)
}

// countSentLocked counts messages of the client, and returns their flow or nil.
func (c *Conn) countSentLocked(x *sentMsgs) (f *meter.Flow) {
	if !x.isDropped {
		f = c.sentFlowLocked(x.published, x.mapped)
	} else if c.meterLocked() != nil {
		f = c.meter.Dropped(x.published)
	}
	if f == nil {
		return nil
	}
	f.Count(x.count, x.size)
	if x.isDropped {
		f.CountDropped(x.count)
	}
	return f
}

// sentMsgs describes messages that a client has published on one subject.
type sentMsgs struct {
	published, mapped []byte
	count, size       int
	isDropped         bool
}

// CountSent counts a message that p's client has published. Call it after Conn.RecordOrIntercept, if at all.
func (p *Publisher) CountSent(m *Msg, isDropped bool) {
	s := &p.flows
	if s.isRecorded {
		s.isRecorded, s.startsFlowBurst = false, false
		p.countIfAck(m, isDropped)
		return
	}
	isOrdinary := m.Trace == nil && len(m.Subject) > 0 && !mayBePlumbing(m.Subject[0]) && m.Size() < minUnsampledBytes
	if isOrdinary && s.sampler.Skip(m.Size(), isDropped, p.conn.lastRead.Load()) {
		s.startsFlowBurst = true
		return
	}
	p.countSentSlowly(m, isDropped)
}

func (p *Publisher) countSentSlowly(m *Msg, isDropped bool) {
	s, x := &p.flows, sentMsgs{m.publishedSubject(), m.Subject, 1, m.Size(), isDropped}
	s.startsFlowBurst = !isPlumbing(x.published) && !m.IsTraceOnly()
	switch {
	case !s.startsFlowBurst:
		p.countIfAck(m, isDropped)
	case x.size >= minUnsampledBytes:
		p.conn.countSentExactly(&x)
	case !s.sampler.Skip(x.size, isDropped, p.conn.lastRead.Load()):
		p.sample(&x)
	}
}

func (p *Publisher) countIfAck(m *Msg, isDropped bool) {
	if !isDropped && subject.HasPrefix(m.Subject, ackPrefix) {
		p.conn.countAck(m)
	}
}

// CountRefused counts a client's message that its permissions or a mapping have kept from being published.
func (p *Publisher) CountRefused(m *Msg) {
	c, subj := p.conn, m.publishedSubject()
	if len(m.Reply) == 0 || m.IsTraceOnly() {
		p.CountSent(m, true)
		return
	}
	if isGeneratedReply(subj) || m.Account.isPullSubject(m.Subject) {
		return
	}
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	if c.meterLocked() != nil {
		f := c.meter.Dropped(subj)
		f.Count(1, m.Size())
		f.CountRequest()
		f.CountUndelivered()
	}
}

func (p *Publisher) sample(x *sentMsgs) {
	c := p.conn
	if !c.broker.countsFlows.Load() {
		return
	}
	c.outbound.mu.Lock()
	p.flows.sampler.Commit(c.meter) // before the interest of their flow changes
	if f := c.countSentLocked(x); f != nil {
		p.flows.sampler.Sample(f, x.isDropped, c.lastRead.Load())
	}
	c.outbound.mu.Unlock()
}

func (c *Conn) countSentExactly(x *sentMsgs) {
	c.outbound.mu.Lock()
	c.countSentLocked(x)
	c.outbound.mu.Unlock()
}

// countSentBurst counts the messages of a client's burst, except the first.
func (p *Publisher) countSentBurst(isDropped bool) {
	b, c := &p.burst, p.conn
	msgs, size := int(b.repeatCount), b.repeatBytes
	switch {
	case !p.flows.startsFlowBurst:
		c.recordResponseBurst(b.subject, msgs)
	case msgs >= minUnsampledBurst || size >= minUnsampledBytes:
		c.countSentExactly(&sentMsgs{b.subject, b.subject, msgs, size, isDropped})
	default:
		for ; msgs > 0; msgs-- {
			share := size / msgs
			size -= share
			if !p.flows.sampler.Skip(share, isDropped, c.lastRead.Load()) {
				p.sample(&sentMsgs{b.subject, b.subject, 1, share, isDropped})
			}
		}
	}
}

// commitFlows adds what the sampler has skipped to the client's flows.
func (p *Publisher) commitFlows() {
	if p.publishState == nil || !p.flows.sampler.IsPending() {
		return
	}
	p.conn.outbound.mu.Lock()
	p.flows.sampler.Commit(p.conn.meter)
	p.conn.outbound.mu.Unlock()
}

// flowLocked returns the flow of a client's subscription or shadow that is getting a message, or nil if it has none.
func (s *Subscription) flowLocked(isRequest bool) *meter.Flow {
	if !isRequest && s.Original().isInboxLocked() {
		return nil
	}
	if s.flow.IsAt(s.flowStep) {
		return s.flow
	}
	return s.findFlowLocked()
}

// isInboxLocked reports whether s is for responses. A subscription to everything also gets its client's responses,
// which does not make it an inbox.
func (s *Subscription) isInboxLocked() bool {
	return (s.responses > 0 && !strings.HasSuffix(s.subject, ">")) || (mayBePlumbing(s.subject[0]) && isPlumbing(s.subjectStart()))
}

// subjectStart returns enough of the subject for isPlumbing, which is short enough to need no allocation.
func (s *Subscription) subjectStart() []byte { return []byte(s.subject[:min(len(s.subject), 16)]) }

func (s *Subscription) findFlowLocked() *meter.Flow {
	own := s.Original()
	if s.closed.Load() || isGeneratedReply(own.subjectStart()) || s.conn.meterLocked() == nil {
		return nil
	}
	matched := meter.Subscription{Subject: s.subject, Queue: s.queue}
	if s != own {
		matched.Account = s.acc.name
	}
	f := s.conn.meter.Received(own.subject, &matched)
	if own.flow != f { // for ListPresentFlows
		own.flow, own.flowStep = f, meter.NoStep
	}
	s.flow, s.flowStep = f, f.Step()
	return f
}

// countReceivedLocked counts a message for the client's subscription or shadow s, and returns its flow or nil. A
// consumer's deliveries and statuses are not counted here.
func (s *Subscription) countReceivedLocked(m *Msg) *meter.Flow {
	if len(m.DeliverSubject) > 0 || m.isStatus() {
		return nil
	}
	f := s.flowLocked(len(m.Reply) > 0)
	if f != nil {
		f.Count(1, m.Size())
	}
	return f
}

// countReceivedBurstLocked counts the buffered messages of the burst for the client's subscription s.
func (p *Publisher) countReceivedBurstLocked(s *Subscription) {
	b := &p.burst
	if s.conn.mayAwait(b.subject) {
		isReply, wasOpen := s.conn.openRequests.Load().table.Answer(b.subject, meter.Sent, &meter.Response{Count: b.count}, p.cachedBatchStart())
		if wasOpen {
			s.countResponseLocked()
		}
		if isReply {
			return
		}
	}
	if f := s.flowLocked(false); f != nil {
		f.Count(b.count, b.msgBytes)
	}
}

// countRefusedByClient is countRefusedDelivery for a client's subscription.
func (p *Publisher) countRefusedByClient(m *Msg, why string, sub *Subscription) {
	p.countRefusedDelivery(m, why, sub.conn)
	switch why {
	case NoMatch, trace.NotDeliveredNoEcho, trace.NotDeliveredAutoUnsubscribe: // the client does not want it
		return
	}
	if m.IsTraceOnly() {
		return
	}
	o := &sub.conn.outbound
	o.mu.Lock()
	defer o.mu.Unlock()
	if f := sub.countReceivedLocked(m); f != nil {
		f.CountDropped(1)
	}
}
