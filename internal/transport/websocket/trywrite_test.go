package websocket

import (
	"bytes"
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
