package jetstream_test

import (
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/harness/simserver"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

const (
	clientIP = "10.0.1.1"
	// linkDelay is how long a write takes from one server to another.
	linkDelay = 200 * time.Microsecond
	// downTime is how long a killed leader stays away.
	downTime = time.Second
)

// simulatedSystem is midge on fake time, with in-memory disks.
type simulatedSystem struct {
	t        *testing.T
	net      *simnet.Network
	dir      string // below which the store directories are; it stays empty on the real disk
	accounts int
	servers  []*simulatedServer
	home     int // the server that the clients use
}

// simulatedServer is one run of a server.
type simulatedServer struct {
	simserver.Machine
	*server.Server
	isKilled atomic.Bool
}

// simulate plays the pairs on fake time.
func simulate(t *testing.T, s setting, pairs []pair) (seen []*outcome) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that a stream finds all messages of a write in one turn
	test.Synctest(t, func(t *testing.T) {
		sys := &simulatedSystem{t: t, net: simnet.New(), dir: t.TempDir(), accounts: len(pairs)}
		sys.servers = make([]*simulatedServer, s.replicas)
		var disks []*vfs.Mem
		for i := range s.replicas {
			disks = append(disks, vfs.NewMem())
			for j := range s.replicas {
				sys.net.Limit(simserver.IP(i), simserver.IP(j), simnet.Shape{Delay: linkDelay})
			}
		}
		defer time.Sleep(time.Minute) // for the goroutines that wait for a timeout
		defer sys.killAll()
		sys.startAll(disks)
		sys.awaitHealth()
		seen = play(sys, s, pairs)
		sys.awaitHealth()
	})
	return seen
}

func (sys *simulatedSystem) formatConfig(i int) string {
	config := fmt.Sprintf("server_name: %s\nlisten: \"%s:4222\"\njetstream { store_dir: %q, max_mem: 1GB, max_file: 1GB }\n",
		simserver.Name(i), simserver.IP(i), filepath.Join(sys.dir, simserver.Name(i)))
	if len(sys.servers) > 1 {
		var routes []string
		for j := range sys.servers {
			routes = append(routes, fmt.Sprint(simserver.IP(j), ":", simserver.RoutePort))
		}
		config += harness.Cluster{Listen: routes[i], Routes: routes}.String()
	}
	return config + formatAccounts(sys.accounts)
}

// prepareServer replaces server i by one that is not started yet.
func (sys *simulatedSystem) prepareServer(i int, disk *vfs.Mem) *simulatedServer {
	s := &simulatedServer{Machine: simserver.NewMachine(sys.net, simserver.IP(i), disk)}
	o, _, err := conf.Parse(sys.formatConfig(i), "server.conf")
	testutil.Check(sys.t, err)
	o.ConfigFile = ""
	o.NoSigs = true
	o.Network = s.Host
	s.Server, err = s.NewServer(o, func(line string) {
		isRefusedRoute := strings.Contains(line, "Error trying to connect to route")
		isAlarming := (strings.HasPrefix(line, "ERR") && !isRefusedRoute) || strings.Contains(line, "quarantined")
		if isAlarming && !s.isKilled.Load() {
			sys.t.Errorf("%s logs: %s", simserver.Name(i), line)
		}
	})
	testutil.Check(sys.t, err)
	sys.servers[i] = s
	return s
}

func (sys *simulatedSystem) startAll(disks []*vfs.Mem) {
	var starting sync.WaitGroup
	for i, disk := range disks {
		starting.Go(sys.prepareServer(i, disk).Start)
	}
	starting.Wait()
}

func (sys *simulatedSystem) awaitHealth() {
	for _, s := range sys.servers {
		testutil.Check(sys.t, s.StartError())
		harness.WaitUntil(sys.t, "the server is healthy", func() bool {
			return simserver.GetPage(s.Server, "/healthz").Code == http.StatusOK
		})
	}
}

// killServers kills servers at the same moment, and returns their disks.
func killServers(servers ...*simulatedServer) (disks []*vfs.Mem) {
	for _, s := range servers {
		s.isKilled.Store(true)
		disks = append(disks, s.Kill(nil))
	}
	for _, s := range servers {
		s.Controls.Kill()
	}
	return disks
}

func (sys *simulatedSystem) killAll() { killServers(sys.servers...) }

// Dial implements nats.CustomDialer.
func (sys *simulatedSystem) Dial(_, addr string) (net.Conn, error) {
	return sys.net.Host(clientIP).Dial(addr, time.Second)
}

func (sys *simulatedSystem) connect(account int) *nats.Conn {
	return harness.ConnectTo(sys.t, simserver.IP(sys.home)+":4222", logInTo(account), nats.SetCustomDialer(sys),
		nats.SyncQueueLen(2*maxMessages))
}

func (sys *simulatedSystem) interrupt(f fault, clients []*pairClient) {
	switch f {
	case restart:
		var disks []*vfs.Mem
		var stopping sync.WaitGroup
		for _, s := range sys.servers {
			disks = append(disks, s.Disk)
			stopping.Go(s.Shutdown)
		}
		stopping.Wait()
		sys.startAll(disks)
	case kill:
		sys.startAll(killServers(sys.servers...))
	case stepDown:
		sys.awaitHealth() // after a restart, the elections may still be running
		inParallel(clients, func(c *pairClient) { c.moveLeaders(nil) })
	case killLeader:
		victim := (sys.home + 1) % len(sys.servers)
		inParallel(clients, func(c *pairClient) { c.moveLeaders(object{"placement": object{"preferred": simserver.Name(victim)}}) })
		time.Sleep(5 * gap)
		disks := killServers(sys.servers[victim])
		time.Sleep(downTime)
		sys.prepareServer(victim, disks[0]).Start()
	}
}

// moveLeaders makes the leader of each stream step down. One that is the preferred server already refuses.
func (c *pairClient) moveLeaders(request object) {
	for _, stream := range c.streams {
		response := c.callAPI("STREAM.LEADER.STEPDOWN."+stream, request)
		if request == nil {
			c.seen.add("error", "stepdown "+stream, response["error"])
		}
	}
}
