package conf

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/internal/base/textfile"
)

var resolverURLPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?i)^url\(\s*"?([^")]+)"?\s*\)?$`)
})

var resolverFields optionDecoders[Resolver]

func init() {
	type R = Resolver
	resolverFields = optionDecoders[R]{
		"type":         stringOption(func(r *R) *string { return &r.Type }),
		"dir":          stringOption(func(r *R) *string { return &r.Dir }),
		"allow_delete": boolOption(func(r *R) *bool { return &r.AllowDelete }),
		"hard_delete":  boolOption(func(r *R) *bool { return &r.HardDelete }),
		"interval":     durationOption(func(r *R) *time.Duration { return &r.Interval }),
		"ttl":          durationOption(func(r *R) *time.Duration { return &r.TTL }),
		"timeout":      durationOption(func(r *R) *time.Duration { return &r.Timeout }),
		"limit":        intOption(func(r *R) *int64 { return &r.Limit }),
	}
}

// decodeResolver decodes the resolver option, which says where the server gets account JWTs.
func decodeResolver(d *decoder, o *Options, f *field) {
	r := o.ensureResolver()
	switch v := f.Node.Value.(type) {
	case string:
		switch u := resolverURLPattern().FindStringSubmatch(v); {
		case strings.EqualFold(v, "MEMORY"), strings.EqualFold(v, "MEM"):
			r.Type = "memory"
		case u != nil:
			r.Type, r.URL = "url", u[1]
		default:
			d.fail(f.Pos, "%s", unknownResolverMessage)
		}
	case *tree:
		before := len(d.problems)
		decodeBlock(d, resolverFields, r, v, unknownField)
		r.Type = strings.ToLower(r.Type)
		if len(d.problems) == before {
			d.checkResolver(r, f.Pos)
		}
	default:
		d.fail(f.Pos, "error parsing operator resolver, wrong type %s", typeName(v))
	}
}

// unknownResolverMessage is nats-server's error for an unknown kind of resolver.
const unknownResolverMessage = `error parsing account resolver, should be MEM or  URL("url") or a map containing dir and type state=[FULL|CACHE])`

func (d *decoder) checkResolver(r *Resolver, at position) {
	if r.Type == "memory" { // it keeps no files, whatever the block says
		*r = Resolver{Type: r.Type, Preload: r.Preload}
		return
	}
	if r.Dir == "" {
		d.fail(at, "dir has no value and needs to point to a directory")
		return
	}
	if info, err := os.Stat(r.Dir); err == nil && !info.IsDir() {
		d.fail(at, "dir needs to point to an accessible directory")
	}
	switch r.Type {
	case "cache":
		switch {
		case r.Interval != 0:
			d.fail(at, "CACHE does not accept sync")
		case r.AllowDelete:
			d.fail(at, "CACHE does not accept allow_delete")
		case r.HardDelete:
			d.fail(at, "CACHE does not accept hard_delete")
		}
	case "full":
		if r.TTL != 0 {
			d.fail(at, "FULL does not accept ttl")
		}
		if r.HardDelete && !r.AllowDelete {
			d.fail(at, "hard_delete has no effect without delete")
		}
	default:
		d.fail(at, "%s", unknownResolverMessage)
	}
}

func decodeResolverPreload(d *decoder, o *Options, f *field) {
	r := o.ensureResolver()
	t, ok := f.Node.Value.(*tree)
	if !ok {
		d.fail(f.Pos, "preload should be a map of account_public_key:account_jwt")
		return
	}
	r.Preload = make(map[string]string)
	for _, e := range t.EffectiveFields() {
		jwt, ok := e.Node.Value.(string)
		switch {
		case e.UsedAsVariable:
			continue
		case !ok:
			d.fail(e.Pos, "preload map value should be a string JWT")
		case checkJWT(jwt) != nil:
			d.fail(e.Pos, "invalid account JWT")
		case !validAccountKey(e.Key):
			d.fail(e.Pos, "preload account error for %q: not a valid public account key", e.Key)
		}
		r.Preload[e.Key] = strings.TrimSpace(jwt)
	}
}

// checkJWT returns an error for a malformed JWT. It checks only the format: the server verifies the signature and the
// claims later.
func checkJWT(token string) error {
	chunks := strings.Split(strings.TrimSpace(token), ".")
	if len(chunks) != 3 {
		return errors.New("expected 3 chunks")
	}
	claims, err := base64.RawURLEncoding.DecodeString(chunks[1])
	if err != nil {
		return err
	}
	return json.Unmarshal(claims, new(map[string]any))
}

// armoredJWTPattern matches the BEGIN and END lines that surround a JWT in a file, and captures the text between them.
var armoredJWTPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?s)-{3,}[^\n]*BEGIN[^\n]*-{3,}\r?\n(.+?)-{3,}[^\n]*END`)
})

// decodeOperators decodes the operator option. Each value is an operator JWT or the name of a file that contains one.
//
func decodeOperators(d *decoder, o *Options, f *field) {
	for _, w := range d.stringsWithPos(f) {
		token := strings.TrimSpace(w.text)
		if !strings.HasPrefix(token, "eyJ") {
			raw, err := textfile.ReadKeyMaterial(token)
			if err != nil {
				d.fail(w.pos, "error parsing operator JWT: %v", err)
				continue
			}
			text := string(raw)
			if m := armoredJWTPattern().FindStringSubmatch(text); m != nil {
				text = m[1]
			}
			token = strings.TrimSpace(text)
		}
		if err := checkJWT(token); err != nil {
			d.fail(w.pos, "error parsing operator JWT: %v", err)
			continue
		}
		o.Operators = append(o.Operators, token)
		o.addTrustedOperator(token)
	}
}

// addTrustedOperator decodes an operator JWT from the configuration file and adds its claims to TrustedOperators. An
// invalid JWT is skipped here; the server reports it later.
func (o *Options) addTrustedOperator(token string) {
	defer func() { _ = recover() }() // the JWT library panics on some malformed tokens
	if c, err := jwt.DecodeOperatorClaims(token); err == nil {
		o.TrustedOperators = append(o.TrustedOperators, c)
		o.fileOperatorIDs = append(o.fileOperatorIDs, c.ID)
	}
}

// GivenOperators returns the elements of TrustedOperators that an embedding program set. It omits the operators that
// came from the configuration file.
func (o *Options) GivenOperators() []*jwt.OperatorClaims {
	return slices.DeleteFunc(slices.Clone(o.TrustedOperators), func(c *jwt.OperatorClaims) bool {
		return c != nil && slices.Contains(o.fileOperatorIDs, c.ID)
	})
}

// decodeTrustedKeys decodes the public keys of operators.
func decodeTrustedKeys(d *decoder, o *Options, f *field) {
	for _, w := range d.stringsWithPos(f) {
		if !validOperatorKey(w.text) {
			d.fail(w.pos, "trust key %q required to be a valid public operator nkey", w.text)
		}
		o.TrustedKeys = append(o.TrustedKeys, w.text)
	}
}

func (o *Options) ensureResolver() *Resolver {
	if o.Resolver == nil {
		o.Resolver = new(Resolver)
	}
	return o.Resolver
}
