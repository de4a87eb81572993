package reference_test

// The accounts of the tour in interop_members_test.go.

import (
	"fmt"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
)

// tourAccounts is an account with JetStream and the system account, with a user each.
type tourAccounts struct {
	config      string
	appName     string
	app, system nats.Option
}

func configuredAccounts(*testing.T) tourAccounts {
	return tourAccounts{`
		accounts {
		  APP { jetstream: on, users: [{user: app, password: pw}] }
		  $SYS { users: [{user: sys, password: pw}] }
		}`, "APP", nats.UserInfo("app", "pw"), nats.UserInfo("sys", "pw")}
}

// operatorAccounts has tiered limits, and users whose JWTs have names and tags.
func operatorAccounts(t *testing.T) tourAccounts {
	check := func(text string, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	newKey := func(create func() (nkeys.KeyPair, error)) (nkeys.KeyPair, string) {
		key, err := create()
		check("", err)
		return key, check(key.PublicKey())
	}
	operator, operatorID := newKey(nkeys.CreateOperator)
	newAccount := func(name string, tiers jwt.JetStreamTieredLimits) (id, token string, login nats.Option) {
		key, id := newKey(nkeys.CreateAccount)
		account := jwt.NewAccountClaims(id)
		account.Name, account.Limits.JetStreamTieredLimits = name, tiers
		userKey, userID := newKey(nkeys.CreateUser)
		user := jwt.NewUserClaims(userID)
		user.Name, user.Tags = "user", jwt.TagList{"tag"}
		return id, check(account.Encode(operator)), nats.UserJWT(func() (string, error) { return user.Encode(key) }, userKey.Sign)
	}
	appID, appToken, app := newAccount("APP", jwt.JetStreamTieredLimits{"R1": {MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1}})
	systemID, systemToken, system := newAccount("SYS", nil)
	return tourAccounts{fmt.Sprintf(`
		operator: %q
		system_account: %s
		resolver: MEMORY
		resolver_preload { %[2]s: %q, %s: %q }`,
		check(jwt.NewOperatorClaims(operatorID).Encode(operator)), systemID, systemToken, appID, appToken), appID, app, system}
}
