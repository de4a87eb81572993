package resolver

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/base/pqkey"
)

// Decode parses an account's token and checks its signature. It rejects null imports and exports, which the JWT
// library's validation cannot handle.
func Decode(token string) (*jwt.AccountClaims, error) {
	c, err := DecodeWith(jwt.DecodeAccountClaims, token)
	switch {
	case err != nil:
		return nil, err
	case !nkeys.IsValidPublicAccountKey(c.Subject):
		return nil, errors.New("subject is not an account public key")
	case slices.Contains(c.Exports, nil):
		return nil, errors.New("null export is not allowed")
	case slices.Contains(c.Imports, nil):
		return nil, errors.New("null import is not allowed")
	}
	return c, nil
}

// DecodeWith decodes a token with a function of the JWT library. It also refuses what only version 2.9 of that library
// refuses, which nats-server uses and Go 1.26 cannot build. Because tokens come from the network, a panic in the
// library is returned as an error.
func DecodeWith[C any](decode func(token string) (*C, error), token string) (c *C, err error) {
	defer RecoverPanic(&err)
	header, payload := peek(token)
	if payload.hasPostQuantumKey() {
		return nil, pqkey.ErrUnsupported
	}
	c, err = decode(token)
	if err != nil {
		return nil, err
	}
	_, isGeneric := any(c).(*jwt.GenericClaims)
	if err := checkHeader(header, payload.isVersion1() && !isGeneric); err != nil {
		return nil, err
	}
	if key := payload.NATS.PublicKey; key != "" && key != payload.Subject {
		return nil, errors.New("public_key does not match the subject")
	}
	if err := checkSigningKeys(payload.NATS.SigningKeys); err != nil {
		return nil, err
	}
	return c, nil
}

// Validate adds the problems of an account's claims to vr that only version 2.9 of the JWT library finds.
func Validate(token string, c *jwt.AccountClaims, vr *jwt.ValidationResults) {
	if len(c.SigningKeys) == 0 && RequiresSigningKeys(token) {
		vr.AddError("strict signing key usage requires at least one signing key")
	}
}

// ValidateImport is like Validate, for one import.
func ValidateImport(im *jwt.Import, vr *jwt.ValidationResults) {
	if im.Token == "" {
		return
	}
	header, act := peek(im.Token)
	switch exporter := act.NATS.IssuerAccount; {
	case act.hasPostQuantumKey():
		vr.AddError("import %q: %v", im.Subject, pqkey.ErrUnsupported)
	case header != nil && checkHeader(header, act.isVersion1()) != nil:
		vr.AddError("import %q contains an invalid activation token", im.Subject)
	case exporter != "" && exporter != im.Account && act.Issuer == im.Account:
		vr.AddError("activation token doesn't match account for import %q", im.Subject)
	}
}

// RequiresSigningKeys reports whether an account's token sets strict_signing_key_usage.
func RequiresSigningKeys(token string) bool {
	_, payload := peek(token)
	return payload.NATS.IsStrict != nil && payload.NATS.IsStrict != false
}

// rawPayload has the claims that the JWT library does not know, or does not check.
type rawPayload struct {
	Issuer   string `json:"iss"`
	Subject  string `json:"sub"`
	IssuedAt int64  `json:"iat"`
	Type     string `json:"type"` // only in version 1
	NATS     struct {
		Version       int    `json:"version"`
		PublicKey     string `json:"public_key"`
		IssuerAccount string `json:"issuer_account"`
		SystemAccount string `json:"system_account"`
		SigningKeys   []any  `json:"signing_keys"`
		IsStrict      any    `json:"strict_signing_key_usage"` // a value of the wrong type must not switch the rule off

		Authorization jwt.ExternalAuthorization `json:"authorization"`
		Imports       []struct {
			Account string `json:"account"`
		} `json:"imports"`
	} `json:"nats"`
}

// PeekSubject returns the subject that a token claims, or "". It does not check the signature.
func PeekSubject(token string) string {
	_, payload := peek(token)
	return payload.Subject
}

// peek returns as much of a token's header and payload as it can decode, without checking the signature.
func peek(token string) (header map[string]any, payload *rawPayload) {
	payload = new(rawPayload)
	parts := strings.SplitN(token, ".", 3)
	if len(parts) != 3 || len(token) > jwt.MaxTokenSize {
		return nil, payload
	}
	for i, to := range []any{&header, payload} {
		if text, err := base64.RawURLEncoding.DecodeString(parts[i]); err == nil {
			_ = json.Unmarshal(text, to) // the library reports malformed tokens
		}
	}
	return header, payload
}

func (p *rawPayload) hasPostQuantumKey() bool {
	n, callout := &p.NATS, &p.NATS.Authorization
	keys := []string{p.Issuer, p.Subject, n.PublicKey, n.IssuerAccount, n.SystemAccount, callout.XKey}
	keys = slices.Concat(keys, callout.AuthUsers, callout.AllowedAccounts)
	for _, entry := range n.SigningKeys {
		key, _ := readSigningKey(entry)
		keys = append(keys, key)
	}
	for _, im := range n.Imports {
		keys = append(keys, im.Account)
	}
	return slices.ContainsFunc(keys, pqkey.Is)
}

func (p *rawPayload) isVersion1() bool { return p.Type != "" || p.NATS.Version < 2 }

func checkHeader(header map[string]any, isVersion1 bool) error {
	algorithm, _ := header["alg"].(string)
	_, isCritical := header["crit"]
	isEncoded, hasEncoding := header["b64"]
	switch {
	case algorithm == "" || header["typ"] == nil:
		return errors.New(`header lacks "alg" or "typ"`)
	case isCritical, hasEncoding && isEncoded != true:
		return errors.New(`header parameters "crit" and "b64" are not supported`)
	case isVersion1 && !strings.EqualFold(algorithm, jwt.AlgorithmNkeyOld):
		return fmt.Errorf("version 1 JWT cannot use %q algorithm", algorithm)
	}
	return nil
}

// checkSigningKeys refuses a key that is listed both with and without a scope. The library would take the last entry,
// and might give the key's users any rights.
func checkSigningKeys(entries []any) error {
	scoped := make(map[string]bool)
	for _, entry := range entries {
		key, isScoped := readSigningKey(entry)
		if key == "" {
			return fmt.Errorf("invalid signing key entry of type %T", entry)
		}
		if wasScoped, isListed := scoped[key]; isListed && wasScoped != isScoped {
			return fmt.Errorf("duplicate signing key %q", key)
		}
		scoped[key] = isScoped
	}
	return nil
}

func readSigningKey(entry any) (key string, isScoped bool) {
	scope, isScoped := entry.(map[string]any)
	if isScoped {
		entry = scope["key"]
	}
	key, _ = entry.(string)
	return key, isScoped
}

// RecoverPanic turns a panic of the JWT library into an error. Call it with defer.
func RecoverPanic(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("malformed jwt: %v", r)
	}
}
