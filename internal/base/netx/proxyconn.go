package netx

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"
)

// ProxyConn is a socket that may begin with a PROXY protocol header. Read skips the header, and RemoteAddr then
// returns the source address given in the header. [V-20]
type ProxyConn struct {
	net.Conn
	trusted    bool                        // the peer is allowed to send a PROXY header
	source     atomic.Pointer[net.TCPAddr] // the header's source address; nil if there is none
	headerDone atomic.Bool                 // the header has been read, or there is none
	hasHeader  atomic.Bool                 // there was a header, with or without a source address
	buffered   []byte                      // bytes read from the socket but not yet returned by Read
}

// ProxyError is the error for a header that is invalid, late, or from an untrusted address.
type ProxyError struct{ error }

// Unwrap returns the underlying error.
func (e ProxyError) Unwrap() error { return e.error }

var errUntrustedProxy = errors.New("the address is not among the trusted networks of proxy_protocol")

// NewProxyConn wraps an accepted socket. If trustedNetworks is not empty, a PROXY header is accepted only from a peer
// in one of those networks. [V-21]
func NewProxyConn(nc net.Conn, trustedNetworks []netip.Prefix) *ProxyConn {
	tcp, _ := nc.RemoteAddr().(*net.TCPAddr)
	peer := tcp.AddrPort().Addr().Unmap().WithZone("")
	contains := func(p netip.Prefix) bool { return p.Contains(peer) }
	return &ProxyConn{Conn: nc, trusted: len(trustedNetworks) == 0 || slices.ContainsFunc(trustedNetworks, contains)}
}

// HeaderDone reports whether the header has been read or is known to be absent, so that RemoteAddr will not change any
// more.
func (p *ProxyConn) HeaderDone() bool { return p.headerDone.Load() }

// HasProxyHeader reports whether nc, or a connection that it wraps, began with a PROXY header.
func HasProxyHeader(nc net.Conn) bool {
	for {
		switch c := nc.(type) {
		case *ProxyConn:
			return c.hasHeader.Load()
		case layeredConn:
			nc = c.NetConn()
		default:
			return false
		}
	}
}

// ReadHeader waits until the PROXY header has arrived, the first bytes show that there is no header, or the timeout
// expires.
func (p *ProxyConn) ReadHeader(timeout time.Duration) error {
	if p.HeaderDone() {
		return nil
	}
	if err := p.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	switch err := p.readHeader(); {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return ProxyError{err}
	case err != nil:
		return err
	}
	return p.SetReadDeadline(time.Time{})
}

// readHeader reads from the socket until the PROXY header is complete or known to be absent. It keeps the bytes that
// it has read, so it can be called again after a timeout.
func (p *ProxyConn) readHeader() error {
	const readSize = 256
	for {
		source, n, err := parseProxyHeader(p.buffered)
		switch {
		case err == nil && n > 0 && !p.trusted:
			return ProxyError{errUntrustedProxy}
		case err == nil:
			if source.IsValid() {
				p.source.Store(net.TCPAddrFromAddrPort(source))
			}
			p.consume(n)
			p.hasHeader.Store(n > 0)
			p.headerDone.Store(true)
			return nil
		case !errors.Is(err, errShortHeader):
			return ProxyError{err}
		}
		have := len(p.buffered)
		p.buffered = slices.Grow(p.buffered, readSize)
		n, err = p.Conn.Read(p.buffered[have : have+readSize])
		p.buffered = p.buffered[:have+n]
		if n == 0 && err != nil {
			return err
		}
	}
}

// consume removes the first n bytes of p.buffered, and releases the buffer when it is empty.
func (p *ProxyConn) consume(n int) {
	p.buffered = p.buffered[n:]
	if len(p.buffered) == 0 {
		p.buffered = nil
	}
}

// Read reads the data that follows the PROXY header.
func (p *ProxyConn) Read(b []byte) (int, error) {
	if !p.HeaderDone() {
		if err := p.readHeader(); err != nil {
			return 0, err
		}
	}
	if len(p.buffered) == 0 {
		return p.Conn.Read(b)
	}
	n := copy(b, p.buffered)
	p.consume(n)
	return n, nil
}

// RemoteAddr returns the source address from the PROXY header, or the socket's remote address if there is none.
func (p *ProxyConn) RemoteAddr() net.Addr {
	if source := p.source.Load(); source != nil {
		return source
	}
	return p.Conn.RemoteAddr()
}

// WritesTo returns the underlying socket. This wrapper does not change writes, so non-blocking writes can bypass it.
func (p *ProxyConn) WritesTo() net.Conn { return p.Conn }
