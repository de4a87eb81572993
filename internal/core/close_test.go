package core

import (
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// Data that was queued before the close is still written if the close reason leaves the peer able to read it. For all
// other reasons it is discarded.
func TestDrainOnClose(t *testing.T) {
	discards := map[protocol.CloseReason]bool{
		protocol.SlowConsumerPendingBytes: true, protocol.SlowConsumerWriteDeadline: true,
		protocol.WriteError: true, protocol.ReadError: true, protocol.TLSHandshakeFailure: true,
	}
	for reason := protocol.UnknownState; reason <= protocol.ProxyRequired; reason++ {
		b := newBench(t)
		m := b.join(KindClient, "")
		m.sub("a 1")
		m.pubInBatch("a", "", "x")
		m.Fail(&protocol.Error{Text: "bye", Close: true, Reason: reason})
		got := m.closeReasonText()
		if got != reason.String() || !m.sock.isClosed() {
			t.Errorf("%v: it is %s", reason, got)
		}
		if wrote := string(m.sock.take()); discards[reason] != (len(wrote) == 0) && !strings.HasSuffix(wrote, "-ERR 'bye'\r\n") {
			t.Errorf("%v: wrote %q", reason, wrote)
		}
	}
}

// reactingPeer calls react when it is first sent something, which is before the connection can have been closed.
type reactingPeer struct {
	react   func()
	written []byte
}

func (p *reactingPeer) TryWrite(b []byte) (int, error) {
	isFirst := len(p.written) == 0
	p.written = append(p.written, b...)
	if isFirst {
		p.react()
	}
	return len(b), nil
}

// The reason for a close is the server's error, however quickly the peer reacts to it.
func TestFailKeepsItsReason(t *testing.T) {
	m := newBench(t).join(KindClient, "")
	peer := &reactingPeer{react: func() { m.Close(protocol.ClientClosed) }}
	m.tryWriter = peer
	m.Fail(protocol.ErrMaxAccountConnections)
	if got := m.closeReasonText(); got != protocol.ErrMaxAccountConnections.Reason.String() || len(peer.written) == 0 {
		t.Errorf("the reason is %s after %q", got, peer.written)
	}
}

// A user who has been told that its login has ended can neither send nor receive, however late the socket is closed.
func TestNothingPassesAfterFatalError(t *testing.T) {
	b := newBench(t)
	m, pub := b.join(KindClient, ""), b.join(KindClient, "")
	m.sub("a 1")
	peer := &reactingPeer{react: func() {
		if _, _, err := m.peer.Process([]byte("PUB b 0\r\n\r\nPING\r\n")); err != nil {
			t.Error(err)
		}
		m.Publisher().EndBatch()
		pub.pub("a", "x")
	}}
	m.tryWriter = peer
	m.Fail(protocol.ErrAuthorization)
	b.awaitWrites()
	written := string(peer.written) + string(m.sock.take())
	if written != "-ERR 'Authorization Violation'\r\n" || m.peer.ops != 0 {
		t.Errorf("the peer was sent %q, and %d of its messages were processed", written, m.peer.ops)
	}
}

// A peer that has closed only its sending side still receives its queued messages before the connection closes.
func TestDrainOnEOF(t *testing.T) {
	b := newBench(t)
	m := b.join(KindClient, "")
	m.sub("a 1")
	m.pubInBatch("a", "", strings.Repeat("x", 200_000))
	m.Serve() // the fake socket returns EOF
	if got := m.takeReceived(); len(got) != 1 || len(got[0]) != 200_000+len("1 a ") {
		t.Errorf("%d messages came", len(got))
	}
	if m.closeReasonText() != "Client Closed" {
		t.Errorf("it is %s", m.closeReasonText())
	}
}

// Closing a connection waits for a write that is in progress. No more data is queued in the meantime.
func TestDrainWaitsForWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		m, pub := b.join(KindClient, ""), b.join(KindClient, "")
		m.SetLimits(1<<20, 10*time.Second, 0)
		m.sub("a 1")
		m.sock.blockWritesAfter(3)
		pub.pub("a", "before")
		synctest.Wait()
		m.Close(protocol.ServerShutdown)
		synctest.Wait()
		pub.pub("a", "after")
		m.Reply([]byte("PONG\r\n"))
		m.Send([]byte("PONG\r\n"))
		if m.sock.isClosed() {
			t.Error("closed while a writer was at work")
		}
		m.sock.release()
		m.expectReceived("1 a before")
		if !m.sock.isClosed() {
			t.Error("still open")
		}
	})
}

// A peer that reads slowly cannot keep a closing connection open, because all remaining writes share one write
// deadline. [client.md 8]
func TestDrainIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		m, pub := b.join(KindClient, ""), b.join(KindSystem, "")
		m.SetLimits(64<<20, 10*time.Second, 0)
		m.sub("a 1")
		m.sock.blockWritesAfter(0)
		pub.pub("a", strings.Repeat("x", 100*blockBytes))
		synctest.Wait()
		began := time.Now()
		m.Close(protocol.ServerShutdown)
		b.group.Go("reader", func() { // reads one block every nine seconds
			for !m.sock.isClosed() {
				advanceClock(9 * time.Second)
				m.sock.blockWritesAfter(blockBytes)
			}
		})
		synctest.Wait()
		for !m.sock.isClosed() {
			advanceClock(time.Second)
		}
		if d := time.Since(began); d > 11*time.Second {
			t.Errorf("it took %v", d)
		}
		b.awaitWrites()
	})
}

// Only the first close reason is recorded. Peer.Closed is called once, after the subscriptions have been removed.
func TestCloseOnce(t *testing.T) {
	b := newBench(t)
	m := b.join(KindClient, "")
	m.sub("a 1")
	m.Close(protocol.Kicked)
	m.Close(protocol.WriteError)
	m.AbortHandshake(protocol.ReadError)
	if m.closeReasonText() != "Kicked" || len(m.peer.closed) != 1 || m.peer.closed[0] != protocol.Kicked {
		t.Errorf("it is %s, the peer heard %v", m.closeReasonText(), m.peer.closed)
	}
	if m.Account().HasInterest([]byte("a")) || b.broker.Conn(m.ID()) != nil {
		t.Error("something of it is left")
	}
	m.sub("b 2") // ignored, because the connection is closed

	// The late subscription adds no interest. Only the earlier one is still listed on the connection, for monitoring.
	if m.Account().HasInterest([]byte("b")) || m.SubscriptionCount() != 1 {
		t.Errorf("a closed connection has %d subscriptions", m.SubscriptionCount())
	}
}

// CloseAll closes the existing connections, and also those created during or after the call. No goroutine is left
// running.
func TestCloseAll(t *testing.T) {
	b := newBench(t)
	const n = 200
	var clients [n]net.Conn
	for i := range n {
		server, client := net.Pipe()
		clients[i] = client
		b.group.Go("serve", func() {
			peer := new(fakePeer)
			c := b.broker.NewConn(server, KindClient, peer)
			peer.OpDispatcher = NewOpDispatcher(c, protocol.Client, peer)
			if err := c.Admit(&Grant{Account: b.broker.Account(GlobalAccount)}); err != nil {
				t.Error(err)
			}
			c.Serve()
		})
		if i == n/2 {
			b.group.Go("close", func() { b.broker.CloseAll(protocol.ServerShutdown) })
		}
	}
	b.awaitWrites()
	b.broker.EachConn(func(c *Conn) bool {
		t.Errorf("%v is still there", c)
		return true
	})
	if now, _ := b.broker.Account(GlobalAccount).ConnCount(); now != 0 {
		t.Errorf("the account has %d connections", now)
	}
	for _, c := range clients {
		if _, err := c.Read(make([]byte, 1)); err == nil {
			t.Error("a socket is open")
		}
	}
}

// When a client closes its side, the server closes the socket only after it has stopped counting the connection.
func TestSocketClosesAfterTheConnectionIsUncounted(t *testing.T) {
	b := newBench(t)
	m := b.join(KindClient, "")
	counted := -1
	m.sock.onClose = func() { counted = m.broker.ConnCount(KindClient) }
	m.Serve() // the fake socket returns EOF
	if counted != 0 {
		t.Errorf("%d connections are counted when the socket closes, want 0", counted)
	}
}
