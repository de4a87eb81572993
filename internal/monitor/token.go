package monitor

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"
)

// AccountToken holds the parts of an account's JWT that /accountz shows. [M-1]
type AccountToken struct {
	JWT    string          `json:"jwt,omitempty"`
	Issuer string          `json:"issuer_key,omitempty"`
	Tags   []string        `json:"tags,omitempty"`
	Claims json.RawMessage `json:"decoded_jwt,omitempty"`
	// Revoked maps a user's public key to its revocation time. User JWTs issued before that time are invalid.
	Revoked map[string]time.Time `json:"revoked_user,omitempty"`

	expires int64 // Unix seconds, 0 for never
}

// expired reports whether the token has expired.
func (t *AccountToken) expired() bool { return t.expires > 0 && time.Now().Unix() >= t.expires }

// describeToken decodes an account JWT that the server has already verified. An empty token yields the zero value.
func describeToken(token string) AccountToken {
	t := AccountToken{JWT: token, Claims: decodeClaims(token)}
	var said struct {
		Issuer  string `json:"iss"`
		Expires int64  `json:"exp"`
		Nats    struct {
			Tags        []string         `json:"tags"`
			Revocations map[string]int64 `json:"revocations"` // Unix seconds
		} `json:"nats"`
	}
	if json.Unmarshal(t.Claims, &said) != nil {
		return t
	}
	t.Issuer = said.Issuer
	t.Tags = said.Nats.Tags
	t.expires = said.Expires
	for user, at := range said.Nats.Revocations {
		if t.Revoked == nil {
			t.Revoked = make(map[string]time.Time)
		}
		t.Revoked[user] = time.Unix(at, 0).UTC()
	}
	return t
}

// decodeAllClaims returns the JSON claims of each JWT in tokens, skipping malformed tokens.
func decodeAllClaims(tokens []string) []json.RawMessage {
	var list []json.RawMessage
	for _, t := range tokens {
		if c := decodeClaims(t); c != nil {
			list = append(list, c)
		}
	}
	return list
}

// decodeClaims returns the claims of a JWT as raw JSON, or nil if the token is malformed.
func decodeClaims(token string) json.RawMessage {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return nil
	}
	text, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || !json.Valid(text) {
		return nil
	}
	return text
}
