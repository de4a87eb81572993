package route

import (
	"bufio"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/protocol"
)

type admitAll struct{}

func (admitAll) Authenticate(*core.Conn, *protocol.Connect) (*core.Grant, error) { return nil, nil }

// newRoutedManager returns a Manager with a route to a fake server. The fake server waits for a value on the respond
// channel before it answers each PING.
func newRoutedManager(t *testing.T, respond <-chan struct{}) *Manager {
	t.Helper()
	goroutines := new(group.Group)
	m := New(Deps{
		Broker:        core.New(goroutines, new(testutil.Log)),
		Info:          func() *protocol.Info { return &protocol.Info{ServerID: "A", ServerName: "A"} },
		SystemAccount: func() *core.Account { return nil },
		Auth:          admitAll{},
		ClientURLs:    func() []string { return nil }, WebSocketURLs: func() []string { return nil }, LeafURLs: func() []string { return nil },
		ServerJoined: func(*core.Conn) {}, ServerLeft: func(string) {}, URLsChanged: func() {},
	}, &Settings{Name: "C", PingInterval: time.Minute, MaxPingsOut: 2, MaxControlLine: 4096, MaxPending: 1 << 20, WriteDeadline: time.Minute})
	near, far := netx.Pipe()
	t.Cleanup(goroutines.Wait)
	t.Cleanup(func() { _ = far.Close() })
	goroutines.Go("route", func() { m.serveAccepted(near) })
	goroutines.Go("other server", func() {
		_, _ = io.WriteString(far, "CONNECT {\"name\":\"B\",\"cluster\":\"C\"}\r\nINFO {\"server_id\":\"B\",\"server_name\":\"B\",\"cluster\":\"C\"}\r\n")
		for lines := bufio.NewScanner(far); lines.Scan(); {
			if lines.Text() == "PING" {
				<-respond
				_, _ = io.WriteString(far, "PONG\r\n")
			}
		}
	})
	synctest.Wait()
	if len(m.Peers()) != 1 {
		t.Fatal("there is no route")
	}
	return m
}

// AwaitInterestPropagation times out only once on an unresponsive server. Later calls, such as those for each new
// stream or consumer, do not wait for that server until it has caught up.
func TestSlowServerIsAwaitedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		respond := make(chan struct{})
		m := newRoutedManager(t, respond)
		defer close(respond)
		expectWait := func(when string, want time.Duration) {
			t.Helper()
			began := time.Now()
			m.AwaitInterestPropagation(m.deps.Broker.Account("APP"))
			if got := time.Since(began); got != want {
				t.Errorf("%s: waited %v, want %v", when, got, want)
			}
		}
		expectWait("the server falls silent", interestTimeout)
		expectWait("it is still silent", 0)

		const delay = interestTimeout / 5
		respond <- struct{}{}
		synctest.Wait()
		time.AfterFunc(delay, func() { respond <- struct{}{} })
		expectWait("it has caught up", delay)
	})
}
