package security_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// stapleOf returns the staple that a listener presents for a certificate, nil for none.
func stapleOf(t *testing.T, addr string, infoFirst bool, c *certificate) *ocsp.Response {
	t.Helper()
	tc := handshake(t, addr, infoFirst, c.authority.observer.client())
	defer func() { _ = tc.Close() }()
	if s := tc.ConnectionState(); !s.HandshakeComplete || !s.PeerCertificates[0].Equal(c.cert) {
		t.Fatalf("%s does not present %s", addr, c.cert.Subject)
	}
	if len(tc.OCSPResponse()) == 0 {
		return nil
	}
	return testutil.Must(ocsp.ParseResponseForCert(tc.OCSPResponse(), c.cert, c.parent.cert))
}

// Every listener staples, also after reloads with other certificates and modes. [V-11]
func TestEveryListenerStaples(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	config := func(c *certificate) string {
		text := "https: \"127.0.0.1:-1\"\naccounts { SYS {} }\nsystem_account: SYS\n" + c.block("verify: true")
		for _, block := range []string{"websocket {", "leafnodes {", "cluster { name: A,", "gateway { name: A,"} {
			text += block + " listen: \"127.0.0.1:-1\"\n" + c.block("") + "}\n"
		}
		return text
	}
	first, second := a.issue("first"), a.issue("middle", isCA).issue("second")
	p := runProgram(t, stapleAlways+config(first))
	ports, host := p.PortsInfo(timeout), func(urls []string) string { return testutil.Must(url.Parse(urls[0])).Host }
	expect := func(c *certificate, want bool) {
		t.Helper()
		for addr, infoFirst := range map[string]bool{
			host(ports.Nats): true, host(ports.LeafNodes): true, host(ports.WebSocket): false, host(ports.Monitoring): false,
			host(ports.Cluster): false, p.GatewayAddr().String(): false,
		} {
			if got := stapleOf(t, addr, infoFirst, c) != nil; got != want {
				t.Errorf("%s of %+v staples %s: %v", addr, ports, c.cert.Subject, got)
			}
		}
	}
	expect(first, true)
	testutil.Must(0, p.reload(t, stapleAlways+config(second)))
	expect(second, true)
	for _, bad := range []responseFunc{revoked, unknown, down} {
		if p.reload(t, stapleAlways+config(a.issue("bad").setResponse(bad))) == nil {
			t.Error("a certificate without a good status was reloaded")
		}
	}
	second.setResponse(down)
	testutil.Must(0, p.reload(t, stapleAlways+config(second)+"max_payload: 1000")) // needs no responder
	expect(second, true)
	testutil.Must(0, p.reload(t, config(first)))
	expect(first, false)
	testutil.Must(0, p.reload(t, stapleAlways+config(first)))
	expect(first, true)
	if one, two := first.requests.Load(), second.requests.Load(); one != 2 || two != 1 {
		t.Errorf("%d and %d requests, want 2 and 1", one, two)
	}
}

// Which certificates get a staple. [V-10]
func TestModes(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	plain, demanding := a.issue("plain"), a.issue("demanding", mustStaple)
	for option, want := range map[string][2]bool{
		"": {false, true}, "ocsp: true": {false, true}, "ocsp { mode: auto }": {false, true}, "ocsp { mode: must }": {false, true},
		"ocsp { mode: always }": {true, true}, "ocsp { mode: never }": {}, "ocsp: false": {},
	} {
		for i, c := range []*certificate{plain, demanding} {
			if got := stapleOf(t, runProgram(t, option+"\n"+c.block("")).Addr().String(), true, c) != nil; got != want[i] {
				t.Errorf("%q staples %s: %v", option, c.cert.Subject, got)
			}
		}
	}
	bare := a.issue("bare", noResponder)
	for _, option := range []string{fmt.Sprintf("url: %q", a.url), fmt.Sprintf("urls: [%q, %q]", a.url+"/wrong", a.url)} {
		if stapleOf(t, runProgram(t, "ocsp { mode: always, "+option+" }\n"+bare.block("")).Addr().String(), true, bare) == nil {
			t.Errorf("no staple with %s", option)
		}
	}
}

// The command staples in both versions of TLS.
func TestCommandStaples(t *testing.T) {
	t.Parallel()
	own := newAuthority(t).issue("server")
	srv := harness.StartBinary(t, stapleAlways+own.block(""))
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		cfg := own.client()
		cfg.MaxVersion = version
		if tc := handshake(t, srv.Addr(), true, cfg); len(tc.OCSPResponse()) == 0 || !served(tc) {
			t.Errorf("%s: not served with a staple", tls.VersionName(version))
		}
	}
}

// shortLived makes a server renew within seconds.
var shortLived = respondWith(validFor(0, 4*time.Second))

// A staple is renewed before it expires, withheld once it has, and back with the responder.
func TestRenewal(t *testing.T) {
	t.Parallel()
	own := newAuthority(t).issue("server").setResponse(shortLived)
	p := runProgram(t, stapleAlways+own.block(""))
	harness.WaitUntil(t, "a renewal", func() bool { return own.requests.Load() > 1 })
	own.setResponse(down)
	harness.WaitUntil(t, "no staple", func() bool {
		before := own.requests.Load()
		harness.WaitUntil(t, "a retry", func() bool { return own.requests.Load() > before })
		return stapleOf(t, p.Addr().String(), true, own) == nil
	})
	own.setResponse(good)
	harness.WaitUntil(t, "a new staple", func() bool { return stapleOf(t, p.Addr().String(), true, own) != nil })
}

// In the modes "always" and "must", revocation of the server's own certificate makes the binary exit with status 1, and
// shuts an embedded server down. In the mode "auto" the server continues, and staples the response that reports the
// revocation. [V-11]
func TestOwnCertificateIsRevoked(t *testing.T) {
	t.Parallel()
	own := newAuthority(t).issue("server", mustStaple).setResponse(shortLived)
	command, auto := harness.StartBinary(t, stapleAlways+own.block("")), runProgram(t, own.block(""))
	embedded := testutil.Must(embed(t, "ocsp { mode: must }\n"+own.block("")))
	embedded.ConfigureLogger()
	embedded.Start()
	own.setResponse(revoked)

	harness.Receive(t, "the command ends", command.Done())
	expectLog(t, command, "[CN=server]: revoked")
	expectLog(t, command, "exit status 1")
	harness.WaitUntil(t, "the embedded server stops", func() bool { return !embedded.Running() })
	embedded.WaitForShutdown()
	if !errors.Is(embedded.ShutdownError(), server.ErrCertificateRevoked) {
		t.Errorf("ShutdownError: %v", embedded.ShutdownError())
	}
	harness.WaitUntil(t, "the revocation is stapled", func() bool {
		r := stapleOf(t, auto.Addr().String(), true, own)
		return r != nil && r.Status == ocsp.Revoked
	})
	if err := auto.reload(t, stapleAlways+own.block("")); !errors.Is(err, server.ErrCertificateRevoked) || !auto.Running() {
		t.Errorf("reload to always: %v, running: %v", err, auto.Running())
	}

	again := testutil.Must(embed(t, stapleAlways+own.block("")))
	again.ConfigureLogger()
	again.Start()
	if !errors.Is(again.StartError(), server.ErrCertificateRevoked) || again.Running() {
		t.Errorf("StartError: %v, running: %v", again.StartError(), again.Running())
	}
}

// Without a responder a server starts only with a saved staple, or if nobody asked for one.
func TestStartWithoutResponder(t *testing.T) {
	t.Parallel()
	own := newAuthority(t).issue("server", mustStaple)
	stored := fmt.Sprintf("store_dir: %q\n", t.TempDir()) + stapleAlways + own.block("")
	runProgram(t, stored).Shutdown()
	for name, outage := range map[string]responseFunc{
		"status 503": down, "tryLater": sends(ocsp.TryLaterErrorResponse), "internalError": sends(ocsp.InternalErrorErrorResponse),
	} {
		own.setResponse(outage)
		p := runProgram(t, stored)
		if stapleOf(t, p.Addr().String(), true, own) == nil {
			t.Errorf("%s: the saved staple is not presented", name)
		}
		p.Shutdown()
	}
	p := testutil.Must(embed(t, stapleAlways+own.block("")))
	p.Start()
	if p.StartError() == nil || !strings.Contains(p.StartError().Error(), "bad OCSP status update for certificate [CN=server]") {
		t.Errorf("StartError: %v", p.StartError())
	}
	p = runProgram(t, own.block(""))
	own.setResponse(good)
	harness.WaitUntil(t, "a late staple", func() bool { return stapleOf(t, p.Addr().String(), true, own) != nil })
}

// allowed_clockskew says how early a staple may be, at the start and after a reload. None may be expired. [V-10]
func TestStapleClockSkew(t *testing.T) {
	t.Parallel()
	own := newAuthority(t).issue("server")
	config := func(option string) string { return "ocsp { mode: always\n" + option + " }\n" + own.block("") }
	for _, c := range []struct {
		option     string
		from, to   time.Duration
		isAccepted bool
	}{
		{"", 20 * time.Second, time.Hour, true},
		{"", 2 * time.Minute, time.Hour, false},
		{"allowed_clockskew: 0", 20 * time.Second, time.Hour, false},
		{`allowed_clockskew: "5m"`, 2 * time.Minute, time.Hour, true},
		{`allowed_clockskew: "5m"`, -time.Hour, -5 * time.Second, false},
	} {
		own.setResponse(good)
		running := runProgram(t, config("allowed_clockskew: 1"))
		own.setResponse(respondWith(validFor(c.from, c.to)))
		if err := running.reload(t, config(c.option)); (err == nil) != c.isAccepted {
			t.Errorf("%+v: reload: %v", c, err)
		}
		p := testutil.Must(embed(t, config(c.option)))
		p.Start()
		if (p.StartError() == nil) != c.isAccepted {
			t.Errorf("%+v: start: %v", c, p.StartError())
		}
	}
}
