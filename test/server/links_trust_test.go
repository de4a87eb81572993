package server_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// tlsBlockTrusting returns a tls block with a new certificate of the issuer and a ca_file of the authorities.
func tlsBlockTrusting(t *testing.T, issuer *harness.Authority, more string, authorities ...*harness.Authority) string {
	t.Helper()
	var bundle []byte
	for _, ca := range authorities {
		pem, err := os.ReadFile(ca.File)
		if err != nil {
			t.Fatal(err)
		}
		bundle = append(bundle, pem...)
	}
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, bundle, 0o600); err != nil {
		t.Fatal(err)
	}
	cert, key := issuer.Issue(t, "server", "")
	return fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q, timeout: 20\n%s }", cert, key, file, more)
}

// dialers are configuration templates for each kind of dialed link. Their arguments are a password, the address to dial
// and a tls block.
var dialers = map[string]string{
	"route":          `cluster { name: C, listen: "127.0.0.1:-1", pool_size: -1, routes: ["nats://u:%s@%s"], %s }`,
	"gateway":        `gateway { name: A, listen: "127.0.0.1:-1", gateways: [{name: B, url: "nats://u:%s@%s"}], %s }`,
	"remote gateway": `gateway { name: A, listen: "127.0.0.1:-1", gateways: [{name: B, url: "nats://u:%s@%s", %s}] }`,
}

// A server that is no longer trusted loses the link that was dialed to it and never sees the new
// password, whenever the reload comes. [C-18]
func TestDistrustedServerGetsNoNewPassword(t *testing.T) {
	own, theirs := harness.NewAuthority(t), harness.NewAuthority(t)
	pair, err := tls.LoadX509KeyPair(theirs.Issue(t, "B", ""))
	if err != nil {
		t.Fatal(err)
	}
	for kind, config := range dialers {
		for _, when := range []string{"in the handshake", "before INFO", "after INFO"} {
			t.Run(kind+" "+when, func(t *testing.T) {
				l, err := net.Listen("tcp", "127.0.0.1:0")
				if err != nil {
					t.Fatal(err)
				}
				defer l.Close()
				a := harness.StartEmbedded(t, fmt.Sprintf(config, "old", l.Addr(), tlsBlockTrusting(t, own, "", own, theirs)))
				distrustAt := func(now string) {
					if now == when {
						reload(t, a, fmt.Sprintf(config, "changed", l.Addr(), tlsBlockTrusting(t, own, "", own)))
					}
				}
				nc, err := l.Accept()
				if err != nil {
					t.Fatal(err)
				}
				defer nc.Close()
				if err := nc.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
					t.Fatal(err)
				}
				b := tls.Server(nc, &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
					distrustAt("in the handshake")
					return &pair, nil
				}})
				if err := b.Handshake(); err != nil {
					t.Fatal(err)
				}
				distrustAt("before INFO")
				_, _ = io.WriteString(b, `INFO {"server_id":"B","server_name":"B","cluster":"C","gateway":"B"}`+"\r\n") // it may be closed
				if when == "after INFO" {
					harness.WaitUntil(t, "the link", func() bool { return len(linkIDs(t, a)) == 1 })
				}
				distrustAt("after INFO")
				got, err := io.ReadAll(b)
				harness.AwaitLog(t, a, "unknown authority")
				if os.IsTimeout(err) || strings.Contains(string(got), "changed") {
					t.Errorf("the server read %q, %v\n%s", got, err, a.Log())
				}
			})
		}
	}
}

// Dialed routes and gateways outlive reloads that leave the peer trusted. [C-18]
func TestTrustedDialedLinksStay(t *testing.T) {
	own, theirs := harness.NewAuthority(t), harness.NewAuthority(t)
	for kind, config := range dialers {
		t.Run(kind, func(t *testing.T) {
			addr := fmt.Sprint("127.0.0.1:", harness.FreePort(t))
			block := "gateway { name: B"
			if kind == "route" {
				block = "cluster { name: C"
			}
			harness.StartEmbedded(t, fmt.Sprintf("%s, listen: %q, %s }", block, addr, tlsBlockTrusting(t, theirs, "", own, theirs)))
			first := tlsBlockTrusting(t, own, "", own, theirs)
			a := harness.StartEmbedded(t, fmt.Sprintf(config, "x", addr, first))
			harness.WaitUntil(t, "the link", func() bool { return len(linkIDs(t, a)) > 0 })
			dialed := linkIDs(t, a)[0]
			for _, block := range []string{first, tlsBlockTrusting(t, own, "", theirs), tlsBlockTrusting(t, own, "insecure: true", own), first} {
				reload(t, a, fmt.Sprintf(config, "x", addr, block))
				if !slices.Contains(linkIDs(t, a), dialed) {
					t.Fatalf("the link is closed by %s\n%s", block, a.Log())
				}
			}
		})
	}
}

// The authority of a cluster is replaced as docs/how-to/credentials.md says, and routes that gossip has
// made return too.
func TestReplaceClusterAuthority(t *testing.T) {
	old, next := harness.NewAuthority(t), harness.NewAuthority(t)
	servers := startSeeded(t, tlsBlockTrusting(t, old, "", old), 4)
	before := linkIDs(t, servers[2])
	for _, block := range []string{tlsBlockTrusting(t, old, "", old, next), tlsBlockTrusting(t, next, "", old, next), tlsBlockTrusting(t, next, "", next)} {
		if now := linkIDs(t, servers[2]); !slices.Equal(now, before) {
			t.Fatalf("the routes were %v and are %v", before, now)
		}
		for i, srv := range servers {
			reload(t, srv, seededClusterConfig(names[i], servers[0], block, rotation[0].accepted, "old"))
		}
	}
	awaitClosed(t, servers[2], before)
	awaitLinks(t, 8, servers...)
}

// A leafnode connection is closed by the side that stops trusting the other's authority. [C-18]
func TestDistrustedLeafnodeIsClosed(t *testing.T) {
	hubCA, spokeCA := harness.NewAuthority(t), harness.NewAuthority(t)
	for scheme, listen := range map[string]string{
		"nats": `leafnodes { listen: %q, %s }`,
		"wss":  `leafnodes { listen: "127.0.0.1:-1" }, websocket { listen: %q, %s }`,
	} {
		for _, side := range []string{"hub", "spoke"} {
			t.Run(scheme+" "+side, func(t *testing.T) {
				addr := fmt.Sprint("127.0.0.1:", harness.FreePort(t))
				hubConfig := func(cas ...*harness.Authority) string {
					return fmt.Sprintf(listen, addr, tlsBlockTrusting(t, hubCA, "verify: true", cas...))
				}
				spokeConfig := func(cas ...*harness.Authority) string {
					return fmt.Sprintf(spoke, fmt.Sprintf(`{ url: "%s://%s", %s }`, scheme, addr, tlsBlockTrusting(t, spokeCA, "", cas...)))
				}
				hub := harness.StartEmbedded(t, hubConfig(hubCA, spokeCA))
				s := harness.StartEmbedded(t, spokeConfig(hubCA, spokeCA))
				awaitDeliveryBetween(t, hub, s, "before")
				reload(t, hub, hubConfig(spokeCA))
				reload(t, s, spokeConfig(hubCA))
				awaitDeliveryBetween(t, hub, s, "trusted")
				if log := hub.Log() + s.Log(); strings.Contains(log, "Closing the connection") {
					t.Fatalf("a trusted leafnode is closed:\n%s", log)
				}
				if side == "hub" {
					reload(t, hub, hubConfig(hubCA))
				} else {
					reload(t, s, spokeConfig(spokeCA))
				}
				harness.WaitUntil(t, "no leafnode", func() bool { return leafs(t, hub)+leafs(t, s) == 0 })
			})
		}
	}
}

// A client is closed when its authority is no longer trusted. Others stay. [C-18]
func TestDistrustedClientIsClosed(t *testing.T) {
	own, other := harness.NewAuthority(t), harness.NewAuthority(t)
	srv := harness.StartEmbedded(t, tlsBlockTrusting(t, own, "verify: true", own, other))
	connect := func(ca *harness.Authority) *nats.Conn {
		return harness.Connect(t, srv, nats.Secure(own.ClientTLSConfig()), nats.ClientCert(ca.Issue(t, "client", "")), nats.NoReconnect())
	}
	stays, goes := connect(own), connect(other)
	reload(t, srv, tlsBlockTrusting(t, own, "verify: true", own))
	harness.WaitUntil(t, "the client is closed", goes.IsClosed)
	harness.Flush(t, stays)
}
