package server_test

import (
	"os/exec"
	"runtime"
	"sync"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

// runChildren starts one short process after the other until the test ends.
func runChildren(t *testing.T) {
	t.Helper()
	program, err := exec.LookPath("true")
	if err != nil {
		t.Skip("SKIPPED: no program to start: ", err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for range 4 {
		running.Go(func() {
			for t.Context().Err() == nil {
				if err := exec.Command(program).Run(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
}

// A child process holds its parent's open files and sockets between fork and exec. A server that stops in that moment
// still leaves its directory and ports to the next one.
func TestRestartBesideChildProcesses(t *testing.T) {
	streams, ports := test.DefaultTestOptions, test.DefaultTestOptions
	streams.Port = -1
	streams.JetStream = true
	streams.StoreDir = t.TempDir()
	ports.Port = freePort(t)
	ports.HTTPPort = freePort(t)
	ports.ProfPort = freePort(t)
	ports.Cluster = server.ClusterOpts{Name: "C", Host: ports.Host, Port: freePort(t)}
	ports.LeafNode = server.LeafNodeOpts{Host: ports.Host, Port: freePort(t)}
	ports.Websocket = server.WebsocketOpts{Host: ports.Host, Port: freePort(t), NoTLS: true}

	for name, opts := range map[string]*server.Options{"directory": &streams, "ports": &ports} {
		t.Run(name, func(t *testing.T) {
			if name == "ports" && runtime.GOOS != "linux" {
				t.Skip("SKIPPED: only Linux can end a listener that another process has a copy of")
			}
			runChildren(t)
			for range 200 {
				harness.StartWithOptions(t, opts.Clone()).Shutdown()
			}
		})
	}
}
