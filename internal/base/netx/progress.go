package netx

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// WithProgressTimeout returns a listener on whose connections a write fails when the peer has accepted nothing for a
// whole period of the given length. A write may take any time as long as it makes progress. While a connection's user
// has set a write deadline, that applies instead.
func WithProgressTimeout(l net.Listener, timeout time.Duration) net.Listener {
	return &progressListener{l, timeout}
}

type progressListener struct {
	net.Listener
	timeout time.Duration
}

// Accept implements net.Listener.
func (l *progressListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &progressConn{Conn: nc, timeout: l.timeout}, nil
}

type progressConn struct {
	net.Conn
	timeout time.Duration

	mu           sync.Mutex // held while the write deadline is set; guards the field below
	userDeadline time.Time
}

// Write implements net.Conn.
func (c *progressConn) Write(b []byte) (written int, err error) {
	for {
		if err := c.renewDeadline(); err != nil {
			return written, err
		}
		n, err := c.Conn.Write(b[written:])
		written += n
		if n == 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			return written, err
		}
	}
}

func (c *progressConn) renewDeadline() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.userDeadline.IsZero() {
		return nil
	}
	return c.Conn.SetWriteDeadline(time.Now().Add(c.timeout))
}

// SetWriteDeadline implements net.Conn.
func (c *progressConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.userDeadline = t
	if t.IsZero() {
		t = time.Now().Add(c.timeout) // for a write that is in progress
	}
	return c.Conn.SetWriteDeadline(t)
}

// SetDeadline implements net.Conn.
func (c *progressConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// CloseWrite shuts down the sending side, if the connection can do that. net/http uses it so that a peer whose request
// it has not read to the end still receives the response.
func (c *progressConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
