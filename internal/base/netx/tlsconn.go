package netx

// This file is on the hot path of message handling.

import (
	"crypto/tls"
	"net"
	"sync"
)

// maxTryEncrypt is the most bytes that TLSConn.TryWrite encrypts, one full record. [RFC 8446 5.1] More would take
// longer than starting a writer goroutine, which also lets another core do the work.
const maxTryEncrypt = 16 << 10

// TLSConn is a TLS connection that is also a [TryWriter]. Only one goroutine may write at a time.
//
// A tls.Conn cannot resume a write, so TryWrite lets it write to a socket that accepts everything and keeps what the
// kernel does not take. The plain text counts as written only when all of its records have been sent.
type TLSConn struct {
	*tls.Conn
	socket *tlsSocket
	// numEncrypted is the number of bytes at the start of the next write that TryWrite has already encrypted.
	numEncrypted int
}

// TLSServer is like tls.Server.
func TLSServer(nc net.Conn, cfg *tls.Config) *TLSConn {
	socket := &tlsSocket{Conn: nc, tryWriter: NewTryWriter(nc)}
	return &TLSConn{Conn: tls.Server(socket, cfg), socket: socket}
}

// TLSClient is like tls.Client.
func TLSClient(nc net.Conn, cfg *tls.Config) *TLSConn {
	socket := &tlsSocket{Conn: nc, tryWriter: NewTryWriter(nc)}
	return &TLSConn{Conn: tls.Client(socket, cfg), socket: socket}
}

// NetConn returns the tls.Conn, for FindTLSConn.
func (c *TLSConn) NetConn() net.Conn { return c.Conn }

// TryWrite implements TryWriter. It reports either all of b as written, or nothing. The handshake must be complete.
func (c *TLSConn) TryWrite(b []byte) (int, error) {
	if len(b) > maxTryEncrypt || c.numEncrypted > 0 {
		return 0, nil
	}
	if !c.socket.beginTry() {
		return 0, nil
	}
	n, err := c.Conn.Write(b)
	isSent := c.socket.endTry()
	if !isSent {
		c.numEncrypted = n
		return 0, err
	}
	return n, err
}

// Write implements net.Conn. It first sends the records that TryWrite has left.
func (c *TLSConn) Write(b []byte) (int, error) {
	done := min(c.numEncrypted, len(b))
	if done > 0 {
		if _, err := c.socket.Write(nil); err != nil {
			return 0, err
		}
		c.numEncrypted -= done
	}
	n, err := c.Conn.Write(b[done:])
	return done + n, err
}

// Close implements net.Conn. If a record is only partly sent, the peer is not reading, and Close does not wait to send
// an alert.
func (c *TLSConn) Close() error {
	if c.socket.isBehind() {
		return c.socket.Close()
	}
	return c.Conn.Close()
}

// tlsSocket is the connection below a tls.Conn. Its writes block, except between beginTry and endTry.
//
// The goroutine that reads also writes, for example to respond to a key update, and holds the lock of the tls.Conn
// meanwhile. So beginTry fails while such a write may block.
type tlsSocket struct {
	net.Conn
	tryWriter TryWriter // nil if the connection supports only blocking writes

	mu          sync.Mutex // guards the two fields below; never held while blocking
	isTrying    bool
	numBlocking int // number of blocking writes that have begun and not ended

	blockingMu sync.Mutex // held during a blocking write
	unsent     []byte     // guarded by mu while numBlocking is 0, and otherwise by blockingMu
}

// NetConn returns the wrapped connection.
func (s *tlsSocket) NetConn() net.Conn { return s.Conn }

// beginTry makes writes return at once, and reports whether that is possible now.
func (s *tlsSocket) beginTry() bool {
	if s.tryWriter == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isTrying = !s.isBehindLocked()
	return s.isTrying
}

// endTry makes writes block again, and reports whether everything has been sent.
func (s *tlsSocket) endTry() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isTrying = false
	return len(s.unsent) == 0
}

// isBehind reports whether some bytes wait for the peer to read.
func (s *tlsSocket) isBehind() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isBehindLocked()
}

func (s *tlsSocket) isBehindLocked() bool { return s.numBlocking > 0 || len(s.unsent) > 0 }

// Write implements net.Conn. The bytes of b follow those that are still unsent.
func (s *tlsSocket) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isTrying {
		return s.sendOrKeepLocked(b)
	}
	s.numBlocking++
	s.mu.Unlock()
	n, err := s.send(b)
	s.mu.Lock()
	s.numBlocking--
	return n, err
}

// sendOrKeepLocked sends what the socket accepts of b at once, and keeps the rest.
func (s *tlsSocket) sendOrKeepLocked(b []byte) (n int, err error) {
	if len(s.unsent) == 0 {
		n, err = s.tryWriter.TryWrite(b)
	}
	if err != nil {
		return n, err
	}
	s.unsent = append(s.unsent, b[n:]...)
	return len(b), nil
}

// send writes the unsent bytes and then b, and waits for the socket to accept them.
func (s *tlsSocket) send(b []byte) (int, error) {
	s.blockingMu.Lock()
	defer s.blockingMu.Unlock()
	if len(s.unsent) > 0 {
		n, err := s.Conn.Write(s.unsent)
		s.unsent = s.unsent[n:]
		if err != nil {
			return 0, err
		}
		s.unsent = nil
	}
	if len(b) == 0 {
		return 0, nil
	}
	return s.Conn.Write(b)
}
