package mqtt

import (
	"crypto/rand"
	"crypto/tls"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// Settings is the part of the server's configuration that applies to MQTT. It is immutable: a reload replaces the whole
// value.
type Settings struct {
	MaxPayload     int64 // maximum bytes of headers plus payload in a message; negative means unlimited
	MaxControlLine int   // maximum length of a subject, in bytes
	MaxPending     int64 // maximum number of bytes queued for one client
	MaxSubs        int   // maximum subscriptions per connection; 0 means unlimited
	MaxSubTokens   int   // maximum levels of a filter; 0 means unlimited
	WriteDeadline  time.Duration
	RetryWrites    bool          // do not disconnect a client after a write timeout if the write made progress
	AuthTimeout    time.Duration // how long the server waits for CONNECT
	TLS            *tls.Config
	TLSTimeout     time.Duration

	AckWait       time.Duration // time until an unacknowledged message is sent again
	MaxAckPending int           // maximum number of unacknowledged messages per client
	RejectQoS2    bool          // refuse publishes of QoS 2
	DowngradeQoS2 bool          // grant QoS 1 to subscriptions that ask for QoS 2

	Persistence       bool                        // JetStream may be used
	IgnoresRetain     bool                        // the operator has turned persistence off, so RETAIN is no reason to refuse a message
	APIDomain         string                      // the js_domain option; empty selects $JS.API
	Domain            func(account string) string // returns the JetStream domain that has an account's streams
	HasOwnStreams     func(account string) bool   // reports whether an account's streams run in this process and in no other
	APITimeout        time.Duration
	StreamReplicas    func() int // returns the number of replicas for a new stream
	MemoryConsumers   bool
	InactiveThreshold time.Duration // time after which an unused consumer is deleted; 0 means never
	MaxSessionExpiry  time.Duration // 0 means unlimited

	Cluster  string // the name of this server's cluster, or of the server if it is in none
	HasLinks bool   // routes, gateways or leafnodes are configured, so messages between servers may be lost or late
	IsSpoke  bool   // the server dials a hub, and so may not see the subscriptions of the hub's other leafnodes
}

// maxSubjectLen returns the length in bytes of the longest subject that a topic or filter may have. The JetStream API
// must still accept the subject with the prefix of a stream.
func (s *Settings) maxSubjectLen() int {
	return min(s.MaxControlLine, max(s.MaxControlLine, protocol.DefaultControlLine)-len("$MQTT.rmsgs."))
}

// Deps are the parts of the server that MQTT needs.
type Deps struct {
	Broker     *core.Broker
	Auth       core.Authenticator
	ServerName string
	// Reauthorize returns the grant that the user of a closed connection has now, or an error if it has none.
	Reauthorize func(c *core.Conn) (*core.Grant, error)
	// HasNATSServer reports whether a nats-server with JetStream is connected, and so may be using the same streams.
	HasNATSServer func() bool
	// PeersReadFilterLogs reports whether all other known servers can resume a session that logs the changes of its
	// filters.
	PeersReadFilterLogs func() bool
}

// Server is the state that all MQTT clients of a server share.
type Server struct {
	// Immutable after construction.
	deps       Deps
	log        core.Logger
	origin     string        // hash of the server's name, as stored in streams
	instance   string        // random subject token that identifies this run of the server
	replyKey   []byte        // signs the reply subjects of requests with Correlation Data
	stopped    chan struct{} // closed at the end of Stop, or by Abort
	abortOnce  sync.Once
	tokenClock func() time.Time // time.Now, except in tests of servers whose clocks differ

	settings     atomic.Pointer[Settings]
	numTokens    atomic.Uint64  // see newOwnerToken
	publishers   sync.Pool      // reusable *core.Publisher values for the server's own messages
	unfinished   sync.WaitGroup // counts connections until their will and session have been stored
	willQuota    willQuota
	requestBytes memlimit.Share // the copies of writes, and the requests that wait for their streams
	toSweep      sync.Map       // has the names of the accounts in which a stream of sessions has been seen; see InterestAdded

	mu       sync.Mutex // guards the fields below
	accounts map[*core.Account]*account
	stopping bool
}

// NewServer returns a Server. It starts no goroutine until Start is called.
func NewServer(deps Deps, settings *Settings) *Server {
	s := &Server{
		deps: deps, log: deps.Broker.Log(), origin: hashName(deps.ServerName), instance: rand.Text()[:12], replyKey: []byte(rand.Text()),
		stopped: make(chan struct{}), tokenClock: time.Now, accounts: make(map[*core.Account]*account),
	}
	s.publishers.New = func() any { return deps.Broker.NewPublisher(core.KindAccount) }
	s.settings.Store(settings)
	return s
}

// hashName returns the token that stands for a client ID or server name in the streams.
func hashName(name string) string { return token.HashName(name, 8) }

// Start starts the periodic removal of expired sessions. That relies on calls of SubscriptionChanged and InterestAdded.
func (s *Server) Start() {
	s.deps.Broker.Go("mqtt sessions", func() {
		group.Every(time.Second, s.stopped, func() {
			for _, a := range s.listAccountsToSweep() {
				a.startSweepIfDue()
			}
		})
	})
}

// Apply installs new settings. Limits apply at once; streams and consumers that exist keep their configuration.
func (s *Server) Apply(next *Settings) {
	s.settings.Store(next)
	s.eachConn((*Conn).applyLimits)
}

// stopTimeout limits how long Stop waits for the streams, which may have lost their quorum already.
const stopTimeout = 3 * time.Second

// Stop closes all connections, publishes their wills and stores their sessions. Call it while JetStream and the links
// still work.
func (s *Server) Stop() {
	s.mu.Lock()
	s.stopping = true
	s.mu.Unlock()
	s.eachConn(func(c *Conn) { c.conn.Close(protocol.ServerShutdown) })
	for _, a := range s.listAccounts() {
		a.publishDelayedWills()
	}
	finished := make(chan struct{})
	s.deps.Broker.Go("mqtt stop", func() {
		s.unfinished.Wait()
		close(finished)
	})
	s.await(finished, stopTimeout)
	s.Abort()
}

// Abort ends all waits for JetStream. Calling it before Stop keeps Stop from waiting for the sessions to be stored.
func (s *Server) Abort() {
	s.abortOnce.Do(func() { close(s.stopped) })
	s.requestBytes.Close()
}

func (s *Server) isStopping() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopping
}

// await waits until done is closed, the timeout passes or the server stops. It reports whether done was closed.
func (s *Server) await(done <-chan struct{}, timeout time.Duration) bool {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-done:
		return true
	case <-timer.C:
	case <-s.stopped:
	}
	return false
}

// sleepUnlessStopped waits for d. It returns false if the server has stopped.
func (s *Server) sleepUnlessStopped(d time.Duration) bool {
	s.await(nil, d)
	return !s.isAborted()
}

// isAborted reports whether the server has stopped waiting for JetStream and other servers.
func (s *Server) isAborted() bool {
	select {
	case <-s.stopped:
		return true
	default:
		return false
	}
}

func (s *Server) eachConn(f func(*Conn)) {
	s.deps.Broker.EachConn(func(c *core.Conn) bool {
		if peer, ok := c.Peer().(*Conn); ok && peer.initialized.Load() {
			f(peer)
		}
		return true
	})
}

// withPublisher calls f with a pooled publisher, and then flushes what f has published. f must not block.
func (s *Server) withPublisher(f func(p *core.Publisher)) {
	p := s.publishers.Get().(*core.Publisher)
	f(p)
	p.EndBatch()
	s.publishers.Put(p)
}

// maxParallel is the maximum number of concurrent API requests for one connection.
const maxParallel = 32

// runInParallel calls f for the numbers 0 to n-1 concurrently, and returns one of the errors, if any. After an error it
// starts no further call.
func (s *Server) runInParallel(n int, f func(i int) error) error {
	if n == 1 {
		return f(0)
	}
	var (
		next   atomic.Int64
		failed atomic.Pointer[error]
		wg     sync.WaitGroup
	)
	for range min(n, maxParallel) {
		wg.Add(1)
		s.deps.Broker.Go("mqtt request", func() {
			defer wg.Done()
			for i := int(next.Add(1)) - 1; i < n && failed.Load() == nil; i = int(next.Add(1)) - 1 {
				if err := f(i); err != nil {
					failed.Store(&err)
				}
			}
		})
	}
	wg.Wait()
	if err := failed.Load(); err != nil {
		return *err
	}
	return nil
}
