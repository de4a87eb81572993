package server_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

// Only Options.TLSConfig enables TLS; the options TLS, TLSCert and TLSKey alone do not. The certificates are loaded
// with GenTLSConfig, as users' tests do.
func TestTLS(t *testing.T) {
	ca := harness.NewAuthority(t)
	cert, key := ca.Issue(t, "server", "")
	opts := test.DefaultTestOptions
	opts.Port = -1
	opts.TLS = true
	opts.TLSCert = cert
	opts.TLSKey = key
	plain := test.RunServer(&opts)
	defer plain.Shutdown()
	expectEcho(t, connectTo(t, plain))

	config, err := server.GenTLSConfig(&server.TLSConfigOpts{CertFile: cert, KeyFile: key, CaFile: ca.File, Verify: true})
	if err != nil {
		t.Fatal(err)
	}
	opts.Port, opts.TLSConfig = -1, config
	s := test.RunServer(&opts)
	defer s.Shutdown()
	if !strings.HasPrefix(s.ClientURL(), "tls://") {
		t.Errorf("it is at %s", s.ClientURL())
	}
	if nc, err := nats.Connect(s.ClientURL(), nats.RootCAs(ca.File)); err == nil {
		nc.Close()
		t.Error("a client without a certificate was let in")
	}
	expectEcho(t, connectTo(t, s, nats.RootCAs(ca.File), nats.ClientCert(ca.Issue(t, "client", ""))))
	if _, err := server.GenTLSConfig(&server.TLSConfigOpts{CertFile: cert}); err == nil {
		t.Error("a certificate without its key")
	}
}

// A program can set up operator mode in Go, with account and user JWTs that it manages itself.
func TestTrustedOperators(t *testing.T) {
	operator, _ := nkeys.CreateOperator()
	account, _ := nkeys.CreateAccount()
	user, _ := nkeys.CreateUser()
	id := func(k nkeys.KeyPair) string {
		public, err := k.PublicKey()
		if err != nil {
			t.Fatal(err)
		}
		return public
	}
	sign := func(c jwt.Claims, by nkeys.KeyPair) string {
		token, err := c.Encode(by)
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	trusted, err := jwt.DecodeOperatorClaims(sign(jwt.NewOperatorClaims(id(operator)), operator))
	if err != nil {
		t.Fatal(err)
	}
	resolver := &server.MemAccResolver{}
	if err := resolver.Store(id(account), sign(jwt.NewAccountClaims(id(account)), operator)); err != nil {
		t.Fatal(err)
	}
	token := sign(jwt.NewUserClaims(id(user)), account)
	me := nats.UserJWT(func() (string, error) { return token, nil }, user.Sign)

	opts := test.DefaultTestOptions
	opts.Port = -1
	opts.TrustedOperators = []*jwt.OperatorClaims{trusted}
	opts.AccountResolver = resolver
	s := test.RunServer(&opts)
	defer s.Shutdown()
	expectEcho(t, connectTo(t, s, me))
	if _, err := s.LookupAccount(id(account)); err != nil {
		t.Error(err)
	}

	// Now use a resolver that keeps the JWTs in files and exchanges them through a system account. One JWT is added
	// while the server runs.
	system, _ := nkeys.CreateAccount()
	files, err := server.NewDirAccResolver(t.TempDir(), 0, 0, server.NoDelete)
	if err != nil {
		t.Fatal(err)
	}
	if err := files.Store(id(system), sign(jwt.NewAccountClaims(id(system)), operator)); err != nil {
		t.Fatal(err)
	}
	opts = test.DefaultTestOptions
	opts.Port = -1
	opts.TrustedOperators = []*jwt.OperatorClaims{trusted}
	opts.AccountResolver = files
	opts.SystemAccount = id(system)
	kept := test.RunServer(&opts)
	defer kept.Shutdown()
	if err := files.Store(id(account), sign(jwt.NewAccountClaims(id(account)), operator)); err != nil {
		t.Fatal(err)
	}
	expectEcho(t, connectTo(t, kept, me))

	opts = test.DefaultTestOptions
	opts.Port, opts.TrustedKeys = -1, []string{id(operator)}
	late := test.RunServer(&opts)
	defer late.Shutdown()
	if nc, err := nats.Connect(late.ClientURL(), me); err == nil {
		nc.Close()
		t.Error("a user of an account that nobody knows was let in")
	}
	late.SetAccountResolver(resolver)
	expectEcho(t, connectTo(t, late, me))
}

// A program sees the operators of a file in its options, as claims. They are not counted twice: the server starts and
// reloads with them.
func TestOperatorsOfAFile(t *testing.T) {
	operator, _ := nkeys.CreateOperator()
	id, err := operator.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	claims := jwt.NewOperatorClaims(id)
	claims.Name = "OP"
	token, err := claims.Encode(operator)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "server.conf")
	if err := os.WriteFile(file, []byte("operator: "+token+"\nresolver: MEMORY"), 0o600); err != nil {
		t.Fatal(err)
	}
	opts := test.DefaultTestOptions
	opts.Port = -1
	if err := opts.ProcessConfigFile(file); err != nil {
		t.Fatal(err)
	}
	if o := opts.TrustedOperators; len(o) != 1 || o[0].Name != "OP" {
		t.Errorf("trusted operators: %+v", o)
	}
	s := test.RunServer(&opts)
	defer s.Shutdown()
	if err := s.Reload(); err != nil {
		t.Error(err)
	}
	if err := s.ReloadOptions(opts.Clone()); err != nil {
		t.Error(err)
	}
}

// A file overrides the options that a program has set, also at a reload. Changing a clone leaves the original
// unchanged.
func TestOptionsFromFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.conf")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("max_payload: 100")
	opts := test.DefaultTestOptions
	opts.Port, opts.ServerName = -1, "mine"
	if err := opts.ProcessConfigFile(file); err != nil {
		t.Fatal(err)
	}
	s := test.RunServer(&opts)
	defer s.Shutdown()
	if nc := connectTo(t, s); nc.MaxPayload() != 100 || s.Name() != "mine" {
		t.Errorf("payload %d, name %s", nc.MaxPayload(), s.Name())
	}
	write("max_payload: 200")
	if err := s.Reload(); err != nil {
		t.Fatal(err)
	}
	if nc := connectTo(t, s); nc.MaxPayload() != 200 {
		t.Errorf("payload %d after the reload", nc.MaxPayload())
	}
	write("max_payload: many")
	if err := opts.ProcessConfigFile(file); err == nil || opts.ServerName != "mine" {
		t.Errorf("a file that cannot be: %v, name %q", err, opts.ServerName)
	}

	shop := server.NewAccount("SHOP")
	opts = server.Options{Accounts: []*server.Account{shop}, Users: []*server.User{{Username: "ann", Account: shop}}, Tags: []string{"a"}}
	clone := opts.Clone()
	clone.Users[0].Username = "bob"
	clone.Accounts[0].Name = "OTHER"
	clone.Tags[0] = "b"
	if opts.Users[0].Username != "ann" || shop.Name != "SHOP" || opts.Tags[0] != "a" {
		t.Errorf("the clone's changes are in %+v", opts)
	}
	if clone.Users[0].Account != clone.Accounts[0] {
		t.Error("the clone's user has another account than the clone")
	}
}

// ReloadOptions applies new options to a server that has no configuration file. The new options may contain the random
// port that was chosen at the start, but no other port.
func TestReloadOptions(t *testing.T) {
	opts := test.DefaultTestOptions
	opts.Port = -1
	s := test.RunServer(&opts)
	defer s.Shutdown()
	connectTo(t, s)
	connectTo(t, s)
	next := opts
	next.MaxConn = 1
	if err := s.ReloadOptions(&next); err != nil {
		t.Fatal(err)
	}
	harness.WaitUntil(t, "one client is sent away", func() bool { return s.NumClients() == 1 })
	next.Port = freePort(t)
	if err := s.ReloadOptions(&next); err == nil || !strings.Contains(err.Error(), "not supported for Port") {
		t.Errorf("another port: %v", err)
	}
}

// The monitoring pages have the same types in the program and over the network.
func TestMonitoringTypes(t *testing.T) {
	opts := test.DefaultTestOptions
	opts.Port = -1
	opts.HTTPPort = -1
	opts.JetStream = true
	opts.StoreDir = t.TempDir()
	system := server.NewAccount("SYS")
	opts.Accounts, opts.SystemAccount = []*server.Account{system}, "SYS"
	opts.Users = []*server.User{{Username: "admin", Password: "p", Account: system}}
	s := test.RunServer(&opts)
	defer s.Shutdown()
	nc := connectTo(t, s, nats.Name("shop"))
	expectEcho(t, nc)
	storeMessage(t, s)

	v, err := s.Varz(nil)
	if err != nil || v.ID != s.ID() || v.Port != opts.Port || v.InMsgs == 0 || v.JetStream.Config == nil {
		t.Errorf("%+v, %v", v, err)
	}
	c, err := s.Connz(&server.ConnzOptions{Subscriptions: true, Sort: "cid"})
	if err != nil || c.NumConns != len(c.Conns) || c.Conns[0].Name != "shop" || !slices.Contains(c.Conns[0].Subs, "echo") {
		t.Errorf("%+v, %v", c, err)
	}
	j, err := s.Jsz(&server.JSzOptions{Accounts: true, Streams: true, Config: true})
	if err != nil || j.Streams != 1 || j.Messages != 1 || j.AccountDetails[0].Streams[0].Config.Name != "ORDERS" ||
		j.AccountDetails[0].Streams[0].State.Msgs != 1 {
		t.Errorf("%+v, %v", j, err)
	}
	if _, err := s.Connz(&server.ConnzOptions{Sort: "size"}); err == nil {
		t.Error("connections were sorted by what they do not have")
	}

	if s.HTTPHandler() == nil {
		t.Error("no handler of the pages")
	}
	resp, err := http.Get("http://" + s.MonitorAddr().String() + "/jsz?streams=true")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	var page server.JSInfo
	if err != nil || json.Unmarshal(text, &page) != nil || page.Messages != 1 {
		t.Errorf("%s, %v", text, err)
	}
	ask, err := json.Marshal(&server.ConnzEventOptions{EventFilterOptions: server.EventFilterOptions{Name: s.Name(), ExactMatch: true}})
	if err != nil {
		t.Fatal(err)
	}
	var response server.ServerAPIConnzResponse
	harness.RequestJSON(t, connectTo(t, s, nats.UserInfo("admin", "p")), "$SYS.REQ.SERVER.PING.CONNZ", string(ask), &response)
	if response.Server.ID != s.ID() || response.Error != nil || response.Data.NumConns == 0 {
		t.Errorf("%+v", response)
	}
	var account server.ServerAPIAccountzResponse
	harness.RequestJSON(t, connectTo(t, s, nats.UserInfo("admin", "p")), "$SYS.REQ.SERVER.PING.ACCOUNTZ", `{"account":"SYS"}`, &account)
	if account.Data == nil || account.Data.Account == nil || account.Data.Account.AccountName != "SYS" || account.Data.Account.ClientCnt == 0 {
		t.Errorf("%+v", account)
	}
}

// A program asks the server in it for the pages that others read over HTTP.
func TestPagesWithoutNetwork(t *testing.T) {
	hub := test.DefaultTestOptions
	hub.Port = -1
	hub.ServerName = "hub"
	hub.LeafNode.Host = "127.0.0.1"
	hub.LeafNode.Port = -1
	hub.Cluster = server.ClusterOpts{Name: "C", Host: "127.0.0.1", Port: -1}
	s := test.RunServer(&hub)
	defer s.Shutdown()
	peer := test.DefaultTestOptions
	peer.Port, peer.ServerName = -1, "peer"
	peer.Cluster, peer.Routes = server.ClusterOpts{Name: "C", Host: "127.0.0.1", Port: -1}, server.RoutesFromStr("nats://"+s.ClusterAddr().String())
	defer test.RunServer(&peer).Shutdown()
	edge := test.DefaultTestOptions
	edge.Port, edge.ServerName = -1, "edge"
	edge.LeafNode.Remotes = []*server.RemoteLeafOpts{{URLs: server.RoutesFromStr(fmt.Sprintf("nats://127.0.0.1:%d", hub.LeafNode.Port))}}
	defer test.RunServer(&edge).Shutdown()
	harness.WaitUntil(t, "peer and edge are there", func() bool { return s.NumRoutes() > 0 && s.NumLeafNodes() == 1 })

	if z, err := s.Routez(nil); err != nil || z.NumRoutes == 0 || z.Routes[0].RemoteName != "peer" {
		t.Errorf("%+v, %v", z, err)
	}
	if z, err := s.Leafz(&server.LeafzOptions{Subscriptions: true}); err != nil || z.NumLeafs != 1 || z.Leafs[0].Name != "edge" {
		t.Errorf("%+v, %v", z, err)
	}
	if z, err := s.Gatewayz(nil); err != nil || len(z.OutboundGateways) != 0 || z.ID != s.ID() {
		t.Errorf("%+v, %v", z, err)
	}
	expectEcho(t, connectTo(t, s, nats.Name("first")))
	connectTo(t, s, nats.Name("second"))
	if z, err := s.Subsz(&server.SubszOptions{Subscriptions: true, Test: "echo"}); err != nil || len(z.Subs) != 1 || z.Subs[0].Subject != "echo" {
		t.Errorf("%+v, %v", z, err)
	}
	if z, err := s.Connz(&server.ConnzOptions{Sort: server.ByInMsgs}); err != nil || z.Conns[0].Name != "first" {
		t.Errorf("%+v, %v", z, err)
	}
	if z, err := s.Accountz(&server.AccountzOptions{Account: "$G"}); err != nil || z.Account.ClientCnt != 2 {
		t.Errorf("%+v, %v", z, err)
	}
	if _, err := s.Accountz(&server.AccountzOptions{Account: "NONE"}); err == nil {
		t.Error("an account that is not there was described")
	}

	if h := s.Healthz(nil); h.Status != "ok" || h.Error != "" {
		t.Errorf("%+v", h)
	}
	if h := s.Healthz(&server.HealthzOptions{Stream: "ORDERS"}); h.StatusCode != http.StatusBadRequest || h.Error == "" {
		t.Errorf("a stream without its account: %+v", h)
	}
	s.Shutdown()
	if h := s.Healthz(nil); h.Status == "ok" {
		t.Errorf("after Shutdown: %+v", h)
	}
}

// A program's own logger gets the levels passed to SetLogger, whatever the options say.
func TestOwnLog(t *testing.T) {
	for _, wanted := range []bool{true, false} {
		log := new(testutil.Log)
		opts := test.DefaultTestOptions
		opts.Port = -1
		opts.Debug = !wanted
		opts.Trace = !wanted
		s := test.RunServerCallback(&opts, func(s *server.Server) { s.SetLogger(log, wanted, wanted) })
		expectEcho(t, connectTo(t, s))
		s.Shutdown()
		if !log.Has("INF ") || log.Has("TRC ") != wanted || log.Has("DBG ") != wanted {
			t.Errorf("debug and trace %v: %q", wanted, log.Lines())
		}
	}
}

// GenTLSConfig refuses files that it cannot use, and says which. [embedded.md 2]
func TestGenTLSConfigRefusals(t *testing.T) {
	ca := harness.NewAuthority(t)
	cert, key := ca.Issue(t, "server", "")
	_, otherKey := ca.Issue(t, "other", "")
	for want, opts := range map[string]server.TLSConfigOpts{
		"missing 'cert_file'":                     {KeyFile: key},
		"error parsing X509 certificate/key pair": {CertFile: cert, KeyFile: otherKey},
		"certificate authority: ":                 {CaFile: filepath.Join(t.TempDir(), "missing.pem")},
		"failed to parse root ca certificate":     {CaFile: key},
	} {
		if _, err := server.GenTLSConfig(&opts); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// A reload that is refused applies none of its changes, not even the valid ones. [C-17]
func TestRefusedReloadChangesNothing(t *testing.T) {
	opts := test.DefaultTestOptions
	opts.Port, opts.MaxPayload = -1, 100
	s := harness.StartWithOptions(t, &opts)
	invalid := &server.Permissions{Publish: &server.SubjectPermission{Allow: []string{"a..b"}}}
	for want, change := range map[string]func(*server.Options){
		`user "ann"`:       func(o *server.Options) { o.Users = []*server.User{{Username: "ann", Permissions: invalid}} },
		"client_advertise": func(o *server.Options) { o.ClientAdvertise = "127.0.0.1:port" },
		"default sentinel": func(o *server.Options) { o.DefaultSentinel = "token" },
	} {
		next := opts.Clone()
		next.MaxPayload = 200
		change(next)
		if err := s.ReloadOptions(next); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if got := connectTo(t, s).MaxPayload(); got != 100 {
			t.Errorf("%s: max_payload is %d after the refused reload", want, got)
		}
	}
}

// A client without credentials is logged in as no_auth_user also if that user is an nkey.
func TestNoAuthUserIsNkey(t *testing.T) {
	user, err := nkeys.CreateUser()
	if err != nil {
		t.Fatal(err)
	}
	public, err := user.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	srv := harness.StartEmbedded(t, fmt.Sprintf(`
		accounts { GUESTS { users: [{nkey: %s}] } }
		no_auth_user: %[1]s
		websocket { listen: "127.0.0.1:-1", no_tls: true, no_auth_user: %[1]s }`, public))
	for _, url := range []string{srv.URL(), srv.WebSocketURL()} {
		var response struct {
			Data struct{ User, Account string }
		}
		harness.RequestJSON(t, harness.ConnectTo(t, url), "$SYS.REQ.USER.INFO", "", &response)
		if response.Data.User != public || response.Data.Account != "GUESTS" {
			t.Errorf("%s: logged in as %+v", url, response.Data)
		}
	}
}
