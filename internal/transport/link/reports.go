package link

import (
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// Pings are how often another server is pinged, and how many PINGs it may leave
// unanswered.
type Pings struct {
	Interval time.Duration
	Max      int
}

// NewPings returns the configured pings, with an interval of at most longest.
func NewPings(interval time.Duration, most int, longest time.Duration) Pings {
	if interval <= 0 {
		interval = longest
	}
	return Pings{min(interval, longest), most}
}

// CloseUnlessIntroduced closes a connection when the returned timer fires, unless the
// other server has introduced itself and the timer was stopped. No PINGs are sent before.
func (p Pings) CloseUnlessIntroduced(c *core.Conn) *time.Timer {
	return time.AfterFunc(p.Interval*time.Duration(p.Max+1), func() { c.Close(protocol.StaleConnection) })
}

// Reports selects which consecutive connect failures are logged: the first, and then every nth.
// [C-9: connect_error_reports]
type Reports struct {
	Connect   int // as long as there has been no connection
	Reconnect int
}

// Due reports whether the latest consecutive failure is to be logged.
func (r Reports) Due(failures int, connected bool) bool {
	every := r.Connect
	if connected {
		every = r.Reconnect
	}
	return failures == 1 || every > 0 && failures%every == 0
}
