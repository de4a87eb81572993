package core

import (
	"strings"
	"sync/atomic"

	"github.com/midge-nats/midge/protocol"
)

// Subscription is a client's SUB, another server's interest on a link, or a
// handler of this server.
type Subscription struct {
	// Immutable after construction.
	acc     *Account
	conn    *Conn      // the holder; nil for an internal subscription
	handler MsgHandler // internal subscriptions
	subject string
	queue   string // group name; empty for a plain subscription
	sid     string // the holder's own name for it
	created int64  // unix nanoseconds
	origin  string // leafnode cluster that holds the interest of another server
	// Set in the shadow that a stream import adds to the exporting account: the
	// subscription that it stands for, and the import.
	original *Subscription
	imported *StreamImport
	private  bool // not announced to other servers, except leafnodes: a service import

	// filtered is true when the holder's permissions deny some subject that
	// this subscription matches, so each message has to be checked. [P-19]
	filtered atomic.Bool
	closed   atomic.Bool
	// weight is how many members a remote server has in the queue group.
	weight atomic.Int32

	// Guarded by the connection's mu, or for a handler by the account's handlersMu.
	shadows []*Subscription

	// Guarded by the connection's Outbound.mu. A shadow uses those of its original.
	delivered uint64
	max       uint64 // 0 means unlimited [P-14]
}

// newSubscription copies subject, queue and sid into one string, to save two small
// allocations: there are hundreds of thousands of subscriptions. now is in unix
// nanoseconds.
func newSubscription(acc *Account, c *Conn, subject, queue, sid []byte, now int64) *Subscription {
	var b strings.Builder
	b.Grow(len(subject) + len(queue) + len(sid))
	b.Write(subject)
	b.Write(queue)
	b.Write(sid)
	text := b.String()
	n, q := len(subject), len(subject)+len(queue)
	s := &Subscription{acc: acc, conn: c, subject: text[:n], queue: text[n:q], sid: text[q:], created: now}
	// A user who subscribes to another server's loop subject would make it close its leafnode link.
	s.private = strings.HasPrefix(s.subject, protocol.LoopPrefix) && (c == nil || !c.Kind().IsLink())
	s.weight.Store(1)
	return s
}

// Subject returns the pattern subscribed to.
func (s *Subscription) Subject() string { return s.subject }

// Queue returns the queue group's name, empty for a plain subscription.
func (s *Subscription) Queue() string { return s.queue }

// Private reports whether the subscription is kept from other servers.
func (s *Subscription) Private() bool { return s.private }

// Origin returns the leafnode cluster that holds the interest of another server, empty if there is none or it
// has no name.
func (s *Subscription) Origin() string {
	if s.origin == NoOrigin {
		return ""
	}
	return s.origin
}

// Weight returns the number of a queue group's members that the subscription stands
// for, 1 for any other.
func (s *Subscription) Weight() int32 { return s.weight.Load() }

// SID returns the holder's name for the subscription.
func (s *Subscription) SID() string { return s.sid }

// Account returns the account whose messages are subscribed to.
func (s *Subscription) Account() *Account { return s.acc }

// Conn returns the connection that holds the subscription, nil for this server's own.
func (s *Subscription) Conn() *Conn { return s.conn }

// Counts returns the number of messages delivered, and the maximum after which the
// subscription ends, 0 for none.
func (s *Subscription) Counts() (delivered, max uint64) {
	if s.conn == nil {
		return 0, 0
	}
	s.conn.outbound.mu.Lock()
	defer s.conn.outbound.mu.Unlock()
	return s.delivered, s.max
}

// setMax sets the number of deliveries after which the subscription ends, counted
// from its beginning, and reports whether it is reached already. [P-14]
func (s *Subscription) setMax(max uint64) (reached bool) {
	s.conn.outbound.mu.Lock()
	defer s.conn.outbound.mu.Unlock()
	if s.delivered >= max {
		return true
	}
	s.max = max
	return false
}

// exhaustedLocked reports whether the subscription has reached its maximum. The
// connection's outbound lock is held.
func (s *Subscription) exhaustedLocked() bool { return s.max != 0 && s.delivered >= s.max }

// countingSubscription returns the subscription that counts the deliveries: for a shadow
// its original.
func (s *Subscription) countingSubscription() *Subscription {
	if s.original != nil {
		return s.original
	}
	return s
}

// behindLeafnode reports whether a queue member is behind a leafnode: it is chosen
// when no other can be. [P-18]
func (s *Subscription) behindLeafnode() bool {
	return s.origin != "" || s.conn != nil && leafnodeKinds&(1<<s.conn.Kind()) != 0
}
