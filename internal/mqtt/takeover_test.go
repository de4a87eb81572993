package mqtt

import (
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

// skewedServer is a server with its own clock, whose takeover messages wait until the test delivers them.
type skewedServer struct {
	account *account
	sent    chan string
}

func newSkewedServer(t *testing.T, skew time.Duration) *skewedServer {
	goroutines, s := new(group.Group), &skewedServer{sent: make(chan string, 16)}
	broker := core.New(goroutines, new(testutil.Log))
	server := NewServer(Deps{Broker: broker, Auth: s}, &Settings{
		HasOwnStreams: func(string) bool { return false },
		MaxPending:    1 << 20, WriteDeadline: time.Minute, Domain: func(string) string { return "" },
	})
	server.tokenClock = func() time.Time { return time.Now().Add(skew) }
	s.account = server.account(broker.Account("A"))
	s.account.subscribeHandler(s.account.takeoverSubject(), "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		s.sent <- string(m.Payload())
		return true
	})
	t.Cleanup(goroutines.Wait)
	t.Cleanup(server.Stop)
	return s
}

func (s *skewedServer) Authenticate(*core.Conn, *protocol.Connect) (*core.Grant, error) {
	return &core.Grant{Account: s.account.core}, nil
}

// connect connects a client with the ID "d", and returns the server's end of the connection.
func (s *skewedServer) connect() *Conn {
	a := s.account
	near, far := netx.Pipe()
	a.server.deps.Broker.Go("server", func() { a.server.Serve(near, false) })
	a.server.deps.Broker.Go("client", func() {
		_, _ = io.WriteString(far, "\x10\x0d\x00\x04MQTT\x04\x02\x00\x00\x00\x01d")
		_, _ = io.Copy(io.Discard, far)
		_ = far.Close()
	})
	synctest.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.conns["d"]
}

// deliverTo passes the waiting takeover messages to another server, as a route would.
func (s *skewedServer) deliverTo(other *skewedServer) {
	for len(s.sent) > 0 {
		m := &core.Msg{From: core.KindRoute}
		m.SetContent(nil, []byte(<-s.sent))
		other.account.server.withPublisher(func(p *core.Publisher) { other.account.handleTakeover(p, nil, m) })
	}
	synctest.Wait()
}

func exchangeTakeovers(a, b *skewedServer) {
	for len(a.sent)+len(b.sent) > 0 {
		a.deliverTo(b)
		b.deliverTo(a)
	}
}

// forEachSkew runs test with a second server whose clock is behind, equal to and ahead of that of the first.
func forEachSkew(t *testing.T, test func(t *testing.T, a, b *skewedServer)) {
	for _, skew := range []time.Duration{-time.Hour, 0, time.Hour} {
		t.Run(skew.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, newSkewedServer(t, 0), newSkewedServer(t, skew)) })
		})
	}
}

//
func TestLaterConnectionStaysDespiteClockSkew(t *testing.T) {
	forEachSkew(t, func(t *testing.T, a, b *skewedServer) {
		older := a.connect()
		<-a.sent // b misses the announcement, as it does before it has MQTT clients in the account
		for i, s := range []*skewedServer{b, a, a, b} {
			later := s.connect()
			exchangeTakeovers(a, b)
			if reason, _ := older.conn.Closed(); reason != protocol.DuplicateClientID || later.isClosing() {
				t.Fatalf("takeover %d: the older connection has the reason %q; later closed: %v", i, reason, later.isClosing())
			}
			older = later
		}
	})
}

//
func TestOneSimultaneousConnectionStaysDespiteClockSkew(t *testing.T) {
	forEachSkew(t, func(t *testing.T, a, b *skewedServer) {
		for range 2 { // the second pair also replaces the winner of the first
			onA, onB := a.connect(), b.connect()
			exchangeTakeovers(a, b)
			if onA.isClosing() == onB.isClosing() {
				t.Fatalf("closed is %v for both connections", onA.isClosing())
			}
		}
	})
}

//
func TestLaterConnectionHasHigherEpochDespiteClockSkew(t *testing.T) {
	forEachSkew(t, func(t *testing.T, a, b *skewedServer) {
		for _, s := range []*skewedServer{a, b} {
			s.account.server.settings.Load().HasLinks = true
		}
		var last uint64
		for i, s := range []*skewedServer{a, b, a, a, b} {
			s.account.awaitRoutesOnce.Do(func() {})
			epoch := s.connect().fence.epoch
			exchangeTakeovers(a, b)
			if epoch <= last {
				t.Fatalf("connection %d has the epoch %d, after %d", i, epoch, last)
			}
			last = epoch
		}
	})
}
