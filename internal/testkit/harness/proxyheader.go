package harness

import (
	"errors"
	"io"
	"net"

	"github.com/nats-io/nats.go"
)

// ProxyHeader makes a client begin each connection with a PROXY protocol header, as a load
// balancer in front of it would.
func ProxyHeader(header string) nats.Option { return nats.SetCustomDialer(headerDialer(header)) }

type headerDialer string

// Dial connects and sends the header.
func (h headerDialer) Dial(network, address string) (net.Conn, error) {
	nc, err := net.DialTimeout(network, address, timeout)
	if err != nil {
		return nil, err
	}
	if _, err := io.WriteString(nc, string(h)); err != nil {
		return nil, errors.Join(err, nc.Close())
	}
	return nc, nil
}
