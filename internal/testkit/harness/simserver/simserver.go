// Package simserver runs servers on simulated hosts with in-memory disks, for tests that give each server its own
// address, links and faults. Tests that need only fake time use harness.Simulate.
package simserver

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/sandbox"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/server"
)

// RoutePort is the port of each server's route listener.
const RoutePort = 6222

// Name returns the name of server i, counted from 0.
func Name(i int) string { return fmt.Sprint("n", i+1) }

// IP returns the address of server i, counted from 0.
func IP(i int) string { return fmt.Sprint("10.0.0.", i+1) }

// ClusterOptions returns the options of the server at ip, in a JetStream cluster of the first size servers. User app is
// in account APP, and user admin in the system account. Both have the password x.
func ClusterOptions(ip string, size int) *server.Options {
	unlimited := &conf.JetStreamLimits{
		MaxMemory: -1, MaxStore: -1, MaxStreams: -1, MaxConsumers: -1, MaxAckPending: -1, MemoryMaxStreamBytes: -1, StoreMaxStreamBytes: -1,
	}
	app, sys := &conf.Account{Name: "APP", JetStream: unlimited}, &conf.Account{Name: "SYS"}
	o := &server.Options{
		Host: ip, Cluster: conf.ClusterOpts{Name: "C", Host: ip, Port: RoutePort},
		JetStream: true, JetStreamMaxMemory: 1 << 30, JetStreamMaxStore: 1 << 30,
		Accounts: []*conf.Account{app, sys}, SystemAccount: sys.Name,
		Users: []*conf.User{{Username: "app", Password: "x", Account: app}, {Username: "admin", Password: "x", Account: sys}},
	}
	for i := range size {
		o.Routes = append(o.Routes, &url.URL{Scheme: "nats", Host: fmt.Sprintf("%s:%d", IP(i), RoutePort)})
	}
	return o
}

// Machine is the network and the disk of one run of a server.
type Machine struct {
	Host     *simnet.Host
	Disk     *vfs.Mem
	Controls sandbox.Machine // a test may wrap its disk or set its clock before it calls NewServer
}

// NewMachine returns a machine for a new run of the server at ip.
func NewMachine(n *simnet.Network, ip string, disk *vfs.Mem) Machine {
	return Machine{Host: n.Host(ip), Disk: disk, Controls: sandbox.Machine{Disk: disk}}
}

// NewServer returns a server that is not started yet, and passes each line of its log to onLine. The network in o must
// be m.Host, or wrap it.
func (m *Machine) NewServer(o *server.Options, onLine func(line string)) (*server.Server, error) {
	s, err := server.NewSimulatedServer(o, &m.Controls)
	if err != nil {
		return nil, err
	}
	s.SetLogger(&testutil.Log{OnLine: onLine}, false, false)
	return s, nil
}

// Kill cuts the server off as SIGKILL would, and returns the disk that its next run finds. If power is not nil, the
// power fails too, and power decides which unsynced writes survive. The caller must still stop the server's goroutines.
func (m *Machine) Kill(power *rand.Rand) *vfs.Mem {
	m.Host.Kill() // first, so that the server acknowledges nothing that the disk's copy lacks
	if power != nil {
		return m.Disk.Crash(power)
	}
	return m.Disk.Kill()
}

// GetPage returns a monitoring page of a server, without a listener.
func GetPage(s *server.Server, path string) *httptest.ResponseRecorder {
	page := httptest.NewRecorder()
	s.MonitorHandler().ServeHTTP(page, httptest.NewRequest(http.MethodGet, "http://localhost"+path, nil))
	return page
}
