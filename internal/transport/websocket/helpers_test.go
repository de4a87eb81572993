package websocket

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
)

const testTimeout = 10 * time.Second

// request returns a handshake request like a browser's. The headers argument overrides the default headers; an empty
// value removes a header. The keys "method" and "path" set the request line.
func request(headers map[string]string) string {
	all := map[string]string{
		"Host": "nats.example", "Upgrade": "websocket", "Connection": "keep-alive, Upgrade",
		"Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==", "Sec-WebSocket-Version": "13",
	}
	method, path := "GET", "/"
	for name, value := range headers {
		switch name {
		case "method":
			method = value
		case "path":
			path = value
		default:
			all[name] = value
		}
	}
	var b strings.Builder
	b.WriteString(method + " " + path + " HTTP/1.1\r\n")
	for name, value := range all {
		if value != "" {
			b.WriteString(name + ": " + value + "\r\n")
		}
	}
	return b.String() + "\r\n"
}

// permissiveOptions returns AcceptOptions that accept every client.
func permissiveOptions() *AcceptOptions {
	return &AcceptOptions{Timeout: testTimeout, MaxMessage: 1 << 20}
}

// pair performs a handshake over a pipe, and returns both ends of the connection.
func pair(t testing.TB, r *AcceptOptions, w DialOptions) (server, client *Conn) {
	t.Helper()
	near, far := net.Pipe()
	t.Cleanup(func() {
		// Errors are ignored, because some tests have already closed the connection.
		_ = near.Close()
		_ = far.Close()
	})
	w.Timeout, w.MaxMessage = testTimeout, 1<<20
	accepted := make(chan error, 1)
	go func() {
		var err error
		server, err = r.Accept(near)
		accepted <- err
	}()
	client, err := Dial(far, &url.URL{Scheme: "ws", Host: "nats.example", Path: "/up"}, w)
	if err != nil {
		t.Fatalf("dial: %v", err)
	}
	if err := <-accepted; err != nil {
		t.Fatalf("accept: %v", err)
	}
	return server, client
}

// frame returns one frame as a client sends it.
func frame(op ws.OpCode, payload string, change ...func(*ws.Header)) []byte {
	h := ws.Header{Fin: true, OpCode: op, Length: int64(len(payload)), Masked: true, Mask: [4]byte{1, 2, 3, 4}}
	for _, f := range change {
		f(&h)
	}
	var b bytes.Buffer
	if err := ws.WriteHeader(&b, h); err != nil {
		panic(err)
	}
	body := []byte(payload)
	if h.Masked {
		ws.Cipher(body, h.Mask, 0)
	}
	b.Write(body)
	return b.Bytes()
}

func notFinal(h *ws.Header) { h.Fin = false }
func unmasked(h *ws.Header) { h.Masked = false }

func rsv(bits byte) func(*ws.Header) { return func(h *ws.Header) { h.Rsv = bits } }

// closePayload returns the payload of a closing frame.
func closePayload(code ws.StatusCode, reason string) string {
	return string(binary.BigEndian.AppendUint16(nil, uint16(code))) + reason
}

// fakeConn is a fake socket that reads from its in field and writes to its out field.
type fakeConn struct {
	net.Conn // nil; supplies the methods that the tests never call
	in       io.Reader
	out      bytes.Buffer
}

func (f *fakeConn) Read(p []byte) (int, error)       { return f.in.Read(p) }
func (f *fakeConn) Write(p []byte) (int, error)      { return f.out.Write(p) }
func (f *fakeConn) Close() error                     { return nil }
func (f *fakeConn) SetDeadline(time.Time) error      { return nil }
func (f *fakeConn) SetWriteDeadline(time.Time) error { return nil }

// newServerConnReading returns the server's end of a connection that receives the bytes of in, and the fake socket
// under it.
func newServerConnReading(in io.Reader, a connParams) (*Conn, *fakeConn) {
	f := &fakeConn{in: in}
	a.side = ws.StateServerSide
	if a.maxMessage == 0 {
		a.maxMessage = 1 << 20
	}
	return newConn(f, a), f
}

// describeServerFrames parses the frames that a server has sent, and returns one string for each: the payload of a data
// frame, or a description of a control frame, such as "PONG x" or "CLOSE 1002 reason".
func describeServerFrames(t *testing.T, raw []byte) (list []string) {
	t.Helper()
	for r := bytes.NewReader(raw); r.Len() > 0; {
		f, err := ws.ReadFrame(r)
		if err != nil {
			t.Fatalf("a response that is no frame: %q: %v", raw, err)
		}
		if f.Header.Masked {
			t.Errorf("a server's frame is masked")
		}
		switch f.Header.OpCode {
		case ws.OpPong:
			list = append(list, "PONG "+string(f.Payload))
		case ws.OpClose:
			if len(f.Payload) == 0 {
				list = append(list, "CLOSE")
				break
			}
			code, reason := ws.ParseCloseFrameData(f.Payload)
			list = append(list, strings.TrimSpace("CLOSE "+itoa(int(code))+" "+reason))
		default:
			list = append(list, string(f.Payload))
		}
	}
	return list
}

func mustParse(t *testing.T, text string) *url.URL {
	t.Helper()
	u, err := url.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return u
}
