package link_test

import (
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/transport/link"
)

// A server that connects without a certificate is refused, even if the verify option is not set. If a list of known
// URLs is given, a certificate for any other host is refused too.
func TestServerTLS(t *testing.T) {
	ca := harness.NewAuthority(t)
	cert := func(name string) tls.Certificate {
		certFile, keyFile := ca.Issue(t, name, "")
		c, err := tls.LoadX509KeyPair(certFile, keyFile)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	own := &tls.Config{Certificates: []tls.Certificate{cert("one")}, ClientCAs: ca.Pool}
	known := []*url.URL{{Host: "127.0.0.1:1"}, {Host: "localhost:1"}}
	for _, test := range []struct {
		about  string
		certs  []tls.Certificate
		known  []*url.URL
		refuse bool
	}{
		{"no certificate", nil, nil, true},
		{"of the authority", []tls.Certificate{cert("two")}, nil, false},
		{"of a known host", []tls.Certificate{cert("two")}, known, false},
		{"of another host", []tls.Certificate{cert("two")}, []*url.URL{{Host: "elsewhere.example:1"}}, true},
		{"of no known host", []tls.Certificate{cert("two")}, []*url.URL{}, true},
	} {
		a, b := net.Pipe()
		go func() {
			c := tls.Client(a, &tls.Config{Certificates: test.certs, RootCAs: ca.Pool, ServerName: "127.0.0.1"})
			if c.Handshake() == nil {
				_, _ = c.Read(make([]byte, 1)) // consume the TLS alert for a refused certificate
			}
		}()
		err := tls.Server(b, link.ServerTLS(own, test.known)).Handshake()
		if (err != nil) != test.refuse {
			t.Errorf("%s: %v", test.about, err)
		}
		if err := errors.Join(b.Close(), a.Close()); err != nil {
			t.Error(err)
		}
	}
}
