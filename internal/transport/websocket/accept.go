package websocket

import (
	"bufio"
	"crypto/sha1" //nolint:gosec // what the protocol asks for; it protects nothing
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gobwas/httphead"
	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsflate"

	"github.com/midge-nats/midge/internal/base/netx"
)

// maxHeaderBytes is the maximum size in bytes of an HTTP handshake's first line and headers, including cookies.
const maxHeaderBytes = 32 << 10

// AcceptOptions configure the server side of the WebSocket handshake. They must not be modified once in use.
type AcceptOptions struct {
	TLS         *tls.Config // nil if TLS is off
	TLSTimeout  time.Duration
	Timeout     time.Duration // time limit for receiving the request line and headers
	SameOrigin  bool          // the Origin header, if present, must match the host and port of the request
	Origins     Origins       // allowed origins; empty allows any
	Cookies     []string      // names of the cookies to keep for Conn.Cookie
	Headers     http.Header   // extra headers for the response that accepts the handshake
	Compression bool          // accept permessage-deflate if the client offers it
	MQTT        bool          // the server accepts MQTT clients
	MaxMessage  int64         // maximum message size in bytes, after decompression
}

// ErrTLS is wrapped by the errors that Accept returns for a failed TLS handshake.
var ErrTLS = errors.New("tls handshake")

// handshakeRefusal is the HTTP status and the reason with which a handshake request is rejected.
type handshakeRefusal struct {
	status int
	text   string
}

// Error returns the reason for the rejection, worded as in nats-server.
func (r *handshakeRefusal) Error() string { return r.text }

// noMaskingHeader is the HTTP header with which leafnodes agree not to mask WebSocket frames. Masking costs time, and
// only serves to protect proxies from malicious pages in browsers. [leafnode.md 4]
const noMaskingHeader = "Nats-No-Masking"

// Accept performs the server side of the WebSocket handshake on a new socket. It returns an error if the client takes
// too long, or if its request is invalid or not allowed; the caller must then close the socket.
func (r *AcceptOptions) Accept(nc net.Conn) (*Conn, error) {
	if r.TLS != nil {
		tc := netx.TLSServer(nc, r.TLS)
		if err := netx.Handshake(tc, r.TLSTimeout); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrTLS, err)
		}
		nc = tc
	}
	if err := nc.SetDeadline(time.Now().Add(r.Timeout)); err != nil {
		return nil, err
	}
	src := bufio.NewReaderSize(io.LimitReader(nc, maxHeaderBytes), readBufferBytes)
	if _, err := src.Peek(1); err != nil {
		return nil, fmt.Errorf("read request: %w", netx.MarkProbe(err))
	}
	req, err := http.ReadRequest(src)
	if err != nil {
		return nil, fmt.Errorf("read request: %w", redactParseError(err))
	}
	forwardedFor := parseForwardedFor(req.Header)
	if e := r.checkRequest(req); e != nil {
		// A write error is ignored, because the connection is closed anyway.
		_ = e.writeResponse(nc)
		if forwardedFor != "" {
			return nil, fmt.Errorf("%w (forwarded for %s)", e, forwardedFor)
		}
		return nil, e
	}
	a := connParams{side: ws.StateServerSide, masked: req.Header.Get(noMaskingHeader) != "true", maxMessage: r.MaxMessage}
	a.deflate = r.Compression && offersDeflate(req.Header)
	if err := r.switchProtocols(nc, req, a); err != nil {
		return nil, err
	}
	a.readAhead, err = src.Peek(src.Buffered())
	if err != nil {
		return nil, err
	}
	c := newConn(nc, a)
	c.Path, c.forwardedFor = req.URL.Path, forwardedFor
	c.cookies = r.configuredCookies(req)
	return c, nc.SetDeadline(time.Time{})
}

// checkRequest returns the reason for rejecting a handshake request, or nil if the request is acceptable.
func (r *AcceptOptions) checkRequest(req *http.Request) *handshakeRefusal {
	bad := func(text string) *handshakeRefusal { return &handshakeRefusal{http.StatusBadRequest, text} }
	switch {
	case req.Method != http.MethodGet:
		return &handshakeRefusal{http.StatusMethodNotAllowed, "request method must be GET"}
	case !r.MQTT && strings.HasSuffix(req.URL.Path, MQTTPath):
		return &handshakeRefusal{http.StatusNotFound, "MQTT is not enabled: add an mqtt block with a port"}
	case req.Host == "":
		return bad("'Host' missing in request")
	case !hasToken(req.Header, "Upgrade", "websocket"):
		return bad("invalid value for header 'Upgrade'")
	case !hasToken(req.Header, "Connection", "upgrade"):
		return bad("invalid value for header 'Connection'")
	case req.Header.Get("Sec-Websocket-Key") == "":
		return bad("key missing")
	case !hasToken(req.Header, "Sec-Websocket-Version", "13"):
		return bad("invalid version")
	}
	if err := r.checkOrigin(req); err != nil {
		return &handshakeRefusal{http.StatusForbidden, "origin not allowed: " + err.Error()}
	}
	return nil
}

// writeResponse sends the refusal as an HTTP response.
func (r *handshakeRefusal) writeResponse(nc net.Conn) error {
	text := http.StatusText(r.status) + "\n"
	resp := http.Response{
		StatusCode: r.status, ProtoMajor: 1, ProtoMinor: 1, Close: true,
		Header: http.Header{
			"Content-Type": {"text/plain; charset=utf-8"}, "Sec-Websocket-Version": {"13"}, "X-Content-Type-Options": {"nosniff"},
		},
		Body: io.NopCloser(strings.NewReader(text)), ContentLength: int64(len(text)),
	}
	return resp.Write(nc)
}

// acceptKey computes the Sec-WebSocket-Accept header for the client's key. The header proves that the server
// understands WebSocket. [RFC 6455 4.2.2]
func acceptKey(key string) string {
	sum := sha1.Sum([]byte(key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	return base64.StdEncoding.EncodeToString(sum[:])
}

// switchProtocols sends the response that accepts the request.
func (r *AcceptOptions) switchProtocols(nc net.Conn, req *http.Request, a connParams) error {
	var b strings.Builder
	b.WriteString("HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: " +
		acceptKey(req.Header.Get("Sec-Websocket-Key")) + "\r\n")
	if a.deflate {
		b.WriteString("Sec-WebSocket-Extensions: permessage-deflate; server_no_context_takeover; client_no_context_takeover\r\n")
	}
	if strings.HasSuffix(req.URL.Path, MQTTPath) {
		b.WriteString("Sec-WebSocket-Protocol: " + chooseMQTTProtocol(req.Header) + "\r\n")
	}
	if !a.masked {
		b.WriteString(noMaskingHeader + ": true\r\n")
	}
	if err := r.Headers.Write(&b); err != nil {
		return err
	}
	b.WriteString("\r\n")
	_, err := io.WriteString(nc, b.String())
	return err
}

// MQTTPath is the end of the URL paths that MQTT clients request.
const MQTTPath = "/mqtt"

// chooseMQTTProtocol returns the subprotocol for an MQTT client. Clients of MQTT 3.1 may know only the older name.
func chooseMQTTProtocol(h http.Header) string {
	if hasToken(h, "Sec-Websocket-Protocol", "mqttv3.1") && !hasToken(h, "Sec-Websocket-Protocol", "mqtt") {
		return "mqttv3.1"
	}
	return "mqtt"
}

// offersDeflate reports whether the request offers permessage-deflate with parameters that this package can accept.
func offersDeflate(h http.Header) bool {
	e := wsflate.Extension{Parameters: deflateParams}
	for _, line := range h.Values("Sec-Websocket-Extensions") {
		offers, ok := httphead.ParseOptions([]byte(line), nil)
		if !ok {
			return false
		}
		for _, o := range offers {
			// An invalid offer is ignored.
			if _, err := e.Negotiate(o); err == nil {
				if _, taken := e.Accepted(); taken {
					return true
				}
			}
		}
	}
	return false
}

// hasToken reports whether the comma-separated values of the named header include the given word, ignoring case.
func hasToken(h http.Header, name, word string) bool {
	for _, line := range h.Values(name) {
		for token := range strings.SplitSeq(line, ",") {
			if strings.EqualFold(strings.TrimSpace(token), word) {
				return true
			}
		}
	}
	return false
}

// configuredCookies returns those cookies of the request whose names are listed in r.Cookies.
func (r *AcceptOptions) configuredCookies(req *http.Request) map[string]string {
	if len(r.Cookies) == 0 {
		return nil
	}
	kept := make(map[string]string)
	for _, c := range req.Cookies() {
		if slices.Contains(r.Cookies, c.Name) {
			kept[c.Name] = c.Value
		}
	}
	return kept
}

// errNotHTTP replaces those errors of net/http that quote the client's input.
var errNotHTTP = errors.New("malformed HTTP request")

// redactParseError replaces a parse error from http.ReadRequest with errNotHTTP, and returns I/O errors unchanged. A
// parse error quotes the offending line, which may contain secrets: a cookie, or the CONNECT of a NATS client that
// dialed the wrong port.
func redactParseError(err error) error {
	if _, ok := errors.AsType[*net.OpError](err); ok || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, io.EOF) ||
		errors.Is(err, io.ErrUnexpectedEOF) {
		return err
	}
	return errNotHTTP
}
