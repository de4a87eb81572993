package auth

import (
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"strings"

	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"

	"github.com/midge-nats/midge/internal/core"
)

// IsBcrypt reports whether a configured password or token is a bcrypt hash. Such a hash begins with $2a$, $2b$, $2x$
// or $2y$, followed by a two-digit cost.
func IsBcrypt(stored string) bool {
	const prefix = "$2a$10$"
	if len(stored) < len(prefix) {
		return false
	}
	hasVersion := stored[:2] == "$2" && strings.IndexByte("abxy", stored[2]) >= 0 && stored[3] == '$'
	hasCost := isDigit(stored[4]) && isDigit(stored[5]) && stored[6] == '$'
	return hasVersion && hasCost
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// secretCheck is secretMatches, or a cheaper function for credentials that were checked before.
type secretCheck func(stored, given string) bool

// secretMatches reports whether a password or token matches the stored secret, which may be a bcrypt hash. The time
// that the comparison takes does not depend on where they differ.
func secretMatches(stored, given string) bool {
	if IsBcrypt(stored) {
		return bcrypt.CompareHashAndPassword([]byte(stored), []byte(given)) == nil
	}
	return constantTimeEqual(stored, given)
}

func constantTimeEqual(a, b string) bool {
	return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1
}

var errNoNonce = errors.New("no nonce was given to sign")

// VerifyNonce checks that sig is a signature of the nonce that was sent to the peer, and that it is valid for
// publicKey. [P-22]
func VerifyNonce(c *core.Conn, publicKey, sig string) error {
	if c.Nonce() == "" {
		return errNoNonce
	}
	return verifySignature(publicKey, c.Nonce(), sig)
}

// verifySignature checks that sig is a signature of the nonce's text that is valid for publicKey. The signature is
// encoded in base64, either with the URL alphabet and no padding or with the standard alphabet. [P-22]
func verifySignature(publicKey, nonce, sig string) error {
	raw, err := base64.RawURLEncoding.DecodeString(sig)
	if err != nil {
		raw, err = base64.StdEncoding.DecodeString(sig)
		if err != nil {
			return errCredentials
		}
	}
	key, err := nkeys.FromPublicKey(publicKey)
	if err != nil {
		return errCredentials
	}
	if err := key.Verify([]byte(nonce), raw); err != nil {
		return errCredentials
	}
	return nil
}
