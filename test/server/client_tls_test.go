package server_test

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// clientCertOption issues a client certificate, and returns the option that makes a client present it.
func clientCertOption(a *harness.Authority, t *testing.T, name, email string) nats.Option {
	t.Helper()
	cert, key := a.Issue(t, name, email)
	return nats.ClientCert(cert, key)
}

// tlsBlock returns a tls configuration block with a newly issued server certificate. The more argument holds additional
// lines for the block.
func tlsBlock(t *testing.T, a *harness.Authority, more string) string {
	t.Helper()
	cert, key := a.Issue(t, "server", "")
	return fmt.Sprintf("tls {\n cert_file: %q\n key_file: %q\n ca_file: %q\n %s\n}\n", cert, key, a.File, more)
}

// expectConnectFailure checks that a client cannot connect. It accepts any error from the client library.
func expectConnectFailure(t *testing.T, srv harness.Server, what string, options ...nats.Option) {
	t.Helper()
	if nc, err := harness.Dial(srv, options...); err == nil {
		nc.Close()
		t.Errorf("%s: let in", what)
	}
}

// The connection is upgraded after INFO. [P-25]
func TestTLSServer(t *testing.T) {
	a := harness.NewAuthority(t)
	t.Parallel()
	srv := harness.Start(t, tlsBlock(t, a, ""))
	nc := expectAuthSuccess(t, srv, nats.RootCAs(a.File))
	state, err := nc.TLSConnectionState()
	if err != nil || !state.HandshakeComplete || state.Version < tls.VersionTLS12 {
		t.Errorf("TLS state %+v (%v)", state, err)
	}
	if list := harness.Connz(t, srv, ""); len(list) != 1 || list[0].TLSVersion == "" {
		t.Errorf("/connz shows %+v, want the TLS version", list)
	}
	expectConnectFailure(t, srv, "a client that does not know the authority", nats.Secure(&tls.Config{ServerName: "127.0.0.1"}))
}

// Plain text instead of a handshake ends the connection. [P-25]
func TestTLSRefusesPlainText(t *testing.T) {
	a := harness.NewAuthority(t)
	t.Parallel()
	srv := harness.Start(t, tlsBlock(t, a, ""))
	w := harness.OpenWire(t, srv)
	if !w.Info.TLSRequired {
		t.Error("INFO does not say tls_required")
	}
	w.Send(t, `CONNECT {"verbose":false}|PING|`)
	w.Drain(t)
	if reason := harness.AwaitCloseReason(t, srv, "", w.Info.ClientID); reason != "TLS Handshake Failure" {
		t.Errorf("reason %q", reason)
	}
}

// With verify, only clients with a certificate from the authority are accepted.
func TestTLSVerify(t *testing.T) {
	a, other := harness.NewAuthority(t), harness.NewAuthority(t)
	t.Parallel()
	srv := harness.Start(t, tlsBlock(t, a, "verify: true"))
	expectAuthSuccess(t, srv, nats.RootCAs(a.File), clientCertOption(a, t, "client", ""))
	expectConnectFailure(t, srv, "no certificate", nats.RootCAs(a.File))
	expectConnectFailure(t, srv, "a stranger's certificate", nats.RootCAs(a.File), clientCertOption(other, t, "client", ""))
}

// With verify_and_map the certificate is the user: an e-mail address, or the
// subject.
func TestTLSVerifyAndMap(t *testing.T) {
	a := harness.NewAuthority(t)
	config := tlsBlock(t, a, "verify_and_map: true") + `
		accounts {
			MAIL { users: [{user: "ann@example.com"}] }
			NAME { users: [{user: "CN=bob"}] }
		}`
	t.Parallel()
	srv := harness.Start(t, config)
	expectAuthSuccess(t, srv, nats.RootCAs(a.File), clientCertOption(a, t, "ann", "ann@example.com"), nats.Name("ann"))
	expectAuthSuccess(t, srv, nats.RootCAs(a.File), clientCertOption(a, t, "bob", ""), nats.Name("bob"))
	want := map[string][2]string{"ann": {"ann@example.com", "MAIL"}, "bob": {"CN=bob", "NAME"}}
	for _, c := range harness.Connz(t, srv, "auth=1") {
		if got := [2]string{c.User, c.Account}; got != want[c.Name] {
			t.Errorf("%s is %q, want %q", c.Name, got, want[c.Name])
		}
	}
	expectAuthFailure(t, srv, "nobody's certificate", nats.RootCAs(a.File), clientCertOption(a, t, "eve", ""))
}

// A user who is authenticated by certificate stays connected after a reload that does not change the user, and is
// disconnected when a reload removes the user. [C-18]
func TestReloadOfMappedUsers(t *testing.T) {
	a := harness.NewAuthority(t)
	block := tlsBlock(t, a, "verify_and_map: true")
	t.Parallel()
	srv := harness.Start(t, block+`authorization { users: [{user: "ann@example.com"}, {user: "CN=bob"}] }`)
	closed := make(chan struct{})
	ann := expectAuthSuccess(t, srv, nats.RootCAs(a.File), clientCertOption(a, t, "ann", "ann@example.com"))
	expectAuthSuccess(t, srv, nats.RootCAs(a.File), clientCertOption(a, t, "bob", ""), nats.NoReconnect(),
		nats.ClosedHandler(func(*nats.Conn) { close(closed) }))
	srv.Reload(t, block+`authorization { users: [{user: "ann@example.com"}] }`)
	harness.Receive(t, "the end of bob's connection", closed)
	harness.Flush(t, ann)
	if n := ann.Stats().Reconnects; n != 0 {
		t.Errorf("ann had to connect again %d times", n)
	}
}

// With handshake_first nothing is sent in plain text. [P-25]
func TestTLSHandshakeFirst(t *testing.T) {
	a := harness.NewAuthority(t)
	plain := tlsBlock(t, a, "")
	t.Parallel()
	harness.SkipIfOlderThan(t, harness.Start(t, ""), "2.10", "tls handshake_first")
	srv := harness.Start(t, tlsBlock(t, a, "handshake_first: true"))
	nc := expectAuthSuccess(t, srv, nats.RootCAs(a.File), nats.TLSHandshakeFirst())
	if _, err := nc.TLSConnectionState(); err != nil {
		t.Error(err)
	}
	expectConnectFailure(t, srv, "a client that waits for INFO", nats.RootCAs(a.File), nats.Timeout(200*time.Millisecond))
	expectConnectFailure(t, harness.Start(t, plain), "handshake first against a server that says INFO first", nats.RootCAs(a.File), nats.TLSHandshakeFirst())
}

// With auto, clients that wait get INFO in plain text and upgrade.
func TestTLSHandshakeFirstAuto(t *testing.T) {
	a := harness.NewAuthority(t)
	t.Parallel()
	harness.SkipIfOlderThan(t, harness.Start(t, ""), "2.10", "tls handshake_first")
	expectAuthSuccess(t, harness.Start(t, tlsBlock(t, a, "handshake_first: auto")), nats.RootCAs(a.File))
	// On a busy machine, a client's hello can take longer than the 50 ms of "auto".
	expectAuthSuccess(t, harness.Start(t, tlsBlock(t, a, `handshake_first: "30s"`)), nats.RootCAs(a.File), nats.TLSHandshakeFirst())
}

// With allow_non_tls both kinds of clients talk to each other. [P-25]
func TestTLSOptional(t *testing.T) {
	a := harness.NewAuthority(t)
	t.Parallel()
	srv := harness.Start(t, tlsBlock(t, a, "")+"allow_non_tls: true\n")
	if info := harness.ReadInfo(t, srv); info.TLSRequired || !info.TLSAvailable {
		t.Errorf("INFO says required %v, available %v", info.TLSRequired, info.TLSAvailable)
	}
	secure := expectAuthSuccess(t, srv, nats.RootCAs(a.File), nats.Secure(a.ClientTLSConfig()))
	if _, err := secure.TLSConnectionState(); err != nil {
		t.Error(err)
	}
	clear := expectAuthSuccess(t, srv)
	sub := harness.Subscribe(t, clear, "both")
	harness.Publish(t, secure, "both", "x")
	harness.Expect(t, sub, "both", "x")
}

// After a reload, the HTTPS monitoring port presents the new certificate, as the other ports do.
func TestTLSMonitoringReload(t *testing.T) {
	first, second := harness.NewAuthority(t), harness.NewAuthority(t)
	const ports = "http: 0\nhttps: \"127.0.0.1:-1\"\n"
	srv := harness.StartEmbedded(t, ports+tlsBlock(t, first, ""))
	knows := func(a *harness.Authority) bool {
		config := a.ClientTLSConfig()
		config.ServerName = "127.0.0.1"
		c, err := tls.Dial("tcp", strings.TrimPrefix(srv.MonitorURL(), "http://"), config)
		if err == nil {
			c.Close()
		}
		return err == nil
	}
	if !knows(first) || knows(second) {
		t.Error("the port does not show the certificate of its configuration")
	}
	srv.Reload(t, ports+tlsBlock(t, second, ""))
	if !knows(second) {
		t.Error("the port does not show the new certificate")
	}
}

// With verify: optional, a client needs no certificate, but one that it presents has to be good. [C-24]
func TestOptionalClientCertificate(t *testing.T) {
	t.Parallel()
	a := harness.NewAuthority(t)
	foreign, err := tls.LoadX509KeyPair(harness.NewAuthority(t).Issue(t, "stranger", ""))
	if err != nil {
		t.Fatal(err)
	}
	insisting := a.ClientTLSConfig()
	insisting.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &foreign, nil }
	besideNATSServer(t, func(t *testing.T, start harness.Starter) {
		srv := start(t, tlsBlock(t, a, "verify: optional"))
		expectAuthSuccess(t, srv, nats.RootCAs(a.File))
		expectAuthSuccess(t, srv, nats.RootCAs(a.File), clientCertOption(a, t, "client", ""))
		expectConnectFailure(t, srv, "a foreign certificate", nats.Secure(insisting))
	})
}
