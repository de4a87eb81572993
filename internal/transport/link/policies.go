package link

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// PingPolicy configures how often another server is pinged, and how many PINGs may be outstanding.
type PingPolicy struct {
	Interval       time.Duration
	MaxOutstanding int
}

// NewPingPolicy returns the ping settings for a link. An interval that is not positive, or that exceeds maxInterval, is
// replaced by maxInterval.
func NewPingPolicy(interval time.Duration, maxOutstanding int, maxInterval time.Duration) PingPolicy {
	if interval <= 0 {
		interval = maxInterval
	}
	return PingPolicy{min(interval, maxInterval), maxOutstanding}
}

// StartHandshakeTimer starts a timer that closes c as a stale connection. No PINGs are sent during the handshake, so
// the timer takes their place, and fires after the same time as unanswered PINGs would. The caller stops the timer when
// the other server has completed the handshake.
func (p PingPolicy) StartHandshakeTimer(c *core.Conn) *time.Timer {
	return time.AfterFunc(p.Interval*time.Duration(p.MaxOutstanding+1), func() { c.Close(protocol.StaleConnection) })
}

// FailureLogPolicy selects which consecutive connect failures are logged: the first, and then every nth.
// [C-9: connect_error_reports]
type FailureLogPolicy struct {
	Connect   int // log every nth failure if the other server has never been connected
	Reconnect int // log every nth failure if the other server was connected before
}

// ShouldLog reports whether a failed attempt should be logged, given the number of consecutive failures and whether the
// server has ever been connected.
func (r FailureLogPolicy) ShouldLog(failures int, connected bool) bool {
	every := r.Connect
	if connected {
		every = r.Reconnect
	}
	return failures == 1 || (every > 0 && failures%every == 0)
}
