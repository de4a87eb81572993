package security_test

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

// loginWithBearer sends a CONNECT with a bearer token, and does not wait for the outcome.
func loginWithBearer(t *testing.T, srv harness.Server, token string) *harness.Wire {
	t.Helper()
	w := harness.OpenWire(t, srv)
	w.Send(t, fmt.Sprintf(`CONNECT {"verbose":false,"jwt":%q}|`, token))
	return w
}

// permitted returns the operations that get no error, out of some such as "PUB a" and "SUB a queue".
func permitted(t *testing.T, w *harness.Wire, ops []string) (list []string) {
	t.Helper()
	for i, op := range ops {
		if strings.HasPrefix(op, "PUB") {
			w.Send(t, op+" 0||")
		} else {
			w.Send(t, fmt.Sprintf("%s %d|", op, i))
		}
		if !slices.ContainsFunc(w.ExpectAlive(t), func(l string) bool { return strings.HasPrefix(l, "-ERR") }) {
			list = append(list, op)
		}
	}
	return list
}

// scopedUser starts a server whose account has a scope, and returns the bearer token of a user of that scope.
func scopedUser(t *testing.T, with func(*jwt.UserPermissionLimits), name string, tags []string) (harness.Server, string) {
	t.Helper()
	r, role := newRealm(t), newKey(t, nkeys.CreateAccount)
	scope := jwt.NewUserScope()
	scope.Key, scope.Template.BearerToken = role.public, true
	with(&scope.Template)
	account := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.SigningKeys.AddScopedSigner(scope) })
	c := jwt.NewUserClaims(newKey(t, nkeys.CreateUser).public)
	c.SetScoped(true)
	c.Name = name
	c.Tags = tags
	c.IssuerAccount = r.app.public
	return harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, account)), encode(t, c, role)
}

// What a template allows in an allow list, it denies in a deny list. If a value yields no valid subject, the others
// still count in an allow list, and a deny list refuses the user. The outcomes are those of nats-server, except
// that a name is never a wildcard.
func TestTemplateValues(t *testing.T) {
	t.Parallel()
	ops := []string{"PUB a.a", "PUB a.b", "PUB b.b", "PUB a.a.b", "PUB other"}
	for _, c := range []struct {
		entry, name, tags, want string
		isIncomplete            bool
	}{
		{entry: "{{tag(t)}}.{{tag(t)}}", tags: "t:a,t:b", want: "a.a b.b"},
		{entry: "{{tag(t)}}.{{tag(u)}}", tags: "t:a,t:b,u:b", want: "a.b b.b"},
		{entry: "a.{{tag(t)}}", tags: "t:*", want: "a.a a.b"},
		{entry: "a.{{name()}}", name: ">", isIncomplete: true},
		{entry: "{{name()}}", name: "a.*", isIncomplete: true},
		{entry: "a.{{ NAME() }}", name: "a.b", want: "a.a.b"},
		{entry: "a.b{{name()}}", want: "a.b"},
		{entry: "a.{{tag(K:t)}}", tags: "k:t:b", want: "a.b"},
		{entry: "a.{{tag(t)}}.b", tags: "t:>,t:a", want: "a.a.b", isIncomplete: true},
		{entry: "a.{{tag(t)}}", tags: "t:,t:a..b,t:a q,t:b", want: "a.b", isIncomplete: true},
		{entry: "a.{{tag(t)}}", isIncomplete: true},
		{entry: "a.{{tag(t)}}", tags: "T:a", isIncomplete: true},
		{entry: "a.{{TAG(t)}}", tags: "t:a", isIncomplete: true},
		{entry: "a.{{name()}}", isIncomplete: true},
		{entry: "a.>.b"},
		{entry: "a.{{}}"},
	} {
		var allowed, others []string
		for _, op := range ops {
			if slices.Contains(strings.Fields(c.want), op[len("PUB "):]) {
				allowed = append(allowed, op)
			} else {
				others = append(others, op)
			}
		}
		tags := strings.Split(c.tags, ",")
		srv, token := scopedUser(t, func(l *jwt.UserPermissionLimits) { l.Pub.Allow.Add(c.entry) }, c.name, tags)
		if got := permitted(t, loginWithBearer(t, srv, token), ops); !slices.Equal(got, allowed) {
			t.Errorf("allow %+v: %q", c, got)
		}
		srv, token = scopedUser(t, func(l *jwt.UserPermissionLimits) { l.Pub.Deny.Add(c.entry) }, c.name, tags)
		if c.isIncomplete {
			expectRefused(t, srv, nats.UserJWT(func() (string, error) { return token, nil }, func([]byte) ([]byte, error) { return nil, nil }))
		} else if got := permitted(t, loginWithBearer(t, srv, token), ops); !slices.Equal(got, others) {
			t.Errorf("deny %+v: %q", c, got)
		}
	}
}

// A value neither adds a queue group to an entry nor removes it.
func TestTemplateKeepsQueueGroup(t *testing.T) {
	t.Parallel()
	ops := []string{"SUB a", "SUB a q", "SUB a r"}
	for _, c := range []struct {
		entry, name string
		want        []string
	}{{"a {{name()}}", "q", ops[1:2]}, {"a {{name()}}", "", nil}, {"{{name()}}", "a q", nil}} {
		srv, token := scopedUser(t, func(l *jwt.UserPermissionLimits) { l.Sub.Allow.Add(c.entry) }, c.name, nil)
		if got := permitted(t, loginWithBearer(t, srv, token), ops); !slices.Equal(got, c.want) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// An invalid entry matches nothing and locks nobody out, in a user's JWT, a scope and an account's default permissions.
func TestInvalidEntriesMatchNothing(t *testing.T) {
	t.Parallel()
	ops := []string{"PUB a.x.b", "PUB ok", "SUB a.x.b", "SUB a q", "SUB ok"}
	for _, c := range []struct {
		pub, sub jwt.Permission
		want     []string
	}{
		{jwt.Permission{Allow: []string{"a.>.b", "ok"}}, jwt.Permission{Allow: []string{"a.>.b", "a q.>.r", "ok"}}, []string{"PUB ok", "SUB ok"}},
		{jwt.Permission{Allow: []string{"a.>.b"}}, jwt.Permission{Allow: []string{"a.>.b", "a q.>.r"}}, nil},
		{jwt.Permission{Deny: []string{"a.>.b", "ok"}}, jwt.Permission{Deny: []string{"a q.>.r", "ok"}}, []string{"PUB a.x.b", "SUB a.x.b", "SUB a q"}},
	} {
		p := jwt.Permissions{Pub: c.pub, Sub: c.sub}
		r := newRealm(t)
		srv := harness.StartEmbedded(t,
			r.config(t, "MEMORY", r.app.public, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) { c.DefaultPermissions = p })))
		wires := make(map[string]*harness.Wire)
		for where, own := range map[string]jwt.Permissions{"user": p, "default": {}} {
			u := jwt.NewUserClaims(newKey(t, nkeys.CreateUser).public)
			u.BearerToken, u.Permissions = true, own
			wires[where] = loginWithBearer(t, srv, encode(t, u, r.app))
		}
		withScope, token := scopedUser(t, func(l *jwt.UserPermissionLimits) { l.Permissions = p }, "", nil)
		wires["scope"] = loginWithBearer(t, withScope, token)
		for where, w := range wires {
			if got := permitted(t, w, ops); !slices.Equal(got, c.want) {
				t.Errorf("%s with %+v: %q, want %q", where, p, got, c.want)
			}
		}
	}
}

// In the JWT of a user or an account, only -1 means unlimited.
func TestZeroLimitsAllowNothing(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ account, user int64 }{{0, -1}, {-1, 0}, {5, 0}, {0, 5}, {-2, -1}, {-1, -2}} {
		r := newRealm(t)
		account := r.account(t, r.app, "APP", func(a *jwt.AccountClaims) { a.Limits.Subs, a.Limits.Payload = c.account, c.account })
		srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, account)+`leafnodes { listen: "127.0.0.1:-1" }`)
		limit := func(u *jwt.UserClaims) {
			u.BearerToken = true
			u.Subs = c.user
			u.Limits.Payload = c.user
		}
		u := jwt.NewUserClaims(newKey(t, nkeys.CreateUser).public)
		limit(u)
		client := loginWithBearer(t, srv, encode(t, u, r.app))
		leaf, _ := leafnode(t, srv, r.app, limit)
		for w, ops := range map[*harness.Wire][2]string{client: {"SUB a 1|", "PUB"}, leaf: {"LS+ a|", "LMSG"}} {
			w.Send(t, ops[0]+ops[1]+" b 0||")
			if got := w.ExpectAlive(t); !slices.Contains(got, "-ERR 'maximum subscriptions exceeded'") {
				t.Errorf("%+v: %s gets %q", c, ops[0], got)
			}
			w.Send(t, ops[1]+" b 1|x|")
			if got := w.ReadUntilClosed(t); !slices.Contains(got, "-ERR 'Maximum Payload Violation'") {
				t.Errorf("%+v: %s with a payload gets %q", c, ops[1], got)
			}
		}
	}
}

// As in nats-server, an account token position takes the place of an activation token.
func TestTokenPositionNeedsNoActivation(t *testing.T) {
	t.Parallel()
	r, importer := newRealm(t), newKey(t, nkeys.CreateAccount)
	own := "x." + importer.public
	exporting := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Exports.Add(&jwt.Export{Subject: "x.*", Type: jwt.Stream, TokenReq: true, AccountTokenPosition: 2})
	})
	importing := r.account(t, importer, "I", func(c *jwt.AccountClaims) {
		c.Imports.Add(&jwt.Import{Subject: jwt.Subject(own), Account: r.app.public, Type: jwt.Stream})
		c.Imports.Add(&jwt.Import{Subject: "x.other", Account: r.app.public, Type: jwt.Stream})
	})
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, exporting, importer.public, importing))
	asExporter, _ := user(t, r.app, nil)
	asImporter, _ := user(t, importer, nil)
	from := harness.Connect(t, srv, asExporter)
	sub := harness.Subscribe(t, harness.Connect(t, srv, asImporter), "x.*")
	harness.Publish(t, from, "x.other", "")
	harness.Publish(t, from, own, "")
	if m := harness.Next(t, sub); m.Subject != own {
		t.Errorf("the importer receives %q", m.Subject)
	}
}

// A limit of 0 holds for MQTT clients too.
func TestZeroLimitsOfDevice(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	account := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: -1, Streams: -1, Consumer: -1}
	})
	config := r.config(t, "MEMORY", r.app.public, account) + fmt.Sprintf("jetstream { store_dir: %q }\n", t.TempDir())
	srv := harness.StartEmbedded(t, config+mqttListener)
	d := harness.ConnectDevice(t, srv, bearerDevice(t, r.app, func(c *jwt.UserClaims) { c.Subs, c.Limits.Payload = 0, 0 }))
	if code := d.TrySubscribe("a", 0); code != 0x97 {
		t.Errorf("SUBACK %#x", code)
	}
	d.MustSend(harness.MQTTPacket{Type: harness.MQTTPublish, Topic: "a", Payload: "x"})
	if code := d.AwaitClose(); code != 0x95 {
		t.Errorf("DISCONNECT %#x after a payload", code)
	}
}
