package link

import (
	"math/rand/v2"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/group"
)

const (
	// probeInterval is how often a connection that sends but receives nothing is pinged.
	probeInterval = time.Second
	// The wait for the PONG before other servers are tried. It doubles each time that no other server is
	// found.
	minSilence = 2 * time.Second
	maxSilence = 30 * time.Second
	// GreetTimeout bounds each step of Failover.Greet.
	GreetTimeout = time.Second
	// maxGreeted bounds the addresses that are tried at once.
	maxGreeted = 16
)

// Failover leaves a server that has frozen or lost power, long before the pings give up on it. All
// traffic to a cluster takes one gateway or leafnode connection, so that one server would cut off all.
//
// Silence alone proves nothing: the connection may be congested, or the whole network down for a
// moment, and closing it loses what is queued. So it is closed only if its server greets no new
// connection either, while another server of that cluster does. [G-42] [L-37]
type Failover struct {
	Conn     *core.Conn
	ServerID string // of the other end
	// Addresses returns those of the cluster's servers, in a new slice.
	Addresses func() []string
	// Greet connects to an address, and returns the server ID in its INFO, or "" without one.
	Greet func(address string) string
	// Prefer receives the address to connect to next, before Conn is closed.
	Prefer func(address string)
}

// Watch runs until the connection is closed, or done is.
func (f *Failover) Watch(done <-chan struct{}) {
	var probed core.Traffic // what had been sent at the last probe: an idle connection needs none
	group.Every(probeInterval, done, func() {
		sent := f.Conn.Stats().Out
		if sent != probed && time.Since(f.Conn.LastRead()) >= probeInterval && len(f.Addresses()) > 1 {
			probed = sent
			f.probe()
		}
	})
}

// probe sends a PING, and returns when anything has arrived since or the connection has ended.
func (f *Failover) probe() {
	last, pong := f.Conn.LastRead(), f.Conn.Probe()
	for wait := minSilence; f.Conn.LastRead().Equal(last); wait = min(2*wait, maxSilence) {
		select {
		case <-pong:
			return
		case <-time.After(wait):
		}
		if !f.Conn.LastRead().Equal(last) {
			return
		}
		if other := f.findReplacement(); other != "" && f.Conn.LastRead().Equal(last) {
			f.Conn.Broker().Log().Warnf("%s - Server %q does not respond, connecting to %s instead", f.Conn, f.Conn.Name(), other)
			f.Prefer(other)
			f.Conn.CloseStale()
			return
		}
	}
}

// findReplacement returns the address of another server that greets, "" if none does or if the
// connection's own server does.
func (f *Failover) findReplacement() (address string) {
	addresses := f.Addresses()
	rand.Shuffle(len(addresses), func(i, j int) { addresses[i], addresses[j] = addresses[j], addresses[i] })
	addresses = addresses[:min(len(addresses), maxGreeted)]
	ids := make([]string, len(addresses))
	var greetings group.Group
	for i, a := range addresses {
		greetings.Go("greet", func() { ids[i] = f.Greet(a) })
	}
	greetings.Wait()
	for i, id := range ids {
		if id == f.ServerID {
			return ""
		} else if id != "" {
			address = addresses[i]
		}
	}
	return address
}
