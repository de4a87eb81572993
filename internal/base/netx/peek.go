package netx

import (
	"io"
	"net"
	"time"
)

// tlsHandshakeByte is the first byte of a TLS handshake.
const tlsHandshakeByte = 0x16

// PeekTLS waits for the first byte from nc, at most for the given timeout, and reports whether that byte begins a TLS
// handshake. The byte can still be read from the returned connection.
func PeekTLS(nc net.Conn, timeout time.Duration) (peeked net.Conn, isTLS bool, err error) {
	if err := nc.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return nil, false, err
	}
	first := make([]byte, 1)
	if _, err := io.ReadFull(nc, first); err != nil {
		if e := nc.SetReadDeadline(time.Time{}); e != nil {
			return nil, false, e
		}
		return nil, false, err
	}
	return &peekedConn{nc, first}, first[0] == tlsHandshakeByte, nc.SetReadDeadline(time.Time{})
}

// peekedConn is a connection whose Read first returns bytes that were already read from the socket.
type peekedConn struct {
	net.Conn
	peeked []byte
}

// WritesTo returns the underlying socket. This wrapper does not change writes, so non-blocking writes can bypass it.
func (p *peekedConn) WritesTo() net.Conn { return p.Conn }

// NetConn returns the wrapped connection.
func (p *peekedConn) NetConn() net.Conn { return p.Conn }

// Read returns the peeked bytes first, and then reads from the socket.
func (p *peekedConn) Read(b []byte) (int, error) {
	if len(p.peeked) > 0 {
		n := copy(b, p.peeked)
		p.peeked = p.peeked[n:]
		return n, nil
	}
	return p.Conn.Read(b)
}
