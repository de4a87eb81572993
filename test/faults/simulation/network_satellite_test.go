package simulation

import (
	"context"
	"crypto/tls"
	"net/url"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/server"
)

// With the default timeouts, each kind of link connects with TLS over a satellite link that is under load.
func TestTLSOverSatellite(t *testing.T) {
	const nearIP, farIP, port, roundTrip = "10.0.0.1", "10.0.0.2", 7000, 2 * time.Second
	urls := []*url.URL{{Scheme: "nats", Host: nearIP + ":7000"}}
	for name, link := range map[string]func(near, far *server.Options, c *tls.Config){
		"route": func(near, far *server.Options, c *tls.Config) {
			near.Cluster = conf.ClusterOpts{Name: "C", Host: nearIP, Port: port, TLSConfig: c}
			far.Cluster, far.Routes = conf.ClusterOpts{Name: "C", Host: farIP, Port: port, TLSConfig: c}, urls
		},
		"gateway": func(near, far *server.Options, c *tls.Config) {
			near.Gateway = conf.GatewayOpts{Name: "NEAR", Host: nearIP, Port: port, TLSConfig: c}
			far.Gateway = conf.GatewayOpts{Name: "FAR", Host: farIP, Port: port, TLSConfig: c, Gateways: []*conf.RemoteGatewayOpts{{Name: "NEAR", URLs: urls}}}
		},
		"leafnode": func(near, far *server.Options, c *tls.Config) {
			near.LeafNode = conf.LeafNodeOpts{Host: nearIP, Port: port, TLSConfig: c}
			far.LeafNode.Remotes = []*conf.RemoteLeafOpts{{URLs: urls, TLSConfig: c}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				t.Cleanup(func() { time.Sleep(2 * time.Minute) }) // of fake time, in which the last goroutines end
				network := simnet.New()
				network.Limit(nearIP, farIP, simnet.Shape{Delay: roundTrip / 2})
				network.Limit(farIP, nearIP, simnet.Shape{Delay: roundTrip / 2})
				near := &server.Options{ServerName: "near", Host: nearIP, DontListen: true, NoSigs: true, Network: network.Host(nearIP)}
				far := &server.Options{ServerName: "far", Host: farIP, DontListen: true, NoSigs: true, Network: network.Host(farIP)}
				link(near, far, newTLSConfig(t))
				responder, requester := startWithClient(t, near), startWithClient(t, far)
				if _, err := responder.Subscribe("ping", func(m *nats.Msg) { _ = m.Respond(nil) }); err != nil { // a lost response fails below
					t.Fatal(err)
				}
				time.Sleep(time.Minute) // of fake time
				ctx, cancel := context.WithTimeout(t.Context(), requestTimeout)
				defer cancel()
				if _, err := requester.RequestWithContext(ctx, "ping", nil); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// newTLSConfig returns a configuration for both ends of a link. It uses TLS 1.2, whose handshake takes longest.
func newTLSConfig(t *testing.T) *tls.Config {
	ca := harness.NewAuthority(t)
	cert, err := tls.LoadX509KeyPair(ca.Issue(t, "server", ""))
	if err != nil {
		t.Fatal(err)
	}
	c := ca.ClientTLSConfig()
	c.Certificates = []tls.Certificate{cert}
	c.ClientCAs = ca.Pool
	c.MaxVersion = tls.VersionTLS12
	return c
}

func startWithClient(t *testing.T, o *server.Options) *nats.Conn {
	s, err := server.NewServer(o)
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(s.Shutdown)
	nc, err := nats.Connect("", nats.InProcessServer(s), nats.NoReconnect())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	return nc
}
