package server

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/gateway"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/auth/callout"
	"github.com/midge-nats/midge/internal/auth/revocation"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/base/wall"
	"github.com/midge-nats/midge/internal/client"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/drain"
	"github.com/midge-nats/midge/internal/flows/keeper"
	"github.com/midge-nats/midge/internal/logging"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/monitor/system"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/trace/record/history"
	"github.com/midge-nats/midge/internal/trace/record/watchserver"
	"github.com/midge-nats/midge/jetstream"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/leafnode"
	"github.com/midge-nats/midge/route"
)

// Options configure a server. They come from a configuration file, from flags, or from the program that embeds the
// server.
type Options = conf.Options

// ErrServerNotRunning is returned by methods that need a running server.
var ErrServerNotRunning = errors.New("server is not running")

var errStartedBefore = errors.New("server was started before")

// Server is one NATS server. Its String method returns its name, and package fmt prints nothing else of it.
type Server struct {
	printedName

	// Immutable after construction.
	id               *identity
	log              *logging.Log
	goroutines       *group.Group
	broker           *core.Broker
	watches          *watchserver.Engine
	auth             *auth.Authenticator
	operators        *operatorMode      // nil unless in operator mode
	calloutRequester *callout.Requester // sends requests to auth callout services
	clients          *client.Server     // serves TCP and in-process clients
	webSocket        *webSocketServer   // nil without a WebSocket listener
	mqtt             *mqttServer        // nil without an MQTT listener
	monitor          *monitor.Monitor
	system           *system.System // nil without a system account
	jwtLimits        sync.Map       // *core.Account -> *jwt.OperatorLimits, if the account's JWT enables JetStream
	failedAccounts   sync.Map       // ids of accounts that failed to load, so that each is logged only once
	runtimeLimits    sync.Map       // account name -> *api.AccountLimits, set by EnableJetStream
	accountPositions accountPositions
	routes           *route.Manager   // nil without a cluster
	gateways         *gateway.Manager // nil without gateways
	leafnodes        *leafnode.Manager
	drainer          *drain.Drainer
	dropFinder       *history.Finder
	flows            *keeper.Keeper
	revocation       *revocation.Manager // OCSP stapling and checks
	startTime        time.Time
	exporter         SpanExporter          // nil unless ExportSpans was called
	simulatedClock   func(time.Time) int64 // the streams' wall clock; nil outside a simulation
	clockOffset      func() time.Duration  // how far the streams' time is ahead of real time; nil outside a sandbox
	defaultStoreDir  func() string         // see findDefaultStoreDir; always returns the same
	simulatedDisk    vfs.FS                // replaces the real disk; nil outside a simulation
	clientNetwork    netx.Network          // for the listeners of NATS and MQTT clients; sockets outside a simulation

	callerOptions    *Options                         // the caller's options; the chosen ports are written back to them
	options          atomic.Pointer[Options]          // immutable once stored; a reload swaps it
	jetstream        atomic.Pointer[jetstream.Engine] // nil while JetStream is disabled; a reload may swap it
	memoryOnly       atomic.Bool                      // JetStream runs without a store directory; set by chooseStoreDir
	disks            atomic.Pointer[layout.Disks]     // set by checkDisks
	isRecordingDisks atomic.Bool                      // set by startDiskRecord
	portsFileContent atomic.Pointer[[]byte]           // content of the ports file; nil if none was written

	shutdownErr atomic.Pointer[error] // error that made the server shut itself down, or nil

	ready     chan struct{} // closed when all listeners accept connections
	startDone chan struct{} // closed when Start has opened everything, or failed
	hurried   chan struct{} // closed when DrainAndShutdown cuts lame duck mode short
	overdue   chan struct{} // see StopOverdue
	stopping  chan struct{} // closed when Shutdown begins
	stopped   chan struct{} // closed when Shutdown is done

	mu                 sync.Mutex // guards the fields below
	state              lifecycleState
	clientListener     net.Listener
	http               *httpServer    // monitoring server; nil without a monitoring port
	profile            *httpServer    // pprof server; nil unless prof_port is set
	signals            chan os.Signal // nil unless the server handles signals
	logOutput          logOutput      // opened by ConfigureLogger, or nil
	ownsLogger         bool           // the logger was set up by ConfigureLogger
	hasCustomLogger    bool           // the logger was installed with SetLogger
	logLevels          *logLevels     // set by SetLogger; nil if the levels in the options apply
	tempStoreDir       string         // temporary store directory that chooseStoreDir created, if any
	startErr           error
	reloadMu           sync.Mutex                // serializes reloads
	optionsLoadedAt    atomic.Pointer[time.Time] // when the current options were loaded
	loggedTraceNotices atomic.Pointer[[]string]  // see logTraceDomainNotices

	hasHistoryStarted bool                 // guarded by reloadMu
	historyDisk       *history.Disk        // nil unless the history is kept on disk; guarded by reloadMu
	historySettings   *historyDiskSettings // those of historyDisk, behind a pointer so that fmt cannot show the keys; guarded by reloadMu

	standingMu      sync.Mutex // guards the fields below
	standingWatches map[standingWatch]*watchserver.Watch
	followedSub     *core.Subscription                   // see subscribeToFollowedLocked
	stoppedWatches  map[*watchserver.Watch]standingWatch // replaced by a reload, with results pending
}

// lifecycleState is the stage of a server's lifecycle.
type lifecycleState int

const (
	stateNew lifecycleState = iota
	stateRunning
	stateLameDuck
	stateDraining // see DrainAndShutdown
	stateStopping
)

// NewServer creates a server from opts, and fills in the defaults in opts. It opens no listeners. If an option is
// invalid, the error names that option.
//
// A client, cluster, gateway, leafnode or WebSocket port of -1 selects a free port. Once the server is ready, opts
// contains the chosen ports. [E-2]
func NewServer(opts *Options) (*Server, error) { return newServer(opts, nil, nil, nil) }

func newServer(opts *Options, clockOffset func() time.Duration, disk vfs.FS, wallClock func(time.Time) int64) (*Server, error) {
	if c := &opts.Cluster; c.Port == 0 && c.ListenStr != "" {
		if err := c.Listen(c.ListenStr); err != nil {
			return nil, fmt.Errorf("cluster: %w", err)
		}
	}
	trust, err := loadTrustedOperators(opts)
	if err != nil {
		return nil, err
	}
	opts.SetDefaults()
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	id, err := newIdentity(opts)
	if err != nil {
		return nil, err
	}
	s := &Server{
		printedName: printedName(id.name), callerOptions: opts, id: id, log: logging.New(nil), goroutines: new(group.Group),
		ready: make(chan struct{}), startDone: make(chan struct{}), stopping: make(chan struct{}), stopped: make(chan struct{}),
		hurried: make(chan struct{}), overdue: make(chan struct{}),
		startTime: time.Now(), clockOffset: clockOffset, simulatedDisk: disk, simulatedClock: wallClock, clientNetwork: netx.Sockets{},
	}
	own := *opts
	s.defaultStoreDir = sync.OnceValue(func() string { return findDefaultStoreDir(&own) })
	s.resolveDefaultStoreDir(&own)
	s.options.Store(&own)
	s.optionsLoadedAt.Store(&s.startTime)
	if err := s.buildComponents(&own, trust); err != nil {
		return nil, err
	}
	s.dropFinder = s.newDropFinder()
	s.broker.SetDropFinder(s.dropFinder)
	return s, nil
}

// Start opens the listeners and returns; the server then runs until Shutdown. If startup fails, the error is logged as
// fatal and is available from StartError. If the logger was set up by ConfigureLogger, the process also exits with
// status 1. [E-5] If startup fails because a certificate is revoked, the server shuts down but the process does not
// exit. A server starts only once: calling Start again logs an error and has no other effect.
//
// Unless NoSigs or DontListen is set, the server handles the signals of the process: SIGINT and SIGTERM shut down the
// server and exit the process, and SIGHUP reloads the configuration. [E-1]
func (s *Server) Start() {
	err := s.start()
	if err == nil {
		return
	}
	if errors.Is(err, errStartedBefore) {
		s.log.Errorf("%v", err)
		s.mu.Lock()
		if s.state == stateStopping && s.startErr == nil {
			s.startErr = err
		}
		s.mu.Unlock()
		return
	}
	s.mu.Lock()
	s.startErr = err
	fatal := s.ownsLogger
	s.mu.Unlock()
	// Do not exit: a certificate authority must not be able to terminate the embedding program by revoking a
	// certificate.
	if errors.Is(err, ErrCertificateRevoked) {
		s.log.Errorf("%v", err)
		s.Shutdown()
		return
	}
	s.log.Fatalf("%v", err)
	s.Shutdown()
	if fatal {
		os.Exit(1)
	}
}

// StartError returns the error that kept the server from starting, or nil if it started.
func (s *Server) StartError() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.startErr
}

func (s *Server) start() error {
	s.mu.Lock()
	if s.state != stateNew {
		s.mu.Unlock()
		return errStartedBefore
	}
	s.state = stateRunning
	// startErr is already set if ConfigureLogger could not open the log.
	err := s.startErr
	s.mu.Unlock()
	defer close(s.startDone)
	if err != nil {
		return err
	}
	opts := s.getOpts()
	s.startSignalHandling(opts)
	s.logStart(opts)
	wall.Watch(s.goroutines, s.stopping, s.handleClockJump)
	s.followMemoryLimit()
	if err := writePidFile(opts.PidFile); err != nil {
		return err
	}
	for _, start := range []func(*Options) error{s.checkDisks, s.startOCSP, s.startProfiling, s.startMonitoring} {
		if err := start(opts); err != nil {
			return err
		}
	}
	if err := s.startSystemServices(opts); err != nil {
		return err
	}
	if err := s.startSpanExport(opts); err != nil {
		return err
	}
	// Open the account resolver before JetStream starts, because the accounts of stored streams must be loaded.
	if err := s.startOperatorMode(); err != nil {
		return err
	}
	if err := s.prepareStoreDir(opts); err != nil {
		return err
	}
	if err := s.startHistory(); err != nil {
		return err
	}
	wait, err := s.resumeJetStreamOrStandby(opts)
	if err != nil {
		return err
	}
	s.loadStoredAccounts()
	if err := s.startWebSocket(opts); err != nil {
		return err
	}
	if err := s.startMQTT(opts); err != nil {
		return err
	}
	if !opts.DontListen {
		if err := s.startClientListener(opts); err != nil {
			return err
		}
	}
	if err := s.listenForServers(); err != nil {
		return err
	}
	if s.routes != nil {
		s.routes.Start()
	}
	if s.gateways != nil {
		s.gateways.Start()
	}
	s.leafnodes.Start()
	if wait {
		if err := s.startJetStreamUnlessStandby(opts); err != nil {
			return err
		}
	}
	if err := s.writePortsFile(opts); err != nil {
		s.log.Errorf("%v", err) // not fatal: the server works without a ports file
	}
	s.writeBackChosenPorts()
	s.log.Noticef("Server is ready")
	close(s.ready)
	return nil
}

// listenForServers opens the listeners for gateways, routes and leafnodes.
func (s *Server) listenForServers() error {
	if s.gateways != nil {
		if err := s.gateways.Listen(); err != nil {
			return err
		}
	}
	if s.routes != nil {
		if err := s.routes.Listen(); err != nil {
			return err
		}
	}
	return s.leafnodes.Listen()
}

// startSystemServices starts the services of the system account. If links to other servers are configured, it also
// starts tracking those servers.
func (s *Server) startSystemServices(opts *Options) error {
	if s.system == nil {
		return nil
	}
	if err := s.system.Start(); err != nil || !hasLinks(opts) {
		return err
	}
	return s.system.WatchServers()
}

// ReadyForConnections waits up to d for the server to accept connections, and reports whether it does. After Shutdown
// it returns false. [E-4]
func (s *Server) ReadyForConnections(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-s.ready:
	case <-s.stopped:
	case <-timer.C:
	}
	// If the time has run out as well, the select above may have chosen either case.
	select {
	case <-s.ready:
		return s.Running()
	default:
		return false
	}
}

// Running reports whether the server was started and not stopped.
func (s *Server) Running() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state == stateRunning || s.state == stateLameDuck || s.state == stateDraining
}

// isStopping reports whether Shutdown was called.
func (s *Server) isStopping() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state == stateStopping
}

// getOpts returns the current options. The caller must not modify them.
func (s *Server) getOpts() *Options { return s.options.Load() }

// ID returns the server's id, which has the form of a public nkey: "N" followed by 55 characters.
func (s *Server) ID() string { return s.id.publicKey }

// Name returns the server's configured name, or its id if no name is configured.
func (s *Server) Name() string { return s.id.name }

// ClusterName returns the name of the cluster, or "" if there is none.
func (s *Server) ClusterName() string {
	if s.routes == nil {
		opts := s.getOpts()
		return cmp.Or(opts.Gateway.Name, opts.Cluster.Name)
	}
	return s.routes.Name()
}

// NumRoutes returns the number of other servers that this server has a route to.
func (s *Server) NumRoutes() int {
	if s.routes == nil {
		return 0
	}
	return len(s.routes.Peers())
}

// NumRemotes returns the number of servers to which this server has a route.
func (s *Server) NumRemotes() int { return s.monitor.Varz().Remotes }

// NumClients returns the number of client connections.
func (s *Server) NumClients() int { return s.broker.ConnCount(core.KindClient) }

// NumSubscriptions returns the number of subscriptions in all accounts.
func (s *Server) NumSubscriptions() uint32 { return uint32(s.broker.Totals().Subscriptions) }

// InProcessConn opens an in-memory connection to the server and returns the client's end. The client option
// nats.InProcessServer calls it. The connection needs no TLS, even if the server requires TLS of other clients.
func (s *Server) InProcessConn() (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state != stateRunning {
		return nil, ErrServerNotRunning
	}
	ours, theirs := netx.ClientPipe()
	s.goroutines.Go("client", func() { s.serveClient(ours, s.clients) })
	return theirs, nil
}
