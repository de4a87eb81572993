// Package notice keeps the evidence that explains why a consumer or a subscriber misses messages. [I-10]
//
// A consumer's leader cannot see what happens on the server of its client: that an acknowledgement is denied there, or
// a delivery discarded. That server tells it with a [Notice]. The file sources.go has the occasions, and route.go the
// way to the leader. Each server also remembers the clients that have left ([Departure]) and the subscriptions that it
// has refused ([DeniedSubscription]).
package notice

import (
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/rate"
	"github.com/midge-nats/midge/internal/core"
)

// Witness implements [core.Witness]. Its state is in the accounts and the broker.
type Witness struct{}

// accountState is what the Witness keeps for an account.
type accountState struct {
	handler atomic.Pointer[func(n *Notice)]
	// deliveryLinks is the set of routes and leafnodes (*Conn) on which JetStream deliveries have arrived. They are the
	// way back to a consumer whose subscriptions are not announced to this server.
	deliveryLinks     sync.Map
	unsubscribeBudget rate.Bucket

	mu                           sync.Mutex
	quietUntil                   map[uint64]mono.Time // by the hash of a kind and a consumer, when the next notice is due; see claimNotice
	dropBudget, unreportedBudget rate.Bucket
	denials                      []*DeniedSubscription             // oldest first
	departures                   []*Departure                      // oldest first
	clientsByName                map[string][]*core.ClientIdentity // see indexClients
	numAdmissions                uint64
}

// ensure returns the value in v, and stores a new one first if there is none.
func ensure[T any](v *atomic.Value) *T {
	if v.Load() == nil {
		v.CompareAndSwap(nil, new(T))
	}
	return v.Load().(*T)
}

func stateOf(a *core.Account) *accountState { return ensure[accountState](a.Evidence()) }

// SetHandler sets the function that receives the notices about the account's consumers on this server. It must not
// block.
func SetHandler(a *core.Account, h func(n *Notice)) { stateOf(a).handler.Store(&h) }

// ForgetClients implements core.Witness.
func (Witness) ForgetClients(a *core.Account) {
	n := stateOf(a)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.denials, n.departures = nil, nil
}

// linkWitness implements core.LinkWitness.
type linkWitness struct {
	publisher *core.Publisher
	// The hash of the last subject that NoteUnreported has looked at, and when it did.
	unreportedInbox uint64
	unreportedAt    mono.Time

	// Only for the publisher of a link.
	deliveryAccount                                       *core.Account      // of the last delivery that has arrived
	lastSubscription                                      *core.Subscription // that got it
	receipts, redeliveryReceipts, firstReceipts, incoming rate.Bucket
}

// NewLinkWitness implements core.Witness.
func (Witness) NewLinkWitness(p *core.Publisher) core.LinkWitness { return &linkWitness{publisher: p} }
