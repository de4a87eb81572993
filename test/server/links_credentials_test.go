package server_test

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// rotation lists the steps of the password rotation in docs/how-to/credentials.md. Each step has the credentials that
// the servers accept, and the password in their URLs.
var rotation = []struct{ accepted, presented string }{
	{`user: u, password: old`, "old"},
	{`users: [{user: u, password: old}, {user: u, password: new}]`, "old"},
	{`user: u, password: [new, old]`, "new"},
	{`user: u, password: new`, "new"},
}

// reload reloads a server and waits until that is done.
func reload(t *testing.T, srv harness.Server, config string) {
	t.Helper()
	const done = "Reloaded server configuration"
	before := strings.Count(srv.Log(), done)
	srv.Reload(t, config)
	harness.WaitUntil(t, "the reload", func() bool { return strings.Count(srv.Log(), done) > before })
}

// linkIDs returns the connection ids of a server's routes and gateways.
func linkIDs(t *testing.T, srv harness.Server) (ids []uint64) {
	t.Helper()
	var routez struct{ Routes []struct{ RID uint64 } }
	harness.GetJSON(t, srv, "/routez", &routez)
	for _, r := range routez.Routes {
		ids = append(ids, r.RID)
	}
	type gateway struct{ Connection struct{ CID uint64 } }
	var gatewayz struct {
		Out map[string]gateway   `json:"outbound_gateways"`
		In  map[string][]gateway `json:"inbound_gateways"`
	}
	harness.GetJSON(t, srv, "/gatewayz", &gatewayz)
	for _, g := range gatewayz.Out {
		ids = append(ids, g.Connection.CID)
	}
	for _, list := range gatewayz.In {
		for _, g := range list {
			ids = append(ids, g.Connection.CID)
		}
	}
	slices.Sort(ids)
	return ids
}

// awaitLinks waits until each server has n links, and a message passes between any two.
func awaitLinks(t *testing.T, n int, servers ...harness.Server) {
	t.Helper()
	harness.WaitUntil(t, fmt.Sprint(n, " links at each server"), func() bool {
		return !slices.ContainsFunc(servers, func(srv harness.Server) bool { return len(linkIDs(t, srv)) != n })
	})
	for _, from := range servers {
		for _, to := range servers {
			if from != to && n > 0 {
				awaitDeliveryBetween(t, from, to, nats.NewInbox())
			}
		}
	}
}

// awaitLogins returns when the others have read what each server has sent on all its links so far.
// Routes have one connection in these tests, so a message follows a CONNECT.
func awaitLogins(t *testing.T, servers ...harness.Server) {
	t.Helper()
	awaitLinks(t, len(linkIDs(t, servers[0])), servers...)
}

// seededClusterConfig returns the configuration of a server that joins its cluster through a seed server. For the seed
// server itself, seed is nil.
func seededClusterConfig(name string, seed harness.Server, more, accepted, presented string) string {
	if seed != nil && name != "A" {
		more += fmt.Sprintf("\nroutes: [\"nats://u:%s@%s\"]", presented, seed.ClusterAddr())
	}
	return fmt.Sprintf(clusterMemberConfig, name, fmt.Sprintf("authorization { %s, timeout: 20 }\n%s\n", accepted, more))
}

var names = []string{"A", "B", "C"}

func startSeeded(t *testing.T, more string, links int) []harness.Server {
	t.Helper()
	first := rotation[0]
	servers := []harness.Server{harness.StartEmbedded(t, seededClusterConfig("A", nil, more, first.accepted, first.presented))}
	for i, name := range names[1:] {
		servers = append(servers, harness.StartEmbedded(t, seededClusterConfig(name, servers[0], more, first.accepted, first.presented)))
		awaitLinks(t, links*(i+1), servers...)
	}
	return servers
}

// A cluster's password is rotated without the loss of a route, also of one that gossip has made.
// [C-18]
func TestRotateRoutePassword(t *testing.T) {
	for _, more := range []string{"pool_size: -1", "pool_size: -1, compression: s2_fast"} {
		t.Run(more, func(t *testing.T) {
			servers := startSeeded(t, more, 1)
			before := fmt.Sprint(linkIDs(t, servers[0]), linkIDs(t, servers[1]), linkIDs(t, servers[2]))
			for _, step := range rotation[1:] {
				for i, srv := range servers {
					reload(t, srv, seededClusterConfig(names[i], servers[0], more, step.accepted, step.presented))
				}
				awaitLogins(t, servers...)
			}
			if now := fmt.Sprint(linkIDs(t, servers[0]), linkIDs(t, servers[1]), linkIDs(t, servers[2])); now != before {
				t.Errorf("the routes were %s and are %s", before, now)
			}
			late := harness.StartEmbedded(t, seededClusterConfig("D", servers[0], more, rotation[0].accepted, "old"))
			harness.WaitUntil(t, "the old password is refused", func() bool { return strings.Contains(late.Log(), "Authorization Violation") })
		})
	}
}

// A server that keeps the old password is out of the cluster, whichever side has dialed, and joins
// all others again when it has the new one. [C-18]
func TestStaleRoutesAreClosed(t *testing.T) {
	for _, more := range []string{"", "compression: s2_fast"} {
		for _, order := range [][]int{{0, 1, 2}, {2, 0, 1}, {1, 2, 0}} {
			t.Run(fmt.Sprint(more, order), func(t *testing.T) {
				t.Parallel()
				const pool = 4 // with the route of the system account
				servers, last := startSeeded(t, more, pool), rotation[len(rotation)-1]
				change := func(i int) {
					reload(t, servers[i], seededClusterConfig(names[i], servers[0], more, last.accepted, last.presented))
				}
				change(order[0])
				change(order[1])
				awaitLinks(t, 0, servers[order[2]])
				awaitLinks(t, pool, servers[order[0]], servers[order[1]])
				change(order[2])
				awaitLinks(t, 2*pool, servers...)
			})
		}
	}
}

// gatewayPair returns the configurations of two clusters. A has B's address with a password; B
// learns A's, and presents its own password.
func gatewayPair(t *testing.T) (a, b func(accepted, presented string) string) {
	const config = "server_name: %[1]s\ngateway { name: %[1]s, listen: \"127.0.0.1:%d\", authorization { %s, timeout: 20 }\n%s }"
	portA, portB := harness.FreePort(t), harness.FreePort(t)
	a = func(accepted, presented string) string {
		return fmt.Sprintf(config, "A", portA, accepted, fmt.Sprintf(`gateways: [{name: B, url: "nats://u:%s@127.0.0.1:%d"}]`, presented, portB))
	}
	return a, func(accepted, _ string) string { return fmt.Sprintf(config, "B", portB, accepted, "") }
}

// The password of gateways is rotated without the loss of a connection. [C-18]
func TestRotateGatewayPassword(t *testing.T) {
	configA, configB := gatewayPair(t)
	b := harness.StartEmbedded(t, configB(rotation[0].accepted, "old"))
	a := harness.StartEmbedded(t, configA(rotation[0].accepted, "old"))
	awaitLinks(t, 2, a, b)
	before := fmt.Sprint(linkIDs(t, a), linkIDs(t, b))
	for _, step := range rotation[1:] {
		reload(t, a, configA(step.accepted, step.presented))
		reload(t, b, configB(step.accepted, step.presented))
		awaitLogins(t, a, b)
	}
	if now := fmt.Sprint(linkIDs(t, a), linkIDs(t, b)); now != before {
		t.Errorf("the gateways were %s and are %s", before, now)
	}
}

// A gateway that was accepted with the old password is closed, and returns with the new one. [C-18]
func TestStaleGatewaysAreClosed(t *testing.T) {
	configA, configB := gatewayPair(t)
	b := harness.StartEmbedded(t, configB(rotation[0].accepted, "old"))
	a := harness.StartEmbedded(t, configA(rotation[0].accepted, "old"))
	awaitLinks(t, 2, a, b)
	before, last := linkIDs(t, b), rotation[len(rotation)-1]
	reload(t, b, configB(last.accepted, "new"))
	awaitClosed(t, b, before)
	reload(t, a, configA(last.accepted, "new"))
	awaitLinks(t, 2, a, b)
}

// awaitClosed waits until a server has none of these links.
func awaitClosed(t *testing.T, srv harness.Server, ids []uint64) {
	t.Helper()
	harness.WaitUntil(t, "the links are closed", func() bool {
		return !slices.ContainsFunc(linkIDs(t, srv), func(id uint64) bool { return slices.Contains(ids, id) })
	})
}

// A route that was accepted without a password is closed when a reload requires one.
func TestRouteWithoutPasswordIsClosed(t *testing.T) {
	a := harness.StartEmbedded(t, fmt.Sprintf(clusterMemberConfig, "A", ""))
	b := harness.StartEmbedded(t, fmt.Sprintf(clusterMemberConfig, "B", fmt.Sprintf(`routes: ["nats://%s"]`, a.ClusterAddr())))
	awaitLinks(t, 4, a, b)
	reload(t, a, seededClusterConfig("A", nil, "", rotation[0].accepted, ""))
	awaitLinks(t, 0, a)
}

// newTLSFieldsAndPin returns the fields of a tls block with a new certificate, and the pin of its key.
func newTLSFieldsAndPin(t *testing.T, ca *harness.Authority) (fields, pin string) {
	t.Helper()
	certFile, keyFile := ca.Issue(t, "server", "")
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("cert_file: %q, key_file: %q, ca_file: %q, timeout: 20", certFile, keyFile, ca.File),
		fmt.Sprintf("%x", sha256.Sum256(pair.Leaf.RawSubjectPublicKeyInfo))
}

// A route is closed when its certificate would no longer be accepted, and stays when only the
// server's own certificate is renewed.
func TestRoutesWithStaleCertificatesAreClosed(t *testing.T) {
	ca := harness.NewAuthority(t)
	own, ownPin := newTLSFieldsAndPin(t, ca)
	renewed, _ := newTLSFieldsAndPin(t, ca)
	peer, peerPin := newTLSFieldsAndPin(t, ca)
	foreign, _ := newTLSFieldsAndPin(t, harness.NewAuthority(t))
	config := func(fields string) string {
		return fmt.Sprintf(clusterMemberConfig, "A", "pool_size: -1, tls { "+fields+" }")
	}
	for name, stale := range map[string]string{
		"pin": fmt.Sprintf("%s, pinned_certs: [%q]", own, ownPin), "authority": foreign, "host": own + ", verify_cert_and_check_known_urls: true",
	} {
		t.Run(name, func(t *testing.T) {
			a := harness.StartEmbedded(t, config(own))
			b := harness.StartEmbedded(t,
				fmt.Sprintf(clusterMemberConfig, "B", fmt.Sprintf(`pool_size: -1, tls { %s }, routes: ["nats://%s"]`, peer, a.ClusterAddr())))
			awaitLinks(t, 1, a, b)
			before := linkIDs(t, a)
			reload(t, a, config(fmt.Sprintf("%s, pinned_certs: [%q]", renewed, peerPin)))
			awaitLinks(t, 1, a, b)
			if now := linkIDs(t, a); !slices.Equal(now, before) {
				t.Errorf("the route was %v and is %v", before, now)
			}
			reload(t, a, config(stale))
			awaitLinks(t, 0, a)
		})
	}
}

// A leafnode is closed when its password has changed, or when either side no longer pins the
// other's key.
func TestStaleLeafnodesAreClosed(t *testing.T) {
	ca := harness.NewAuthority(t)
	hubTLS, hubPin := newTLSFieldsAndPin(t, ca)
	spokeTLS, spokePin := newTLSFieldsAndPin(t, ca)
	hubConfig := func(password, pin string) string {
		return fmt.Sprintf(
			`leafnodes { listen: "127.0.0.1:-1", authorization { user: u, password: %s, timeout: 20 }, tls { %s, verify: true, pinned_certs: [%q] } }`,
			password, hubTLS, pin)
	}
	for _, stale := range []string{"password", "pin of the spoke", "pin of the hub"} {
		t.Run(stale, func(t *testing.T) {
			hub := harness.StartEmbedded(t, hubConfig("old", spokePin))
			spokeConfig := func(pin string) string {
				return fmt.Sprintf(spoke, fmt.Sprintf(`{ url: "nats://u:old@%s", tls { %s, pinned_certs: [%q] } }`, hub.LeafAddr(), spokeTLS, pin))
			}
			s := harness.StartEmbedded(t, spokeConfig(hubPin))
			awaitDeliveryBetween(t, hub, s, "before")
			switch stale {
			case "password":
				reload(t, hub, hubConfig("new", spokePin))
			case "pin of the spoke":
				reload(t, hub, hubConfig("old", hubPin))
			default:
				reload(t, s, spokeConfig(spokePin))
			}
			harness.WaitUntil(t, "no leafnode", func() bool { return leafs(t, hub) == 0 })
		})
	}
}

// A client is closed when its key is no longer pinned; one whose key is stays.
func TestUnpinnedClientIsClosed(t *testing.T) {
	ca := harness.NewAuthority(t)
	own, _ := newTLSFieldsAndPin(t, ca)
	srv := harness.StartEmbedded(t, fmt.Sprintf("tls { %s, verify: true }", own))
	connect := func() (*nats.Conn, string) {
		pair, err := tls.LoadX509KeyPair(ca.Issue(t, "client", ""))
		if err != nil {
			t.Fatal(err)
		}
		config := ca.ClientTLSConfig()
		config.Certificates = []tls.Certificate{pair}
		return harness.Connect(t, srv, nats.Secure(config), nats.NoReconnect()), fmt.Sprintf("%x", sha256.Sum256(pair.Leaf.RawSubjectPublicKeyInfo))
	}
	stays, pin := connect()
	goes, _ := connect()
	reload(t, srv, fmt.Sprintf("tls { %s, verify: true, pinned_certs: [%q] }", own, pin))
	harness.WaitUntil(t, "the client is closed", goes.IsClosed)
	harness.Flush(t, stays)
}

// nats-server keeps a route or gateway on which new credentials are presented.
func TestNewCredentialsArePresentedToPeers(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, start harness.Starter) {
		const open = "server_name: %[1]s\n%s { name: %s, listen: \"127.0.0.1:%d\", %s }"
		for _, kind := range []string{"cluster", "gateway"} {
			port, ownPort := harness.FreePort(t), harness.FreePort(t)
			name := "C"
			own := "C"
			dial := `pool_size: -1, routes: ["nats://u:%s@127.0.0.1:%d"]`
			n := 1
			if kind == "gateway" {
				name = "P"
				own = "M"
				dial = `gateways: [{name: P, url: "nats://u:%s@127.0.0.1:%d"}]`
				n = 2
			}
			config := func(password string) string {
				return fmt.Sprintf(open, "M", kind, own, ownPort, fmt.Sprintf(dial, password, port))
			}
			peer := start(t, fmt.Sprintf(open, "P", kind, name, port, ""))
			srv := harness.StartEmbedded(t, config("old"))
			awaitLinks(t, n, srv, peer)
			before := linkIDs(t, srv)
			reload(t, srv, config("new"))
			awaitLinks(t, n, srv, peer)
			if now := linkIDs(t, srv); !slices.Equal(now, before) {
				t.Errorf("%s: the links were %v and are %v", kind, before, now)
			}
		}
	})
}
