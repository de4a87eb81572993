package devcluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
)

// Assets and resets need no credentials in operator mode, and the user's resolver directory stays unchanged.
func TestOperatorMode(t *testing.T) {
	t.Parallel()
	newKey := func(kind nkeys.PrefixByte) (nkeys.KeyPair, string) {
		key, _ := nkeys.CreatePair(kind)
		public, _ := key.PublicKey()
		return key, public
	}
	sign := func(claims jwt.Claims, key nkeys.KeyPair) string {
		token, err := claims.Encode(key)
		check(t, err)
		return token
	}
	operator, operatorID := newKey(nkeys.PrefixByteOperator)
	_, systemID := newKey(nkeys.PrefixByteAccount)
	account, accountID := newKey(nkeys.PrefixByteAccount)
	user, userID := newKey(nkeys.PrefixByteUser)
	claims := jwt.NewAccountClaims(accountID)
	claims.Limits.DiskStorage = -1
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, accountID+".jwt"), []byte(sign(claims, operator)), 0o600))
	config := fmt.Sprintf("operator: %q\nsystem_account: %[2]s\nresolver_preload { %[2]s: %q }\nresolver { type: full, dir: %q }",
		sign(jwt.NewOperatorClaims(operatorID), operator), systemID, sign(jwt.NewAccountClaims(systemID), operator), dir)
	stream := orders[0]
	stream.Account = accountID
	sys := start(t, Config{Servers: 3, ConfigFile: writeConfig(t, config), Assets: []Asset{stream}})

	seed, _ := user.Seed()
	login := nats.UserJWTAndSeed(sign(jwt.NewUserClaims(userID), account), string(seed))
	n := sys.Nodes()[1]
	publish(t, n, 1, login)
	check(t, errors.Join(n.Kill(t.Context()), sys.Reset(t.Context())))
	publish(t, n, 1, login)
	if files, _ := os.ReadDir(dir); len(files) != 1 {
		t.Errorf("the resolver's directory has %v", files)
	}
}
