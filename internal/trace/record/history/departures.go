package history

import (
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace/link"
)

const (
	// departureAge is how long a server that has disconnected is reported as missing. After that it is taken to be gone
	// for good.
	departureAge  = time.Hour
	maxDepartures = 256
)

// departure is the end of a route, or of the connection of a leafnode to this server.
type departure struct {
	account, server string // account is empty for a route
	time            time.Time
}

// departures remembers the servers that have disconnected, because their histories are missing from an answer. [I-1]
type departures struct {
	mu     sync.Mutex
	latest []departure // the oldest first
}

// add remembers the server behind a link that has closed. Gateways and hubs are left out, because this server keeps
// dialing them.
func (d *departures) add(c *core.Conn) {
	isRedialed := c.Kind().IsGateway() || c.Kind().IsSpoke()
	if isRedialed || !c.IsEstablished() || c.Name() == "" {
		return
	}
	if route, ok := c.Peer().(interface{ IsAccepted() bool }); ok && !route.IsAccepted() {
		return
	}
	x := departure{server: c.Name(), time: time.Now()}
	if c.Kind().IsLeafnode() {
		x.account = c.Account().Name()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.latest = slices.DeleteFunc(d.latest, func(o departure) bool { return o.account == x.account && o.server == x.server })
	d.latest = recent.Append(d.latest, x, maxDepartures)
}

// list returns the leafnodes of an account that have left and are not among the given links. For the account "" it
// returns routes. Those that left before since belong to an earlier tenant.
func (d *departures) list(account string, links []*core.Conn, since time.Time) (gaps []drops.Gap) {
	d.mu.Lock()
	latest := slices.Clone(d.latest)
	d.mu.Unlock()
	for _, x := range latest {
		// A server without a name goes by its id, which changes at each start.
		isBack := func(c *core.Conn) bool {
			return c.Name() == x.server || (c.StartTime().After(x.time) && link.IsServerID(x.server) && link.IsServerID(c.Name()))
		}
		isRecent := x.time.After(since) && time.Since(x.time) < departureAge
		if x.account == account && isRecent && !slices.ContainsFunc(links, isBack) {
			gaps = append(gaps, drops.Gap{Server: x.server, Since: x.time, Why: "it disconnected at " + x.time.UTC().Format(time.RFC3339)})
		}
	}
	return gaps
}
