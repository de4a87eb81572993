package auth_test

import (
	"encoding/base64"
	"net"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/protocol"
)

func bcryptHash(t *testing.T, text string) string {
	t.Helper()
	h, err := bcrypt.GenerateFromPassword([]byte(text), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return string(h)
}

// users returns a map of the given users, keyed by name.
func users(list ...*auth.User) map[string]*auth.User {
	m := make(map[string]*auth.User)
	for _, u := range list {
		m[u.Name] = u
	}
	return m
}

// Each kind of credentials authenticates a client as the expected user. [A-5] [A-6] [P-21]
func TestAuthenticate(t *testing.T) {
	b := newBench(t)
	global, a := b.account(core.GlobalAccount), b.account("A")
	plain := &auth.User{Name: "plain", Password: "pw", Account: a}
	crypt := &auth.User{Name: "crypt", Password: bcryptHash(t, "pw"), Account: a}
	empty := &auth.User{Name: "empty", Account: a}
	for name, row := range map[string]struct {
		rules auth.Rules
		said  *protocol.Connect
		user  string // "-" for a refusal
		where string
	}{
		"nobody is asked":          {auth.Rules{}, connectWithPassword("x", "y"), "", "$G"},
		"plain":                    {auth.Rules{Users: users(plain, crypt)}, connectWithPassword("plain", "pw"), "plain", "A"},
		"plain, wrong":             {auth.Rules{Users: users(plain, crypt)}, connectWithPassword("plain", "pw2"), "-", ""},
		"unknown":                  {auth.Rules{Users: users(plain, crypt)}, connectWithPassword("x", "pw"), "-", ""},
		"nothing said":             {auth.Rules{Users: users(plain, crypt)}, connectWithPassword("", ""), "-", ""},
		"hash":                     {auth.Rules{Users: users(plain, crypt)}, connectWithPassword("crypt", "pw"), "crypt", "A"},
		"hash, wrong":              {auth.Rules{Users: users(plain, crypt)}, connectWithPassword("crypt", "pw2"), "-", ""},
		"the hash is no password":  {auth.Rules{Users: users(plain, crypt)}, connectWithPassword("crypt", crypt.Password), "-", ""},
		"empty password":           {auth.Rules{Users: users(empty)}, connectWithPassword("empty", ""), "empty", "A"},
		"token":                    {auth.Rules{Token: "tok"}, &protocol.Connect{Token: "tok"}, "", "$G"},
		"token, wrong":             {auth.Rules{Token: "tok"}, &protocol.Connect{Token: "to"}, "-", ""},
		"token as password":        {auth.Rules{Token: "tok"}, connectWithPassword("tok", "tok"), "-", ""},
		"token, hash":              {auth.Rules{Token: bcryptHash(t, "tok")}, &protocol.Connect{Token: "tok"}, "", "$G"},
		"single":                   {auth.Rules{SingleUser: plain}, connectWithPassword("plain", "pw"), "plain", "A"},
		"single, wrong name":       {auth.Rules{SingleUser: plain}, connectWithPassword("plaim", "pw"), "-", ""},
		"single, wrong":            {auth.Rules{SingleUser: plain}, connectWithPassword("plain", ""), "-", ""},
		"default":                  {auth.Rules{Users: users(plain, crypt), DefaultUser: crypt}, connectWithPassword("", ""), "crypt", "A"},
		"default is not for users": {auth.Rules{Users: users(plain), DefaultUser: plain}, connectWithPassword("x", ""), "-", ""},
		"default, password only":   {auth.Rules{Users: users(plain), DefaultUser: plain}, connectWithPassword("", "x"), "-", ""},
		"default, nkeys unknown":   {auth.Rules{Users: users(plain), DefaultUser: plain}, &protocol.Connect{NKey: "UX"}, "plain", "A"},
		"default, token":           {auth.Rules{Users: users(plain), DefaultUser: plain}, &protocol.Connect{Token: "x"}, "-", ""},
		"default, a JWT that no operator issued": {
			auth.Rules{Users: users(plain), DefaultUser: plain}, &protocol.Connect{JWT: "x", Sig: "y"}, "plain", "A"},
		"only nkeys":           {auth.Rules{NKeys: users(plain)}, connectWithPassword("plain", "pw"), "-", ""},
		"nkey without a nonce": {auth.Rules{NKeys: users(plain)}, &protocol.Connect{NKey: "plain"}, "-", ""},
	} {
		t.Run(name, func(t *testing.T) {
			row.rules.GlobalAccount = global
			g, err := auth.New(&row.rules).Authenticate(b.conn(nil, ""), row.said)
			if row.user == "-" {
				if err == nil {
					t.Errorf("let in as %q", g.User)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if g.User != row.user || g.Account.Name() != row.where || g.Authenticated != row.rules.RequiresAuth() {
				t.Errorf("let in as %+v", g)
			}
		})
	}
}

// A password is treated as a bcrypt hash only if it begins with one of the four bcrypt prefixes, followed by two
// digits.
func TestIsBcrypt(t *testing.T) {
	for stored, want := range map[string]bool{
		"$2a$04$x": true, "$2b$11$x": true, "$2x$11$": true, "$2y$11$": true,
		"$2a$4$x": false, "$2c$11$x": false, "x$2a$11$x": false, "2a$11$": false, "": false, "$2a$1": false,
	} {
		if auth.IsBcrypt(stored) != want {
			t.Errorf("%q: %v", stored, !want)
		}
	}
}

// A client with an nkey signs the text of the nonce. The signature may use either base64 alphabet, and must have been
// made with that nkey. [A-6] [P-22]
func TestNKeys(t *testing.T) {
	b := newBench(t)
	key, other := newKey(t), newKey(t)
	public := publicOf(t, key)
	u := &auth.User{Name: public, Account: b.account("A")}
	a := auth.New(&auth.Rules{NKeys: users(u), Users: users(&auth.User{Name: "u", Password: "p", Account: b.account("A")})})
	encodings := map[string]*base64.Encoding{"url": base64.RawURLEncoding, "standard": base64.StdEncoding}
	alphabets := map[bool]bool{} // whether signatures with and without "+" or "/" were seen
	for i := range 40 {
		nonce := strings.Repeat(string(rune('a'+i%26)), 14) + string(rune('0'+i/26))
		sig := sign(t, key, nonce)
		alphabets[strings.ContainsAny(base64.StdEncoding.EncodeToString(sig), "+/")] = true
		for name, e := range encodings {
			g, err := a.Authenticate(b.conn(nil, nonce), &protocol.Connect{NKey: public, Sig: e.EncodeToString(sig)})
			if err != nil || g.User != public {
				t.Fatalf("%s: %v", name, err)
			}
		}
	}
	if !alphabets[true] {
		t.Error("no signature tells the alphabets apart")
	}
	const nonce = "0123456789abcde"
	good := base64.RawURLEncoding.EncodeToString(sign(t, key, nonce))
	for name, said := range map[string]*protocol.Connect{
		"another's signature": {NKey: public, Sig: base64.RawURLEncoding.EncodeToString(sign(t, other, nonce))},
		"of another nonce":    {NKey: public, Sig: base64.RawURLEncoding.EncodeToString(sign(t, key, nonce+"x"))},
		"unknown key":         {NKey: publicOf(t, other), Sig: base64.RawURLEncoding.EncodeToString(sign(t, other, nonce))},
		"no key":              {NKey: "U", Sig: good},
		"no signature":        {NKey: public},
		"no base64":           {NKey: public, Sig: "!" + good},
		"cut":                 {NKey: public, Sig: good[:40]},
	} {
		if _, err := a.Authenticate(b.conn(nil, nonce), said); err == nil {
			t.Errorf("%s was taken", name)
		}
	}
	if _, err := a.Authenticate(b.conn(nil, nonce), connectWithPassword("u", "p")); err != nil {
		t.Errorf("a user beside nkeys: %v", err)
	}
}

// A configured user whose name is not a valid nkey cannot log in, whatever the signature.
func TestInvalidConfiguredNKeyIsRefused(t *testing.T) {
	b := newBench(t)
	a := auth.New(&auth.Rules{NKeys: users(&auth.User{Name: "UNONE", Account: b.account("A")})})
	if _, err := a.Authenticate(b.conn(nil, "nonce"), &protocol.Connect{NKey: "UNONE", Sig: "AAAA"}); err == nil {
		t.Error("taken")
	}
}

// If the default user is an nkey user, a client that presents that nkey is admitted whatever its signature. [client.md
// 10]
func TestDefaultNKey(t *testing.T) {
	b := newBench(t)
	u := &auth.User{Name: publicOf(t, newKey(t)), Account: b.account("A")}
	a := auth.New(&auth.Rules{NKeys: users(u), DefaultUser: u})
	for _, said := range []*protocol.Connect{{}, {NKey: u.Name}, {NKey: u.Name, Sig: "wrong"}} {
		if g, err := a.Authenticate(b.conn(nil, "nonce"), said); err != nil || g.User != u.Name {
			t.Errorf("%+v: %v", said, err)
		}
	}
}

// A user may be restricted to certain connection types. The type names are not case-sensitive.
func TestConnectionTypes(t *testing.T) {
	b := newBench(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	out, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	tcp, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	conns := map[string]*core.Conn{"STANDARD": b.conn(tcp, ""), "IN_PROCESS": b.conn(nil, "")}
	for _, row := range []struct {
		types []string
		takes string
	}{
		{nil, "STANDARD IN_PROCESS"}, {[]string{"standard"}, "STANDARD"}, {[]string{"MQTT", "In_Process"}, "IN_PROCESS"}, {[]string{"WEBSOCKET"}, ""},
	} {
		a := auth.New(&auth.Rules{Users: users(&auth.User{Name: "u", Password: "p", Account: b.account("A"), ConnectionTypes: row.types})})
		for typ, c := range conns {
			if _, err := a.Authenticate(c, connectWithPassword("u", "p")); (err == nil) != strings.Contains(row.takes, typ) {
				t.Errorf("%v: %s: %v", row.types, typ, err)
			}
		}
	}
}

// New rules take effect as soon as they are applied.
func TestApply(t *testing.T) {
	b := newBench(t)
	a := auth.New(&auth.Rules{Token: "old", GlobalAccount: b.account(core.GlobalAccount)})
	next := &auth.Rules{Token: "new", GlobalAccount: b.account(core.GlobalAccount)}
	a.Apply(next)
	if a.Rules() != next {
		t.Error("other rules")
	}
	if _, err := a.Authenticate(b.conn(nil, ""), &protocol.Connect{Token: "old"}); err == nil {
		t.Error("the old token is taken")
	}
}

func newKey(t *testing.T) nkeys.KeyPair {
	t.Helper()
	k, err := nkeys.CreateUser()
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func publicOf(t *testing.T, k nkeys.KeyPair) string {
	t.Helper()
	p, err := k.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func sign(t *testing.T, k nkeys.KeyPair, text string) []byte {
	t.Helper()
	s, err := k.Sign([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return s
}
