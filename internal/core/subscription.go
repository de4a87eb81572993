package core

import (
	"strings"
	"sync/atomic"
	"time"
	"unique"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/flows/meter"
	"github.com/midge-nats/midge/protocol"
)

// Subscription is a client's subscription, another server's interest on a link, or an internal subscription, whose
// messages go to a MsgHandler of this server.
type Subscription struct {
	// Immutable after construction.
	acc     *Account
	conn    *Conn      // the subscriber; nil for an internal subscription
	handler MsgHandler // set only for an internal subscription
	subject string
	queue   string // group name; empty for a plain subscription
	sid     string // the subscriber's id for the subscription
	created mono.Time
	origin  originName // for a remote subscription, the leafnode cluster that it comes from
	// A shadow is the copy of a subscription that a stream import adds to the exporting account. In a shadow, these two
	// fields point to the copied subscription and to the import. Otherwise they are nil.
	original        *Subscription
	viaImport       *StreamImport
	private         bool // announced to leafnodes, but not to routes or gateways; set for service imports, for example
	isPreferred     bool // see WithLocalPreference
	servesUsers     bool // the handler passes its messages on to users; see withUsersAsReceivers
	batchesInterest bool // see WithBatchedInterest

	// needsDeliveryCheck is true if the subscriber's permissions deny some subject that this subscription matches, so
	// that each message has to be checked. It is always true for a client in a sandbox. [P-19]
	needsDeliveryCheck atomic.Bool
	closed             atomic.Bool
	hasPulls           atomic.Bool // see HasPulls
	// weight is the number of queue group members that a remote queue subscription represents. It is 1 for all other
	// subscriptions.
	weight atomic.Int32

	isWithdrawn bool // see Withdraw; guarded by the account's interestMu
	isHidden    bool // not announced, because it gets no login requests; guarded by the account's interestMu
	isDiverted  bool // see Divert; guarded by the connection's Outbound.mu
	hasConsumer bool // a JetStream consumer has delivered to it; guarded by the connection's Outbound.mu
	// responses counts the deliveries that have answered an open request. It is guarded by the connection's
	// Outbound.mu.
	responses       uint32
	flowStep        uint16 // at which flow was found; guarded like flow
	isOfflineStream bool   // see AddOfflineStreamHandler; immutable

	// shadows are the copies of this subscription that stream imports have added to the exporting accounts. The field
	// is guarded by the connection's mu or, for an internal subscription, by the account's handlersMu. Few
	// subscriptions have any, so a pointer keeps the others small.
	shadows *[]*Subscription

	// The delivery count and its maximum are guarded by the connection's Outbound.mu. Deliveries to a shadow are
	// counted in its original subscription.
	delivered uint64
	max       uint64 // 0 means unlimited [P-14]

	pulls *Pull       // the latest of a list; guarded by the connection's Outbound.mu
	flow  *meter.Flow // see flowLocked; guarded by the connection's Outbound.mu
}

// originName is the name of a leafnode cluster, in half the space of a string. The zero value is the empty name.
type originName struct{ name unique.Handle[string] }

func newOriginName(name string) originName {
	if name == "" {
		return originName{}
	}
	return originName{unique.Make(name)}
}

func (o originName) String() string {
	if o == (originName{}) {
		return ""
	}
	return o.name.Value()
}

// newSubscription returns a subscription that was created at the given time. It copies subject,
// queue and sid into one string to save two small allocations, because a server may have hundreds of thousands of
// subscriptions.
func newSubscription(acc *Account, c *Conn, subject, queue, sid []byte, now mono.Time) *Subscription {
	var b strings.Builder
	b.Grow(len(subject) + len(queue) + len(sid))
	b.Write(subject)
	b.Write(queue)
	b.Write(sid)
	text := b.String()
	n, q := len(subject), len(subject)+len(queue)
	s := &Subscription{acc: acc, conn: c, subject: text[:n], queue: text[n:q], sid: text[q:], created: now}
	// Do not announce a local subscription to a loop detection subject to routes or gateways. Otherwise a user could
	// subscribe to another server's loop detection subject, and make that server close its leafnode connection.
	s.private = strings.HasPrefix(s.subject, protocol.LoopPrefix) && (c == nil || !c.Kind().IsLink())
	s.weight.Store(1)
	return s
}

// Subject returns the subscription's subject, which may contain wildcards.
func (s *Subscription) Subject() string { return s.subject }

// Queue returns the queue group's name, empty for a plain subscription.
func (s *Subscription) Queue() string { return s.queue }

// Private reports whether the subscription must not be announced to routes and gateways.
func (s *Subscription) Private() bool { return s.private }

// OriginCluster returns the name of the leafnode cluster that a remote subscription comes from. It returns "" if the
// subscription does not come from a leafnode, or if the leafnode has no cluster name.
func (s *Subscription) OriginCluster() string {
	if s.origin.String() == NoOrigin {
		return ""
	}
	return s.origin.String()
}

// Weight returns the number of queue group members that a remote queue subscription represents. It returns 1 for all
// other subscriptions.
func (s *Subscription) Weight() int32 { return s.weight.Load() }

// IsImported reports whether the subscription receives the messages of another account through a stream import.
func (s *Subscription) IsImported() bool { return s.viaImport != nil }

// CreatedAt returns when this server made the subscription.
func (s *Subscription) CreatedAt() time.Time { return s.created.Time() }

// SID returns the subscriber's id for the subscription.
func (s *Subscription) SID() string { return s.sid }

// Account returns the account in which the subscription receives messages.
func (s *Subscription) Account() *Account { return s.acc }

// Conn returns the subscriber's connection, or nil for an internal subscription.
func (s *Subscription) Conn() *Conn { return s.conn }

// DeliveryCounts returns the number of messages delivered to the subscription, and its auto-unsubscribe maximum, which
// is 0 if there is none.
func (s *Subscription) DeliveryCounts() (delivered, max uint64) {
	if s.conn == nil {
		return 0, 0
	}
	s.conn.outbound.mu.Lock()
	defer s.conn.outbound.mu.Unlock()
	return s.delivered, s.max
}

// setMaxMsgs sets the auto-unsubscribe maximum, which counts all deliveries since the subscription was created. It
// reports whether that maximum has already been reached. [P-14]
func (s *Subscription) setMaxMsgs(max uint64) (reached bool) {
	s.conn.outbound.mu.Lock()
	defer s.conn.outbound.mu.Unlock()
	if s.delivered >= max {
		return true
	}
	s.max = max
	return false
}

// reachedMaxMsgsLocked reports whether the subscription has reached its auto-unsubscribe maximum. The caller must hold
// the connection's Outbound.mu.
func (s *Subscription) reachedMaxMsgsLocked() bool { return s.max != 0 && s.delivered >= s.max }

// Original returns the subscription in which deliveries to s are counted. If s is a copy that a stream
// import made, that is the original subscription; otherwise it is s itself.
func (s *Subscription) Original() *Subscription {
	if s.original != nil {
		return s.original
	}
	return s
}

// IsBehindLeafnode reports whether the subscriber is reached through a leafnode connection. Such a queue group member
// is chosen only if no other member is available. [P-18]
func (s *Subscription) IsBehindLeafnode() bool {
	return s.origin != (originName{}) || (s.conn != nil && leafnodeKinds&(1<<s.conn.Kind()) != 0)
}

// BatchesInterest reports whether s was created with the option WithBatchedInterest.
func (s *Subscription) BatchesInterest() bool { return s.batchesInterest }

// IsEavesdropper reports whether s is too wide to be the subscription of a consumer's own client.
func (s *Subscription) IsEavesdropper() bool {
	return s.subject == ">" || s.subject == "_INBOX.>" || s.subject == "_INBOX.*" || s.subject == "_INBOX.*.*"
}

// IsServiceImport reports whether the handler of s passes its messages on to another account.
func (s *Subscription) IsServiceImport() bool { return s.private && s.servesUsers }

// IsClosed reports whether s has been removed.
func (s *Subscription) IsClosed() bool { return s.closed.Load() }

// listShadows returns the shadows of s. The caller must hold the lock that guards them.
func (s *Subscription) listShadows() []*Subscription {
	if s.shadows == nil {
		return nil
	}
	return *s.shadows
}
