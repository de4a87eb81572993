package core

// This file is on the hot path of message handling. It records what a client is waiting for, so that a server that stops can
// choose the moment to close it. [C-27]

import (
	"bytes"
	"encoding/binary"
	"iter"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
)

const (
	requestSlotBits = 6
	// maxRecordedPullBytes limits the body of a recorded pull. A longer one is recorded as empty.
	maxRecordedPullBytes = 512
)

// openRequests has the requests on a client's connection, in both directions, that have had no response yet.
//
// A table of reply subjects would cost a lock and a copy for each request. This one has only a fingerprint of each, in a slot that
// the fingerprint selects, so a request may displace an older one. Each slot is 0, or:
//
//	63            32   31       30                       0
//	+---------------+--------+---------------------------+
//	| fingerprint   | isHeld | mono.Time, milliseconds   |
//	+---------------+--------+---------------------------+
type openRequests struct {
	slots       [1 << requestSlotBits]atomic.Uint64
	interceptor atomic.Pointer[Interceptor]

	// Guarded by Conn.mu.
	interceptsPulls bool
	pulls           map[*Subscription]*Pull // the latest pull for each inbox
	sparePull       *Pull                   // for reuse, because a client may use each inbox only once
}

const (
	slotIsHeld   = 1 << 31
	slotTimeMask = slotIsHeld - 1
)

// Pull is a pull request that a client has sent to a JetStream consumer.
type Pull struct{ Subject, Reply, Body []byte }

// OpenRequest is a request without a response.
type OpenRequest struct {
	Age    time.Duration
	IsHeld bool // the client has received the request, and not sent it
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

func (r *openRequests) remove(reply []byte) {
	f := fingerprint(reply)
	if slot := &r.slots[f>>(32-requestSlotBits)]; slot.Load()>>32 == f {
		slot.Store(0)
	}
}

func (c *Conn) ensureOpenRequests() *openRequests {
	if r := c.openRequests.Load(); r != nil {
		return r
	}
	c.openRequests.CompareAndSwap(nil, new(openRequests))
	return c.openRequests.Load()
}

// RecordOrIntercept is called on a client's read loop before m is published. It reports whether the connection's Interceptor has
// dealt with m.
func (c *Conn) RecordOrIntercept(m *Msg) (handled bool) {
	return (len(m.Reply) > 0 || c.openRequests.Load() != nil) && c.recordOrIntercept(m)
}

func (c *Conn) recordOrIntercept(m *Msg) (handled bool) {
	r, reply := c.ensureOpenRequests(), m.Reply
	r.remove(m.Subject)
	isPull := len(reply) > 0 && len(m.Subject) > len(PullInfix) && bytes.Contains(m.Subject, []byte(PullInfix))
	switch {
	case isPull && c.recordPull(r, m):
		return false
	case !isPull && len(reply) > 0:
		// Record first. Whoever changes what the interceptor does then finds each request that it has let pass.
		r.add(reply, 0, c.lastRead.Load())
	}
	i := r.interceptor.Load()
	if i == nil || !(*i).InterceptMsg(&c.publisher, m, isPull) {
		return false
	}
	r.remove(reply)
	return true
}

// recordRequestOrResponse records a message that is being delivered to the client c.
func (p *Publisher) recordRequestOrResponse(c *Conn, subject, reply []byte) {
	r := c.ensureOpenRequests()
	r.remove(subject)
	if len(reply) > 0 {
		r.add(reply, slotIsHeld, p.BatchStart())
	}
}

// ForgetRequest records that the client's request with the given reply subject will get no response.
func (c *Conn) ForgetRequest(reply []byte) { c.ensureOpenRequests().remove(reply) }

// OpenRequests yields the recent requests that the client has sent or received, and that have had no response. It omits pulls,
// and may omit some others if many are open.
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
			if !yield(OpenRequest{Age: age, IsHeld: slot&slotIsHeld != 0}) {
				return
			}
		}
	}
}

// recordPull records the pull m, and returns true, unless the connection's pulls are intercepted.
func (c *Conn) recordPull(r *openRequests, m *Msg) bool {
	inbox := c.FindInbox(m.Reply)
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.interceptsPulls {
		return false
	}
	if inbox == nil || inbox.closed.Load() {
		return true
	}
	pull := r.pulls[inbox]
	if pull == nil {
		pull, r.sparePull = r.sparePull, nil
		if pull == nil {
			pull = new(Pull)
		}
		if r.pulls == nil {
			r.pulls = make(map[*Subscription]*Pull)
		}
		r.pulls[inbox] = pull
	}
	pull.Subject, pull.Reply, pull.Body = append(pull.Subject[:0], m.Subject...), append(pull.Reply[:0], m.Reply...), pull.Body[:0]
	if body := m.Payload(); len(body) <= maxRecordedPullBytes {
		pull.Body = append(pull.Body, body...)
	}
	return true
}

func (r *openRequests) forgetPullLocked(inbox *Subscription) {
	if pull := r.pulls[inbox]; pull != nil {
		delete(r.pulls, inbox)
		r.sparePull = pull
	}
}

// FindInbox returns the client's plain subscription that receives the responses on reply, or nil. If there are several, it returns
// the one with the longest subject.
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

// LatestPull returns a copy of the latest pull whose reply subject matches the client's subscription s, or nil. The pull may have
// ended. Pulls that an Interceptor has seen do not count.
func (s *Subscription) LatestPull() *Pull {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	r := s.conn.openRequests.Load()
	if r == nil || r.pulls[s] == nil {
		return nil
	}
	pull := r.pulls[s]
	return &Pull{bytes.Clone(pull.Subject), bytes.Clone(pull.Reply), bytes.Clone(pull.Body)}
}

// HasConsumer reports whether a JetStream consumer has delivered a message to the client's subscription s.
func (s *Subscription) HasConsumer() bool {
	s.conn.outbound.mu.Lock()
	defer s.conn.outbound.mu.Unlock()
	return s.hasConsumer
}

// Intercept makes i see the client's messages from now on, except its pulls.
func (c *Conn) Intercept(i Interceptor) { c.ensureOpenRequests().interceptor.Store(&i) }

// InterceptPulls makes the connection's Interceptor see the pulls too.
func (c *Conn) InterceptPulls() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ensureOpenRequests().interceptsPulls = true
}

func (c *Conn) isIntercepted() bool {
	r := c.openRequests.Load()
	return r != nil && r.interceptor.Load() != nil
}
