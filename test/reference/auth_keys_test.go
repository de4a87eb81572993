package reference_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// key is an nkey with its public key.
type key struct {
	nkeys.KeyPair
	id string
}

// keyNames maps public keys to the names that stand for them in outcomes, because the keys differ in each test process.
var keyNames sync.Map

func newKey(kind nkeys.PrefixByte, name string) *key {
	pair := testutil.Must(nkeys.CreatePair(kind))
	k := &key{KeyPair: pair, id: testutil.Must(pair.PublicKey())}
	keyNames.Store(k.id, name)
	return k
}

func newUserKey(name string) *key    { return newKey(nkeys.PrefixByteUser, name) }
func newAccountKey(name string) *key { return newKey(nkeys.PrefixByteAccount, name) }

var (
	operatorKey   = newKey(nkeys.PrefixByteOperator, "operator")
	systemAccount = newAccountKey("SYS")
	accountA      = newAccountKey("A")

	ninaKey    = newUserKey("nina's key")
	leafKey    = newUserKey("the leafnode's key")
	unknownKey = newUserKey("an unknown key")
	proxyKey   = newUserKey("the proxy's key")
	holderKey  = newUserKey("the holder's key") // the subject of user JWTs
)

func (k *key) sign(text string) string {
	return base64.RawURLEncoding.EncodeToString(testutil.Must(k.Sign([]byte(text))))
}

// stableName returns text, or a name for it if it is a key or a JWT.
func stableName(text string) string {
	if name, ok := keyNames.Load(text); ok {
		return name.(string)
	}
	switch {
	case nkeys.IsValidPublicKey(text):
		return "a new key"
	case strings.HasPrefix(text, "eyJ"):
		return "a JWT"
	}
	return text
}

func accountJWT(account *key, edit func(*jwt.AccountClaims)) string {
	c := jwt.NewAccountClaims(account.id)
	c.Name = stableName(account.id)
	if edit != nil {
		edit(c)
	}
	return testutil.Must(c.Encode(operatorKey))
}

func userJWT(issuer, user *key, edit func(*jwt.UserClaims)) string {
	c := jwt.NewUserClaims(user.id)
	if edit != nil {
		edit(c)
	}
	return testutil.Must(c.Encode(issuer))
}

// bearerJWT returns a user JWT that needs no signature.
func bearerJWT(issuer *key, edit func(*jwt.UserClaims)) string {
	return userJWT(issuer, holderKey, func(c *jwt.UserClaims) {
		c.BearerToken = true
		if edit != nil {
			edit(c)
		}
	})
}

func enableJetStream(c *jwt.AccountClaims) {
	c.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: -1, MemoryStorage: -1, Streams: -1, Consumer: -1}
}

func validLater(c *jwt.AccountClaims) { c.NotBefore = time.Now().Add(time.Hour).Unix() }

// backdated returns an account JWT that was issued a minute earlier, so that one of this second replaces it.
func backdated(token string) string {
	claims := testutil.Must(jwt.DecodeAccountClaims(token))
	claims.IssuedAt -= 60
	header, _, _ := strings.Cut(token, ".")
	signed := header + "." + base64.RawURLEncoding.EncodeToString(testutil.Must(json.Marshal(claims)))
	return signed + "." + operatorKey.sign(signed)
}

// These JWTs are made once. With another time of issue, a reload would count as a change of the operator.
var (
	operatorJWT = testutil.Must(jwt.NewOperatorClaims(operatorKey.id).Encode(operatorKey))
	systemJWT   = accountJWT(systemAccount, nil)
)

func expiredOperatorJWT() string {
	c := jwt.NewOperatorClaims(operatorKey.id)
	c.Expires = 5
	return testutil.Must(c.Encode(operatorKey))
}

// operatorMode returns the configuration for a resolver that starts with the system account and these account JWTs.
func operatorMode(resolver string, accounts ...string) string {
	config := operatorWithoutAccounts(resolver) + "resolver_preload {\n"
	for _, token := range append(accounts, systemJWT) {
		config += testutil.Must(jwt.DecodeAccountClaims(token)).Subject + ": " + token + "\n"
	}
	return config + "}\n"
}

func operatorWithoutAccounts(resolver string) string {
	return fmt.Sprintf("operator: %s\nsystem_account: %s\nresolver: %s\n", operatorJWT, systemAccount.id, resolver)
}
