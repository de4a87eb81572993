package link

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
)

// Acceptor owns the listener for one kind of link (routes, gateways or leafnodes). Stopping it also ends the dial
// loops that KeepConnected runs for that kind of link.
type Acceptor struct {
	// Immutable after construction.
	broker  *core.Broker
	network netx.Network
	host    string
	port    int // as configured; -1 selects a free port
	ctx     context.Context
	stop    context.CancelFunc

	mu       sync.Mutex // guards the fields below
	listener net.Listener
	refusals []refusal // the oldest first
}

// NewAcceptor returns an Acceptor for the given address. It does not listen until Open is called.
func NewAcceptor(b *core.Broker, n netx.Network, host string, port int) *Acceptor {
	ctx, stop := context.WithCancel(context.Background())
	return &Acceptor{broker: b, network: n, host: host, port: port, ctx: ctx, stop: stop}
}

// Context returns a context that Stop cancels.
func (a *Acceptor) Context() context.Context { return a.ctx }

// Open starts listening on the configured address.
func (a *Acceptor) Open() error {
	l, err := a.network.Listen(netx.JoinHostPort(a.host, max(a.port, 0)))
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.listener = l
	return nil
}

// acceptRetryDelay is the wait after a failed accept.
const acceptRetryDelay = 100 * time.Millisecond

// Serve accepts connections in the background, and calls serve for each of them on a new goroutine. The kind argument
// names the type of link in goroutine names and log lines.
func (a *Acceptor) Serve(kind string, serve func(net.Conn)) {
	a.broker.Go("accept "+kind, func() {
		l := a.Listener()
		for {
			nc, err := l.Accept()
			if err == nil {
				a.broker.Go(kind, func() { serve(nc) })
				continue
			}
			if errors.Is(err, net.ErrClosed) || !a.SleepUnlessStopped(acceptRetryDelay) {
				return
			}
			a.broker.Log().Errorf("Accept %s: %v", kind, err)
		}
	})
}

// Stop closes the listener and interrupts all calls of SleepUnlessStopped. It leaves established connections open; the
// broker closes those.
func (a *Acceptor) Stop() {
	a.stop()
	a.CloseListener()
}

// CloseListener makes the server refuse new connections. Unlike Stop, it lets the server go on dialing.
func (a *Acceptor) CloseListener() {
	if l := a.Listener(); l != nil {
		if err := l.Close(); err != nil {
			a.broker.Log().Debugf("Close listener at %s: %v", l.Addr(), err)
		}
	}
}

// Stopped reports whether Stop was called.
func (a *Acceptor) Stopped() bool { return a.ctx.Err() != nil }

// SleepUnlessStopped waits for d and returns true, or returns false as soon as Stop is called. A network that is a
// netx.RedialRequester can shorten the wait.
func (a *Acceptor) SleepUnlessStopped(d time.Duration) bool {
	var redial <-chan struct{}
	if r, ok := a.network.(netx.RedialRequester); ok {
		redial = r.RedialRequested()
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-redial:
		return true
	case <-timer.C:
		return true
	case <-a.ctx.Done():
		return false
	}
}

// Listener returns the listener, or nil if Open has not succeeded.
func (a *Acceptor) Listener() net.Listener {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.listener
}

// Addr returns the listener's address, or nil if Open has not succeeded.
func (a *Acceptor) Addr() net.Addr {
	if l := a.Listener(); l != nil {
		return l.Addr()
	}
	return nil
}

// Port returns the port that the listener is bound to, or the configured port before Open.
func (a *Acceptor) Port() int {
	if tcp, ok := a.Addr().(*net.TCPAddr); ok {
		return tcp.Port
	}
	return a.port
}
