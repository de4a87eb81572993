package harness

import (
	"net"
	"testing"

	"github.com/nats-io/nats.go"
)

// CloseWithoutReset makes the server see a client's Close as the end of its input. Otherwise the kernel resets the
// connection if a PING or a message is on its way at that moment, and the server reports it as lost.
func CloseWithoutReset(t testing.TB) nats.Option {
	return nats.SetCustomDialer(halfClosingDialer{t})
}

type halfClosingDialer struct{ t testing.TB }

func (d halfClosingDialer) Dial(network, address string) (net.Conn, error) {
	c, err := net.DialTimeout(network, address, timeout)
	if err != nil {
		return nil, err
	}
	d.t.Cleanup(func() { c.Close() })
	return halfClosingConn{c.(*net.TCPConn)}, nil
}

// halfClosingConn keeps its socket until the end of the test.
type halfClosingConn struct{ *net.TCPConn }

func (c halfClosingConn) Close() error { return c.CloseWrite() }
