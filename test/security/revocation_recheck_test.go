package security_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func connectWith(t *testing.T, srv harness.Server, c *certificate) *nats.Conn {
	t.Helper()
	return harness.Connect(t, srv, nats.Secure(c.client()), nats.NoReconnect())
}

// A reload that switches ocsp_peer on closes the connections that the check refuses. [V-7]
func TestReloadChecksOpenConnections(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	own := a.issue("server")
	srv := harness.StartEmbedded(t, noCache+own.block("verify: true"))
	valid := connectWith(t, srv, a.issue("valid"))
	lost := connectWith(t, srv, a.issue("lost").setResponse(revoked))
	strange := connectWith(t, srv, a.issue("strange").setResponse(unknown))
	srv.Reload(t, noCache+own.block(verifyPeers))
	harness.WaitUntil(t, "the refused clients are closed", func() bool { return lost.IsClosed() && strange.IsClosed() })
	harness.Flush(t, valid)
}

// A revocation that one handshake finds ends the other connections of the certificate. [V-7]
func TestRevocationEndsOpenConnections(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	srv := harness.StartEmbedded(t, noCache+a.issue("server").block(verifyPeers))
	lost := a.issue("lost")
	valid, open := connectWith(t, srv, a.issue("valid")), connectWith(t, srv, lost)
	expectAdmitted(t, srv, lost.setResponse(revoked), false)
	harness.WaitUntil(t, "the revoked client is closed", open.IsClosed)
	harness.Flush(t, valid)
}

// The responder is asked again when its response expires. Its outage closes nobody. [V-7]
func TestExpiredResponseIsRenewedForOpenConnections(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	own, short := a.issue("server"), respondWith(validFor(-time.Minute, 3*time.Second))
	hub := harness.StartEmbedded(t, cacheIn(t.TempDir())+own.block(verifyPeers)+"leafnodes { listen: \"127.0.0.1:-1\"\n"+own.block(verifyPeers)+"}")
	unlucky, lost := a.issue("unlucky").setResponse(short), a.issue("lost").setResponse(short)
	edge := a.issue("edge").setResponse(short)
	stays := connectWith(t, hub, unlucky)
	unlucky.setResponse(down)
	goes := connectWith(t, hub, lost)
	lost.setResponse(revoked)
	harness.StartEmbedded(t, fmt.Sprintf("leafnodes { remotes: [{url: \"nats://%s\"\n%s}] }", hub.LeafAddr(), edge.block("")))
	harness.WaitUntil(t, "the leafnode is connected", func() bool {
		var z struct{ Leafnodes int }
		harness.GetJSON(t, hub, "/leafz", &z)
		return z.Leafnodes == 1
	})
	edge.setResponse(revoked)
	harness.WaitUntil(t, "the revoked peers are closed", func() bool {
		return goes.IsClosed() && strings.Count(hub.Log(), "its certificate is revoked") == 2
	})
	harness.Flush(t, stays)
}
