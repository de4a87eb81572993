package reference_test

import (
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

const fullResolver = `{type: full, dir: "<dir>/jwt", allow_delete: true}`

// changeScenarios compare what a reload or a new account JWT does to peers that are connected.
func changeScenarios() []scenario {
	return slices.Concat(reloadScenarios(), updateScenarios(), []scenario{
		{name: "reload/callout-users", play: playCalloutReload},
		{name: "reload/callout-added", play: func(r *run) {
			n := r.start("s", calloutUsers+authorization("timeout: 20"))
			client := n.connect(nats.UserInfo("alice", "alice-pw"))
			r.note("reload", "accepted", n.reload(calloutUsers+usualCallout))
			r.note("client", "connection", stateOf(client))
		}},
		{name: "reload/default-sentinel", play: func(r *run) {
			config := operatorWithA()
			n := r.start("s", config+"default_sentinel: "+bearerJWT(accountA, nil))
			client := n.connect()
			r.note("reload", "accepted", n.reload(config))
			r.note("client", "connection", stateOf(client))
		}},
		{name: "update/deleted", play: playDeletion},
		{name: "update/url-lookups", play: playURLLookups},
	})
}

func reloadScenarios() (scenarios []scenario) {
	usual := linkUsers("") + hubBlock("")
	moved := "accounts { A { users: [{user: a, password: pw}] }, B { users: [{user: leaf, password: pw}] } }\n"
	onlyClient := "accounts { A { users: [{user: a, password: pw}] } }\n"
	ownUsers := onlyClient + hubBlock("authorization {users: [{user: leaf, password: pw, account: A}]}")
	newPassword := strings.NewReplacer("leaf, password: pw", "leaf, password: new").Replace
	for name, c := range map[string]struct{ before, after string }{
		"user-removed":       {usual, onlyClient + hubBlock("")},
		"password":           {usual, newPassword(usual)},
		"moved":              {usual, moved + hubBlock("")},
		"type":               {usual, linkUsers("allowed_connection_types: [WEBSOCKET]") + hubBlock("")},
		"narrowed":           {usual, linkUsers(denySecret) + hubBlock("")},
		"own-block":          {usual, linkUsers("") + hubBlock("authorization {user: x, password: y}")},
		"other-user":         {usual, strings.Replace(usual, "user: b", "user: c", 1)},
		"proxy-required":     {usual + trustedProxy, linkUsers("proxy_required: true") + hubBlock("") + trustedProxy},
		"own-users-same":     {ownUsers, ownUsers + "max_connections: 99"},
		"own-users-password": {ownUsers, newPassword(ownUsers)},
	} {
		scenarios = append(scenarios, scenario{name: "reload/" + name, play: func(r *run) {
			hub := r.start("hub", c.before)
			peers := hub.connectPeers(leafCredentials, as("leaf"), as("a"))
			r.note("reload", "accepted", hub.reload(c.after))
			peers.noteRights()
		}})
	}
	return scenarios
}

// peers are a leafnode and a client with the same credentials, and another client of their account.
type peers struct {
	*node
	login         login
	leaf          *wire
	client, other *nats.Conn // client is nil if the credentials are only for leafnodes
}

func (n *node) connectPeers(in login, same, other nats.Option) peers {
	return peers{node: n, login: in, leaf: n.openLeaf(in), client: n.tryConnect(same), other: n.connect(other)}
}

// noteRights notes whether the peers are still connected, what they may do, and whether they can log in again.
func (p peers) noteRights() {
	p.note("leaf", "new login", p.attempt(listener{kind: kindLeaf, port: "leaf"}, p.login))
	p.note("client", "new login", p.attempt(listener{kind: kindClient}, p.login))
	state := p.leaf.state()
	isWitnessed := stateOf(p.other) == stays
	if state == stays && isWitnessed {
		state += ", receives " + p.leafReceives(p.leaf, "*.a", p.other) + ", sends " + p.leafSends(p.leaf, "secret.a", p.other)
	}
	p.note("leaf", "connection", state)
	if p.client == nil {
		return
	}
	state = stateOf(p.client)
	if state == stays && isWitnessed {
		state += ", receives " + p.carriedHere(p.other, p.client, "*.a", "pub.a", "secret.a")
	}
	p.note("client", "connection", state)
}

// carriedHere returns the subjects whose messages get from one client to another client of the same server.
func (r *run) carriedHere(from, to *nats.Conn, filter string, subjects ...string) string {
	sub := harness.Subscribe(r.t, to, filter)
	defer sub.Unsubscribe()
	for _, subject := range subjects {
		testutil.Check(r.t, from.PublishRequest(subject, "reply", []byte(subject)))
	}
	harness.Flush(r.t, from)
	var arrived []string
	for _, m := range r.pending(to, sub) {
		tokens := strings.Split(string(m.Data), ".")
		for i, token := range tokens {
			tokens[i] = stableName(token)
		}
		arrived = append(arrived, strings.Join(tokens, "."))
	}
	return listOf(arrived)
}

func playCalloutReload(r *run) {
	n := r.start("s", calloutUsers+usualCallout)
	service := n.startService(*serviceByPassword, false)
	client := n.connect(nats.Token("top-token"))
	r.note("reload", "accepted", n.reload(calloutAccounts(authEntry, aliceEntry, "{user: carol, password: pw}")+usualCallout))
	r.note("service", "connection", stateOf(service.conn))
	r.note("client", "connection", stateOf(client))
}

var (
	signerOfA = newAccountKey("A's signing key")
	scopeOfA  = newAccountKey("A's scoped signing key")
)

// accountWithSigners returns a JWT of the account A with a signing key and a scope.
func accountWithSigners(edit func(*jwt.AccountClaims)) string {
	return accountJWT(accountA, func(c *jwt.AccountClaims) {
		c.SigningKeys.Add(signerOfA.id)
		setScope(c, jwt.Permissions{})
		if edit != nil {
			edit(c)
		}
	})
}

func setScope(c *jwt.AccountClaims, permissions jwt.Permissions) {
	scope := jwt.NewUserScope()
	scope.Key, scope.Template.Permissions = scopeOfA.id, permissions
	c.SigningKeys.AddScopedSigner(scope)
}

func scopedUserJWT(tags ...string) string {
	return userJWT(scopeOfA, leafKey, func(c *jwt.UserClaims) {
		c.Name, c.IssuerAccount = "ann", accountA.id
		c.Tags.Add(tags...)
		c.SetScoped(true)
	})
}

func updateScenarios() (scenarios []scenario) {
	later := time.Now().Add(24 * time.Hour)
	noSecrets := jwt.Permissions{Sub: jwt.Permission{Deny: jwt.StringList{"secret.>"}}}
	for name, change := range map[string]func(*jwt.AccountClaims){
		"unchanged":      func(c *jwt.AccountClaims) { c.Description = "new" },
		"revoked":        func(c *jwt.AccountClaims) { c.RevokeAt(leafKey.id, later) },
		"all-revoked":    func(c *jwt.AccountClaims) { c.RevokeAt(jwt.All, later) },
		"key-removed":    func(c *jwt.AccountClaims) { c.SigningKeys.Remove(signerOfA.id) },
		"no-leafnodes":   func(c *jwt.AccountClaims) { c.Limits.LeafNodeConn = 0 },
		"no-clients":     func(c *jwt.AccountClaims) { c.Limits.Conn = 0 },
		"no-bearers":     func(c *jwt.AccountClaims) { c.Limits.DisallowBearer = true },
		"defaults":       func(c *jwt.AccountClaims) { c.DefaultPermissions = noSecrets },
		"scope-narrowed": func(c *jwt.AccountClaims) { setScope(c, noSecrets) },
	} {
		user := userJWT(signerOfA, leafKey, func(c *jwt.UserClaims) { c.IssuerAccount, c.BearerToken = accountA.id, name == "no-bearers" })
		if name == "scope-narrowed" {
			user = scopedUserJWT()
		}
		resolvers := []string{"full"}
		if name == "revoked" || name == "key-removed" {
			resolvers = append(resolvers, "memory", "url", "cache")
		}
		for _, resolver := range resolvers {
			scenarios = append(scenarios, scenario{name: "update/" + resolver + "-" + name, play: func(r *run) {
				hub, update := r.startWithResolver(resolver, backdated(accountWithSigners(nil)))
				peers := hub.connectPeers(withJWT("", user, leafKey), presentJWT(user, leafKey), asUserOf(accountA, nil))
				update(accountWithSigners(change))
				peers.noteRights()
			}})
		}
	}
	return scenarios
}

// startWithResolver starts a hub that finds the account A by the named kind of resolver. update replaces its JWT.
func (r *run) startWithResolver(resolver, first string) (hub *node, update func(token string)) {
	var served sync.Map
	served.Store(accountA.id, first)
	switch resolver {
	case "memory":
		hub = r.start("hub", operatorMode("MEMORY", first)+hubBlock(""))
		return hub, func(token string) {
			r.note("reload", "accepted", hub.reload(operatorMode("MEMORY", token)+hubBlock("")))
		}
	case "full":
		hub = r.start("hub", operatorMode(fullResolver, first)+hubBlock(""))
	case "url":
		hub = r.start("hub", operatorWithoutAccounts(r.serveAccounts(&served))+hubBlock(""))
	case "cache":
		store := r.start("store", operatorMode(fullResolver, first)+clusterBlock("store", ""))
		hub = r.start("hub", operatorMode(`{type: cache, dir: "<dir>/jwt"}`)+hubBlock("")+clusterBlock("hub", "", "store"))
		r.pathOf(hub.connect(asUserOf(systemAccount, nil)), store.connect(asUserOf(systemAccount, nil))).awaitInterest()
	}
	return hub, func(token string) {
		served.Store(accountA.id, token)
		hub.askAsSystem("$SYS.REQ.ACCOUNT."+accountA.id+".CLAIMS.UPDATE", token)
	}
}

// askAsSystem sends a request as a user of an operator's system account, and waits for this server's response.
func (n *node) askAsSystem(subject, data string) {
	c := n.connect(asUserOf(systemAccount, nil))
	responses := harness.Subscribe(n.t, c, nats.NewInbox())
	testutil.Check(n.t, c.PublishRequest(subject, responses.Subject, []byte(data)))
	for {
		if strings.Contains(string(harness.Next(n.t, responses).Data), fmt.Sprintf("%q", c.ConnectedServerId())) {
			return
		}
	}
}

// serveAccounts serves the JWTs in a map by their accounts' keys, and returns the resolver that fetches them.
func (r *run) serveAccounts(tokens *sync.Map) string {
	tokens.Store(systemAccount.id, systemJWT)
	tokens.Store("accounts", "") // servers try the bare URL when they start
	l := testutil.MustIn[net.Listener](r.t)(net.Listen("tcp", r.addr("accounts")))
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if token, ok := tokens.Load(filepath.Base(request.URL.Path)); ok {
			fmt.Fprint(w, token)
		} else {
			http.NotFound(w, request)
		}
	})}
	go s.Serve(l)
	r.t.Cleanup(func() { s.Close() })
	return `URL("http://<accounts>/accounts/")`
}

func playDeletion(r *run) {
	hub := r.start("hub", operatorMode(fullResolver, accountJWT(accountA, nil))+hubBlock(""))
	user := userJWT(accountA, leafKey, nil)
	peers := hub.connectPeers(withJWT("", user, leafKey), presentJWT(user, leafKey), asUserOf(accountA, nil))
	deletion := jwt.NewGenericClaims(operatorKey.id)
	deletion.Data["accounts"] = []string{accountA.id}
	hub.askAsSystem("$SYS.REQ.CLAIMS.DELETE", testutil.Must(deletion.Encode(operatorKey)))
	peers.noteRights()
}

// playURLLookups serves something unusual in place of an account JWT.
func playURLLookups(r *run) {
	var served sync.Map
	hub := r.start("hub", operatorWithoutAccounts(r.serveAccounts(&served)))
	for name, serve := range map[string]func(account *key) string{
		"right":           func(k *key) string { return accountJWT(k, nil) },
		"with a newline":  func(k *key) string { return accountJWT(k, nil) + "\n" },
		"decorated":       func(k *key) string { return string(testutil.Must(jwt.DecorateJWT(accountJWT(k, nil)))) },
		"another account": func(*key) string { return accountJWT(newAccountKey("another"), nil) },
		"system account":  func(*key) string { return accountJWT(systemAccount, nil) },
		"self-signed":     func(k *key) string { return testutil.Must(jwt.NewAccountClaims(k.id).Encode(k)) },
		"expired":         func(k *key) string { return accountJWT(k, func(c *jwt.AccountClaims) { c.Expires = 5 }) },
		"not yet valid":   func(k *key) string { return accountJWT(k, validLater) },
		"user JWT":        func(k *key) string { return bearerJWT(k, nil) },
		"empty":           func(*key) string { return "" },
	} {
		account := newAccountKey("N")
		in := withJWT("", bearerJWT(account, nil), nil)
		served.Store(account.id, serve(account))
		r.note("served", name, hub.attempt(listener{kind: kindClient}, in))
	}
}
