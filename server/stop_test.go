package server_test

import (
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// stuckNetwork is a fake network in which every dial blocks for a minute and then fails.
type stuckNetwork struct{ deadNetwork }

func (n stuckNetwork) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	<-time.After(time.Minute)
	return n.deadNetwork.Dial(addr, timeout)
}

// A shutdown that hangs logs what it waits for, and keeps waiting.
func TestShutdownLogsStuckGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := server.NewServer(&server.Options{
			DontListen: true, Network: stuckNetwork{},
			Cluster: server.ClusterOpts{Name: "C", Port: -1},
			Routes:  server.RoutesFromStr("nats://10.0.0.1:6222"),
		})
		if err != nil {
			t.Fatal(err)
		}
		var log testutil.Log
		s.SetLogger(&log, false, false)
		s.Start()
		synctest.Wait()
		s.Shutdown()
		if want := "WRN Shutdown still waits for: dial route"; !slices.Contains(log.Lines(), want) {
			t.Errorf("logged %q, want %q", log.Lines(), want)
		}
	})
}

// A server can be shut down at any point during startup, and must not leave open anything that Start opens afterwards.
// Any log line may prompt somebody to stop the server, so the test calls Shutdown at each line of the startup log in
// turn.
func TestShutdownWhileStarting(t *testing.T) {
	for line := int64(1); ; line++ {
		s, err := server.NewServer(&server.Options{
			ServerName: "ONE", Host: "127.0.0.1", Port: -1, HTTPPort: -1, NoSigs: true, JetStream: true, StoreDir: t.TempDir(),
			Cluster: server.ClusterOpts{Name: "C", Host: "127.0.0.1", Port: -1},
		})
		if err != nil {
			t.Fatal(err)
		}
		stopped := make(chan struct{})
		var logged atomic.Int64
		s.SetLogger(&testutil.Log{OnLine: func(string) {
			if logged.Add(1) == line {
				go func() {
					s.Shutdown()
					close(stopped)
				}()
			}
		}}, false, false)
		s.Start()
		if logged.Load() < line {
			s.Shutdown()
			return
		}
		select {
		case <-stopped:
		case <-time.After(20 * time.Second):
			t.Fatalf("the server does not end when it is stopped at line %d of its log", line)
		}
	}
}
