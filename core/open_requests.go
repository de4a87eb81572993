package core

// This file is on the hot path of message handling. It records what a client is waiting for, so that a server that
// stops can choose the moment to close it. [C-27]

import (
	"encoding/binary"
	"iter"
	"strings"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

const requestSlotBits = 6

// openRequests has the requests on a client's connection, in both directions, that have had no response yet.
//
// A table of reply subjects would cost a lock and a copy for each request. This one has only a fingerprint of each, in
// a slot that the fingerprint selects, so a request may displace an older one. Each slot is 0, or:
//
//	63            32     31     30                         0
//	+---------------+----------+---------------------------+
//	| fingerprint   | received | mono.Time, milliseconds   |
//	+---------------+----------+---------------------------+
type openRequests struct {
	slots       [1 << requestSlotBits]atomic.Uint64
	interceptor atomic.Pointer[Interceptor]
	pulls       connPulls
	lastPull    *Pull // of the message that the read loop is publishing, or nil
	// numKept counts the kept messages that each inbox has got. It is not in Subscription, because few have any.
	// Outbound.mu guards it.
	numKept map[*Subscription]uint64
}

const (
	slotIsReceived = 1 << 31
	slotTimeMask   = slotIsReceived - 1
)

// OpenRequest is a request without a response.
type OpenRequest struct {
	Age        time.Duration
	IsReceived bool // the client has to respond; otherwise it awaits the response
}

// fingerprint hashes the end of a reply subject, which is where those of one client differ.
func fingerprint(subject []byte) uint64 {
	var tail uint64
	if n := len(subject); n >= 8 {
		tail = binary.LittleEndian.Uint64(subject[n-8:])
	} else {
		for _, b := range subject {
			tail = tail<<8 | uint64(b)
		}
	}
	const goldenRatio = 0x9e3779b97f4a7c15
	return (tail^tail>>32)*goldenRatio>>32 | 1
}

func toMillis(t mono.Time) uint64 { return uint64(t) / uint64(time.Millisecond) }

func (r *openRequests) add(reply []byte, flags uint64, now mono.Time) {
	f := fingerprint(reply)
	r.slots[f>>(32-requestSlotBits)].Store(f<<32 | flags | toMillis(now)&slotTimeMask)
}

// remove reports whether the client had sent a request with this reply subject.
func (r *openRequests) remove(reply []byte) (wasSent bool) {
	f := fingerprint(reply)
	slot := &r.slots[f>>(32-requestSlotBits)]
	value := slot.Load()
	if value>>32 != f {
		return false
	}
	slot.Store(0)
	return value&slotIsReceived == 0
}

func (r *openRequests) isSent(reply []byte) bool {
	f := fingerprint(reply)
	value := r.slots[f>>(32-requestSlotBits)].Load()
	return value>>32 == f && value&slotIsReceived == 0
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
	r.remove(m.Subject)
	r.lastPull = nil
	if len(reply) > 0 && m.Account.isPullSubject(m.Subject) {
		r.lastPull, handled = c.recordPull(&r.pulls, m.Subject, reply, m.Payload())
		return handled
	}
	if len(reply) > 0 && !c.recordAckNext(&r.pulls, m) {
		// Record the request before the interceptor sees it. A stopping server then finds every published request in
		// the table.
		r.add(reply, 0, c.lastRead.Load())
	}
	i := r.interceptor.Load()
	if i == nil || !(*i).InterceptMsg(&c.publisher, m) {
		return false
	}
	r.remove(reply)
	return true
}

// recordRequestOrResponse records a message that is being delivered to the client c, and reports whether it answers
// an open request.
func (p *Publisher) recordRequestOrResponse(c *Conn, subject, reply []byte) (isResponse bool) {
	r := c.ensureOpenRequests()
	isResponse = r.remove(subject)
	if len(reply) > 0 {
		r.add(reply, slotIsReceived, p.BatchStart())
	}
	return isResponse
}

// ForgetRequest records that the client's latest request has no responders. Only the read loop may call it.
func (c *Conn) ForgetRequest(reply []byte) {
	r := c.ensureOpenRequests()
	r.remove(reply)
	if r.lastPull != nil {
		c.outbound.mu.Lock()
		r.lastPull.countStatusLocked([]byte("503"), nil, c.lastRead.Load())
		c.outbound.mu.Unlock()
	}
}

// OpenRequests yields the recent requests that the client has sent or received, and that have had no response. It omits
// pulls, and may omit some others if many are open.
func (c *Conn) OpenRequests() iter.Seq[OpenRequest] {
	return func(yield func(OpenRequest) bool) {
		r := c.openRequests.Load()
		if r == nil {
			return
		}
		for i := range r.slots {
			slot := r.slots[i].Load()
			if slot == 0 {
				continue
			}
			age := time.Duration((toMillis(mono.Now())-slot)&slotTimeMask) * time.Millisecond
			if !yield(OpenRequest{Age: age, IsReceived: slot&slotIsReceived != 0}) {
				return
			}
		}
	}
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
	c.outbound.mu.Unlock()
	if !subject.HasWildcard(s.subject) {
		return hasResponse || r.isSent([]byte(s.subject))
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

// Intercept makes i see the client's messages from now on, except its pulls.
func (c *Conn) Intercept(i Interceptor) { c.ensureOpenRequests().interceptor.Store(&i) }

func (c *Conn) isIntercepted() bool {
	r := c.openRequests.Load()
	return r != nil && r.interceptor.Load() != nil
}
