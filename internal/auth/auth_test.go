package auth_test

import (
	"encoding/base64"
	"net"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/core"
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

func tokenUser(token string, acc *core.Account) *auth.User {
	return &auth.User{Passwords: []string{token}, Account: acc}
}

// Each kind of credentials authenticates a client as the expected user. [A-5] [A-6] [P-21]
func TestAuthenticate(t *testing.T) {
	b := newBench(t)
	global, a := b.account(core.GlobalAccount), b.account("A")
	plain := &auth.User{Name: "plain", Passwords: []string{"pw"}, Account: a}
	crypt := &auth.User{Name: "crypt", Passwords: []string{bcryptHash(t, "pw")}, Account: a}
	certified := &auth.User{Name: "certified", Passwords: []string{""}, NeedsCertificate: true, Account: a}
	empty := &auth.User{Name: "empty", Passwords: []string{""}, Account: a}
	for name, row := range map[string]struct {
		policy auth.Policy
		said   *protocol.Connect
		user   string // "-" for a refusal
		where  string
	}{
		"nobody is asked":          {auth.Policy{OpenUser: &auth.User{Account: global}}, connectWithPassword("x", "y"), "", "$G"},
		"plain":                    {auth.Policy{Users: users(plain, crypt)}, connectWithPassword("plain", "pw"), "plain", "A"},
		"plain, wrong":             {auth.Policy{Users: users(plain, crypt)}, connectWithPassword("plain", "pw2"), "-", ""},
		"unknown":                  {auth.Policy{Users: users(plain, crypt)}, connectWithPassword("x", "pw"), "-", ""},
		"nothing said":             {auth.Policy{Users: users(plain, crypt)}, connectWithPassword("", ""), "-", ""},
		"hash":                     {auth.Policy{Users: users(plain, crypt)}, connectWithPassword("crypt", "pw"), "crypt", "A"},
		"hash, wrong":              {auth.Policy{Users: users(plain, crypt)}, connectWithPassword("crypt", "pw2"), "-", ""},
		"the hash is no password":  {auth.Policy{Users: users(plain, crypt)}, connectWithPassword("crypt", crypt.Passwords[0]), "-", ""},
		"empty password":           {auth.Policy{Users: users(empty)}, connectWithPassword("empty", ""), "empty", "A"},
		"token":                    {auth.Policy{TokenUser: tokenUser("tok", global)}, &protocol.Connect{Token: "tok"}, "", "$G"},
		"token, wrong":             {auth.Policy{TokenUser: tokenUser("tok", global)}, &protocol.Connect{Token: "to"}, "-", ""},
		"token as password":        {auth.Policy{TokenUser: tokenUser("tok", global)}, connectWithPassword("tok", "tok"), "-", ""},
		"token, hash":              {auth.Policy{TokenUser: tokenUser(bcryptHash(t, "tok"), global)}, &protocol.Connect{Token: "tok"}, "", "$G"},
		"default":                  {auth.Policy{Users: users(plain, crypt), DefaultUser: crypt}, connectWithPassword("", ""), "crypt", "A"},
		"default is not for users": {auth.Policy{Users: users(plain), DefaultUser: plain}, connectWithPassword("x", ""), "-", ""},
		"default, password only":   {auth.Policy{Users: users(plain), DefaultUser: plain}, connectWithPassword("", "x"), "-", ""},
		"default, nkeys unknown":   {auth.Policy{Users: users(plain), DefaultUser: plain}, &protocol.Connect{NKey: "UX"}, "plain", "A"},
		"default, token":           {auth.Policy{Users: users(plain), DefaultUser: plain}, &protocol.Connect{Token: "x"}, "-", ""},
		"default, a JWT that no operator issued": {
			auth.Policy{Users: users(plain), DefaultUser: plain}, &protocol.Connect{JWT: "x", Sig: "y"}, "plain", "A"},
		"no method": {auth.Policy{}, connectWithPassword("", ""), "-", ""},
		"default, its name as nkey": {
			auth.Policy{Users: users(plain), NKeys: users(crypt), DefaultUser: plain}, &protocol.Connect{NKey: "plain"}, "-", ""},
		"name of a certificate's user": {auth.Policy{Users: users(certified)}, connectWithPassword("certified", ""), "-", ""},
		"that user as the default":     {auth.Policy{Users: users(certified), DefaultUser: certified}, connectWithPassword("certified", ""), "certified", "A"},
		"user with no password at all": {auth.Policy{Users: users(&auth.User{Name: "key", Account: a})}, connectWithPassword("key", ""), "-", ""},
		"chooses an account":           {auth.Policy{Users: users(plain)}, &protocol.Connect{User: "plain", Pass: "pw", Account: "A"}, "-", ""},
		"asks for a new account":       {auth.Policy{DefaultUser: plain}, &protocol.Connect{NewAccount: true}, "-", ""},
		"only nkeys":                   {auth.Policy{NKeys: users(plain)}, connectWithPassword("plain", "pw"), "-", ""},
		"nkey without a nonce":         {auth.Policy{NKeys: users(plain)}, &protocol.Connect{NKey: "plain"}, "-", ""},
	} {
		t.Run(name, func(t *testing.T) {
			g, err := row.policy.Login(b.conn(nil, ""), row.said)
			if row.user == "-" {
				if err == nil {
					t.Errorf("let in as %q", g.User)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if g.User != row.user || g.Account.Name() != row.where {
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
	a := &auth.Policy{NKeys: users(u), Users: users(&auth.User{Name: "u", Passwords: []string{"p"}, Account: b.account("A")})}
	encodings := map[string]*base64.Encoding{"url": base64.RawURLEncoding, "standard": base64.StdEncoding}
	alphabets := map[bool]bool{} // whether signatures with and without "+" or "/" were seen
	for i := range 40 {
		nonce := strings.Repeat(string(rune('a'+i%26)), 14) + string(rune('0'+i/26))
		sig := sign(t, key, nonce)
		alphabets[strings.ContainsAny(base64.StdEncoding.EncodeToString(sig), "+/")] = true
		for name, e := range encodings {
			g, err := a.Login(b.conn(nil, nonce), &protocol.Connect{NKey: public, Sig: e.EncodeToString(sig)})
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
		if _, err := a.Login(b.conn(nil, nonce), said); err == nil {
			t.Errorf("%s was taken", name)
		}
	}
	if _, err := a.Login(b.conn(nil, nonce), connectWithPassword("u", "p")); err != nil {
		t.Errorf("a user beside nkeys: %v", err)
	}
}

// A configured user whose name is not a valid nkey cannot log in, whatever the signature.
func TestInvalidConfiguredNKeyIsRefused(t *testing.T) {
	b := newBench(t)
	a := &auth.Policy{NKeys: users(&auth.User{Name: "UNONE", Account: b.account("A")})}
	if _, err := a.Login(b.conn(nil, "nonce"), &protocol.Connect{NKey: "UNONE", Sig: "AAAA"}); err == nil {
		t.Error("taken")
	}
}

// If the default user is an nkey user, a client that presents that nkey is admitted whatever its signature. [client.md
// 10]
func TestDefaultNKey(t *testing.T) {
	b := newBench(t)
	u := &auth.User{Name: publicOf(t, newKey(t)), Account: b.account("A")}
	a := &auth.Policy{NKeys: users(u), DefaultUser: u}
	for _, said := range []*protocol.Connect{{}, {NKey: u.Name}, {NKey: u.Name, Sig: "wrong"}} {
		if g, err := a.Login(b.conn(nil, "nonce"), said); err != nil || g.User != u.Name {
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
		a := &auth.Policy{Users: users(&auth.User{Name: "u", Passwords: []string{"p"}, Account: b.account("A"), ConnectionTypes: row.types})}
		for typ, c := range conns {
			if _, err := a.Login(c, connectWithPassword("u", "p")); (err == nil) != strings.Contains(row.takes, typ) {
				t.Errorf("%v: %s: %v", row.types, typ, err)
			}
		}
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
