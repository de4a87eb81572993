package server_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// key is the key pair of an operator, account or user.
type key struct {
	pair nkeys.KeyPair
	id   string
}

func newKey(t *testing.T, create func() (nkeys.KeyPair, error)) key {
	t.Helper()
	pair, err := create()
	if err != nil {
		t.Fatal(err)
	}
	id, _ := pair.PublicKey()
	return key{pair, id}
}

func (k key) sign(t *testing.T, claims jwt.Claims) string {
	t.Helper()
	token, err := claims.Encode(k.pair)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// newCredentials returns the path of a credentials file for a new user that k has signed.
func (k key) newCredentials(t *testing.T, edit func(*jwt.UserClaims)) string {
	t.Helper()
	user := newKey(t, nkeys.CreateUser)
	claims := jwt.NewUserClaims(user.id)
	edit(claims)
	seed, _ := user.pair.Seed()
	text, err := jwt.FormatUserConfig(k.sign(t, claims), seed)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "user.creds")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
