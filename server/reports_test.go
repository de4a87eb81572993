package server_test

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// deadNetwork is a fake network in which every dial fails and no connection ever arrives.
type deadNetwork struct{}

func (deadNetwork) Listen(string) (net.Listener, error) {
	return &silentListener{closed: make(chan struct{})}, nil
}

func (deadNetwork) Dial(string, time.Duration) (net.Conn, error) {
	return nil, errors.New("nobody there")
}

// silentListener is a listener that never accepts a connection. Accept blocks until the listener is closed.
type silentListener struct {
	closed chan struct{}
	once   sync.Once
}

func (l *silentListener) Accept() (net.Conn, error) {
	<-l.closed
	return nil, net.ErrClosed
}

func (l *silentListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *silentListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 6222} }

// The first failed attempt to connect to another server is logged. After that, only every nth attempt is logged, where
// n is connect_error_reports. [C-9: connect_error_reports]
func TestConnectErrorReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := server.NewServer(&server.Options{
			DontListen: true, Network: deadNetwork{}, ConnectErrorReports: 3,
			Cluster:  server.ClusterOpts{Name: "C", Port: -1},
			Routes:   server.RoutesFromStr("nats://10.0.0.1:6222"),
			LeafNode: server.LeafNodeOpts{Remotes: []*server.RemoteLeafOpts{{URLs: server.RoutesFromStr("nats://10.0.0.2:7422")}}},
		})
		if err != nil {
			t.Fatal(err)
		}
		var log testutil.Log
		s.SetLogger(&log, false, false)
		s.Start()
		<-time.After(time.Minute)
		s.Shutdown()
		for _, what := range []string{"to route", `as leafnode to remote server "10.0.0.2:7422"`} {
			for attempt := 1; attempt <= 9; attempt++ {
				line := fmt.Sprintf("ERR Error trying to connect %s (attempt %d): nobody there", what, attempt)
				logged := slices.ContainsFunc(log.Lines(), func(l string) bool { return strings.HasPrefix(l, line) })
				if logged != (attempt == 1 || attempt%3 == 0) {
					t.Errorf("%s: logged %v", line, logged)
				}
			}
		}
	})
}
