package simnet

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

const a, b = "10.0.0.1", "10.0.0.2"

// connect returns a network, a process on host a, and both ends of its connection to host b.
func connect(t *testing.T) (n *Network, h *Host, near, far net.Conn) {
	t.Helper()
	n = New()
	l, err := n.Host(b).Listen(b + ":1")
	if err != nil {
		t.Fatal(err)
	}
	h = n.Host(a)
	near, err = h.Dial(b+":1", time.Second)
	if err != nil {
		t.Fatal(err)
	}
	far, _ = l.Accept()
	return n, h, near, far
}

// wantRead fails the test unless reading the given number of bytes ends with wantErr, after wantTime.
func wantRead(t *testing.T, c net.Conn, bytes int, wantTime time.Duration, wantErr error) {
	t.Helper()
	began := time.Now()
	c.SetReadDeadline(began.Add(time.Minute))
	if _, err := io.ReadFull(c, make([]byte, bytes)); !errors.Is(err, wantErr) || time.Since(began) != wantTime {
		t.Errorf("read ends with %v after %v, want %v after %v", err, time.Since(began), wantErr, wantTime)
	}
}

func TestStallDeliversLateInOneDirection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, near, far := connect(t)
		time.AfterFunc(time.Second, n.Stall(a, b))
		near.Write([]byte("x"))
		far.Write([]byte("x"))
		wantRead(t, near, 1, 0, nil)
		wantRead(t, far, 1, time.Second, nil)
		if got := far.(*Conn).LastDelay(); got != time.Second {
			t.Errorf("the last delay is %v, want 1s", got)
		}
	})
}

func TestFreezeStallsBothDirections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, near, far := connect(t)
		thaw := n.Freeze(b)
		near.Write([]byte("x"))
		far.Write([]byte("x"))
		wantRead(t, near, 1, time.Minute, os.ErrDeadlineExceeded)
		wantRead(t, far, 1, time.Minute, os.ErrDeadlineExceeded)
		thaw()
		wantRead(t, near, 1, 0, nil)
		wantRead(t, far, 1, 0, nil)
	})
}

func TestThinAndSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, near, far := connect(t)
		end := n.Limit(a, b, Shape{Delay: 100 * time.Millisecond, BytesPerSecond: packetBytes})
		near.Write(make([]byte, 3*packetBytes))
		wantRead(t, far, packetBytes, 1100*time.Millisecond, nil)
		wantRead(t, far, 2*packetBytes, 2*time.Second, nil)
		end()
		near.Write(make([]byte, packetBytes))
		wantRead(t, far, packetBytes, 0, nil)
	})
}

func TestKilledProcessSendsNothingMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, h, near, far := connect(t)
		near.Write([]byte("x"))
		h.Kill()
		near.Write([]byte("y"))
		wantRead(t, far, 1, 0, nil)
		wantRead(t, far, 1, 0, io.EOF)
		if _, err := h.Dial(b+":1", time.Second); err == nil {
			t.Error("the killed process has connected")
		}
	})
}

func TestResetLosesWhatIsUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, near, far := connect(t)
		n.Stall(a, b)
		near.Write([]byte("x"))
		n.ResetConns(PairOf(a, b))
		wantRead(t, far, 1, 0, io.EOF)
	})
}
