package websocket

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"
)

// runHandshake sends the HTTP request in text to r.Accept. It returns the HTTP response, if any, and the results of
// Accept.
func runHandshake(t *testing.T, r *AcceptOptions, text string) (*http.Response, *Conn, error) {
	t.Helper()
	near, far := net.Pipe()
	defer func() {
		// Nothing is sent any more.
		_ = far.Close()
		_ = near.Close()
	}()
	responses := make(chan *http.Response, 1)
	go func() {
		// Errors show as a missing response.
		_, _ = io.WriteString(far, text)
		resp, err := http.ReadResponse(bufio.NewReader(far), nil)
		if err == nil && resp.StatusCode != http.StatusSwitchingProtocols {
			_, err = io.Copy(io.Discard, resp.Body)
		}
		if err != nil {
			resp = nil
		}
		responses <- resp
	}()
	c, err := r.Accept(near)
	if err != nil && c != nil {
		t.Errorf("a connection and an error: %v", err)
	}
	if err != nil {
		_ = near.Close() // the caller must close after a failed Accept
	}
	return <-responses, c, err
}

func TestHandshake(t *testing.T) {
	for _, tc := range []struct {
		name   string
		ask    map[string]string
		status int
		err    string
	}{
		{"as browsers ask", nil, 101, ""},
		{"whatever path", map[string]string{"path": "/a/b?c"}, 101, ""},
		{"another method", map[string]string{"method": "POST"}, 405, "request method must be GET"},
		{"no host", map[string]string{"Host": ""}, 400, "'Host' missing in request"},
		{"no upgrade", map[string]string{"Upgrade": ""}, 400, "invalid value for header 'Upgrade'"},
		{"another upgrade", map[string]string{"Upgrade": "h2c"}, 400, "invalid value for header 'Upgrade'"},
		{"no connection", map[string]string{"Connection": "keep-alive"}, 400, "invalid value for header 'Connection'"},
		{"no key", map[string]string{"Sec-WebSocket-Key": ""}, 400, "key missing"},
		{"an old version", map[string]string{"Sec-WebSocket-Version": "8"}, 400, "invalid version"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			resp, _, err := runHandshake(t, permissiveOptions(), request(tc.ask))
			if resp == nil || resp.StatusCode != tc.status {
				t.Fatalf("response %+v, want %d; %v", resp, tc.status, err)
			}
			if tc.err != "" {
				if err == nil || err.Error() != tc.err {
					t.Errorf("error %v, want %q", err, tc.err)
				}
				if v := resp.Header.Get("Sec-Websocket-Version"); v != "13" {
					t.Errorf("version %q", v)
				}
				return
			}
			if got := resp.Header.Get("Sec-Websocket-Accept"); got != "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=" || err != nil { // the example of RFC 6455 1.3
				t.Errorf("accept %q, %v", got, err)
			}
		})
	}
}

// Offered extensions are accepted only if midge supports their parameters.
func TestHandshakeExtensions(t *testing.T) {
	const ours = "permessage-deflate; server_no_context_takeover; client_no_context_takeover"
	for offer, want := range map[string]string{
		"":                   "",
		"permessage-deflate": ours,
		ours:                 ours,
		"x-other, " + ours:   ours,
		"permessage-deflate; client_max_window_bits":                        ours, // Chrome's offer
		"permessage-deflate; server_max_window_bits=10":                     "",   // unsupported window size
		"permessage-deflate; server_max_window_bits=10, permessage-deflate": ours,
		"permessage-deflate; nonsense=1":                                    "",
		"x-webkit-deflate-frame":                                            "",
		`permessage-deflate; "`:                                             "",
	} {
		r := permissiveOptions()
		r.Compression = true
		resp, c, err := runHandshake(t, r, request(map[string]string{"Sec-WebSocket-Extensions": offer}))
		if resp == nil || err != nil {
			t.Fatalf("%q: %v", offer, err)
		}
		if got := resp.Header.Get("Sec-Websocket-Extensions"); got != want || c.UsesDeflate() != (want != "") {
			t.Errorf("%q: %q, compression %v, want %q", offer, got, c.UsesDeflate(), want)
		}
		r.Compression = false
		if resp, _, _ := runHandshake(t, r, request(map[string]string{"Sec-WebSocket-Extensions": offer})); resp.Header.Get("Sec-Websocket-Extensions") != "" {
			t.Errorf("%q: taken though compression is off", offer)
		}
	}
}

// The origin check keeps pages of other web sites from reaching the server through their visitors' browsers.
func TestOrigins(t *testing.T) {
	listed, err := NewOrigins([]string{"https://app.example", "http://other.example:8080"})
	if err != nil {
		t.Fatal(err)
	}
	same := &AcceptOptions{SameOrigin: true}
	list := &AcceptOptions{Origins: listed}
	both := &AcceptOptions{SameOrigin: true, Origins: listed}
	for _, tc := range []struct {
		rules  *AcceptOptions
		origin string
		err    string
	}{
		{&AcceptOptions{}, "http://anywhere.example", ""}, {&AcceptOptions{}, "", ""}, {&AcceptOptions{}, ":bad:", ""},
		{same, "", ""}, {same, "http://nats.example", ""}, {same, "http://NATS.example:80", ""},
		{same, "https://nats.example", "not same origin"}, {same, "http://evil.example", "not same origin"},
		{same, "null", `parse "null": invalid URI for request`},
		{same, "http://nats.example.evil.example", "not same origin"}, {same, "http://nats.example@evil.example", "not same origin"},
		{same, ":bad:", `parse ":bad:": missing protocol scheme`},
		{list, "https://app.example", ""}, {list, "https://APP.example:443", ""}, {list, "http://other.example:8080", ""}, {list, "", ""},
		{list, "http://app.example", "not in the allowed list"}, {list, "https://app.example:8443", "not in the allowed list"},
		{list, "https://app.example.evil.example", "not in the allowed list"},
		{both, "http://nats.example", "not in the allowed list"}, {both, "https://app.example", "not same origin"},
	} {
		req := &http.Request{Host: "nats.example", Header: http.Header{"Origin": {tc.origin}}}
		got := ""
		if err := tc.rules.checkOrigin(req); err != nil {
			got = err.Error()
		}
		if got != tc.err {
			t.Errorf("%q with %+v: %q, want %q", tc.origin, tc.rules, got, tc.err)
		}
	}
	if _, err := NewOrigins([]string{"http://[bad"}); err == nil {
		t.Error("a broken origin was taken")
	}
	r := permissiveOptions()
	r.SameOrigin = true
	if resp, _, err := runHandshake(t, r, request(map[string]string{"Origin": "http://evil.example"})); resp == nil ||
		resp.StatusCode != http.StatusForbidden ||
		err.Error() != "origin not allowed: not same origin" {
		t.Errorf("response %+v, %v", resp, err)
	}
}

// Only the cookies listed in AcceptOptions.Cookies are kept, and the configured headers are sent in the response.
func TestCookiesAndHeaders(t *testing.T) {
	r := permissiveOptions()
	r.Cookies, r.Headers = []string{"jwt"}, http.Header{"X-Edge": {"a b"}}
	resp, c, err := runHandshake(t, r, request(map[string]string{"Cookie": "other=1; jwt=abc.def; more=2"}))
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Cookie("jwt"); got != "abc.def" {
		t.Errorf("cookie %q", got)
	}
	if got := c.Cookie("other"); got != "" {
		t.Errorf("another cookie was kept: %q", got)
	}
	if got := resp.Header.Get("X-Edge"); got != "a b" {
		t.Errorf("header %q", got)
	}
}

// Frames that come with the request are not lost.
func TestFramesSentWithHandshakeAreRead(t *testing.T) {
	near, far := net.Pipe()
	defer func() { _ = far.Close() }()
	go func() {
		// The response is thrown away.
		_, _ = far.Write(append([]byte(request(nil)), frame(ws.OpBinary, "PING\r\n")...))
		_, _ = io.Copy(io.Discard, far)
	}()
	c, err := permissiveOptions().Accept(near)
	if err != nil {
		t.Fatal(err)
	}
	p := make([]byte, 100)
	n, err := c.Read(p)
	if err != nil || string(p[:n]) != "PING\r\n" {
		t.Errorf("read %q, %v", p[:n], err)
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}

// A request that is too long, or never ends, ends the handshake.
func TestHandshakeIsBounded(t *testing.T) {
	long := request(map[string]string{"X-Long": strings.Repeat("x", maxHeaderBytes)})
	if _, _, err := runHandshake(t, permissiveOptions(), long); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a long header: %v", err)
	}
	many := strings.TrimSuffix(request(nil), "\r\n") + strings.Repeat("X: y\r\n", maxHeaderBytes) + "\r\n"
	if _, _, err := runHandshake(t, permissiveOptions(), many); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("many headers: %v", err)
	}
	for _, text := range []string{"", "G", "GET / HTTP/1.1\r\n", "\x16\x03\x01", "INFO {}\r\n\r\n", "GET / HTTP/9.9\r\n\r\n"} {
		near, far := net.Pipe()
		go func() {
			_, _ = io.WriteString(far, text)
			_ = far.Close()
		}()
		if _, err := permissiveOptions().Accept(near); err == nil {
			t.Errorf("%q was let in", text)
		}
	}
}

// A client cannot keep a handshake open past the timeout by sending one byte per second.
func TestHandshakeHasADeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		gone := make(chan struct{})
		go func() {
			defer close(gone)
			for i := range request(nil) {
				if _, err := io.WriteString(far, request(nil)[i:i+1]); err != nil {
					return
				}
				<-time.After(time.Second) // synctest's fake clock
			}
		}()
		r := &AcceptOptions{Timeout: 5 * time.Second, MaxMessage: 100}
		begin := time.Now()
		_, err := r.Accept(near)
		if err == nil || time.Since(begin) != r.Timeout {
			t.Errorf("after %v: %v", time.Since(begin), err)
		}
		if err := near.Close(); err != nil {
			t.Error(err)
		}
		<-gone
	})
}

// If a peer sends PINGs and reads nothing, its connection fails when writing the PONG times out, after
// controlWriteTimeout.
func TestPeerThatDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		c := newConn(near, connParams{side: ws.StateServerSide, masked: true, maxMessage: 100})
		go func() { _, _ = far.Write(bytes.Repeat(frame(ws.OpPing, "x"), 10)) }()
		begin := time.Now()
		if _, err := c.Read(make([]byte, 10)); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(begin) != controlWriteTimeout {
			t.Errorf("after %v: %v", time.Since(begin), err)
		}
		if _, err := c.Write([]byte("more")); err == nil {
			t.Error("a frame was sent behind a part of another")
		}
		if err := far.Close(); err != nil {
			t.Error(err)
		}
	})
}

// Close does not wait for a Write that is blocked because the peer does not read.
func TestCloseDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		c := newConn(near, connParams{side: ws.StateServerSide, masked: true, maxMessage: 100})
		written := make(chan error, 1)
		go func() {
			_, err := c.Write([]byte("stuck"))
			written <- err
		}()
		synctest.Wait()
		begin := time.Now()
		if err := c.Close(); err != nil || time.Since(begin) != 0 {
			t.Errorf("close took %v: %v", time.Since(begin), err)
		}
		if err := <-written; err == nil {
			t.Error("a write succeeded that nobody read")
		}
		if err := far.Close(); err != nil {
			t.Error(err)
		}
	})
}

// Sending a PONG does not change the write deadline that was set with SetWriteDeadline.
func TestPongLeavesTheWriteDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		c := newConn(near, connParams{side: ws.StateServerSide, masked: true, maxMessage: 100})
		if err := c.SetWriteDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		go func() {
			_, _ = far.Write(append(frame(ws.OpPing, ""), frame(ws.OpBinary, "a")...))
		}()
		go func() { _, _ = io.ReadFull(far, make([]byte, 2)) }() // the PONG
		if _, err := c.Read(make([]byte, 10)); err != nil {
			t.Fatal(err)
		}
		begin := time.Now()
		if _, err := c.Write([]byte("a")); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(begin) != time.Minute {
			t.Errorf("after %v: %v", time.Since(begin), err)
		}
		_, _ = near.Close(), far.Close()
	})
}

// A server that sends an invalid handshake response is refused.
func TestDialRejectsInvalidResponses(t *testing.T) {
	for _, response := range []string{
		"", "INFO {}\r\n", "HTTP/1.1 403 Forbidden\r\n\r\n",
		"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: AAAA\r\n\r\n",
		"HTTP/1.1 101 Switching Protocols\r\nX: " + strings.Repeat("x", 2*maxHeaderBytes) + "\r\n\r\n",
	} {
		near, far := net.Pipe()
		go func() {
			r := bufio.NewReader(far)
			if _, err := http.ReadRequest(r); err == nil {
				_, _ = io.WriteString(far, response)
			}
			_ = far.Close()
		}()
		_, err := Dial(near, mustParse(t, "ws://h"), DialOptions{Timeout: testTimeout, MaxMessage: 100})
		if err == nil {
			t.Errorf("%.40q was taken", response)
		}
		_ = near.Close()
	}
}

// FuzzAccept sends arbitrary requests. Accept must return a connection if and only if it responds with status 101. It
// may reject a request without sending any response.
func FuzzAccept(f *testing.F) {
	for _, headers := range []map[string]string{
		nil, {"Origin": "https://nats.example"}, {"Origin": "null"}, {"Cookie": "jwt=a; jwt=b"}, {"Host": ""}, {"path": "http://a/b"},
		{"Sec-WebSocket-Extensions": "permessage-deflate; client_max_window_bits"}, {"Transfer-Encoding": "chunked"}, {"method": "PRI"},
	} {
		f.Add([]byte(request(headers)))
	}
	r := permissiveOptions()
	r.SameOrigin = true
	r.Compression = true
	r.Cookies = []string{"jwt"}
	f.Fuzz(func(t *testing.T, in []byte) {
		s := &fakeConn{in: bytes.NewReader(in)}
		c, err := r.Accept(s)
		if (c == nil) == (err == nil) {
			t.Fatalf("connection %v and error %v", c, err)
		}
		if s.out.Len() == 0 && err != nil {
			return
		}
		resp, bad := http.ReadResponse(bufio.NewReader(&s.out), nil)
		if bad != nil || (resp.StatusCode == http.StatusSwitchingProtocols) != (err == nil) {
			t.Errorf("response %+v, %v; accepted with %v", resp, bad, err)
		}
	})
}
