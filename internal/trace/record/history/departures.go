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

// departure is the end of a link, or its silence.
type departure struct {
	account, server string // account is empty for a route or a gateway
	time, lostAt    time.Time
	isListed        bool // otherwise the link itself shows that it is down or silent
}

// departures remembers the servers that have disconnected, because their histories are missing from an answer. [I-1]
type departures struct {
	mu     sync.Mutex
	latest []departure // the oldest first
}

// add remembers the server behind a link that has closed.
func (d *departures) add(c *core.Conn) {
	isRedialed := c.Kind().IsGateway() || c.Kind().IsSpoke()
	d.remember(c, c.LostAt(), !isRedialed)
}

// addSilence remembers the server behind a link that has not responded.
func (d *departures) addSilence(c *core.Conn) {
	if _, isClosed := c.Closed(); !isClosed {
		d.remember(c, c.LastRead().Time(), false)
	}
}

func (d *departures) remember(c *core.Conn, lostAt time.Time, isListed bool) {
	if !c.IsEstablished() || c.Name() == "" {
		return
	}
	if route, ok := c.Peer().(interface{ IsAccepted() bool }); ok && !route.IsAccepted() {
		return
	}
	x := departure{server: c.Name(), time: time.Now(), lostAt: lostAt, isListed: isListed}
	if c.Kind().IsLeafnode() {
		x.account = c.Account().Name()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.latest = slices.DeleteFunc(d.latest, func(o departure) bool { return o.account == x.account && o.server == x.server })
	d.latest = recent.Append(d.latest, x, maxDepartures)
}

// findLoss returns when the server behind c was lost, if it has come back after since. Otherwise the time is zero.
func (d *departures) findLoss(account string, c *core.Conn, since time.Time) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, x := range d.latest {
		if x.account == account && x.server == c.Name() && (x.time.After(since) || c.StartTime().After(since)) {
			return x.lostAt
		}
	}
	return time.Time{}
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
		if x.account == account && x.isListed && isRecent && !slices.ContainsFunc(links, isBack) {
			gaps = append(gaps, drops.Gap{Server: x.server, Since: x.lostAt, Why: "it disconnected at " + x.time.UTC().Format(time.RFC3339)})
		}
	}
	return gaps
}
