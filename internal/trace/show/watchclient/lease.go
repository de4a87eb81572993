package watchclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace/link"
)

const (
	// watchPeerTimeout is how long a starting watch waits for responses from servers other than the connected one.
	watchPeerTimeout = 2 * time.Second
	// watchRetryInterval is how often the first request is repeated. A distant server's response is lost until that
	// server has learned of the command's subscription.
	watchRetryInterval = 250 * time.Millisecond
	// maxWatchServers limits the servers that the command keeps track of, and the responses that wait to be read.
	maxWatchServers = 16 << 10
)

// errNoWatchService means that the connected server did not respond to a watch request.
var errNoWatchService = errors.New("no response to the watch request")

// Options are what a Lease needs from the command.
type Options struct {
	// Connect connects to a server, with the given options added to the user's.
	Connect func(...nats.Option) (*nats.Conn, error)
	// Timeout is for responses from the connected server.
	Timeout time.Duration
	// StopTimeout is how long the end of the watch waits for pending messages, if that is longer than Timeout.
	StopTimeout time.Duration
	Log         Logger
	// SystemUserAdvice explains how to connect as a user of the system account.
	SystemUserAdvice func(*nats.Conn) string
}

// Logger tells the user about changes in a watch's coverage.
type Logger interface {
	Warnf(format string, v ...any)
	Noticef(format string, v ...any)
}

// Lease starts a watch on the servers, keeps it alive and stops it. It is not safe for concurrent use. [D-24]
type Lease struct {
	nc      *nats.Conn
	opts    Options
	results *nats.Subscription
	request watch.Request

	inbox     string // prefix of the reply subjects
	responses chan *nats.Msg
	failures  chan error // errors of the connection that end the watch

	running bool                         // Start has succeeded
	peers   []watch.Peer                 // the other servers that were known at the start
	outages []string                     // the links that were reported as down
	servers map[string]*serverWatchState // by server id
	totals  watch.Stats                  // the sum over all servers, including those that have left

	gaps       watchGaps
	lastActive time.Time // when recordGapIfSuspended last ran
	lastAway   time.Time // when the command was last suspended or disconnected
}

// Connect connects to a server, and reconnects whenever the connection is lost. The caller must close the lease.
func Connect(request watch.Request, opts Options) (*Lease, error) {
	l := &Lease{
		opts: opts, request: request, servers: make(map[string]*serverWatchState),
		responses: make(chan *nats.Msg, maxWatchServers), failures: make(chan error, 1),
	}
	fail := func(err error) {
		select {
		case l.failures <- err:
		default:
		}
	}
	var err error
	l.nc, err = opts.Connect(
		func(o *nats.Options) error { o.AllowReconnect = true; return nil },
		nats.MaxReconnects(-1), nats.ReconnectWait(watchRetryInterval),
		nats.ReconnectBufSize(-1), // a request is addressed to the current server, so it is useless after a reconnect
		nats.PingInterval(watch.LeaseDuration/2),
		nats.DisconnectErrHandler(func(_ *nats.Conn, err error) {
			if err != nil {
				l.opts.Log.Warnf("The connection to the server is lost, and messages are missed until it is back: %v", err)
				l.gaps.begin("the connection", "was lost", time.Now())
			}
		}),
		nats.ReconnectHandler(func(nc *nats.Conn) {
			l.gaps.end("the connection")
			l.opts.Log.Noticef("Connected to server %q", link.ShortName(nc.ConnectedServerName()))
		}),
		nats.ClosedHandler(func(nc *nats.Conn) {
			fail(fmt.Errorf("the server has closed the connection: %w", cmp.Or(nc.LastError(), nats.ErrConnectionClosed)))
		}),
		nats.ErrorHandler(func(nc *nats.Conn, _ *nats.Subscription, err error) {
			if refusal := explainRefusal(nc, err); refusal != nil {
				fail(refusal)
			}
		}))
	if err != nil {
		return nil, err
	}
	l.results, err = l.nc.SubscribeSync(watch.ResultPrefix + request.ID)
	if err == nil {
		err = l.results.SetPendingLimits(maxPendingResults, maxPendingResultBytes)
	}
	if err != nil {
		l.Close()
		return nil, fmt.Errorf("subscribe to the results: %w", err)
	}
	return l, nil
}

// explainRefusal adds a remedy to an error with which the server refuses what a watch needs. It returns nil for any
// other error.
func explainRefusal(nc *nats.Conn, err error) error {
	switch {
	case errors.Is(err, nats.ErrPermissionViolation):
		return remedy.With(err, "a watch needs a user of the system account with these permissions:\n"+
			"  publish: { allow: [%q] }, subscribe: { allow: [%q, %q] }",
			watch.RequestSubject("*"), watch.ResultPrefix+"*", cmp.Or(nc.Opts.InboxPrefix, "_INBOX")+".>")
	case errors.Is(err, nats.ErrMaxSubscriptionsExceeded):
		return remedy.With(err, "a watch needs two subscriptions")
	}
	return nil
}

// Close closes the connection.
func (l *Lease) Close() { l.nc.Close() }

// Start starts the watch. It waits for all known servers to respond, and warns about each server that does not.
func (l *Lease) Start(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			l.stop()
		}
	}()
	if err := l.checkPayloadLimit(); err != nil {
		return err
	}
	l.inbox = l.nc.NewInbox() + "."
	if _, err := l.nc.ChanSubscribe(l.inbox+"*", l.responses); err != nil {
		return err
	}
	if err := l.startOnConnectedServer(ctx); err != nil {
		return err
	}
	// A refusal of the subscription to the results has arrived before the response, but the error handler may not have
	// run yet.
	if err := explainRefusal(l.nc, l.nc.LastError()); err != nil {
		return err
	}
	isAwaited := func(p watch.Peer) bool { return p.CanWatch && l.servers[p.ID] == nil }
	if err := l.resendRequestUntil(ctx, watchPeerTimeout, func() bool { return !slices.ContainsFunc(l.peers, isAwaited) }); err != nil {
		return err
	}
	l.reportAbsentPeers()
	l.running = true
	return l.checkAccountExists()
}

// checkPayloadLimit returns an error if the user's max_payload is too small for the requests that control the watch.
func (l *Lease) checkPayloadLimit() error {
	largest := l.request
	largest.ListPeers, largest.Stop = true, true
	body, err := json.Marshal(largest)
	if limit := l.nc.MaxPayload(); int64(len(body)) > limit {
		return remedy.With(fmt.Errorf("the watch request of %d bytes exceeds this user's max_payload of %d bytes", len(body), limit),
			"raise the payload limit of the user or of its account, or connect as another user of the system account")
	}
	return err
}

// startOnConnectedServer starts the watch on the server that the command is connected to. If that server cannot watch,
// it moves on to the other servers that the connection knows.
func (l *Lease) startOnConnectedServer(ctx context.Context) error {
	accepted := func() bool { return l.servers[l.nc.ConnectedServerId()] != nil }
	for attempt := 1; ; attempt++ {
		err := l.resendRequestUntil(ctx, l.opts.Timeout, accepted)
		if accepted() || (err != nil && !errors.Is(err, errNoWatchService)) {
			return err
		}
		if !l.nc.IsConnected() {
			return errors.New("the connection was lost before the watch started")
		}
		// Find out why there was no response. Every NATS server serves VARZ in the system account, so if VARZ fails
		// too, the user is probably not in that account.
		name := link.ShortName(l.nc.ConnectedServerName())
		if _, err := l.nc.Request("$SYS.REQ.SERVER."+l.nc.ConnectedServerId()+".VARZ", nil, l.opts.Timeout); err != nil {
			return remedy.With(fmt.Errorf("server %q offers no watches to this user", name), "%s", l.opts.SystemUserAdvice(l.nc))
		}
		// Allow two attempts per known server, because a reconnect may reach a server that was already tried: nats.go
		// may list one server under two addresses, and reshuffles its list when it discovers more.
		if known := len(l.nc.Servers()); known == 1 || attempt > 2*known {
			return remedy.With(fmt.Errorf("server %q cannot watch: it is not midge", name),
				"name a current midge server of the same system with --server")
		}
		if err := l.nc.ForceReconnect(); err != nil {
			return err
		}
	}
}

// checkAccountExists returns an error if no server has the watched account, and none can load it later.
func (l *Lease) checkAccountExists() error {
	advice := "--account takes a name from the accounts block, a public key in operator mode, or '$G' for users without an account"
	for _, s := range l.servers {
		if s.status.HasAccount {
			return nil
		}
		if key := s.status.AccountKey; nkeys.IsValidPublicAccountKey(key) {
			advice = "in operator mode, give the account's public key: --account " + key
		}
	}
	if nkeys.IsValidPublicAccountKey(l.request.Account) {
		l.opts.Log.Warnf("No server has loaded this account yet. It is watched as soon as one of its users connects")
		return nil
	}
	return remedy.With(fmt.Errorf("no server has the account %q", l.request.Account), "%s", advice)
}

// keepAlive renews the watch until ctx ends or the connection fails for good.
func (l *Lease) keepAlive(ctx context.Context) error {
	for {
		l.sendLeaseRequest()
		err := l.receiveUntil(ctx, watch.RenewInterval, func() bool { return false })
		if errors.Is(err, errNoWatchService) {
			l.opts.Log.Warnf("Server %q cannot watch; trying another", link.ShortName(l.nc.ConnectedServerName()))
			err = l.nc.ForceReconnect()
		}
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		if !l.nc.IsConnected() {
			l.lastAway = time.Now()
		}
		l.reportSilentServers()
	}
}

// stop ends the watch, and waits until the servers have finished their pending messages and sent their final counts.
func (l *Lease) stop() {
	l.request.Stop = true
	l.sendLeaseRequest() // always send it: a server may be watching although its response has not arrived yet
	// After an error, the leases expire by themselves, and the summary says that final counts are missing.
	hasEnded := func() bool { return l.NumWatching() == 0 || !l.nc.IsConnected() }
	patience := min(time.Second, l.opts.Timeout)
	err := l.resendRequestUntil(context.Background(), patience, hasEnded)
	if err != nil || hasEnded() {
		return
	}
	timeout := l.opts.Timeout
	if l.totals.Pending > 0 {
		timeout = max(timeout, l.opts.StopTimeout)
		l.opts.Log.Noticef("Waiting up to %v for the outcome of %s", timeout, wording.Count(int(l.totals.Pending), "message"))
	}
	_ = l.resendRequestUntil(context.Background(), timeout-patience, hasEnded)
}

// NumWatching returns the number of servers on which the watch runs.
func (l *Lease) NumWatching() (n int) {
	for _, s := range l.servers {
		if s.watching {
			n++
		}
	}
	return n
}

// sendLeaseRequest publishes the request, unless the connection is down.
func (l *Lease) sendLeaseRequest() {
	l.request.ListPeers = !l.running
	reply := l.inbox + "run"
	if l.request.Stop {
		reply = l.inbox + "stop"
	}
	body, err := json.Marshal(l.request)
	if id := l.nc.ConnectedServerId(); err == nil && id != "" {
		err = l.nc.PublishRequest(watch.RequestSubject(id), reply, body)
	}
	if err != nil && l.nc.IsConnected() {
		l.opts.Log.Warnf("Send the watch request: %v", err)
	}
}

// resendRequestUntil is like receiveUntil, but also sends the request repeatedly.
func (l *Lease) resendRequestUntil(ctx context.Context, timeout time.Duration, done func() bool) error {
	for start := time.Now(); !done() && time.Since(start) < timeout; {
		l.sendLeaseRequest()
		if err := l.receiveUntil(ctx, watchRetryInterval, done); err != nil {
			return err
		}
	}
	return nil
}

// receiveUntil handles responses until done returns true or the timeout passes. A timeout is not an error.
func (l *Lease) receiveUntil(ctx context.Context, timeout time.Duration, done func() bool) error {
	defer l.recordGapIfSuspended()
	for expired := time.After(timeout); !done(); {
		select {
		case m := <-l.responses:
			l.recordGapIfSuspended()
			if err := l.handleResponse(m); err != nil {
				return err
			}
		case err := <-l.failures:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-expired:
			return nil
		}
	}
	return nil
}

// handleResponse records a server's response. A refusal is an error only if it keeps the watch from starting at all.
func (l *Lease) handleResponse(m *nats.Msg) error {
	if len(m.Data) == 0 { // the status "no responders"
		return errNoWatchService
	}
	var r watchResponse
	if json.Unmarshal(m.Data, &r) != nil || r.Server.ID == "" {
		return nil // not from a server; probably from an application that subscribes to all subjects
	}
	refusal := r.Error.Description
	if refusal != "" && !l.running && r.Server.ID == l.nc.ConnectedServerId() {
		return l.errRefused(link.ShortName(r.Server.Name), r.Error.Code, refusal)
	}
	l.updateServer(&r, m.Subject == l.inbox+"stop")
	return nil
}

// errRefused returns the error for a server's refusal to start a watch.
func (l *Lease) errRefused(server string, code int, description string) error {
	err := fmt.Errorf("server %q refuses the watch: %s", server, wording.Text(description))
	switch code {
	case http.StatusForbidden:
		return remedy.With(err, "%s", l.opts.SystemUserAdvice(l.nc))
	case http.StatusTooManyRequests:
		return remedy.With(err, "stop one of them first; the server's log says who started each")
	}
	return err
}
