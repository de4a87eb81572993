package harness

import (
	"net"
	"os"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/sandbox"
	"github.com/midge-nats/midge/internal/testkit/harness/freeport"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

const (
	// The hosts of a simulation. A client's connections take no time, because nats.go holds a sync.Mutex while it
	// connects, and that would stop the fake clock.
	serverIP, clientIP = "127.0.0.1", "127.0.0.2"
	// linkDelay is how long a write takes from one server to another. It lets time pass while clients keep a cluster
	// busy.
	linkDelay = 500 * time.Microsecond
	// lingerTime is how long the last goroutines of a simulation get to end.
	lingerTime = 2 * time.Minute
)

// simulation is the network of the test that runs in [Simulate], or nil. No other test runs meanwhile.
var simulation atomic.Pointer[simulatedNetwork]

// Simulate runs a scenario on fake time, so that its outcome does not depend on the speed of the machine. Meanwhile,
// the embedded servers, clients, wires and proxies of this package use a simulated network in place of sockets. Stores
// are real directories, but are not synced. The scenario cannot use subtests, other processes, or a server's HTTP
// listeners; [Get] works without them. Neither the test nor its parents may be parallel.
//
// With MIDGE_REAL_TIME set, the scenario runs on sockets and real time instead. That suits those that assert no exact
// times.
func Simulate(t *testing.T, scenario func(t *testing.T)) {
	t.Helper()
	if os.Getenv("MIDGE_REAL_TIME") != "" {
		t.Parallel()
		scenario(t)
		return
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // a second thread would mostly look for work
	defer simulation.Store(nil)
	test.Synctest(t, func(t *testing.T) {
		n := simnet.New()
		n.Limit(serverIP, serverIP, simnet.Shape{Delay: linkDelay})
		simulation.Store(&simulatedNetwork{t: t, servers: n.Host(serverIP), clients: n.Host(clientIP)})
		t.Cleanup(func() { time.Sleep(lingerTime) })
		scenario(t)
	})
}

// simulatedNetwork is the network of a simulation as its servers see it. It implements netx.Network.
type simulatedNetwork struct {
	t                testing.TB
	servers, clients *simnet.Host
}

// Listen reserves the real port for a listener that may have any, so that a real socket which dials it by mistake is
// refused.
func (n *simulatedNetwork) Listen(addr string) (net.Listener, error) {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	if port == "0" {
		free, err := freeport.Next()
		if err != nil {
			return nil, err
		}
		n.t.Cleanup(func() { freeport.Release(free) })
		port = strconv.Itoa(free)
	}
	return n.servers.Listen(net.JoinHostPort(serverIP, port))
}

func (n *simulatedNetwork) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	return n.servers.Dial(addr, timeout)
}

// serverNetwork returns the network on which servers and proxies listen and dial.
func serverNetwork() netx.Network {
	if n := simulation.Load(); n != nil {
		return n
	}
	return netx.Sockets{}
}

// dialAsClient connects to a server's listener.
func dialAsClient(addr string) (net.Conn, error) {
	if n := simulation.Load(); n != nil {
		return n.clients.Dial(addr, timeout)
	}
	return net.DialTimeout("tcp", addr, timeout)
}

// clientDialer implements nats.CustomDialer.
type clientDialer struct{}

func (clientDialer) Dial(_, addr string) (net.Conn, error) { return dialAsClient(addr) }

// newServer is like server.NewServer, but puts the server on the network of the simulation if there is one.
func newServer(opts *server.Options) (*server.Server, error) {
	n := simulation.Load()
	if n == nil {
		return server.NewServer(opts)
	}
	opts.Override = func(o *server.Options) error {
		o.Network = n
		o.NoSigs = true
		o.HTTPHost = ""
		o.HTTPPort = 0
		return nil
	}
	if err := opts.Override(opts); err != nil {
		return nil, err
	}
	return server.NewSimulatedServer(opts, &sandbox.Machine{Disk: vfs.NoSyncFS{}})
}
