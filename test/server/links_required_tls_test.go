package server_test

import (
	"crypto/tls"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A reload closes the clients that it would not admit, and no others. [C-18]
func TestStricterTLSClosesClients(t *testing.T) {
	t.Parallel()
	ca := harness.NewAuthority(t)
	for name, c := range map[string]struct{ before, after string }{
		"verify":       {"", "verify: true"},
		"pinned_certs": {"", fmt.Sprintf("pinned_certs: [%q]", strings.Repeat("a", 64))},
		"min_version":  {"", `min_version: "1.3"`},
	} {
		config := func(more string) string {
			block := tlsBlockTrusting(t, ca, more, ca)
			return block + "\nwebsocket { listen: \"127.0.0.1:-1\"\n" + block + "}"
		}
		srv := harness.StartEmbedded(t, config(c.before))
		old := ca.ClientTLSConfig()
		old.MaxVersion = tls.VersionTLS12
		var clients []*nats.Conn
		for _, url := range []string{srv.URL(), srv.WebSocketURL()} {
			clients = append(clients, harness.ConnectTo(t, url, nats.Secure(old), nats.NoReconnect()))
		}
		reload(t, srv, config(c.after))
		for _, nc := range clients {
			harness.WaitUntil(t, name+" closes the client", nc.IsClosed)
		}
	}
}

// Switching TLS on closes the connections without it on that listener, and on no other. [C-18]
func TestRequiredTLSClosesPlainConnections(t *testing.T) {
	t.Parallel()
	ca := harness.NewAuthority(t)
	store := t.TempDir()
	config := func(clients, mqtt, leafnodes string) string {
		return fmt.Sprintf(`server_name: hub, jetstream { store_dir: %q }, websocket { listen: "127.0.0.1:-1", no_tls: true }
			mqtt { listen: "127.0.0.1:-1", %s }, leafnodes { listen: "127.0.0.1:-1", %s }, %s`, store, mqtt, leafnodes, clients)
	}
	block := tlsBlockTrusting(t, ca, "", ca)
	srv := harness.StartEmbedded(t, config("", "", ""))
	client, browser := harness.Connect(t, srv, nats.NoReconnect()), harness.ConnectTo(t, srv.WebSocketURL(), nats.NoReconnect())
	silent := harness.OpenWire(t, srv)
	device := harness.ConnectDevice(t, srv, harness.MQTTOptions{Version: 5, ID: "d"})
	leaf := harness.OpenLeaf(t, srv)
	leaf.Send(t, `CONNECT {"name":"x"}|`)
	leaf.ExpectAlive(t)
	reload(t, srv, config(block, "", ""))
	harness.WaitUntil(t, "the plain client is closed", client.IsClosed)
	silent.ReadUntilClosed(t)
	device.Ping()
	reload(t, srv, config(block, block, ""))
	device.AwaitClose()
	leaf.ExpectAlive(t)
	reload(t, srv, config(block, block, block))
	leaf.ReadUntilClosed(t)
	harness.Flush(t, browser)
}

// [C-18]
func TestRequiredTLSClosesPlainLinks(t *testing.T) {
	t.Parallel()
	ca := harness.NewAuthority(t)
	for kind, config := range dialers {
		for _, side := range []string{"dialing", "accepting"} {
			addr := harness.FreeAddr(t)
			accepting := "gateway { name: B, listen: %q, %s }"
			if kind == "route" {
				accepting = "cluster { name: C, listen: %q, %s }"
			}
			b := harness.StartEmbedded(t, fmt.Sprintf(accepting, addr, ""))
			a := harness.StartEmbedded(t, fmt.Sprintf(config, "x", addr, ""))
			awaitDeliveryBetween(t, a, b, "before")
			if side == "dialing" {
				dialed := linkIDs(t, a)[:1]
				reload(t, a, fmt.Sprintf(config, "x", addr, tlsBlockTrusting(t, ca, "", ca)))
				awaitClosed(t, a, dialed)
			} else {
				reload(t, b, fmt.Sprintf(accepting, addr, tlsBlockTrusting(t, ca, "", ca)))
				awaitLinks(t, 0, b)
			}
		}
	}
}

// A client that begins its handshake before a reload and ends it afterwards needs what the reload requires. [C-18]
func TestReloadDuringClientHandshake(t *testing.T) {
	t.Parallel()
	ca := harness.NewAuthority(t)
	srv := harness.StartEmbedded(t, tlsBlockTrusting(t, ca, "handshake_first: true", ca))
	nc, err := net.Dial("tcp", srv.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	cfg := ca.ClientTLSConfig()
	cfg.ServerName = "127.0.0.1"
	cfg.VerifyConnection = func(tls.ConnectionState) error {
		reload(t, srv, tlsBlockTrusting(t, ca, "handshake_first: true, verify: true", ca))
		return nil
	}
	if _, err := fmt.Fprint(tls.Client(nc, cfg), "CONNECT {}\r\n"); err != nil {
		t.Fatal(err)
	}
	harness.AwaitLog(t, srv, "it has no certificate")
}

// Renewing all certificates closes no connection, and a flow over every kind of link loses nothing. [C-18]
func TestRenewedCertificatesLoseNothing(t *testing.T) {
	t.Parallel()
	ca := harness.NewAuthority(t)
	route, leaf := harness.FreeAddr(t), harness.FreeAddr(t)
	gatewayA, gatewayB := harness.FreeAddr(t), harness.FreeAddr(t)
	gateway := func(name, listen string) string {
		return fmt.Sprintf(`gateway { name: %s, listen: %q, gateways: [{name: A, url: "nats://%s"}, {name: B, url: "nats://%s"}], TLS }
			accounts { SYS {} }, system_account: SYS, `, name, listen, gatewayA, gatewayB)
	}
	templates := []string{
		gateway("A", gatewayA) + fmt.Sprintf(`cluster { name: A, listen: %q, TLS }, TLS`, route),
		gateway("A", "127.0.0.1:-1") + fmt.Sprintf(`cluster { name: A, listen: "127.0.0.1:-1", routes: ["nats://%s"], TLS }, TLS`, route),
		gateway("B", gatewayB) + fmt.Sprintf(`leafnodes { listen: %q, TLS }, TLS`, leaf),
		fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s", TLS}] }, websocket { listen: "127.0.0.1:-1", TLS }`, leaf),
	}
	renewed := func(i int) string {
		return strings.ReplaceAll(templates[i], "TLS", tlsBlockTrusting(t, ca, "verify: true", ca))
	}
	var servers []harness.Server
	for i := range templates {
		servers = append(servers, harness.StartEmbedded(t, renewed(i)))
	}
	options := []nats.Option{nats.Secure(ca.ClientTLSConfig()), nats.ClientCert(ca.Issue(t, "client", "")), nats.NoReconnect()}
	from := harness.Connect(t, servers[0], options...)
	var subs []*nats.Subscription
	for _, url := range []string{servers[1].URL(), servers[3].WebSocketURL()} {
		to := harness.ConnectTo(t, url, options...)
		subs = append(subs, harness.Subscribe(t, to, "flow"))
		harness.AwaitDelivery(t, from, to, nats.NewInbox())
	}
	stop, sent := make(chan struct{}), make(chan int, 1)
	go func() { sent <- publishUntil(from, stop) }()
	for i, srv := range servers {
		reload(t, srv, renewed(i))
	}
	close(stop)
	for i := range harness.Receive(t, "the publisher", sent) {
		for _, sub := range subs {
			harness.Expect(t, sub, "flow", strconv.Itoa(i))
		}
	}
	for _, srv := range servers {
		if strings.Contains(srv.Log(), "Closing the connection") {
			t.Errorf("a renewal closes a connection:\n%s", srv.Log())
		}
	}
	harness.Flush(t, from)
}

// publishUntil publishes numbered messages until stop is closed, and returns their number.
func publishUntil(nc *nats.Conn, stop <-chan struct{}) (n int) {
	for nc.Publish("flow", []byte(strconv.Itoa(n))) == nil && nc.Flush() == nil {
		n++
		select {
		case <-stop:
			return n
		default:
		}
	}
	return n
}
