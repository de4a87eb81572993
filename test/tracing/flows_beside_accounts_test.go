package tracing_test

// The accounts of the tests in flows_beside_test.go.

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// besideAccount is an account with one user.
type besideAccount struct {
	name   string
	login  nats.Option
	remote func(addr string) string // an entry of a leafnode's remotes
}

// besideAccounts is an account with JetStream, and the system account.
type besideAccounts struct {
	app, system besideAccount
	// config returns a server's part of the configuration. The server that joins has no account preloaded but SYS.
	config func(isJoining bool) string
}

func (a besideAccounts) list() []besideAccount {
	if a.system.name == "" {
		return []besideAccount{a.app}
	}
	return []besideAccount{a.app, a.system}
}

// omitBesideAccounts has only the global account.
func omitBesideAccounts(*testing.T) besideAccounts {
	global := besideAccount{"$G", nats.UserInfo("", ""), func(addr string) string { return fmt.Sprintf(`{url: "nats://%s"}`, addr) }}
	return besideAccounts{app: global, config: func(bool) string { return "" }}
}

func configureBesideAccounts(*testing.T) besideAccounts {
	newAccount := func(name string) besideAccount {
		return besideAccount{name, nats.UserInfo(name, name), func(addr string) string {
			return fmt.Sprintf(`{url: "nats://%s:%[1]s@%s", account: %[1]s}`, name, addr)
		}}
	}
	return besideAccounts{newAccount("APP"), newAccount("SYS"), func(bool) string {
		return `
			accounts {
			  APP { jetstream: enabled, users: [{user: APP, password: APP}] }
			  SYS { users: [{user: SYS, password: SYS}] }
			}
			system_account: SYS
		`
	}}
}

// issueBesideAccounts is for operator mode with full resolvers. The server that joins has to fetch the account APP.
func issueBesideAccounts(t *testing.T) besideAccounts {
	operator := testutil.Must(nkeys.CreateOperator())
	issue := func(name string, limits jwt.JetStreamLimits) (_ besideAccount, token string) {
		key, userKey := testutil.Must(nkeys.CreateAccount()), testutil.Must(nkeys.CreateUser())
		account := jwt.NewAccountClaims(testutil.Must(key.PublicKey()))
		account.Name, account.Limits.JetStreamLimits = name, limits
		user := testutil.Must(jwt.NewUserClaims(testutil.Must(userKey.PublicKey())).Encode(key))
		file := filepath.Join(t.TempDir(), "user.creds")
		if err := os.WriteFile(file, testutil.Must(jwt.FormatUserConfig(user, testutil.Must(userKey.Seed()))), 0o600); err != nil {
			t.Fatal(err)
		}
		return besideAccount{account.Subject, nats.UserCredentials(file), func(addr string) string {
			return fmt.Sprintf(`{url: "nats://%s", account: %s, credentials: %q}`, addr, account.Subject, file)
		}}, testutil.Must(account.Encode(operator))
	}
	app, appToken := issue("APP", jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1})
	system, systemToken := issue("SYS", jwt.JetStreamLimits{})
	claims := jwt.NewOperatorClaims(testutil.Must(operator.PublicKey()))
	claims.SystemAccount = system.name
	operatorToken := testutil.Must(claims.Encode(operator))
	return besideAccounts{app, system, func(isJoining bool) string {
		preload := fmt.Sprintf("%s: %q", system.name, systemToken)
		if !isJoining {
			preload += fmt.Sprintf(", %s: %q", app.name, appToken)
		}
		return fmt.Sprintf("operator: %q\nsystem_account: %s\nresolver { type: full, dir: %q }\nresolver_preload { %s }\n",
			operatorToken, system.name, t.TempDir(), preload)
	}}
}
