package core

// This file is on the hot path of message handling. It records what a client is waiting for. That gives the times and
// errors of its flows, and lets a server that stops choose the moment to close it. [C-27]

import (
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/flows/meter"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// openRequests has the requests on a client's connection, in both directions, that have had no response yet.
type openRequests struct {
	table       meter.Requests // Outbound.mu guards it
	interceptor atomic.Pointer[Interceptor]
	pulls       connPulls
	lastPull    *Pull // of the message that the read loop is publishing, or nil
	// numKept counts the kept messages that each inbox has got. It is not in Subscription, because few have any.
	// Outbound.mu guards it.
	numKept map[*Subscription]uint64
}

// OpenRequest is a request without a response.
type OpenRequest struct {
	Age        time.Duration
	IsReceived bool // the client has to respond; otherwise it awaits the response
}

func (c *Conn) ensureOpenRequests() *openRequests {
	if r := c.openRequests.Load(); r != nil {
		return r
	}
	c.openRequests.CompareAndSwap(nil, new(openRequests))
	return c.openRequests.Load()
}

// RecordOrIntercept is called on a client's read loop before m is published. It reports whether the connection's
// Interceptor has dealt with m.
func (c *Conn) RecordOrIntercept(m *Msg) (handled bool) {
	return (len(m.Reply) > 0 || c.openRequests.Load() != nil) && c.recordOrIntercept(m)
}

func (c *Conn) recordOrIntercept(m *Msg) (handled bool) {
	r, reply := c.ensureOpenRequests(), m.Reply
	s := &c.publisher.flows
	r.lastPull = nil
	s.isRecorded, s.request = len(reply) > 0, nil
	if len(reply) > 0 && m.Account.isPullSubject(m.Subject) {
		r.lastPull, handled = c.recordPull(&r.pulls, m.Subject, reply, m.Payload())
		return handled
	}
	isRequest := len(reply) > 0 && !c.recordAckNext(&r.pulls, m)
	if isRequest || r.table.MayHave(m.Subject, meter.Received) {
		// Record the request before the interceptor sees it. A stopping server then finds every published request in
		// the table.
		c.recordPublished(r, m, isRequest)
	}
	i := r.interceptor.Load()
	if i == nil || !(*i).InterceptMsg(&c.publisher, m) {
		return false
	}
	c.forgetSent(reply)
	return true
}

// recordPublished records a client's message that is a request, or may be a response.
func (c *Conn) recordPublished(r *openRequests, m *Msg, isRequest bool) {
	s, now := &c.publisher.flows, c.lastRead.Load()
	isResponse := false
	c.outbound.mu.Lock()
	if r.table.MayHave(m.Subject, meter.Received) {
		x := meter.Response{Count: 1, IsRequest: isRequest}
		m.describeResponse(&x)
		x.Stream = nil // a service has passed it on
		isResponse, _ = r.table.Answer(m.Subject, meter.Received, &x, now)
		s.isRecorded = s.isRecorded || isResponse
	}
	if isRequest {
		if !isResponse && !m.IsTraceOnly() && !isGeneratedReply(m.publishedSubject()) {
			s.request = c.sentFlowLocked(m.publishedSubject(), m.Subject)
		}
		if f := s.request; f != nil {
			c.noteIfEphemeralLocked(m)
			f.Count(1, m.Size())
			f.CountRequest()
		}
		r.table.Add(m.Reply, meter.Sent, c.meter, s.request, now)
	}
	c.outbound.mu.Unlock()
}

// recordResponseBurst records further messages that the client has published on what may be a reply subject.
func (c *Conn) recordResponseBurst(subj []byte, n int) {
	if r := c.openRequests.Load(); r != nil && r.table.MayHave(subj, meter.Received) {
		c.outbound.mu.Lock()
		r.table.Answer(subj, meter.Received, &meter.Response{Count: n}, c.lastRead.Load())
		c.outbound.mu.Unlock()
	}
}

// mayAwait reports whether a message on subj may be a response for the client. It needs no lock.
func (c *Conn) mayAwait(subj []byte) bool {
	r := c.openRequests.Load()
	return r != nil && r.table.MayHave(subj, meter.Sent)
}

// recordDeliveryLocked records a message that is not from a consumer. s may be a shadow. subj and reply are what the
// client sees.
func (p *Publisher) recordDeliveryLocked(s *Subscription, m *Msg, subj, reply []byte) {
	c, now := s.conn, p.cachedBatchStart()
	isReply := false
	if c.mayAwait(subj) {
		var wasOpen bool
		x := meter.Response{Count: 1, IsRequest: len(reply) > 0}
		m.describeResponse(&x)
		isReply, wasOpen = c.openRequests.Load().table.Answer(subj, meter.Sent, &x, now)
		if wasOpen {
			s.Original().countResponseLocked()
		}
	}
	var f *meter.Flow
	if !isReply {
		f = s.countReceivedLocked(m)
	}
	if len(reply) == 0 {
		return
	}
	if f != nil {
		f.CountRequest()
	}
	c.ensureOpenRequests().table.Add(reply, meter.Received, c.meter, f, now)
}

func (s *Subscription) countResponseLocked() {
	s.responses++
	s.flow = nil // it may be an inbox after all
}

// forgetSent removes a request whose response this server will not deliver, and counts nothing.
func (c *Conn) forgetSent(reply []byte) {
	r := c.ensureOpenRequests()
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	r.table.Forget(reply)
}

// ForgetRequest records that the client's latest request m has no responders. Only the read loop may call it.
func (c *Conn) ForgetRequest(m *Msg) {
	c.noteIfPull(m.Subject)
	r := c.ensureOpenRequests()
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	r.table.Forget(m.Reply)
	if f := c.publisher.flows.request; f != nil {
		f.CountUndelivered()
	}
	if r.lastPull != nil {
		r.lastPull.countStatusLocked([]byte("503"), nil, c.lastRead.Load())
	}
}

// OpenRequests yields the recent requests that the client has sent or received, and that have had no response. It omits
// pulls, and may omit some others if many are open.
func (c *Conn) OpenRequests() iter.Seq[OpenRequest] {
	var list []OpenRequest
	if r := c.openRequests.Load(); r != nil {
		c.outbound.mu.Lock()
		defer c.outbound.mu.Unlock()
		now := mono.Now()
		for d, at := range r.table.Open() {
			list = append(list, OpenRequest{Age: now.Sub(at), IsReceived: d == meter.Received})
		}
	}
	return slices.Values(list)
}

// FindInbox returns the client's plain subscription that receives the responses on reply, or nil. If there are several,
// it returns the one with the longest subject.
func (c *Conn) FindInbox(reply []byte) (inbox *Subscription) {
	index := c.Account().subs
	isInbox := func(s *Subscription) bool { return s.conn == c && s.queue == "" && s.viaImport == nil }
	if s, ok := index.MatchSole(reply); ok && isInbox(s) {
		return s
	}
	for _, s := range index.MatchUncounted(reply).Plain {
		if isInbox(s) && (inbox == nil || len(s.subject) > len(inbox.subject)) {
			inbox = s
		}
	}
	return inbox
}

// ExpectsResponse reports whether the client seems to wait for a response, or for a further part of one, on its
// subscription s. Finding the inbox of each request would slow down the hot path, so this is inferred.
func (s *Subscription) ExpectsResponse() bool {
	c := s.conn
	r := c.openRequests.Load()
	if r == nil || s.queue != "" {
		return false
	}
	c.outbound.mu.Lock()
	hasResponse := s.responses > 0
	hasOtherMsgs := uint32(s.delivered) != s.responses
	isAwaited := r.table.Awaits([]byte(s.subject))
	c.outbound.mu.Unlock()
	if !subject.HasWildcard(s.subject) {
		return hasResponse || isAwaited
	}
	if !strings.HasSuffix(s.subject, ".*") { // the form of a library's subscription for all its responses
		return false
	}
	if hasOtherMsgs {
		return hasResponse // the others may have been further parts
	}
	for request := range c.OpenRequests() {
		if !request.IsReceived {
			return true
		}
	}
	return false
}

// HasConsumer reports whether a JetStream consumer has delivered a message to the client's subscription s.
func (s *Subscription) HasConsumer() bool {
	s.conn.outbound.mu.Lock()
	defer s.conn.outbound.mu.Unlock()
	return s.hasConsumer
}

// Intercept makes i see the client's messages from now on, except its pulls. OpenRequests then has the age of each
// further request.
func (c *Conn) Intercept(i Interceptor) {
	r := c.ensureOpenRequests()
	c.outbound.mu.Lock()
	r.table.TrackAll()
	c.outbound.mu.Unlock()
	r.interceptor.Store(&i)
}

func (c *Conn) isIntercepted() bool {
	r := c.openRequests.Load()
	return r != nil && r.interceptor.Load() != nil
}
