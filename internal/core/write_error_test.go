package core

import (
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// resetSocket is a socket that the peer has reset. Its input can still be read.
type resetSocket struct{ net.Conn }

func (resetSocket) Write([]byte) (int, error) { return 0, syscall.EPIPE }

// A new link stays open after a failed write, to read why the peer has refused it. It closes even if its input never
// ends. [I-24]
func TestCloseAfterWriteError(t *testing.T) {
	for _, c := range []struct {
		kind      Kind
		age       time.Duration
		staysOpen bool
	}{{KindRoute, 0, true}, {KindRoute, refusalWindow, false}, {KindClient, 0, false}} {
		synctest.Test(t, func(t *testing.T) {
			socket, _ := net.Pipe()
			conn := newBench(t).broker.NewConn(resetSocket{socket}, c.kind, new(fakePeer))
			time.Sleep(c.age)
			conn.Send([]byte("PING\r\n"))
			synctest.Wait()
			if _, isClosed := conn.Closed(); isClosed == c.staysOpen {
				t.Errorf("%+v: closed at once: %v", c, isClosed)
			}
			time.Sleep(refusalReadTime)
			synctest.Wait()
			if reason, _ := conn.Closed(); reason != protocol.WriteError {
				t.Errorf("%+v: the close reason is %v", c, reason)
			}
		})
	}
}

// TLS writes by itself when the peer renews its keys, and must not meet the deadline of an earlier write.
func TestWriteLeavesNoDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		socket, peer := net.Pipe()
		defer socket.Close()
		go func() { _, _ = io.Copy(io.Discard, peer) }()
		conn := newBench(t).broker.NewConn(socket, KindClient, new(fakePeer))
		conn.SetLimits(1<<20, time.Second, 0)
		conn.Send([]byte("PING\r\n"))
		advanceClock(time.Minute)
		if _, err := socket.Write([]byte("key update")); err != nil {
			t.Error(err)
		}
	})
}
