package core

// This file counts the flows of clients in their meters. It is on the hot path of message handling.

import (
	"bytes"
	"slices"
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
// messages are no flows.
func isPlumbing(subj []byte) bool {
	return len(subj) > 0 && mayBePlumbing(subj[0]) && hasPlumbingPrefix(subj)
}

func mayBePlumbing(first byte) bool { return first == '_' || first == '$' }

func hasPlumbingPrefix(s []byte) bool {
	if s[0] == '_' {
		return subject.HasPrefix(s, meter.InboxPrefix) || subject.HasPrefix(s, replyPrefix) || subject.HasPrefix(s, protocol.GatewayReplyPrefix)
	}
	return subject.HasPrefix(s, ackPrefix) || subject.HasPrefix(s, "$JS.FC.") || subject.HasPrefix(s, "$SYS.") ||
		subject.HasPrefix(s, "$MQTT.reply.")
}

// isStatus reports whether m is only a status, such as a consumer's heartbeat.
func (m *Msg) isStatus() bool {
	return m.HdrLen > 0 && m.HdrLen == m.Size() && subject.HasPrefix(m.Wire, "NATS/1.0 ")
}

// isErrorResponse reports whether m is the error of a service, of a stream that has refused a message, or of a server.
// "Not found" and a failed expectation are answers like any other: that is how a client learns that a lock is held.
func (m *Msg) isErrorResponse() bool { return (m.HdrLen > 0 || m.Wire[0] == '{') && m.hasError() }

// ordinaryErrors has the codes of "not found", "wrong last msg ID" and the two of "wrong last sequence".
var ordinaryErrors = []string{`404,`, `400,"err_code":10070,`, `400,"err_code":10071,`, `400,"err_code":10164,`}

func (m *Msg) hasError() bool {
	if m.HdrLen == 0 {
		rest, isError := bytes.CutPrefix(m.Wire, []byte(`{"error":{"code":`))
		return isError && !slices.ContainsFunc(ordinaryErrors, func(codes string) bool { return subject.HasPrefix(rest, codes) })
	}
	h := m.Header()
	return subject.HasPrefix(h, "NATS/1.0 5") || subject.HasPrefix(h, "NATS/1.0 429") || bytes.Contains(h, []byte("\nNats-Service-Error"))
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

// sentFlowLocked returns the flow of the client's messages to subj, or nil if they are not counted.
func (c *Conn) sentFlowLocked(subj []byte) *meter.Flow {
	if f := c.meter.SentAgain(subj); f != nil {
		return f
	}
	if isPlumbing(subj) || c.meterLocked() == nil {
		return nil
	}
	return c.meter.Sent(subj)
}

// CountSent counts a message that p's client has published. Call it after Conn.RecordOrIntercept, if at all.
func (p *Publisher) CountSent(m *Msg, isDropped bool) {
	s := &p.flows
	if s.isRecorded {
		s.isRecorded, s.startsFlowBurst = false, false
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
	s, subj := &p.flows, m.publishedSubject()
	s.startsFlowBurst = !isPlumbing(subj) && !m.IsTraceOnly()
	if !s.startsFlowBurst {
		return
	}
	if size := m.Size(); size >= minUnsampledBytes {
		p.conn.countSentExactly(subj, 1, size, isDropped)
	} else if !s.sampler.Skip(size, isDropped, p.conn.lastRead.Load()) {
		p.sample(subj, size, isDropped)
	}
}

// CountRefused counts a client's message that its permissions or a mapping have kept from being published.
func (p *Publisher) CountRefused(m *Msg) {
	c := p.conn
	if len(m.Reply) == 0 || m.IsTraceOnly() {
		p.CountSent(m, true)
		return
	}
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	if f := c.sentFlowLocked(m.publishedSubject()); f != nil && !m.Account.isPullSubject(m.Subject) {
		f.Count(1, m.Size())
		f.CountRequest()
		f.CountUndelivered()
	}
}

func (p *Publisher) sample(subj []byte, size int, isDropped bool) {
	c := p.conn
	if !c.broker.countsFlows.Load() {
		return
	}
	c.outbound.mu.Lock()
	if f := c.sentFlowLocked(subj); f != nil {
		countSent(f, 1, size, isDropped)
		p.flows.sampler.Sample(c.meter, f, isDropped, c.lastRead.Load())
	}
	c.outbound.mu.Unlock()
}

func (c *Conn) countSentExactly(subj []byte, msgs, size int, isDropped bool) {
	c.outbound.mu.Lock()
	if f := c.sentFlowLocked(subj); f != nil {
		countSent(f, msgs, size, isDropped)
	}
	c.outbound.mu.Unlock()
}

func countSent(f *meter.Flow, msgs, size int, isDropped bool) {
	f.Count(msgs, size)
	if isDropped {
		f.CountDropped(msgs)
	}
}

// countSentBurst counts the messages of a client's burst, except the first.
func (p *Publisher) countSentBurst(isDropped bool) {
	b, c := &p.burst, p.conn
	msgs, size := int(b.repeatCount), b.repeatBytes
	switch {
	case !p.flows.startsFlowBurst:
		c.recordResponseBurst(b.subject, msgs)
	case msgs >= minUnsampledBurst || size >= minUnsampledBytes:
		c.countSentExactly(b.subject, msgs, size, isDropped)
	default:
		for ; msgs > 0; msgs-- {
			share := size / msgs
			size -= share
			if !p.flows.sampler.Skip(share, isDropped, c.lastRead.Load()) {
				p.sample(b.subject, share, isDropped)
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

// flowLocked returns the flow of a client's subscription, or nil if it has none. s must be an original.
func (s *Subscription) flowLocked() *meter.Flow {
	if s.flow.IsLive() {
		return s.flow
	}
	return s.findFlowLocked()
}

func (s *Subscription) findFlowLocked() *meter.Flow {
	// A subscription to everything also gets the client's own responses, which does not make it an inbox.
	if s.responses > 0 && !strings.HasSuffix(s.subject, ">") {
		return nil
	}
	if s.closed.Load() || isPlumbing([]byte(s.subject[:min(len(s.subject), 16)])) || s.conn.meterLocked() == nil {
		return nil
	}
	s.flow = s.conn.meter.Received(s.subject, s.queue)
	return s.flow
}

// countReceivedLocked counts a message for the client's subscription s, and returns its flow or nil. A consumer's
// deliveries and statuses are not counted here.
func (s *Subscription) countReceivedLocked(m *Msg) *meter.Flow {
	if len(m.DeliverSubject) > 0 || m.isStatus() {
		return nil
	}
	f := s.flowLocked()
	if f != nil {
		f.Count(1, m.Size())
	}
	return f
}

// countReceivedBurstLocked counts the buffered messages of the burst for the client's subscription s.
func (p *Publisher) countReceivedBurstLocked(s *Subscription) {
	b := &p.burst
	if s.conn.mayAwait(b.subject) {
		isReply, wasOpen := s.conn.openRequests.Load().table.Answer(b.subject, meter.Sent, b.count, p.cachedBatchStart(), false)
		if wasOpen {
			s.countResponseLocked()
		}
		if isReply {
			return
		}
	}
	if f := s.flowLocked(); f != nil {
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
	if f := sub.Original().countReceivedLocked(m); f != nil {
		f.CountDropped(1)
	}
}
