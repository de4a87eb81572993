package link

import (
	"math/rand/v2"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
)

const (
	// probeInterval is how often a connection is pinged while it sends data but receives none.
	probeInterval = time.Second
	// minPongWait and maxPongWait bound the time to wait for a PONG before trying other servers. The wait doubles each
	// time that no replacement server is found.
	minPongWait = 2 * time.Second
	maxPongWait = 30 * time.Second
	// ProbeStepTimeout is the timeout of each step of probing a server's ID, such as dialing or reading the INFO.
	ProbeStepTimeout = time.Second
	// ProbeTLSTimeout is the timeout of a probe's TLS handshake, which takes up to two round trips.
	ProbeTLSTimeout = 2 * ProbeStepTimeout
	// ProbeLookupTimeout limits the lookup of a host name for a probe. It lets the resolver turn to its second name
	// server, but no further, because a failover waits for all of its probes.
	ProbeLookupTimeout = 6 * time.Second
	// maxCandidates is the maximum number of addresses that are tried in one search for a replacement server.
	maxCandidates = 16
)

// Failover detects that the server at the other end of a connection has frozen or lost power, and switches to another
// server long before the regular pings would time out. This matters because all traffic to a cluster uses a single
// gateway or leafnode connection, so one dead server would cut off the whole cluster.
//
// Silence alone is not enough to close the connection: it may be congested, or the whole network may be down for a
// moment, and closing it loses the queued messages. So the connection is closed only if its server also sends no INFO
// on a new connection, while another server of the same cluster does. [G-42] [L-37]
type Failover struct {
	Conn     *core.Conn
	ServerID string // id of the server at the other end of Conn
	// Addresses returns the addresses of the remote cluster's servers, in a newly allocated slice.
	Addresses func() []string
	// ProbeServerID connects to an address and returns the server ID from the INFO that it receives, or "" if it
	// receives no INFO.
	ProbeServerID func(address string) string
	// SetNextAddress is called with the address to connect to next, just before Conn is closed.
	SetNextAddress func(address string)
}

// RunProbeLoop probes the connection whenever the connection has sent data but has not received any recently. Watch
// runs until the connection or the done channel is closed.
func (f *Failover) RunProbeLoop(done <-chan struct{}) {
	// The connection's outgoing traffic counters at the last probe. If they have not changed since, the connection is
	// idle and needs no probe.
	var probed core.Traffic
	group.Every(probeInterval, done, func() {
		sent := f.Conn.Stats().Out
		if sent != probed && mono.Since(f.Conn.LastRead()) >= probeInterval && len(f.Addresses()) > 1 {
			probed = sent
			f.probe()
		}
	})
}

// probe sends a PING and waits until any data arrives or the connection ends. If the connection stays silent and a
// replacement server is found, probe closes the connection.
func (f *Failover) probe() {
	last, pong := f.Conn.LastRead(), f.Conn.Probe()
	for wait := minPongWait; f.Conn.LastRead() == last; wait = min(2*wait, maxPongWait) {
		select {
		case <-pong:
			return
		case <-time.After(wait):
		}
		if f.Conn.LastRead() != last {
			return
		}
		if other := f.findReplacement(); other != "" && f.Conn.LastRead() == last {
			f.Conn.Broker().Log().Warnf("%s - Server %q does not respond, connecting to %s instead", f.Conn, f.Conn.Name(), other)
			f.SetNextAddress(other)
			f.Conn.CloseStale()
			return
		}
	}
}

// findReplacement dials the servers of the remote cluster, and returns the address of one that responds with an INFO.
// It returns "" if no server responds, or if the server at the other end of Conn responds.
func (f *Failover) findReplacement() (address string) {
	addresses := f.Addresses()
	rand.Shuffle(len(addresses), func(i, j int) { addresses[i], addresses[j] = addresses[j], addresses[i] })
	addresses = addresses[:min(len(addresses), maxCandidates)]
	ids := make([]string, len(addresses))
	var greetings group.Group
	for i, a := range addresses {
		greetings.Go("greet", func() { ids[i] = f.ProbeServerID(a) })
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
