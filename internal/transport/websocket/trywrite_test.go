package websocket

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/gobwas/ws"
)

// tightConn is a fakeConn that accepts a set number of bytes without blocking.
type tightConn struct {
	fakeConn
	room int
}

func (f *tightConn) TryWrite(p []byte) (int, error) {
	n := min(len(p), f.room)
	f.room -= n
	return f.out.Write(p[:n])
}

func newTightServerConn(room int, deflate bool, in []byte) (*Conn, *tightConn) {
	socket := &tightConn{fakeConn{in: bytes.NewReader(in)}, room}
	return newConn(socket, connParams{side: ws.StateServerSide, masked: true, deflate: deflate, maxMessage: 1 << 20}), socket
}

// Wherever the socket fills up, the frame is sent once, and the response to a PING frame follows it.
func TestWriteContinuesTryWrite(t *testing.T) {
	const text, frameBytes = "hello", 2 + 5
	for room := range frameBytes + 1 {
		c, socket := newTightServerConn(room, false, append(frame(ws.OpPing, "x"), frame(ws.OpBinary, "in")...))
		n, err := c.TryWrite([]byte(text))
		if want := room / frameBytes * len(text); n != want || err != nil {
			t.Fatalf("room for %d bytes: wrote %d, %v", room, n, err)
		}
		if _, err := c.Read(make([]byte, 10)); err != nil {
			t.Fatal(err)
		}
		rest := text[n:] + "end"
		if n, err := c.Write([]byte(rest)); n != len(rest) || err != nil {
			t.Fatalf("room for %d bytes: wrote %d of %q, %v", room, n, rest, err)
		}
		if got := describeServerFrames(t, socket.out.Bytes()); !slices.Equal(got, []string{text, "PONG x", "end"}) {
			t.Errorf("room for %d bytes: sent %q", room, got)
		}
	}
}

func TestNoCloseFrameWithinAFrame(t *testing.T) {
	c, socket := newTightServerConn(3, false, nil)
	if n, err := c.TryWrite([]byte("hello")); n != 0 || err != nil {
		t.Fatalf("wrote %d, %v", n, err)
	}
	if err := c.Close(); err != nil || socket.out.Len() != 3 {
		t.Errorf("sent %q, %v", socket.out.Bytes(), err)
	}
}

func TestTryWriteDoesNotCompress(t *testing.T) {
	c, socket := newTightServerConn(1<<20, true, nil)
	if n, err := c.TryWrite([]byte(strings.Repeat("x", minDeflateSize))); n != 0 || err != nil || socket.out.Len() > 0 {
		t.Errorf("wrote %d, %v; sent %d bytes", n, err, socket.out.Len())
	}
}

// slowConn is a tightConn whose blocking writes time out when it has no more room.
type slowConn struct{ tightConn }

func (f *slowConn) Write(p []byte) (int, error) {
	n, _ := f.TryWrite(p)
	if n < len(p) {
		return n, os.ErrDeadlineExceeded
	}
	return n, nil
}

// A write that has timed out shows how far it has come, and either kind of write continues it.
func TestWriteResumesAfterTimeout(t *testing.T) {
	const step = 1000
	text := make([]byte, 2*maxFramePayload+step/2)
	_, _ = rand.NewChaCha8([32]byte{}).Read(text) // it never fails
	for _, deflate := range []bool{false, true} {
		socket := &slowConn{tightConn{fakeConn: fakeConn{in: bytes.NewReader(nil)}}}
		c := newConn(socket, connParams{side: ws.StateServerSide, masked: true, deflate: deflate, maxMessage: 1 << 20})
		for rest, i := text, 0; len(rest) > 0; i++ {
			socket.room = 0
			if n, err := c.Write(rest); n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatalf("deflate %v: a full socket took %d bytes, %v", deflate, n, err)
			}
			socket.room = step
			n, err := []func([]byte) (int, error){c.Write, c.TryWrite}[i%2](rest)
			if n == 0 || (err != nil && !errors.Is(err, os.ErrDeadlineExceeded)) {
				t.Fatalf("deflate %v: write %d took %d bytes, %v", deflate, i, n, err)
			}
			rest = rest[n:]
		}
		if got := strings.Join(describeServerFrames(t, socket.out.Bytes()), ""); got != string(text) {
			t.Errorf("deflate %v: the frames have %d bytes, which differ from the %d that were written", deflate, len(got), len(text))
		}
	}
}
