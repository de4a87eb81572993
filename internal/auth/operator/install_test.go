package operator

import (
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/coretest"
)

// The cost of a new JWT follows what it changes. [C-18]
func TestUpdateLeavesImportersAlone(t *testing.T) {
	var compiled []string
	m := New(Config{
		Broker: coretest.New(t).Broker, Trust: &Trust{keys: map[string]bool{"": true}},
		ServiceImports: func(acc *core.Account, own []*core.ServiceImport, _ bool) ([]*core.ServiceImport, error) {
			compiled = append(compiled, acc.Name())
			return own, nil
		},
	})
	defer m.Stop()
	numTokens := 0
	install := func(id string, claims jwt.Account, want ...string) {
		t.Helper()
		numTokens++
		compiled = nil
		c := &jwt.AccountClaims{Account: claims}
		m.installAccounts(map[string]parsedJWT{id: {token: fmt.Sprint(numTokens), claims: c}}, id)
		if !slices.Equal(compiled, want) {
			t.Errorf("JWT %d has the imports of %v compiled, want those of %v", numTokens, compiled, want)
		}
	}
	exports := func() jwt.Exports { return jwt.Exports{{Subject: "ev.>", Type: jwt.Stream}} }
	install("EXP", jwt.Account{Exports: exports()}, "EXP")
	install("IMP", jwt.Account{Imports: jwt.Imports{{Account: "EXP", Subject: "ev.>", Type: jwt.Stream}}}, "IMP")
	install("OTHER", jwt.Account{}, "OTHER")
	install("EXP", jwt.Account{Exports: exports(), Revocations: jwt.RevocationList{"U": 1}}, "EXP")
	install("EXP", jwt.Account{}, "EXP", "IMP")
	install("IMP", jwt.Account{}, "IMP")
	install("EXP", jwt.Account{Exports: exports()}, "EXP")
}

// Only claims that say nothing about users spare their connections the full check.
func TestClaimsThatConcernUsers(t *testing.T) {
	for name, c := range map[string]struct {
		claims jwt.Account
		isSame bool
	}{
		"revocation":          {jwt.Account{Revocations: jwt.RevocationList{"U": 1}}, true},
		"mapping":             {jwt.Account{Mappings: jwt.Mapping{"a": nil}}, true},
		"export":              {jwt.Account{Exports: jwt.Exports{{Subject: "a"}}}, true},
		"signing key":         {jwt.Account{SigningKeys: jwt.SigningKeys{"K": nil}}, false},
		"default permissions": {jwt.Account{DefaultPermissions: jwt.Permissions{Resp: &jwt.ResponsePermission{}}}, false},
		"limit":               {jwt.Account{Limits: jwt.OperatorLimits{NatsLimits: jwt.NatsLimits{Subs: 1}}}, false},
	} {
		old, next := &account{claims: new(jwt.AccountClaims)}, &account{claims: &jwt.AccountClaims{Account: c.claims}}
		if grantsSameRights(old, next) != c.isSame {
			t.Errorf("%s: the rights are the same: %v", name, !c.isSame)
		}
	}
}
