package security_test

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/json"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/crypto/ocsp"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// A revoked certificate is refused on each listener for clients. [V-1] [V-4]
func TestRevokedClientIsRefused(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	own := a.issue("server")
	valid := a.issue("valid")
	lost := a.issue("lost").setResponse(revoked)
	srv := harness.Start(t, cacheIn(t.TempDir())+own.block("verify: true, ocsp_peer: true")+
		"websocket { listen: \"127.0.0.1:-1\"\n"+own.block(verifyPeers)+"}")
	first := harness.Start(t, noCache+own.block(verifyPeers+`, handshake_first: "30s"`))
	for url, options := range map[string][]nats.Option{srv.WebSocketURL(): nil, srv.URL(): nil, first.URL(): {nats.TLSHandshakeFirst()}} {
		if !admits(url, valid, options...) || admits(url, lost, options...) {
			t.Errorf("%s does not tell the valid certificate from the revoked one", url)
		}
	}
	expectLog(t, srv, "OCSP verify fail for [CN=lost] with CA status [revoked]")
	expectLog(t, srv, "TLS handshake error: client not OCSP valid")
}

// Which responses count, without options and with each that relaxes the check. [V-3]
func TestResponses(t *testing.T) {
	t.Parallel()
	a, other := newAuthority(t), newAuthority(t)
	own := a.issue("server")
	options := []string{"warn_only: false", "unknown_is_good: true", "allow_when_ca_unreachable: true", "warn_only: true"}
	var servers []harness.Server
	for _, o := range options {
		servers = append(servers, harness.StartEmbedded(t, noCache+own.block(peersWith(o))))
	}
	secure := httptest.NewTLSServer(a)
	defer secure.Close()
	expired := func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }
	early := func(c *x509.Certificate) { c.NotBefore = time.Now().Add(10 * time.Minute) }
	padded := func(n int) responseFunc {
		return respondWith(func(d *draft) {
			d.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 2, 3}, Value: make([]byte, n)}}
		})
	}
	const valid, invalid, unreachable = "++++", "---+", "--++" // one character per option; "+" means admitted
	for name, c := range map[string]struct {
		respond responseFunc
		want    string
	}{
		"good":                    {good, valid},
		"revoked":                 {revoked, invalid},
		"unknown":                 {unknown, "-+-+"},
		"status 503":              {down, unreachable},
		"tryLater":                {sends(ocsp.TryLaterErrorResponse), unreachable},
		"internalError":           {sends(ocsp.InternalErrorErrorResponse), unreachable},
		"unauthorized":            {sends(ocsp.UnauthorizedErrorResponse), invalid},
		"sigRequired":             {sends(ocsp.SigRequredErrorResponse), invalid},
		"malformedRequest":        {sends(ocsp.MalformedRequestErrorResponse), invalid},
		"no OCSP":                 {sends([]byte("<html>")), invalid},
		"60 KB":                   {padded(60 << 10), valid},
		"65 KB":                   {padded(65 << 10), invalid},
		"within the skew":         {respondWith(justExpired), valid},
		"expired":                 {respondWith(validFor(-time.Hour, -time.Minute)), invalid},
		"from the future":         {respondWith(validFor(5*time.Minute, time.Hour)), invalid},
		"no next update":          {respondWith(func(d *draft) { d.NextUpdate = time.Time{} }), valid},
		"no next update, old":     {respondWith(func(d *draft) { d.ThisUpdate, d.NextUpdate = time.Now().Add(-2*time.Hour), time.Time{} }), invalid},
		"another serial":          {respondWith(func(d *draft) { d.SerialNumber = big.NewInt(9999) }), invalid},
		"another issuer's serial": {respondWith(func(d *draft) { d.issuer = other.certificate }), invalid},
		"another key":             {respondWith(func(d *draft) { d.signer = other.certificate }), invalid},
		"delegate":                {respondWith(signedBy(a.issue("signer", signsOCSP))), valid},
		"delegate without usage":  {respondWith(signedBy(a.issue("signer"))), invalid},
		"expired delegate":        {respondWith(signedBy(a.issue("signer", signsOCSP, expired))), invalid},
		"future delegate":         {respondWith(signedBy(a.issue("signer", signsOCSP, early))), invalid},
		"foreign delegate":        {respondWith(signedBy(other.issue("signer", signsOCSP))), invalid},
		"POST only":               {postOnly, valid},
		"redirect":                {redirectTo(a.url, 1), valid},
		"endless redirects":       {redirectTo(a.url, 1000), unreachable},
		"redirect to https":       {redirectTo(secure.URL, 1), unreachable},
	} {
		peer := a.issue(name).setResponse(c.respond)
		for i, srv := range servers {
			peer.requests.Store(0)
			if got := admits(srv.URL(), peer); got != (c.want[i] == '+') {
				t.Errorf("%s with %s: admitted is %v", name, options[i], got)
			}
		}
	}
	expectLog(t, servers[0], `redirect to scheme "https"`)
}

// A responder's tryLater does not undo a revocation that the server knows. [V-3]
func TestOutageKeepsRevocation(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	srv := harness.StartEmbedded(t, cacheIn(t.TempDir())+a.issue("server").block(peersWith("allow_when_ca_unreachable: true")))
	peer := a.issue("peer").setResponse(respondWith(isRevoked, justExpired))
	expectAdmitted(t, srv, peer, false)
	expectAdmitted(t, srv, peer.setResponse(sends(ocsp.TryLaterErrorResponse)), false)
	if n := peer.requests.Load(); n != 2 {
		t.Errorf("%d requests, want 2", n)
	}
}

func postOnly(c *certificate, w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	good(c, w, r)
}

// redirectTo redirects a certificate's first requests.
func redirectTo(url string, times int64) responseFunc {
	return func(c *certificate, w http.ResponseWriter, r *http.Request) {
		if c.requests.Load() > times {
			good(c, w, r)
			return
		}
		w.Header().Set("Location", url+r.URL.EscapedPath())
		w.WriteHeader(http.StatusFound)
	}
}

// All certificates of a chain but its anchor are checked, and one good chain is enough. [V-2]
func TestChains(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	srv := harness.StartEmbedded(t, noCache+a.issue("server").block(verifyPeers))
	middle := a.issue("middle", isCA)
	peer := middle.issue("peer").setResponse(respondWith(signedBy(middle))) // encloses the issuer's own certificate
	expectAdmitted(t, srv, peer, true)
	middle.setResponse(revoked)
	expectAdmitted(t, srv, peer, false)
	expectAdmitted(t, srv, middle.issue("no responder", noResponder), false)
	expectLog(t, srv, "[CN=middle] with CA status [revoked]")

	again := *middle.cert // the same key and name, certified once more
	again.SerialNumber, again.OCSPServer = big.NewInt(1000), nil
	peer.chain = append(peer.chain, testutil.Must(x509.CreateCertificate(nil, &again, a.cert, middle.key.Public(), a.key)))
	expectAdmitted(t, srv, peer, true)

	expectAdmitted(t, srv, a.issue("ldap", func(c *x509.Certificate) { c.OCSPServer = []string{"ldap://127.0.0.1/"} }).setResponse(revoked), true)
	if n := a.requests.Load(); n != 0 {
		t.Errorf("%d requests about the trust anchor", n)
	}
}

// A responder that hangs does not keep a certificate's next one from being asked.
func TestSecondResponder(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	stuck := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer stuck.Close()
	srv := harness.StartEmbedded(t, noCache+a.issue("server").block("verify: true, ocsp_peer { verify: true, ca_timeout: 6 }"))
	expectAdmitted(t, srv, a.issue("peer", func(c *x509.Certificate) { c.OCSPServer = []string{stuck.URL, a.url, a.url} }), true)
}

// A session ticket does not outlive a revocation.
func TestResumedSessionIsChecked(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	srv := harness.StartEmbedded(t, noCache+a.issue("server").block(verifyPeers))
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		peer := a.issue("peer")
		cfg := peer.client()
		cfg.MaxVersion, cfg.ClientSessionCache = version, tls.NewLRUClientSessionCache(1)
		for _, resumed := range []bool{false, true} {
			if tc := handshake(t, srv.Addr(), true, cfg); tc.ConnectionState().DidResume != resumed || !served(tc) {
				t.Fatalf("%s: not served with resumed = %v", tls.VersionName(version), resumed)
			}
		}
		peer.setResponse(revoked)
		if served(handshake(t, srv.Addr(), true, cfg)) {
			t.Errorf("%s: a revoked certificate has resumed its session", tls.VersionName(version))
		}
	}
}

// Connections with one certificate share a request, which delays nobody else. [V-6]
func TestSlowResponder(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	srv := harness.StartEmbedded(t, cacheIn(t.TempDir())+a.issue("server").block(verifyPeers))
	release := make(chan struct{})
	slow := a.issue("slow").setResponse(func(c *certificate, w http.ResponseWriter, r *http.Request) {
		select {
		case <-release:
			good(c, w, r)
		case <-r.Context().Done():
		}
	})
	const clients = 10
	results := make(chan bool, clients)
	for range clients {
		go func() { results <- admits(srv.URL(), slow) }()
	}
	harness.WaitUntil(t, "all handshakes wait", func() bool { return varz(t, srv).OCSPResponseCache.Misses == clients })
	expectAdmitted(t, srv, a.issue("other"), true)
	close(release)
	for range clients {
		if !harness.Receive(t, "a result", results) {
			t.Error("a waiting client was refused")
		}
	}
	if n := slow.requests.Load(); n != 1 {
		t.Errorf("%d requests, want 1", n)
	}
}

func varz(t *testing.T, srv harness.Server) (v server.Varz) {
	t.Helper()
	harness.GetJSON(t, srv, "/varz", &v)
	return v
}

// The wait for a responder does not count against the TLS timeout, on either side. A spoke
// gets in even though the hub's own timeout ends its first attempt.
func TestTimeoutOfResponderAndHandshake(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	const lenient = "timeout: 2, ocsp_peer { verify: true, ca_timeout: 2.2, allow_when_ca_unreachable: true }"
	silent := a.issue("silent").setResponse(hangs)
	hub := harness.StartEmbedded(t, noCache+silent.block("verify: true, "+lenient)+hubWithCertificate(silent, "timeout: 2"))
	spoke := harness.StartEmbedded(t, noCache+spokeConfig(hub.LeafAddr(), a.issue("spoke"), lenient))
	expectAdmitted(t, hub, a.issue("client").setResponse(hangs), true)
	harness.WaitUntil(t, "the spoke is connected", func() bool { return varz(t, spoke).Leafs == 1 })
}

// A shutdown does not wait for a responder, and is not taken for its failure.
func TestShutdownDuringRequest(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	srv := harness.StartEmbedded(t, noCache+a.issue("server").block(
		`verify: true, ocsp_peer { verify: true, ca_timeout: 9223372036854775807, allow_when_ca_unreachable: true }`))
	peer := a.issue("peer").setResponse(hangs)
	result := make(chan bool, 1)
	go func() { result <- admits(srv.URL(), peer) }()
	harness.WaitUntil(t, "the request arrives", func() bool { return peer.requests.Load() == 1 })
	srv.Stop(t)
	if harness.Receive(t, "the result", result) {
		t.Error("the client was served")
	}
}

// certInfo and event are what the events of OCSP hold.
type (
	certInfo struct {
		Subject, Issuer  string
		Fingerprint, Raw []byte
	}
	event struct {
		Type, ID, Kind, Reason string
		Timestamp              time.Time
		Peer, Link             certInfo
		Server                 struct{ ID string }
	}
)

// Events and /varz are those of nats-server. [V-4] [V-5]
func TestEventsAndVarz(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]harness.Starter{"midge": harness.StartEmbedded, "nats-server": startNATSServer} {
		t.Run(name, func(t *testing.T) {
			a := newAuthority(t)
			own, middle := a.issue("server"), a.issue("middle", isCA).setResponse(revoked)
			srv := start(t, cacheIn(t.TempDir())+own.block(verifyPeers)+"accounts { SYS { users: [{user: sys, password: pw}] } }\nsystem_account: SYS")
			sys := harness.Connect(t, srv, nats.Secure(own.client()), nats.UserInfo("sys", "pw"))
			events := harness.Subscribe(t, sys, "$SYS.SERVER.*.OCSP.>")
			harness.Flush(t, sys)
			peer := middle.issue("peer")
			expectAdmitted(t, srv, peer, false)
			sum := sha256.Sum256(peer.cert.Raw)
			for _, want := range []string{
				"LINK.INVALID io.nats.server.advisory.v1.ocsp_peer_link_invalid  CN=middle Invalid OCSP response status: revoked",
				"CONN.REJECT io.nats.server.advisory.v1.ocsp_peer_reject Client  client not OCSP valid",
			} {
				var e event
				m := harness.Next(t, events)
				testutil.Must(0, json.Unmarshal(m.Data, &e))
				got := strings.Join([]string{
					strings.TrimPrefix(m.Subject, "$SYS.SERVER."+e.Server.ID+".OCSP.PEER."), e.Type, e.Kind, e.Link.Subject, e.Reason,
				}, " ")
				if got != want || e.ID == "" || e.Timestamp.IsZero() || e.Peer.Subject != "CN=peer" || e.Peer.Issuer != "CN=middle" ||
					!bytes.Equal(e.Peer.Raw, peer.cert.Raw) || !bytes.Equal(e.Peer.Fingerprint, sum[:]) {
					t.Errorf("got %s %s, want %s", m.Subject, m.Data, want)
				}
			}
			expectAdmitted(t, srv, own, true)
			want := server.OCSPResponseCacheVarz{Type: "local", Hits: 1, Misses: 3, Responses: 3, Goods: 2, Revokes: 1}
			if v := varz(t, srv); !v.TLSOCSPPeerVerify || *v.OCSPResponseCache != want {
				t.Errorf("tls_ocsp_peer_verify %v, cache %+v, want %+v", v.TLSOCSPPeerVerify, v.OCSPResponseCache, want)
			}
		})
	}
}

func startNATSServer(t testing.TB, config string) harness.Server {
	return harness.StartNATSServer(t, "2.15", config)
}

// A reload switches the check on and off, and one that is refused changes nothing.
func TestReloadPeerCheck(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	own, lost := a.issue("server"), a.issue("lost").setResponse(revoked)
	config := func(options string) string {
		return noCache + own.block(options) + "websocket { listen: \"127.0.0.1:-1\"\n" + own.block(options) + "}\n"
	}
	p := runProgram(t, config("verify: true"))
	for _, step := range []struct {
		config           string
		applied, checked bool
	}{
		{config(verifyPeers) + "max_subs: 1", false, false},
		{config(verifyPeers), true, true},
		{config("ocsp_peer: true"), false, true},
		{config("verify: true, ocsp_peer: false"), true, false},
	} {
		if err := p.reload(t, step.config); (err == nil) != step.applied {
			t.Fatalf("reload: %v, with %s", err, step.config)
		}
		v := testutil.Must(p.Varz(nil))
		if admits(p.ClientURL(), lost) == step.checked || admits(p.WebsocketURL(), lost) == step.checked ||
			v.TLSOCSPPeerVerify != step.checked || v.Websocket.TLSOCSPPeerVerify != step.checked {
			t.Errorf("checked is not %v after %s", step.checked, step.config)
		}
	}
}

// A program's own callbacks keep working and do not bypass the check, also after the
// server has reloaded its running options.
func TestProgramWithCallbacks(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	own := a.issue("server").client()
	own.ClientAuth, own.ClientCAs = tls.RequireAndVerifyClientCert, own.RootCAs
	chosen := own.Clone()
	chosen.VerifyConnection = func(s tls.ConnectionState) error {
		if name := s.PeerCertificates[0].Subject.CommonName; name == "banned" {
			return fmt.Errorf("%s by the program", name)
		}
		return nil
	}
	own.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return chosen, nil }
	opts := &server.Options{
		Host: "127.0.0.1", Port: -1, NoSigs: true, TLSConfig: own, TLSTimeout: 15,
		TLSBlock:        &conf.TLS{OCSPPeer: &conf.OCSPPeer{Verify: true, Timeout: 15}},
		OCSPConfig:      &server.OCSPConfig{Mode: server.OCSPModeAlways},
		OCSPCacheConfig: &server.OCSPResponseCacheConfig{Type: conf.OCSPCacheNone},
	}
	s := harness.StartWithOptions(t, opts)
	testutil.Must(0, s.EnableJetStream(&server.JetStreamConfig{StoreDir: t.TempDir()}))
	defer s.Shutdown()
	valid := a.issue("valid")
	tc := handshake(t, s.Addr().String(), true, valid.client())
	if len(tc.OCSPResponse()) == 0 || !served(tc) || valid.requests.Load() != 1 {
		t.Errorf("staple of %d bytes, %d requests; want to be served after one", len(tc.OCSPResponse()), valid.requests.Load())
	}
	if admits(s.ClientURL(), a.issue("lost").setResponse(revoked)) || admits(s.ClientURL(), a.issue("banned")) {
		t.Error("a revoked or banned certificate was admitted")
	}
	if opts.TLSConfig != own || own.VerifyConnection != nil {
		t.Error("the program's configuration was changed")
	}
}
