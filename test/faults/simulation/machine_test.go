package simulation

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness/simserver"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/server"
)

const (
	clientIP   = "10.0.1.1"
	clientPort = ":4222"
	routePort  = simserver.RoutePort
)

// machine is a host with a disk, on which one server process after the other runs.
type machine struct {
	world      *world
	name, ip   string
	process    atomic.Pointer[process] // the latest, which may be dead
	clockError atomic.Int64            // how far its wall clock is ahead, in nanoseconds
	isTaken    atomic.Bool             // by a freeze, a kill or a power failure, which do not overlap on one machine
}

// process is one run of a server. A goroutine cannot be killed, so a dead process loses its network and works on a disk
// that nobody reads any more, until it has shut down.
type process struct {
	*machine
	simserver.Machine
	server *server.Server
	faults *vfs.Faults

	app, admin atomic.Pointer[nats.Conn] // nil until they are connected
	ownWrites  revisions                 // that were acknowledged to app

	dieOnce    sync.Once
	dead       chan struct{}
	diskLeft   *vfs.Mem // what the next process finds; set before dead is closed
	endSilence func()   // nil unless the power has failed; set before dead is closed
}

func (m *machine) options(host conf.Network) *server.Options {
	if configs := m.world.plan.configs; configs != nil {
		o, _, err := conf.Parse(configs[m.name], m.name+".conf")
		if err != nil {
			panic(err) // a mistake in the test
		}
		o.ConfigFile = ""
		o.NoSigs = true
		o.Network = host
		o.StoreDir = filepath.Join(m.world.dir, m.name)
		o.LameDuckGracePeriod, o.LameDuckDuration = lameDuckGracePeriod, m.world.plan.chooseLameDuckDuration()
		return o
	}
	o := simserver.ClusterOptions(m.ip, len(m.world.machines))
	o.ServerName = m.name
	o.NoSigs = true
	o.Network = host
	o.StoreDir = filepath.Join(m.world.dir, m.name)
	return o
}

// newProcess prepares a server on a disk. Call start to run it.
func (m *machine) newProcess(disk *vfs.Mem) *process {
	p := &process{machine: m, Machine: simserver.NewMachine(m.world.net, m.ip, disk), faults: &vfs.Faults{FS: disk}, dead: make(chan struct{})}
	p.Controls.Disk, p.Controls.WallClock = p.faults, m.readWallClock
	var err error
	p.server, err = p.NewServer(m.options(p.Host), func(line string) {
		if p.isDead() {
			return
		}
		m.world.story.log(m.name, line)
		if strings.Contains(line, "the journal is quarantined") { // the other replicas would usually hide this
			m.world.fail("%s gives up its journal, although no disk was damaged or reverted", m.name)
		}
	})
	if err != nil {
		panic(err) // the options are the same for every seed
	}
	m.process.Store(p)
	return p
}

// start starts the server and connects its clients.
func (p *process) start() {
	w := p.world
	p.server.Start()
	if err := p.server.StartError(); err != nil {
		if !p.isDead() {
			w.fail("%s does not start: %v", p.name, err)
		}
		return
	}
	if w.plan.configs != nil {
		return // the scenario brings its own clients
	}
	p.admin.Store(p.connect("admin"))
	p.app.Store(p.connect("app"))
}

// clientDialer implements nats.CustomDialer.
type clientDialer struct{ host *simnet.Host }

func (d clientDialer) Dial(_, addr string) (net.Conn, error) { return d.host.Dial(addr, time.Second) }

// connect returns a connection that never reconnects, so that it sends nothing twice. It returns nil if the process has
// died.
func (p *process) connect(user string) *nats.Conn {
	nc, err := nats.Connect(p.ip+clientPort, nats.UserInfo(user, "x"), nats.NoReconnect(), nats.SetCustomDialer(clientDialer{p.world.net.Host(clientIP)}))
	if err != nil {
		if !p.isDead() {
			p.world.fail("%s refuses a client: %v", p.name, err)
		}
		return nil
	}
	p.world.background.Go(func() {
		<-p.dead
		nc.Close()
	})
	return nc
}

// dieAtDiskOp makes the process die just before its nth disk operation from now. If power is not nil, the power fails
// then, and power decides which unsynced writes survive.
func (p *process) dieAtDiskOp(nth int, power *rand.Rand) {
	fatal := p.faults.Calls() + nth
	p.faults.SetHook(func(n int, op vfs.Op, name string) error {
		if n >= fatal {
			p.die(fmt.Sprintf("before %s of %s", op, filepath.Base(name)), power)
		}
		return nil
	})
}

// die ends the process. It does not block, because the server may call it with a lock held.
func (p *process) die(when string, power *rand.Rand) {
	p.dieOnce.Do(func() {
		w := p.world
		w.story.note("%s dies %s", p.name, when)
		if power != nil {
			p.endSilence = w.net.Freeze(p.ip) // nobody learns that the connections are gone
		}
		p.diskLeft = p.Kill(power)
		close(p.dead)
		w.background.Go(p.Controls.Kill)
	})
}

func (p *process) isDead() bool {
	select {
	case <-p.dead:
		return true
	default:
		return false
	}
}

// checkHealth returns an error unless the server's /healthz says that it is healthy.
func (p *process) checkHealth() error {
	if page := simserver.GetPage(p.server, "/healthz"); page.Code != http.StatusOK {
		return fmt.Errorf("%s is not healthy: %s", p.name, page.Body)
	}
	return nil
}
