package auth

import (
	"crypto/subtle"
	"encoding/base64"
	"strings"

	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"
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

// verifySignature checks that sig is a signature of the nonce's text that is valid for publicKey. The signature is
// encoded in base64, either with the URL alphabet and no padding or with the standard alphabet. [P-22]
func verifySignature(publicKey, nonce, sig string) error {
	raw, err := base64.RawURLEncoding.DecodeString(sig)
	if err != nil {
		if raw, err = base64.StdEncoding.DecodeString(sig); err != nil {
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

// CredentialsMatch reports whether the user name and password that a peer has given match the configured ones. The
// configured password may be a bcrypt hash.
func CredentialsMatch(user, password, givenUser, givenPassword string) bool {
	return constantTimeEqual(user, givenUser) && secretMatches(password, givenPassword)
}
