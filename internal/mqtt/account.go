package mqtt

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/longlock"
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// account is the MQTT state of one account on this server.
type account struct {
	// Immutable after construction.
	server *Server
	core   *core.Account
	domain string // the JetStream domain of the streams, or ""
	streams
	writeBase     uint64        // a random number, to which a request's ID is added to identify a write among all servers'
	requestSlots  chan struct{} // limits the concurrent API requests
	creationSlots chan struct{} // limits those that create a consumer
	updateSlots   chan struct{} // limits those that update a consumer
	deletionSlots chan struct{} // limits those that delete a consumer

	subscribeOnce   sync.Once
	advisoriesOnce  sync.Once
	awaitRoutesOnce longlock.Once
	warnRetainOnce  sync.Once
	createsStreams  atomic.Bool // createMessageStreams is running or has run to its end
	noJetStreamAt   mono.Atomic // when the API last said that JetStream is not enabled; 0 if it is enabled
	respondedAt     mono.Atomic // when JetStream last served a blocking request
	wasLateAt       mono.Atomic // when it last took firstAttemptTimeout or more for one, or refused one as too many
	warnedAt        mono.Atomic // time of the last warning by warnf
	// hasOwnStreams is the result of Settings.HasOwnStreams at the latest CONNECT. No request or delivery is lost on
	// the way to or from such streams, and they do not outlast this server's connections.
	hasOwnStreams atomic.Bool
	// hasMetNoResponders is set once a clean session's subscription has found no server with the JetStream API.
	hasMetNoResponders atomic.Bool
	// streamDomain is the JetStream domain that the streams name in their acknowledgements, or nil while it is unknown.
	// It differs from the domain field if this server has no domain and reaches the streams through a leafnode.
	streamDomain atomic.Pointer[string]
	// lastRetain is closed when the stream has responded to this server's latest request to store a retained message.
	lastRetain atomic.Pointer[chan struct{}]

	requests    requestTable
	sweeper     sessionSweeper
	sessionEnds sessionEnds
	willQuota   willQuota
	busy        busyFilters

	unbindMu        sync.Mutex // serializes Conn.unbindConsumers
	connsByConsumer sync.Map   // maps a consumer's name to the *Conn that receives its messages
	consumerChecks  sync.Map   // has the names of the consumers that closeIfConsumerMissing is about to check

	mu    sync.Mutex       // guards the fields below, which are keyed by client ID
	conns map[string]*Conn // the latest connection, until its session has been stored
	wills map[string]*Conn // closed connections whose will waits for its delay
	// discarded has the IDs whose stored session must be removed because of a clean CONNECT. The value identifies
	// that CONNECT.
	discarded    map[string]cleanConnect
	pendingWills map[string][]*pendingWill

	// Guarded by mu too.
	peers        map[string]*peerServer // by instance
	rollCalls    map[uint64]*rollCall
	lastRollCall uint64
	lastEpoch    uint64 // the highest epoch of any connection that this server knows of
}

// EnableJetStream tells the server that an account has JetStream, so that the account's sessions expire and
// $MQTT.pub is served even before a client connects.
func (s *Server) EnableJetStream(acc *core.Account) { s.account(acc).noJetStreamAt.Store(0) }

// publishQueue is the queue group in which servers share the messages on $MQTT.pub.
const publishQueue = "$MQTT"

// account returns the state for acc, creating it if necessary.
func (s *Server) account(acc *core.Account) *account {
	s.mu.Lock()
	a := s.accounts[acc]
	if a == nil {
		a = &account{
			server: s, core: acc, domain: s.settings.Load().Domain(acc.Name()), writeBase: rand.Uint64(),
			conns: make(map[string]*Conn), wills: make(map[string]*Conn), discarded: make(map[string]cleanConnect),

			requestSlots:  make(chan struct{}, maxConcurrentRequests),
			creationSlots: make(chan struct{}, maxConcurrentConsumerChanges),
			updateSlots:   make(chan struct{}, maxConcurrentConsumerUpdates),
			deletionSlots: make(chan struct{}, maxConcurrentConsumerChanges),
		}
		a.streams = newStreams(a)
		if a.domain != "" {
			a.streamDomain.Store(&a.domain)
		}
		s.accounts[acc] = a
	}
	s.mu.Unlock()
	a.subscribeOnce.Do(func() {
		a.subscribeHandler(inboxPrefix+s.instance+".*.*", "", a.handleResponse)
		a.subscribeHandler(a.takeoverSubject(), "", a.handleTakeover)
		a.subscribeHandler(replyPrefix+s.instance+".>", "", a.handleCorrelatedReply, core.WithTraceOnly)
		a.subscribeHandler(protocol.MQTTPublishPrefix+">", publishQueue, a.handleNATSPublish, core.WithTraceOnly, core.WithLocalPreference)
	})
	return a
}

func (s *Server) listAccounts() []*account {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.accounts))
}

// subscribeHandler adds an internal subscription. It logs an error and returns nil if the subject is invalid.
func (a *account) subscribeHandler(subject, queue string, h core.MsgHandler, opts ...core.HandlerOption) *core.Subscription {
	sub, err := a.core.AddHandler(subject, queue, h, opts...)
	if err != nil {
		a.warnf("subscribe to %q: %v", subject, err)
	}
	return sub
}

// takeoverSubject returns the subject on which the servers of a JetStream domain announce CONNECTs.
func (a *account) takeoverSubject() string { return "$MQTT.connect." + cmp.Or(a.domain, "_") }

// hasPersistence reports whether the account stores MQTT state in JetStream. If persistence is configured, the result
// is true until the API responds that the account has no JetStream.
func (a *account) hasPersistence() bool {
	return a.server.settings.Load().Persistence && a.noJetStreamAt.Load() == 0
}

// refusesRetain reports whether a message with RETAIN must not be acknowledged, because the account lacks the JetStream
// that the operator may expect it to have.
func (a *account) refusesRetain() bool {
	return !a.hasPersistence() && !a.server.settings.Load().IgnoresRetain
}

// mayHavePersistence is like hasPersistence, but trusts a negative response of the API for only a second, because
// JetStream may have been enabled on another server since.
func (a *account) mayHavePersistence() bool {
	return a.server.settings.Load().Persistence && mono.Since(a.noJetStreamAt.Load()) > time.Second
}

// isServerRunning reports whether the server with the given instance token is reachable.
func (a *account) isServerRunning(instance string) bool {
	return instance != "" && a.core.HasSubscription([]byte(inboxPrefix+instance+".*.*"), "")
}

// warnInterval is the minimum time between two warnings about one account.
const warnInterval = 10 * time.Second

// warnf logs a warning about the account, unless it has logged one recently.
func (a *account) warnf(format string, v ...any) {
	if a.warnedAt.RenewAfter(warnInterval) {
		a.server.log.Warnf("MQTT in account %q: %s", a.core.Name(), fmt.Sprintf(format, v...))
	}
}
