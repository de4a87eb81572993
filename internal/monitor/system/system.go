package system

import (
	"encoding/json"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/queue"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/pubsub/inbox"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/record/watchserver"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace"
)

// Server is the part of a server that the system account needs.
type Server interface {
	// Reload reads the configuration again.
	Reload() error
	// SendLameDuck sends a lame duck notice to the client with the given ID, and reports whether that client is
	// connected to this server.
	SendLameDuck(id uint64) bool
	// Claim returns this server's announcement to other servers that it serves JetStream streams, or nil if it serves
	// none.
	Claim() *api.Claim
	// ServerSeen tells this server whether the named other server serves JetStream streams. c is that server's
	// announcement that it does. c is nil if that server serves no streams, has left the system, or cannot be reached
	// by this server's API requests.
	ServerSeen(name, domain string, c *api.Claim)
	// FindMQTTSessions returns the persistent MQTT sessions that match the subjects; see explain.Model. It may block.
	FindMQTTSessions(q explain.Question, subjects []string) *explain.MQTTSessions
	// ListOutages returns the routes and gateways that are down, and the leafnode connections of the accounts.
	ListOutages(accounts []string) []explain.Outage
}

// System publishes a server's system events and serves its system requests.
type System struct {
	// Immutable after construction.
	broker  *core.Broker
	account *core.Account
	monitor *monitor.Monitor
	watches *watchserver.Engine
	server  Server
	id      string // the server's public key

	jobs              *queue.Queue[job]
	stop              chan struct{}
	done              chan struct{}
	started, stopping atomic.Bool
	watchingServers   atomic.Bool       // WatchServers has been called
	statszQueued      atomic.Bool       // a job that publishes the statistics is already queued
	peers             peerSet           // the other known servers
	latencyHalves     partialLatencies  // latency measurements that wait for the part measured by another server
	remoteConns       remoteConnTracker // accounts' connection counts on other servers
	connCountsMu      sync.Mutex        // held from reading a count until it is queued, so that the newest is published last
	subscriberCounts  *inbox.Inbox      // for other servers' counts of subscribers; set by Start
	numSurveys        atomic.Uint64     // gives each Survey and explanation its own inbox
	numExplaining     atomic.Int32      // EXPLAIN requests that are in progress on other goroutines
	numVisits         atomic.Int32      // the same for the requests of other servers
	departedUsers     departedUsers     // for EXPLAIN
	leases            watchLeases       // the watches that clients have started

	mu   sync.Mutex // guards the field below
	subs []accountSubscription
}

// job is work for the system's goroutine.
type job func(p *core.Publisher)

// accountSubscription is a subscription that the System made and that Stop removes.
type accountSubscription struct {
	acc *core.Account
	sub *core.Subscription
}

// maxJobs is the capacity of the job queue. While the queue is full, new events are dropped, so that a flood of
// connections cannot exhaust memory.
const maxJobs = 64 << 10

// New returns a System that uses account as the system account. id is the server's public key.
func New(b *core.Broker, account *core.Account, m *monitor.Monitor, watches *watchserver.Engine, server Server, id string) *System {
	account.MarkSystem()
	return &System{
		broker: b, account: account, monitor: m, watches: watches, server: server, id: id,
		jobs: queue.New[job](maxJobs), stop: make(chan struct{}), done: make(chan struct{}),
	}
}

// Account returns the system account.
func (s *System) Account() *core.Account { return s.account }

// Start subscribes to the system requests, and starts the goroutine that publishes system events.
func (s *System) Start() error {
	if err := s.startServices(); err != nil {
		return err
	}
	s.started.Store(true)
	s.broker.Go("system", s.loop)
	return nil
}

// Stop waits until the queued jobs have run, publishes the shutdown event, and removes the System's subscriptions.
func (s *System) Stop() {
	if s.stopping.Swap(true) || !s.started.Load() {
		return
	}
	close(s.stop)
	<-s.done
	s.subscriberCounts.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.subs {
		h.acc.RemoveHandler(h.sub)
	}
	s.subs = nil
}

// PublishLameDuck publishes the event that announces that the server is entering lame duck mode.
func (s *System) PublishLameDuck() { s.publish("$SYS.SERVER."+s.id+".LAMEDUCK", s.serverInfoEvent) }

// AfterQueuedEvents calls f when the events that are queued now have been sent. It returns false instead if the queue
// is full.
func (s *System) AfterQueuedEvents(f func()) bool { return s.jobs.Push(func(*core.Publisher) { f() }) }

// loop does the queued work, and publishes statistics regularly. [M-9]
func (s *System) loop() {
	defer close(s.done)
	p := s.broker.NewPublisher(core.KindSystem)
	wait := firstStatszDelay
	statsz := time.NewTimer(wait)
	defer statsz.Stop()
	conns := time.NewTicker(connCountsInterval)
	defer conns.Stop()
	var batch []job
	for stopping := false; !stopping; {
		select {
		case <-s.jobs.Ready():
		case <-conns.C:
			s.publishAllConnCounts()
		case <-statsz.C:
			s.removeDepartedServers(s.peers.timedOutIDs())
			s.sendStatsz(p)
			wait = min(2*wait, statszInterval)
			statsz.Reset(wait)
		case <-s.leases.nextExpiry:
			s.expireLeases(p)
		case <-s.stop:
			s.endAllLeases(p)
			stopping = true
		}
		batch = s.jobs.PopAll(batch[:0])
		for _, do := range batch {
			p.EndBatch() // a job may wait for a stream's commit, which needs the routes
			// RunWithRecovery logs a panic, and no caller waits for the job, so the error can be ignored.
			_ = p.RunWithRecovery("an event or request of", s.account.Name(), func() { do(p) })
		}
		clear(batch)
		p.EndBatch()
	}
	// This event is the last, because other servers forget this one when they get it. [M-10]
	if subject := serverEventPrefix + s.id + shutdownSuffix; s.hasInterest(subject) {
		s.sendEvent(p, s.account, subject, s.serverInfoEvent())
		p.EndBatch()
	}
}

// envelope is the JSON body of an event or response: the "server" block that identifies this server, plus other
// fields.
type envelope map[string]any

// publish queues an event for the system account, if its subject has subscribers. newBody builds the body when the
// event is sent.
func (s *System) publish(subject string, newBody func() any) {
	if !s.hasInterest(subject) {
		return
	}
	s.jobs.Push(func(p *core.Publisher) { s.sendEvent(p, s.account, subject, newBody()) })
}

// hasInterest reports whether there is interest in a subject.
func (s *System) hasInterest(subject string) bool { return s.account.HasInterest([]byte(subject)) }

// sendEvent publishes body as JSON on a subject that the server itself chose, such as the subject of a system event.
func (s *System) sendEvent(p *core.Publisher, acc *core.Account, subject string, body any) {
	s.sendJSON(p, core.IntentServer, acc, subject, "", nil, body)
}

// send publishes body as JSON on a subject that a user may have chosen, such as a reply subject. The accept argument is
// the receiver's Accept-Encoding value, which selects the compression.
func (s *System) send(p *core.Publisher, acc *core.Account, subject, accept string, header []byte, body any) {
	s.sendJSON(p, core.IntentUserSubject, acc, subject, accept, header, body)
}

func (s *System) sendJSON(p *core.Publisher, intent core.PublishIntent, acc *core.Account, subject, accept string, header []byte, body any) {
	text, err := json.Marshal(body)
	if err != nil {
		s.broker.Log().Errorf("Encode %s: %v", subject, err)
		return
	}
	if accept != "" {
		header, text = trace.Compress(accept, text)
	}
	p.PublishInternalWithIntent(intent, acc, []byte(subject), nil, header, text)
}

// serverInfoJSON returns the "server" JSON object that identifies this server in its messages. [M-16]
func (s *System) serverInfoJSON() json.RawMessage {
	block := s.broker.TraceServerInfo()
	if block == nil {
		return json.RawMessage("{}")
	}
	return block.AppendJSON(nil, s.broker.NextEventSeq(), time.Now())
}

// serverInfoEvent returns the body of an event that only identifies this server, such as the shutdown event.
func (s *System) serverInfoEvent() any { return s.serverInfoJSON() }

// trackSubscription records a subscription that Stop removes.
func (s *System) trackSubscription(acc *core.Account, sub *core.Subscription) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.subs = append(s.subs, accountSubscription{acc, sub})
}

// cutAccount splits the part of subject after prefix into its first token, the account name, and the remaining tokens.
func cutAccount(subject, prefix string) (account, rest string) {
	account, rest, _ = strings.Cut(strings.TrimPrefix(subject, prefix), ".")
	return account, rest
}
