// Package pqkey recognizes the post-quantum nkeys of nats-server, so that midge can say why it refuses them.
package pqkey

import (
	"errors"
	"strings"
)

// ErrUnsupported is the error for a post-quantum key, or for a JWT that depends on one.
var ErrUnsupported = errors.New("post-quantum keys (ML-DSA, X-Wing) are not supported: use Ed25519 keys")

// minLength is the length of an Ed25519 public key. All forms of post-quantum keys are longer.
const minLength = 56

// Is reports whether text has the form of a post-quantum public key, key ID or seed. These have "PQ" after the letter
// of their role, where an Ed25519 key has one of A to D.
func Is(text string) bool {
	if len(text) <= minLength {
		return false
	}
	key := strings.TrimPrefix(text, "S")
	return strings.IndexByte("OAUNCX", key[0]) >= 0 && key[1:3] == "PQ" && strings.Trim(key, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == ""
}
