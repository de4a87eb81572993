package server_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// linkRule is a setting that denies subjects on a link between a listening server and a dialing one.
type linkRule struct {
	cluster, user, remote string // where the setting is; see expandRule
	listener              string // further options of a leafnode's hub
	isDialers             bool   // the dialing server has the setting
	isFromDialer          bool   // it applies to the messages of the dialing server
}

var linkRules = map[string]linkRule{
	"import":               {cluster: "permissions { import: {deny: DENIED} }", isFromDialer: true},
	"export":               {cluster: "permissions { export: {deny: DENIED} }"},
	"import allowed":       {cluster: "permissions { import: ALLOWED }", isDialers: true},
	"export allowed":       {cluster: "permissions { export: ALLOWED }", isDialers: true, isFromDialer: true},
	"publish":              {user: "publish: {deny: DENIED}", isFromDialer: true},
	"subscribe":            {user: "subscribe: {deny: DENIED}"},
	"publish allowed":      {user: "publish: ALLOWED", isFromDialer: true},
	"subscribe allowed":    {user: "subscribe: ALLOWED"},
	"publish or respond":   {user: "publish: ALLOWED, allow_responses: true", isFromDialer: true},
	"deny_imports":         {remote: "deny_imports: DENIED", isDialers: true},
	"deny_exports":         {remote: "deny_exports: DENIED", isDialers: true, isFromDialer: true},
	"publish of hub":       {user: "publish: {deny: DENIED}", remote: "hub: true", isFromDialer: true},
	"subscribe of hub":     {user: "subscribe: {deny: DENIED}", remote: "hub: true"},
	"deny_imports of hub":  {remote: "hub: true, deny_imports: DENIED", isDialers: true},
	"deny_exports of hub":  {remote: "hub: true, deny_exports: DENIED", isDialers: true, isFromDialer: true},
	"subscribe with queue": {user: `subscribe: {allow: ALLOWED, deny: "ruled.* other"}`},
}

// expandRule replaces DENIED and ALLOWED with the list that denies neverAllowed and the given subject.
func expandRule(rule, denied string) string {
	allowed := slices.DeleteFunc([]string{"kept.>", ruledOne, ruledTwo}, func(s string) bool { return s == denied })
	list := func(subjects ...string) string { return `["` + strings.Join(subjects, `", "`) + `"]` }
	return strings.NewReplacer("DENIED", list(neverAllowed, denied), "ALLOWED", list(allowed...)).Replace(rule)
}

// config returns the configuration of the server that dials addr, or of the one that listens there.
func (r linkRule) config(addr string, isDialer bool, denied string) string {
	switch {
	case r.cluster != "":
		c := harness.Cluster{Name: "C", Listen: addr}
		if isDialer {
			c = harness.Cluster{Name: "C", Routes: []string{addr}}
		}
		if isDialer == r.isDialers {
			c.Options = expandRule(r.cluster, denied)
		}
		return c.String()
	case isDialer:
		return fmt.Sprintf(spoke, fmt.Sprintf(`{ url: "nats://leaf:pw@%s", %s }`, addr, expandRule(r.remote, denied)))
	}
	return fmt.Sprintf(`leafnodes { listen: %q }
		authorization { users: [{user: app, password: pw}, {user: leaf, password: pw, permissions: { %s }}] }
		%s`, addr, expandRule(r.user, denied), r.listener)
}

// start starts both servers, with a rule that denies the given subject. startOther starts the one without the setting.
func (r linkRule) start(t *testing.T, startOther harness.Starter, denied string) ruledLink {
	startListener, startDialer := harness.StartEmbedded, startOther
	if r.isDialers {
		startListener, startDialer = startOther, harness.StartEmbedded
	}
	addr := harness.FreeAddr(t)
	listener := startListener(t, r.config(addr, false, denied))
	dialer := startDialer(t, r.config(addr, true, denied))
	l := ruledLink{from: listener, to: dialer, login: []nats.Option{nats.UserInfo("app", "pw")}}
	if r.isFromDialer {
		l.from, l.to = dialer, listener
	}
	l.isForeign = !listener.IsEmbedded() || !dialer.IsEmbedded()
	l.deny = func(subject string) {
		if r.isDialers {
			dialer.Reload(t, r.config(addr, true, subject))
		} else {
			listener.Reload(t, r.config(addr, false, subject))
		}
	}
	return l
}

// A reload applies the permissions of a route or leafnode to the open connection. [R-31] [L-41]
func TestLinkPermissionsChangeInPlace(t *testing.T) {
	for name, rule := range linkRules {
		t.Run(name, func(t *testing.T) { rule.start(t, harness.StartEmbedded, ruledOne).checkChanges(t) })
	}
}

// A link to a server that takes no updates stays too, unless a right is new that the server learns only in the
// handshake. [R-31] [L-41]
func TestLinkPermissionsChangeBesideOtherServers(t *testing.T) {
	start := func(t testing.TB, config string) harness.Server {
		return harness.StartNATSServer(t, harness.CurrentNATS, config)
	}
	for _, name := range []string{"publish", "publish of hub", "deny_exports", "export"} {
		t.Run(name, func(t *testing.T) { linkRules[name].start(t, start, ruledOne).checkChanges(t) })
	}
	for _, name := range []string{"subscribe", "subscribe allowed", "deny_imports"} {
		t.Run(name, func(t *testing.T) { linkRules[name].start(t, start, neverAllowed).checkChanges(t) })
		t.Run(name+" widened", func(t *testing.T) {
			l := linkRules[name].start(t, start, ruledOne)
			from, to := harness.Connect(t, l.from, l.login...), harness.Connect(t, l.to, l.login...)
			sub := harness.Subscribe(t, to, ruledOne)
			harness.AwaitDelivery(t, from, to, "kept.mark")
			l.deny(ruledTwo)
			harness.WaitUntil(t, "the new right works", func() bool {
				harness.Publish(t, from, ruledOne, "x")
				n, _, _ := sub.Pending()
				return n > 0
			})
		})
	}
}

// The last release takes updates too. [R-31] [L-41]
func TestLinkPermissionsChangeBesideTheLastRelease(t *testing.T) {
	for name, rule := range linkRules {
		t.Run(name, func(t *testing.T) { rule.start(t, harness.StartLastRelease, ruledOne).checkChanges(t) })
	}
}

// A new account JWT applies its default permissions and the templates of its signing keys to an open leafnode
// connection. [L-41]
func TestLeafnodePermissionsFollowAccountJWT(t *testing.T) {
	for _, name := range []string{"default publish", "default subscribe", "scoped publish", "scoped subscribe"} {
		t.Run(name, func(t *testing.T) {
			isScoped, isPublish := strings.HasPrefix(name, "scoped"), strings.HasSuffix(name, "publish")
			operator, system := newKey(t, nkeys.CreateOperator), newKey(t, nkeys.CreateAccount)
			account, scopeKey := newKey(t, nkeys.CreateAccount), newKey(t, nkeys.CreateAccount)
			accountJWT := func(denied string) string {
				claims, scope := jwt.NewAccountClaims(account.id), jwt.NewUserScope()
				p := &claims.DefaultPermissions
				if isScoped {
					p = &scope.Template.Permissions
				}
				if isPublish {
					p.Pub.Deny.Add(neverAllowed, denied)
				} else {
					p.Sub.Deny.Add(neverAllowed, denied)
				}
				scope.Key = scopeKey.id
				claims.SigningKeys.AddScopedSigner(scope)
				return operator.sign(t, claims)
			}
			hub := harness.StartEmbedded(t, fmt.Sprintf(`operator: %q, system_account: %s, resolver { type: full, dir: %q }
				resolver_preload { %[2]s: %[4]q, %s: %q }, leafnodes { listen: "127.0.0.1:-1" }`,
				operator.sign(t, jwt.NewOperatorClaims(operator.id)), system.id, t.TempDir(),
				operator.sign(t, jwt.NewAccountClaims(system.id)), account.id, accountJWT(ruledOne)))
			credentials := account.newCredentials(t, func(*jwt.UserClaims) {})
			if isScoped {
				credentials = scopeKey.newCredentials(t, func(u *jwt.UserClaims) { u.SetScoped(true); u.IssuerAccount = account.id })
			}
			leaf := harness.StartEmbedded(t, fmt.Sprintf(spoke, fmt.Sprintf(`{ url: "nats://%s", credentials: %q }`, hub.LeafAddr(), credentials)))
			admin := harness.Connect(t, hub, nats.UserCredentials(system.newCredentials(t, func(*jwt.UserClaims) {})))
			app := account.newCredentials(t, func(u *jwt.UserClaims) { u.Pub.Allow.Add(">"); u.Sub.Allow.Add(">") })
			l := ruledLink{from: hub, to: leaf, login: []nats.Option{nats.UserCredentials(app)}}
			if isPublish {
				l.from, l.to = leaf, hub
			}
			l.deny = func(subject string) {
				if m := harness.Request(t, admin, "$SYS.REQ.CLAIMS.UPDATE", accountJWT(subject)); !strings.Contains(string(m.Data), "jwt updated") {
					t.Fatalf("push: %s", m.Data)
				}
			}
			l.checkChanges(t)
		})
	}
}

// What a leafnode has sent before it learned of a change is refused, and does not close the connection. Its interest
// counts again once it is allowed, unless the leafnode has withdrawn it. [L-41]
func TestLeafnodeSurvivesWithdrawnRight(t *testing.T) {
	config := func(denied string) string {
		return linkRule{user: "publish: {deny: DENIED}, subscribe: {deny: DENIED}"}.config("127.0.0.1:-1", false, denied)
	}
	hub := harness.StartEmbedded(t, config(neverAllowed))
	app := harness.Connect(t, hub, nats.UserInfo("app", "pw"), nats.NoEcho())
	sub := harness.Subscribe(t, app, ruledOne)
	leaf := harness.OpenLeaf(t, hub)
	leaf.Send(t, `CONNECT {"user":"leaf","pass":"pw","name":"leaf"}|LS+ ruled.one gone 1|`)
	leaf.ExpectAlive(t)
	expect := func(want ...string) {
		t.Helper()
		harness.Publish(t, app, ruledOne, "x")
		harness.Flush(t, app)
		if got := leaf.ExpectAlive(t); !slices.Equal(got, want) {
			t.Fatalf("the leafnode got %q, want %q", got, want)
		}
	}

	hub.Reload(t, config(ruledOne))
	leaf.Send(t, "LMSG ruled.one 1|x|LS+ ruled.one late 1|LS- ruled.one gone|")
	expect("LS- ruled.one")
	harness.ExpectNothing(t, app, sub)

	hub.Reload(t, config(neverAllowed))
	expect("LS+ ruled.one", "LMSG ruled.one | late 1", "x")
}

// With allow_responses, a leafnode may still answer the open requests that it may still receive, and no others. [L-41]
func TestLeafnodeAnswersOnlyPermittedRequests(t *testing.T) {
	config := func(denied string) string {
		return linkRule{user: "subscribe: {deny: DENIED}, allow_responses: true"}.config("127.0.0.1:-1", false, denied)
	}
	hub := harness.StartEmbedded(t, config(neverAllowed))
	app := harness.Connect(t, hub, nats.UserInfo("app", "pw"))
	responses := harness.Subscribe(t, app, "reply.*")
	leaf := harness.OpenLeaf(t, hub)
	leaf.Send(t, `CONNECT {"user":"leaf","pass":"pw","name":"leaf"}|LS+ ruled.*|`)
	leaf.ExpectAlive(t)
	harness.PublishMsg(t, app, &nats.Msg{Subject: ruledOne, Reply: "reply.one"})
	harness.PublishMsg(t, app, &nats.Msg{Subject: ruledTwo, Reply: "reply.two"})
	harness.Flush(t, app)

	hub.Reload(t, config(ruledOne))
	leaf.Send(t, "LMSG reply.one 1|x|LMSG reply.two 1|x|")
	if got := leaf.ExpectAlive(t); !slices.Contains(got, "LS- reply.one") {
		t.Errorf("the leafnode got %q, want the reply subject withdrawn", got)
	}
	harness.Expect(t, responses, "reply.two", "x")
}

// A pull that has crossed a leafnode connection ends with the right to send it. Other consumers' pulls stay. [L-41]
func TestPullEndsWithRightOfLeafnode(t *testing.T) {
	const next = "$JS.hub.API.CONSUMER.MSG.NEXT.S."
	for _, c := range []struct {
		name, rule, denied string
		numPulls           int
	}{
		{"publish", "publish", next + "A", 1},
		{"publish after mapping", "publish", "$JS.API.CONSUMER.MSG.NEXT.S.A", 1},
		{"many inboxes", "publish", next + "A", 40},
		{"deny_exports", "deny_exports", next + "A", 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			rule := linkRules[c.rule]
			rule.listener = fmt.Sprintf("jetstream { domain: hub, store_dir: %q }", t.TempDir())
			l := rule.start(t, harness.StartEmbedded, neverAllowed)
			puller, app := harness.Connect(t, l.from), harness.Connect(t, l.to, l.login...)
			harness.Request(t, app, "$JS.API.STREAM.CREATE.S", `{"name":"S"}`)
			inbox := harness.Subscribe(t, puller, "inbox.>")
			harness.AwaitDelivery(t, puller, app, "kept.ready")
			for _, name := range []string{"A", "B"} {
				harness.Request(t, app, "$JS.API.CONSUMER.CREATE.S."+name,
					fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":%q,"ack_policy":"explicit"}}`, name))
				for i := range c.numPulls {
					harness.PublishMsg(t, puller, &nats.Msg{Subject: next + name, Reply: fmt.Sprint("inbox.", name, ".", i), Data: []byte("5")})
				}
			}
			harness.AwaitDelivery(t, puller, app, "kept.pulled")

			l.deny(c.denied)
			harness.AwaitDelivery(t, puller, app, "kept.denied") // the hub has heard of deny_exports
			harness.Request(t, app, "S", "first")
			harness.Request(t, app, "S", "second")
			for {
				m := harness.Next(t, inbox)
				if strings.HasPrefix(m.Reply, "$JS.ACK.") && strings.Contains(m.Reply, ".S.A.") {
					t.Fatalf("the denied pull got %q", m.Data)
				}
				if string(m.Data) == "second" {
					return
				}
			}
		})
	}
}

// A route refuses a message that was under way when its import was withdrawn, and stays open.
func TestRouteRefusesWithdrawnImport(t *testing.T) {
	config := func(denied string) string { return linkRules["import"].config("127.0.0.1:-1", false, denied) }
	srv := harness.StartEmbedded(t, config(neverAllowed))
	app := harness.Connect(t, srv)
	sub := harness.Subscribe(t, app, ruledOne)
	route := harness.OpenRoute(t, srv)
	route.Send(t, `CONNECT {"name":"T","cluster":"C"}|INFO {"server_id":"T","server_name":"T","cluster":"C"}|RMSG $G ruled.one 5|early|`)
	route.ExpectAlive(t)
	harness.Expect(t, sub, ruledOne, "early")

	srv.Reload(t, config(ruledOne))
	route.Send(t, "RMSG $G ruled.one 4|late|")
	if got := route.ExpectAlive(t); !slices.Contains(got, "RS- $G ruled.one") {
		t.Errorf("the route got %q, want the interest withdrawn", got)
	}
	harness.ExpectNothing(t, app, sub)
}

// A server does not pick a member of a queue group whose server would refuse the message. [R-31] [L-16]
func TestQueueGroupAvoidsRefusingServer(t *testing.T) {
	for _, name := range []string{"import", "deny_imports"} {
		t.Run(name, func(t *testing.T) {
			l := linkRules[name].start(t, harness.StartEmbedded, neverAllowed)
			from, to := harness.Connect(t, l.from, l.login...), harness.Connect(t, l.to, l.login...)
			harness.QueueSubscribe(t, to, "ruled.*", "q")
			harness.AwaitDelivery(t, from, to, "kept.ready")
			l.deny(ruledOne)
			harness.AwaitDelivery(t, from, to, "kept.mark")
			member := harness.QueueSubscribe(t, from, "ruled.*", "q")
			for range 50 {
				harness.Publish(t, from, ruledOne, "x")
			}
			harness.Flush(t, from)
			if n, _, _ := member.Pending(); n != 50 {
				t.Errorf("the permitted member got %d of 50 messages", n)
			}
		})
	}
}

// A later INFO makes a nats-server forget the subjects that stay in its JetStream domain, unless the INFO lists them.
// [L-41]
func TestLaterInfoKeepsDomainsApart(t *testing.T) {
	rule := linkRules["publish"]
	hub := harness.StartEmbedded(t, rule.config("127.0.0.1:-1", false, neverAllowed))
	leaf := harness.OpenLeaf(t, hub)
	leaf.Send(t, `CONNECT {"user":"leaf","pass":"pw","name":"leaf","domain":"edge"}|`)
	leaf.ExpectAlive(t)
	hub.Reload(t, rule.config("127.0.0.1:-1", false, ruledOne))
	if info, _ := leaf.ReadLine(t); strings.Count(info, `"$KV.`) != 2 || !strings.Contains(info, ruledOne) {
		t.Errorf("the permissions lack denied subjects: %s", info)
	}
}
