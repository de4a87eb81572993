package security_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// No password, token, seed, bearer JWT, key or header shows in a page, event, reply, trace, span,
// metric, log line or error. [C-23] [O-13]
func TestSecretsAreNeverShown(t *testing.T) {
	for name, scenario := range map[string]func(*canaries){
		"configured":    func(c *canaries) { runSystem(c, configuredMode(c)) },
		"operator":      func(c *canaries) { runSystem(c, operatorMode(c)) },
		"token":         runWithToken,
		"callout":       runWithCallout,
		"configuration": checkFaultyConfigurations,
		"commands":      runFaultyCommands,
		"environment":   runWithEnvironment,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scenario(newCanaries(t))
		})
	}
}

// mode is how a system knows its users. Account APP imports the service "work" from SVC, which
// learns who asks, and measures the latency.
type mode struct {
	config        string
	account       string // APP's name
	sys, app, svc nats.Option
	others        []nats.Option // more users of APP
	remote        string        // a leafnode's remote, with %s for the hub's address
	form          url.Values    // APP's user on the live page
	shown         string        // what is no secret, and has to be shown
}

func configuredMode(c *canaries) mode {
	login := func(user string) nats.Option { return nats.UserInfo(user, c.secret(user)) }
	nkey := c.key(nkeys.CreateUser)
	return mode{
		config: c.fill(`system_account: SYS
			accounts {
				SYS { users: [{user: sys, password: <sys>}] }
				SVC { users: [{user: svc, password: <svc>}], exports: [{service: work, latency: {sampling: 100, subject: latency}}] }
				APP {
					users: [{user: app, password: <app>}, {nkey: %s}], jetstream: enabled, msg_trace: traces
					imports: [{service: {account: SVC, subject: work}, share: true}]
				}
			}`, nkey.public),
		account: "APP", sys: login("sys"), app: login("app"), svc: login("svc"), others: []nats.Option{nats.Nkey(nkey.public, nkey.Sign)},
		remote: `{url: "nats://%s", nkey: ` + nkey.seed + `}`, form: url.Values{"user": {"app"}, "password": {c.secret("app")}}, shown: nkey.public,
	}
}

func operatorMode(c *canaries) mode {
	op, scope := c.key(nkeys.CreateOperator), c.key(nkeys.CreateAccount)
	sys := c.key(nkeys.CreateAccount)
	app := c.key(nkeys.CreateAccount)
	svc := c.key(nkeys.CreateAccount)
	svcClaims, appClaims := jwt.NewAccountClaims(svc.public), jwt.NewAccountClaims(app.public)
	svcClaims.Exports.Add(&jwt.Export{Subject: "work", Type: jwt.Service, Latency: &jwt.ServiceLatency{Sampling: 100, Results: "latency"}})
	appClaims.Imports.Add(&jwt.Import{Subject: "work", Type: jwt.Service, Account: svc.public, Share: true})
	appClaims.Trace = &jwt.MsgTrace{Destination: "traces"}
	appClaims.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1}
	role := jwt.NewUserScope()
	role.Key, role.Template.BearerToken = scope.public, true
	appClaims.SigningKeys.AddScopedSigner(role)
	scoped := c.bearer("by its scope", scope, func(u *jwt.UserClaims) {
		u.IssuerAccount, u.UserPermissionLimits = app.public, jwt.UserPermissionLimits{}
	})
	bearer := func(token string) nats.Option {
		return nats.UserJWT(func() (string, error) { return token, nil }, func([]byte) ([]byte, error) { return nil, nil })
	}
	creds := func(token string, k keyPair) string {
		return string(testutil.Must(jwt.FormatUserConfig(token, []byte(k.seed))))
	}
	signer, leaf := c.key(nkeys.CreateUser), c.key(nkeys.CreateUser)
	signed := testutil.Must(jwt.NewUserClaims(signer.public).Encode(app))
	leafCreds := creds(c.bearer("of the leafnode", app, func(u *jwt.UserClaims) { u.Subject = leaf.public }), leaf)
	return mode{
		config: fmt.Sprintf("operator: %s\nsystem_account: %s\nresolver: MEMORY\ndefault_sentinel: %s\nresolver_preload { %[2]s: %[4]s, %s: %s, %s: %s }",
			testutil.Must(jwt.NewOperatorClaims(op.public).Encode(op)), sys.public, c.bearer("sentinel", app,
				nil), testutil.Must(jwt.NewAccountClaims(sys.public).Encode(op)),
			app.public, testutil.Must(appClaims.Encode(op)), svc.public, testutil.Must(svcClaims.Encode(op))),
		account: app.public, sys: bearer(c.bearer("sys", sys, nil)), app: bearer(c.bearer("app", app, nil)), svc: bearer(c.bearer("svc", svc, nil)),
		others: []nats.Option{bearer(scoped), nats.Name("sentinel"), nats.UserJWTAndSeed(signed, signer.seed)},
		remote: fmt.Sprintf(`{url: "nats://%%s", credentials: %q}`, c.file(leafCreds)), form: url.Values{"credentials": {leafCreds}}, shown: signed,
	}
}

// hubConfig returns a server with every listener, and with links that work and links that fail.
func hubConfig(c *canaries, m mode, gatewayPort int) string {
	return m.config + c.fill(`
		cluster {
			name: C, listen: "127.0.0.1:-1", authorization { user: r, password: [<route>, <route2>], timeout: 20 }
			routes: ["nats://r:<deadroute>@%[1]s"]
		}
		gateway {
			name: C, listen: "127.0.0.1:%[2]d", authorization { user: g, password: <gateway>, timeout: 20 }
			gateways: [{name: DEAD, urls: ["nats://g:<deadgateway>@%[1]s", "nats://<gatewaytoken>@%[1]s"]}]
		}
		leafnodes { listen: "127.0.0.1:-1" }
		websocket { listen: "127.0.0.1:-1", no_tls: true, headers { Api-Key: <webheader> } }
		trace { otlp {
			url: "http://o:<otlppass>@%[3]s/?key=<otlpquery>", headers { Authorization: "Bearer <otlpheader>" }
			compression: none, interval: "10ms"
		} }`, c.deadEnd(), gatewayPort, c.echoServer())
}

// runSystem drives a cluster with a gateway and a leafnode through its life.
func runSystem(c *canaries, m mode) {
	t, gatewayPort := c.t, harness.FreePort(c.t)
	config := hubConfig(c, m, gatewayPort)
	hub := c.start("hub", config)
	sys := c.watch("the events", harness.Connect(t, hub, m.sys))
	app := c.watch("the account's messages", harness.Connect(t, hub, m.app))
	svc := c.watch("the service's messages", harness.Connect(t, hub, m.svc))
	harness.Respond(t, svc, "work", func(*nats.Msg) []byte { return nil })

	peer := c.start("peer", m.config+c.fill(`
		cluster { name: C, listen: "127.0.0.1:-1", routes: ["nats://r:<route2>@%s"] }
		gateway { name: C, listen: "127.0.0.1:-1" }`, hub.ClusterAddr()))
	far := c.start("far", m.config+c.fill(`
		jetstream { store_dir: %q, key: <storekey>, prev_key: <oldstorekey> }
		gateway { name: F, listen: "127.0.0.1:-1", gateways: [{name: C, url: "nats://g:<gateway>@127.0.0.1:%d"}] }`, t.TempDir(), gatewayPort))
	leaf := c.start("leaf", c.fill(`leafnodes { remotes: [
		%[1]s
		{url: "nats://nobody:<leafpass>@%[2]s", account: A}, {url: "nats://<leaftoken>@%[2]s", account: B}
		{url: "ws://u:<deadleaf>@%[3]s", proxy { url: "http://p:<proxyurl>@%[4]s", username: p, password: <proxy> }}
		{url: "nats://%[2]s", account: C, credentials: %[5]q}, {url: "nats://%[2]s", account: D, nkey: %[6]sX}
	]}
	accounts { A {}, B {}, C {}, D {} }`, fmt.Sprintf(m.remote, hub.LeafAddr()), hub.LeafAddr(), c.deadEnd(), c.echoServer(),
		c.file(c.fill("-----BEGIN USER NKEY SEED-----\n%s\n------END USER NKEY SEED------\n", c.key(nkeys.CreateUser).seed)), c.key(nkeys.CreateUser).seed))
	c.awaitLog(hub, "Route connection created", "Inbound gateway connection", "Error trying to connect to gateway")
	c.awaitLog(leaf, "Leafnode connection created", "proxy ", "leafnode nkey")

	for _, user := range append(m.others, m.app) {
		nc := harness.Connect(t, hub, user)
		traced := nats.Header{"traceparent": {"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"}}
		testutil.Must(nc.RequestMsg(&nats.Msg{Subject: "work", Header: traced}, time.Minute))
		nc.Close()
	}
	c.await("the service's messages", "Nats-Request-Info", "service_latency", m.shown)
	c.await("the account's messages", "traces map")
	c.await("the spans", "work")
	c.record("the replies", harness.Request(t, harness.Connect(t, far, m.app), "$JS.API.INFO", "").Data)

	stranger := c.bearer("of an unknown account", c.key(nkeys.CreateAccount), nil)
	c.sendBadLogins(stranger, hub.Addr(), hub.ClusterAddr(), hub.LeafAddr(), fmt.Sprint("127.0.0.1:", gatewayPort),
		strings.TrimPrefix(hub.WebSocketURL(), "ws://"))
	c.await("the events", ".CONNECT", ".DISCONNECT", "CLIENT.AUTH.ERR", m.shown)
	c.submitLivePageForm(hub, m.form)
	c.submitLivePageForm(hub, url.Values{"user": {"app"}, "password": {c.secret("form")}, "credentials": {stranger}})
	c.askSystem(sys, app, m.account)
	for _, srv := range []harness.Server{hub, peer, far, leaf} {
		c.readPages(srv, m.account)
	}
	c.await("the pages", m.shown)
	c.awaitLog(hub, "Spans do not reach", "<<- [CONNECT")
	reloadSecrets(c, hub, config)
}

// reloadSecrets changes the secrets, in reloads that fail and in one that succeeds.
func reloadSecrets(c *canaries, hub harness.Server, config string) {
	for i, change := range [][2]string{
		{"name: DEAD", "name: OTHER"},
		{c.secret("webheader"), c.secret("newheader")},
		{"no_tls: true", c.fill("no_tls: true, authorization { token: <webtoken> }")},
		{"leafnodes {", c.fill(`leafnodes { remotes: ["nats://u:<misplaced>@h"], `)},
	} {
		hub.Reload(c.t, verbose("hub", strings.Replace(config, change[0], change[1], 1)))
		harness.WaitUntil(c.t, "the reload fails", func() bool { return strings.Count(hub.Log(), "Failed to reload") > i })
	}
	for _, name := range []string{"route2", "gateway", "deadroute", "deadgateway", "otlppass", "otlpheader", "app"} {
		config = strings.ReplaceAll(config, c.secret(name), c.secret("new"+name))
	}
	hub.Reload(c.t, verbose("hub", config))
	c.awaitLog(hub, "Reloaded server configuration", "no longer accepted")
}

// runWithToken connects a client and a leafnode by a token, which the latter sends as its user too.
func runWithToken(c *canaries) {
	config := c.fill("authorization { token: <token> }\nleafnodes { listen: \"127.0.0.1:-1\" }\njetstream { store_dir: %q, key: <storekey> }", c.t.TempDir())
	hub := c.start("hub", config)
	leaf := c.start("leaf", c.fill(`leafnodes { remotes: [{url: "nats://<token>@%s"}] }`, hub.LeafAddr()))
	c.awaitLog(leaf, "Leafnode connection created")
	nc := c.watch("the account's messages", harness.Connect(c.t, hub, nats.Token(c.secret("token"))))
	harness.Request(c.t, nc, "$JS.API.STREAM.CREATE.S", `{"name":"S"}`)
	c.await("the account's messages", "api_audit")
	c.record("the replies", harness.Request(c.t, nc, "$SYS.REQ.ACCOUNT.PING.CONNZ", `{"auth":true}`).Data)

	// Headers are for the receivers of a message, and not for the log.
	other := harness.Connect(c.t, hub, nats.Token(c.secret("token")))
	nc.Close()
	sub := harness.Subscribe(c.t, other, "work")
	harness.PublishMsg(c.t, other, &nats.Msg{Subject: "work", Header: nats.Header{"Authorization": {c.fill("Bearer <header>")}}})
	if got := harness.Next(c.t, sub).Header.Get("Authorization"); got != c.fill("Bearer <header>") {
		c.t.Errorf("the receiver got the header %q", got)
	}
	c.submitLivePageForm(hub, url.Values{"password": {c.secret("token")}})
	c.readPages(hub)
	c.readPages(leaf)
	hub.Reload(c.t, verbose("hub", strings.Replace(config, c.secret("storekey"), c.secret("newstorekey"), 1)))
	c.awaitLog(hub, "Failed to reload")
}

// runWithCallout has a service authorize a client. The request to it has the password, in base64.
func runWithCallout(c *canaries) {
	issuer := c.key(nkeys.CreateAccount)
	srv := c.start("hub", c.fill(`authorization {
		timeout: 20, users: [{user: auth, password: <auth>}], auth_callout { issuer: %s, auth_users: [auth] }
	}`, issuer.public))
	harness.Respond(c.t, harness.Connect(c.t, srv, nats.UserInfo("auth", c.secret("auth"))), "$SYS.REQ.USER.AUTH", func(m *nats.Msg) []byte {
		request := testutil.Must(jwt.DecodeAuthorizationRequestClaims(string(m.Data)))
		response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
		response.Audience, response.Error = request.Server.ID, "wrong password"
		if request.ConnectOptions.Password == c.secret("app") {
			response.Error = ""
			response.Jwt = c.bearer("of the service", issuer, func(u *jwt.UserClaims) { u.Subject, u.Audience = request.UserNkey, "$G" })
		}
		return []byte(testutil.Must(response.Encode(issuer)))
	})
	harness.Connect(c.t, srv, nats.UserInfo("app", c.secret("app")))
	if nc, err := harness.Dial(srv, nats.UserInfo("app", c.secret("wrong"))); err == nil {
		nc.Close()
		c.t.Error("a wrong password is accepted")
	}
	c.readPages(srv)
	c.awaitLog(srv, "MSG $SYS.REQ.USER.AUTH")
}
