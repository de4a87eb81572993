package security_test

// This file has servers whose accounts can be changed in each of the three ways: by a reload of configured accounts, by
// pushed JWTs, and by a reload of resolver_preload.

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

const (
	byReload  = "reload"
	byPush    = "push"
	byPreload = "preload"
)

var waysToChange = []string{byReload, byPush, byPreload}

type object = map[string]any

// tenants is the state that a change works on. The account X exports to U. X has the user "x". U has the user "u", with
// the account's default permissions, and the unrestricted "admin".
type tenants struct {
	x, u *jwt.AccountClaims
	// Only a configuration has these.
	otherUsers, otherImporters int
	isJetStreamOff             bool
}

// changeWorld is either the single server "same" with JetStream, or four servers without: "same" and "route" in one
// cluster, "gateway" in another, and "leaf", which logs in to the first as "u".
type changeWorld struct {
	t        *testing.T
	way      string
	realm    *realm // its app is U
	exporter key
	places   []string
	servers  map[string]harness.Server
	fixed    map[string]string // the part of each server's configuration that never changes
	resolver map[string]string
	storeDir string
}

func startChangeWorld(t *testing.T, way string, places []string, edit func(*tenants)) *changeWorld {
	w := &changeWorld{
		t: t, way: way, realm: newRealm(t), exporter: newKey(t, nkeys.CreateAccount), places: places,
		servers: map[string]harness.Server{}, fixed: map[string]string{}, resolver: map[string]string{},
	}
	if len(places) == 1 {
		w.storeDir = t.TempDir()
		w.start("same", "", edit)
		return w
	}
	near, far := harness.FreeAddr(t), harness.FreeAddr(t)
	gateway := func(name, listen string) string {
		return fmt.Sprintf(`gateway { name: %s, listen: %q, gateways: [{name: C, url: "nats://%s"}, {name: FAR, url: "nats://%s"}] }`+
			"\n", name, listen, near, far)
	}
	w.start("gateway", gateway("FAR", far), edit)
	w.start("same", harness.Cluster{}.String()+gateway("C", near)+fmt.Sprintf("leafnodes { listen: %q, no_advertise: true }\n", harness.FreeAddr(t)), edit)
	w.start("route", harness.Cluster{}.WithRoutesTo(w.servers["same"]).String()+gateway("C", harness.FreeAddr(t)), edit)
	remote := fmt.Sprintf(`url: "nats://u:pw@%s"`, w.servers["same"].LeafAddr())
	if way != byReload {
		remote = fmt.Sprintf(`url: "nats://%s", credentials: %q`, w.servers["same"].LeafAddr(), credsFile(t, w.realm.app))
	}
	w.servers["leaf"] = harness.StartEmbedded(t, "leafnodes { remotes: [{"+remote+"}] }")
	return w
}

func (w *changeWorld) start(place, fixed string, edit func(*tenants)) {
	w.fixed[place], w.resolver[place] = "server_name: "+place+"\n"+fixed, "MEMORY"
	if w.way == byPush {
		w.resolver[place] = fullResolverConfig(w.t.TempDir())
	}
	w.servers[place] = harness.StartEmbedded(w.t, w.config(place, w.state(edit)))
}

// state returns the usual state after edit has changed it.
func (w *changeWorld) state(edit func(*tenants)) *tenants {
	s := &tenants{x: jwt.NewAccountClaims(w.exporter.public), u: jwt.NewAccountClaims(w.realm.app.public)}
	s.share(jwt.Stream, "ev.>")
	s.share(jwt.Service, "svc.>")
	s.u.AddMapping("m.>", jwt.WeightedMapping{Subject: "d.>"})
	if w.storeDir != "" {
		limits := jwt.JetStreamLimits{DiskStorage: -1, MemoryStorage: -1, Streams: -1, Consumer: -1}
		s.x.Limits.JetStreamLimits, s.u.Limits.JetStreamLimits = limits, limits
	}
	edit(s)
	return s
}

// share lets U import a subject from X.
func (s *tenants) share(kind jwt.ExportType, subject jwt.Subject) {
	export := &jwt.Export{Type: kind, Subject: subject}
	if kind == jwt.Service {
		export.ResponseType = jwt.ResponseTypeStream
	}
	s.x.Exports = append(s.x.Exports, export)
	s.u.Imports = append(s.u.Imports, &jwt.Import{Type: kind, Account: s.x.Subject, Subject: subject})
}

func (w *changeWorld) config(place string, s *tenants) string {
	config := w.fixed[place]
	if w.storeDir != "" {
		config += fmt.Sprintf("jetstream { enabled: %v, store_dir: %q }\n", !s.isJetStreamOff, w.storeDir)
	}
	if w.way != byReload {
		r := w.realm
		return config + r.config(w.t, w.resolver[place], s.x.Subject, encode(w.t, s.x, r.operator), s.u.Subject, encode(w.t, s.u, r.operator))
	}
	users := []object{{"user": "u", "password": "pw"}, {"user": "admin", "password": "pw", "permissions": object{"subscribe": ">"}}}
	for i := range s.otherUsers {
		users = append(users, object{"user": fmt.Sprint("other", i), "password": "pw"})
	}
	accounts := object{"X": configureAccount(s.x, []object{{"user": "x", "password": "pw"}}), "U": configureAccount(s.u, users)}
	accounts["SYS"] = object{}
	for i := range s.otherImporters {
		accounts[fmt.Sprint("N", i)] = configureAccount(&jwt.AccountClaims{Account: jwt.Account{Imports: s.u.Imports}}, []object{})
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(accounts); err != nil {
		w.t.Fatal(err)
	}
	return config + "system_account: SYS\naccounts: " + text.String()
}

// configureAccount returns the configuration that says the same as the claims.
func configureAccount(c *jwt.AccountClaims, users []object) object {
	exports, imports := []object{}, []object{}
	mappings := object{}
	for _, e := range c.Exports {
		export := object{e.Type.String(): e.Subject}
		if e.IsService() {
			export["response_type"] = "stream"
		}
		if e.TokenReq {
			export["accounts"] = []string{"U"}
		}
		exports = append(exports, export)
	}
	for _, im := range c.Imports {
		imports = append(imports, object{im.Type.String(): object{"account": "X", "subject": im.Subject}})
	}
	for source, to := range c.Mappings {
		mappings[string(source)] = to[0].Subject
	}
	account := object{"users": users, "exports": exports, "imports": imports, "mappings": mappings}
	if c.Limits.IsJSEnabled() {
		account["jetstream"] = true
	}
	if p := c.DefaultPermissions; len(p.Pub.Deny)+len(p.Sub.Deny) > 0 {
		permissions := object{"publish": object{"deny": append(p.Pub.Deny, "-")}, "subscribe": object{"deny": append(p.Sub.Deny, "-")}}
		if p.Resp != nil {
			permissions["allow_responses"] = true
		}
		account["default_permissions"] = permissions
	}
	return account
}

// change gives the named servers, or all, the usual state as edit changes it. A push reaches all.
func (w *changeWorld) change(edit func(*tenants), only ...string) {
	w.t.Helper()
	s := w.state(edit)
	if w.way == byPush {
		asSystem, _ := user(w.t, w.realm.system, nil)
		sys := harness.Connect(w.t, w.servers["same"], asSystem)
		defer sys.Close()
		// The importer comes first, so that its tokens are there when an export begins to need them.
		push(w.t, sys, encode(w.t, s.u, w.realm.operator))
		push(w.t, sys, encode(w.t, s.x, w.realm.operator))
		return
	}
	for place := range w.fixed {
		if len(only) == 0 || slices.Contains(only, place) {
			w.servers[place].Reload(w.t, w.config(place, s))
		}
	}
}

// connect connects "x", "u" or "admin". At the leafnode, everybody has the rights of "u".
func (w *changeWorld) connect(place, name string) *nats.Conn {
	w.t.Helper()
	login := nats.UserInfo(name, "pw")
	switch {
	case place == "leaf":
		login = nats.Name(name)
	case w.way == byReload:
	case name == "x":
		login, _ = user(w.t, w.exporter, nil)
	case name == "u":
		login, _ = user(w.t, w.realm.app, nil)
	default:
		login, _ = user(w.t, w.realm.app, func(c *jwt.UserClaims) { c.Sub.Allow.Add(">") })
	}
	return harness.Connect(w.t, w.servers[place], login, nats.NoReconnect())
}

// credsFile returns the credentials file of a new user of the account.
func credsFile(t *testing.T, acc key) string {
	u := newKey(t, nkeys.CreateUser)
	creds := testutil.Must(jwt.FormatUserConfig(encode(t, jwt.NewUserClaims(u.public), acc), testutil.Must(u.Seed())))
	path := filepath.Join(t.TempDir(), "user.creds")
	if err := os.WriteFile(path, creds, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
