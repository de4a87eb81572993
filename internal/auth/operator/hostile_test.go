package operator

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/coretest"
)

// signRawToken returns a JWT with a valid signature over the given header and claims, which may be arbitrary JSON.
func signRawToken(t testing.TB, by nkeys.KeyPair, header, claims string) string {
	t.Helper()
	text := base64.RawURLEncoding.EncodeToString([]byte(header)) + "." + base64.RawURLEncoding.EncodeToString([]byte(claims))
	sig, err := by.Sign([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return text + "." + base64.RawURLEncoding.EncodeToString(sig)
}

const goodHeader = `{"typ":"JWT","alg":"ed25519-nkey"}`

func newKeyPair(t testing.TB, create func() (nkeys.KeyPair, error)) (nkeys.KeyPair, string) {
	t.Helper()
	kp, err := create()
	if err != nil {
		t.Fatal(err)
	}
	public, err := kp.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	return kp, public
}

// Malformed tokens are refused or have no effect, and never cause a panic, even if an operator signed them. The cases
// include missing and null fields, short keys, unknown versions and other issuers.
func TestHostileClaims(t *testing.T) {
	op, opKey := newKeyPair(t, nkeys.CreateOperator)
	acc, accKey := newKeyPair(t, nkeys.CreateAccount)
	_, userKey := newKeyPair(t, nkeys.CreateUser)
	trust, err := NewTrust(nil, []string{opKey}, "2.15.2")
	if err != nil {
		t.Fatal(err)
	}
	whole := `{"jti":"x","iat":1,"iss":"` + opKey + `","sub":"` + accKey + `","nats":%}`
	for _, c := range []struct {
		name, claims string
		header       string
	}{
		{"no claims", `{}`, goodHeader},
		{"null", `null`, goodHeader},
		{"an array", `[]`, goodHeader},
		{"no issuer", `{"sub":"` + accKey + `","nats":{"version":2,"type":"account"}}`, goodHeader},
		{"a short issuer", `{"iss":"O","sub":"` + accKey + `","nats":{"version":2,"type":"account"}}`, goodHeader},
		{"a short subject", `{"iss":"` + opKey + `","sub":"A","nats":{"version":2,"type":"account"}}`, goodHeader},
		{"a future version", strings.Replace(whole, "%", `{"version":99,"type":"account"}`, 1), goodHeader},
		{"a negative version", strings.Replace(whole, "%", `{"version":-1,"type":"account"}`, 1), goodHeader},
		{"another type", strings.Replace(whole, "%", `{"version":2,"type":"user"}`, 1), goodHeader},
		{"no type", strings.Replace(whole, "%", `{"version":2}`, 1), goodHeader},
		{"null export", strings.Replace(whole, "%", `{"version":2,"type":"account","exports":[null]}`, 1), goodHeader},
		{"null import", strings.Replace(whole, "%", `{"version":2,"type":"account","imports":[null]}`, 1), goodHeader},
		{"no algorithm", strings.Replace(whole, "%", `{"version":2,"type":"account"}`, 1), `{"typ":"JWT","alg":"none"}`},
		{"another algorithm", strings.Replace(whole, "%", `{"version":2,"type":"account"}`, 1), `{"typ":"JWT","alg":"HS256"}`},
		{"a null header", strings.Replace(whole, "%", `{"version":2,"type":"account"}`, 1), `null`},
	} {
		if claims, err := trust.parseAccount(accKey, signRawToken(t, op, c.header, c.claims)); err == nil {
			t.Errorf("%s: accepted as %+v", c.name, claims)
		}
	}
	// This token names the operator as its issuer, but is signed with the account's key.
	if _, err := trust.parseAccount(accKey, signRawToken(t, acc, goodHeader, strings.Replace(whole, "%", `{"version":2,"type":"account"}`, 1))); err == nil {
		t.Error("a forged signature was accepted")
	}
	for _, claims := range []string{
		`{}`, `null`, `{"iss":"A","sub":"U","nats":{"version":2,"type":"user"}}`, `{"iss":"` + accKey + `","sub":"` +
			userKey + `","nats":{"version":9,"type":"user"}}`,
		`{"iss":"` + accKey + `","sub":"` + userKey + `","nats":{"version":2,"type":"user","times":[null],"src":[null]}}`,
		`{"iss":"` + accKey + `","sub":"` + accKey + `","nats":{"version":2,"type":"user"}}`,
		`{"iss":"` + accKey + `","sub":"` + userKey + `","exp":1,"nats":{"version":2,"type":"user"}}`,
	} {
		if c, err := decodeUser(signRawToken(t, acc, goodHeader, claims)); err == nil {
			t.Errorf("user %s: accepted as %+v", claims, c)
		}
	}
}

// Reading and applying claims does not crash, whatever is in them.
func FuzzAccountClaims(f *testing.F) {
	op, opKey := newKeyPair(f, nkeys.CreateOperator)
	_, accKey := newKeyPair(f, nkeys.CreateAccount)
	trust, err := NewTrust(nil, []string{opKey}, "2.15.2")
	if err != nil {
		f.Fatal(err)
	}
	full := jwt.NewAccountClaims(accKey)
	full.Exports.Add(&jwt.Export{Subject: "a.*", Type: jwt.Service, TokenReq: true, AccountTokenPosition: 2}, &jwt.Export{Subject: "b.>", Type: jwt.Stream})
	full.Imports.Add(&jwt.Import{Subject: "a.*", Account: accKey, LocalSubject: "x.$1", Type: jwt.Service, Token: "x"})
	full.Mappings["a"] = []jwt.WeightedMapping{{Subject: "b", Weight: 50}}
	full.Trace = &jwt.MsgTrace{Destination: "t", Sampling: 5}
	full.SigningKeys.AddScopedSigner(jwt.NewUserScope())
	text, err := json.Marshal(full)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(string(text))
	const valid = `{"nats":{"version":2,"type":"account","limits":{"exports":-1,"imports":-1,"wildcards":true},` +
		`"exports":[{"subject":"a.*","type":"service","service_latency":{"sampling":5,"results":"l"}}],` +
		`"imports":[{"subject":"a.b","account":"ACCOUNT","type":"service"}],"mappings":{"m.*":[{"subject":"n.$1"}]},"trace":{"dest":"t"}}}`
	seed := strings.Replace(valid, "ACCOUNT", accKey, 1)
	f.Add(seed)
	f.Add(`{"nats":{"version":2,"type":"account","imports":[{}],"exports":[{}],"signing_keys":[null,{}],"mappings":{"":[null]}}}`)
	broker := coretest.New(f).Broker
	f.Fuzz(func(t *testing.T, text string) {
		var fields map[string]any
		if json.Unmarshal([]byte(text), &fields) != nil || fields == nil {
			return
		}
		fields["iss"], fields["sub"] = opKey, accKey
		claims, err := json.Marshal(fields)
		if err != nil {
			t.Fatal(err)
		}
		p, err := trust.parseAccount(accKey, signRawToken(t, op, goodHeader, string(claims)))
		if err != nil && text == seed {
			t.Fatalf("no seed gets as far as compileAccount: %v", err)
		}
		if err != nil {
			return
		}
		c, m := p.claims, New(Config{Broker: broker, Trust: trust})
		a, _ := m.compileAccount(accKey, "", c)
		for _, im := range c.Imports {
			remote, _ := importSubjects(im)
			_, _, _ = a.authorizeImport(a, im, remote, claimTime(1)) // errors are fine; only a panic fails
		}
		_, _ = a.permissionsOf(&jwt.UserClaims{ClaimsData: jwt.ClaimsData{Issuer: accKey}})
		_, _ = a.compilePermissions(&jwt.UserPermissionLimits{})
	})
}
