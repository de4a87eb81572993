package conformance

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"strings"
	"time"

	"github.com/nats-io/nkeys"
)

// jwtSpec describes a JWT in a scenario. The runner encodes it without the JWT library, which would reject or correct
// deliberately invalid claims.
type jwtSpec struct {
	Type             string          `json:"type"`
	Subject          string          `json:"sub"`
	Issuer           string          `json:"iss"`
	Name             string          `json:"name"`
	IssuedSeconds    int64           `json:"iat_in"`
	ExpiresSeconds   int64           `json:"exp_in"`
	NotBeforeSeconds int64           `json:"nbf_in"`
	NATS             json.RawMessage `json:"nats"`
	BadSignature     bool            `json:"bad_signature"`
}

var keyKinds = map[string]nkeys.PrefixByte{
	"O": nkeys.PrefixByteOperator, "A": nkeys.PrefixByteAccount, "U": nkeys.PrefixByteUser, "N": nkeys.PrefixByteServer,
}

type keyPair struct{ public, seed string }

// deriveNKey derives an nkey from a name such as "A:APP". The derivation must not change, because recorded outcomes
// contain the keys.
func (r *scenarioRun) deriveNKey(name string) keyPair {
	kind, rest, _ := strings.Cut(name, ":")
	prefix, ok := keyKinds[kind]
	if !ok {
		r.fatalf("key %q is of no known kind", name)
	}
	raw := sha256.Sum256([]byte("conformance " + kind + " " + rest))
	pair, err := nkeys.FromRawSeed(prefix, raw[:])
	r.check(err)
	public, err := pair.PublicKey()
	r.check(err)
	seed, err := pair.Seed()
	r.check(err)
	return keyPair{public, string(seed)}
}

func sign(seed, text string) ([]byte, error) {
	pair, err := nkeys.FromSeed([]byte(seed))
	if err != nil {
		return nil, err
	}
	return pair.Sign([]byte(text))
}

// signedJWT returns the named JWT, and signs it at its first use. Times in its claims are relative to that moment.
func (r *scenarioRun) signedJWT(name string) string {
	if token, ok := r.tokens[name]; ok {
		return token
	}
	spec, ok := r.scenario.JWTs[name]
	if !ok {
		r.fatalf("no JWT %q", name)
	}
	issuer, now := r.deriveNKey(cmp.Or(spec.Issuer, spec.Subject)), time.Now().Unix()
	claims := map[string]any{
		"jti": strings.ToUpper(name), "name": cmp.Or(spec.Name, name), "iat": now + spec.IssuedSeconds,
		"iss": issuer.public, "sub": r.deriveNKey(spec.Subject).public, "nats": r.natsClaims(spec),
	}
	for key, seconds := range map[string]int64{"exp": spec.ExpiresSeconds, "nbf": spec.NotBeforeSeconds} {
		if seconds != 0 {
			claims[key] = now + seconds
		}
	}
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"typ":"JWT","alg":"ed25519-nkey"}`)) + "." + encode([]byte(canonicalJSON(claims)))
	signature, err := sign(issuer.seed, signed)
	r.check(err)
	if spec.BadSignature {
		signature[0] ^= 1
	}
	r.tokens[name] = signed + "." + encode(signature)
	return r.tokens[name]
}

// natsClaims returns the "nats" claims of a JWT. Limits that the scenario omits are set to unlimited, because they
// would otherwise be 0.
func (r *scenarioRun) natsClaims(spec jwtSpec) map[string]any {
	claims := map[string]any{"type": spec.Type, "version": 2}
	if len(spec.NATS) > 0 {
		r.check(json.Unmarshal([]byte(r.expandTemplate(string(spec.NATS))), &claims))
	}
	limits := map[string]any{"subs": -1, "data": -1, "payload": -1}
	switch {
	case spec.Type == "account":
		maps.Copy(limits, map[string]any{"imports": -1, "exports": -1, "wildcards": true, "conn": -1, "leaf": -1})
		maps.Copy(limits, asObject(claims["limits"]))
		claims["limits"] = limits
	case spec.Type == "user" && claims["scoped"] == nil:
		maps.Copy(limits, claims)
		return limits
	}
	return withoutMember(claims, "scoped")
}
