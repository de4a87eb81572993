package security_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

func hubWithCertificate(c *certificate, options string) string {
	return "leafnodes { listen: \"127.0.0.1:-1\"\n" + c.block(options) + "}\n"
}

func spokeConfig(hub string, c *certificate, options string) string {
	if !strings.Contains(hub, "://") {
		hub = "tls://" + hub
	}
	return fmt.Sprintf("leafnodes { remotes: [{ url: %q\n%s}] }\n", hub, c.block(options))
}

// A hub checks its spokes. [V-1]
func TestRevokedSpokeIsRefused(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	for _, first := range []string{"handshake_first: false", "handshake_first: true"} {
		hub := harness.StartEmbedded(t, noCache+hubWithCertificate(a.issue("hub"), verifyPeers+", "+first))
		harness.StartEmbedded(t, spokeConfig(hub.LeafAddr(), a.issue("lost").setResponse(revoked), first))
		expectLog(t, hub, "TLS leafnode handshake error: client not OCSP valid")
		harness.StartEmbedded(t, spokeConfig(hub.LeafAddr(), a.issue("valid"), first))
		harness.WaitUntil(t, "the valid spoke is connected", func() bool {
			v := varz(t, hub)
			return v.Leafs == 1 && v.LeafNode.TLSOCSPPeerVerify
		})
	}
}

// A spoke checks its hub, also over WebSocket, until a reload switches that off. [V-1]
func TestRevokedHubIsRefused(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	lost := a.issue("hub").setResponse(revoked)
	hub := harness.StartEmbedded(t, hubWithCertificate(lost, "")+"websocket { listen: \"127.0.0.1:-1\"\n"+lost.block("")+"}")
	for _, url := range []string{hub.LeafAddr(), hub.WebSocketURL()} {
		own := a.issue("spoke")
		spoke := harness.StartEmbedded(t, noCache+spokeConfig(url, own, "ocsp_peer { verify: true, ca_timeout: 15 }"))
		expectLog(t, spoke, "server not OCSP valid")
		if v := varz(t, spoke); v.Leafs != 0 || !v.LeafNode.Remotes[0].TLSOCSPPeerVerify {
			t.Errorf("%d leafnodes, remotes %+v", v.Leafs, v.LeafNode.Remotes)
		}
		spoke.Reload(t, noCache+spokeConfig(url, own, ""))
		harness.WaitUntil(t, "the spoke is connected", func() bool { return varz(t, spoke).Leafs == 1 })
	}
}

// linkKind makes the configurations of two servers with routes or with gateways.
type linkKind struct {
	name   string
	config func(name string, port int, other string, otherPort int, block string) string
}

var linkKinds = []linkKind{
	{"Router", func(_ string, port int, _ string, otherPort int, block string) string {
		routes := []string{fmt.Sprint("127.0.0.1:", otherPort)}
		return harness.Cluster{Listen: fmt.Sprint("127.0.0.1:", port), Routes: routes, Options: block}.String()
	}},
	{"Gateway", func(name string, port int, other string, otherPort int, block string) string {
		return fmt.Sprintf("gateway { name: %s, listen: \"127.0.0.1:%d\", gateways: [{ name: %s, url: \"nats://127.0.0.1:%d\" }]\n%s}\n",
			name, port, other, otherPort, block)
	}},
}

// pair returns the configurations of two servers that dial each other, given their tls blocks.
func (k linkKind) pair(t *testing.T, one, two string) (string, string) {
	x, y := harness.FreePort(t), harness.FreePort(t)
	return noCache + k.config("A", x, "B", y, one), noCache + k.config("B", y, "A", x, two)
}

func eachLinkKind(t *testing.T, scenario func(*testing.T, linkKind, *authority)) {
	t.Parallel()
	for _, k := range linkKinds {
		t.Run(k.name, func(t *testing.T) {
			t.Parallel()
			scenario(t, k, newAuthority(t))
		})
	}
}

func expectLinked(t *testing.T, one, two harness.Server) {
	t.Helper()
	x, y := harness.Connect(t, one), harness.Connect(t, two)
	harness.AwaitDelivery(t, x, y, "there")
	harness.AwaitDelivery(t, y, x, "back")
}

// ocsp_peer holds for routes and gateways in both directions; nats-server ignores it there.
func TestRevokedServerIsRefused(t *testing.T) {
	eachLinkKind(t, func(t *testing.T, k linkKind, a *authority) {
		lost := a.issue("lost").setResponse(revoked)
		x, y := k.pair(t, a.issue("one").block("ocsp_peer { verify: true, ca_timeout: 15 }"), lost.block(""))
		one, two := harness.StartEmbedded(t, x), harness.StartEmbedded(t, y)
		expectLog(t, one, "client not OCSP valid")
		expectLog(t, one, "server not OCSP valid")
		lost.setResponse(good)
		expectLinked(t, one, two)
	})
}

// With stapling on, a midge or nats-server that does not staple is refused until it does. [V-11]
func TestLinksRequireStaples(t *testing.T) {
	eachLinkKind(t, func(t *testing.T, k linkKind, a *authority) {
		for name, start := range map[string]harness.Starter{"midge": harness.StartEmbedded, "nats-server": startNATSServer} {
			t.Run(name, func(t *testing.T) {
				x, y := k.pair(t, a.issue("one").block(""), a.issue("two").block(""))
				two, one := start(t, y), harness.StartEmbedded(t, stapleAlways+x)
				harness.WaitUntil(t, "several refusals", func() bool { return strings.Count(one.Log(), k.name+" peer missing OCSP Staple") >= 3 })
				if log := one.Log(); strings.Contains(log, "too old") || strings.Contains(log, ") registered") || varz(t, one).Routes > 0 {
					t.Fatal("a server without a staple was accepted")
				}
				two.Stop(t)
				expectLinked(t, one, start(t, stapleAlways+y))
			})
		}
	})
}

// Without the ocsp option, a server with a Must-Staple certificate stays linked to servers whose certificates are not
// Must-Staple.
func TestDefaultKeepsMixedCertificatesLinked(t *testing.T) {
	eachLinkKind(t, func(t *testing.T, k linkKind, a *authority) {
		x, y := k.pair(t, a.issue("one", mustStaple).block(""), a.issue("two").block(""))
		one := harness.StartEmbedded(t, x)
		expectLinked(t, one, harness.StartEmbedded(t, y))
		expectLog(t, one, "its certificate is not Must-Staple")
	})
}

// The first INFO of a server, by kind of link.
var firstInfo = map[string]string{
	"Router": `{"server_id":"OLD","server_name":"old","version":"2.15.3","proto":3,"go":"go1.26.8","host":"127.0.0.1","port":1,` +
		`"headers":true,"max_payload":1048576,"cluster":"C","lnoc":true,"lnocu":true,"ln":true,"route_pool_size":3}`,
	"Gateway": `{"server_id":"OLD","server_name":"old","version":"2.15.3","proto":3,"go":"go1.26.8","host":"127.0.0.1","port":1,` +
		`"headers":true,"max_payload":1048576,"gateway":"B","gateway_nrp":true,"gateway_iom":true}`,
}

// playServer accepts connections as a server would, with a staple if one is given.
func playServer(t *testing.T, k linkKind, port int, c *certificate, staple []byte) {
	cfg := c.client()
	cfg.Certificates[0].OCSPStaple = staple
	l := testutil.Must(tls.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port), cfg))
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			go func() {
				defer func() { _ = nc.Close() }()
				_, _ = fmt.Fprintf(nc, "INFO %s\r\n", firstInfo[k.name])
				_, _ = io.Copy(io.Discard, nc)
			}()
		}
	}()
}

// A dialed server's staple is checked. It must have one, whatever its INFO says. [V-11]
func TestStapleOfDialedServer(t *testing.T) {
	eachLinkKind(t, func(t *testing.T, k linkKind, a *authority) {
		peer := a.issue("peer")
		for _, c := range []struct {
			peer   *certificate
			staple []byte
			log    string
		}{
			{peer, nil, k.name + " peer missing OCSP Staple"},
			{a.issue("lost").setResponse(revoked), nil, "its certificate [CN=lost] is revoked"},
			{peer, peer.response(isRevoked), "bad status for OCSP Staple from " + k.name + " peer: revoked"},
			{peer, peer.response(validFor(-time.Hour, -time.Minute)), "is not current"},
			{peer, peer.response(signedBy(peer)), "lacks the OCSPSigning usage"},
			{peer, a.issue("other").response(), "no response matching"},
		} {
			port := harness.FreePort(t)
			playServer(t, k, port, c.peer, c.staple)
			srv := harness.StartEmbedded(t, stapleAlways+k.config("A", harness.FreePort(t), "B", port, a.issue("server").block("")))
			expectLog(t, srv, c.log)
			srv.Stop(t)
		}
	})
}

// Stapling does not switch off the other checks of a route.
func TestStaplingKeepsOtherChecks(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	own := a.issue("server")
	for option, log := range map[string]string{
		"verify_cert_and_check_known_urls: true":            "names no host of a configured URL",
		`pinned_certs: ["` + strings.Repeat("0", 64) + `"]`: "pinned certificates",
	} {
		srv := harness.StartEmbedded(t, stapleAlways+linkKinds[0].config("", harness.FreePort(t), "", harness.FreePort(t), own.block(option)))
		handshake(t, srv.ClusterAddr(), false, a.issue("stranger", noAddress).client())
		expectLog(t, srv, log)
		anonymous := own.client()
		anonymous.Certificates = nil
		handshake(t, srv.ClusterAddr(), false, anonymous)
		expectLog(t, srv, "didn't provide a certificate")
	}
}
