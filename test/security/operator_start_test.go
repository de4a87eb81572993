package security_test

import (
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// NewServer refuses options that contradict the operator's JWT, or that need a system account when there is none.
// [accounts.md 10]
func TestInvalidOperatorOptions(t *testing.T) {
	r := newRealm(t)
	operator, keys := []string{r.operatorJWT(t)}, []string{r.operator.public}
	claims, err := jwt.DecodeOperatorClaims(r.operatorJWT(t))
	if err != nil {
		t.Fatal(err)
	}
	const needsSystem = "the system account needs to be specified"
	for _, c := range []struct {
		opts server.Options
		want string
	}{
		{
			server.Options{Operators: operator, SystemAccount: r.app.public, Resolver: &conf.Resolver{Type: "memory"}},
			"system_account in config and operator JWT must be identical",
		},
		{server.Options{Operators: operator}, "operators require an account resolver to be configured"},
		{server.Options{TrustedOperators: []*jwt.OperatorClaims{claims}, TrustedKeys: keys}, "conflicting options for 'TrustedKeys' and 'TrustedOperators'"},
		{server.Options{TrustedKeys: keys, JetStream: true, StoreDir: t.TempDir()}, "JetStream requires a system account"},
		{server.Options{TrustedKeys: keys, Resolver: &conf.Resolver{Type: "full", Dir: t.TempDir()}}, needsSystem},
		{server.Options{TrustedKeys: keys, Resolver: &conf.Resolver{Type: "cache", Dir: t.TempDir()}}, needsSystem},
	} {
		if _, err := server.NewServer(&c.opts); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

// A server whose memory resolver lacks the system account's JWT does not start. With a directory resolver it starts,
// because the JWT may come later.
func TestStartWithoutSystemAccountJWT(t *testing.T) {
	r := newRealm(t)
	operator := []string{r.operatorJWT(t)}
	srv, err := server.NewServer(&server.Options{DontListen: true, Operators: operator, Resolver: &conf.Resolver{Type: "memory"}})
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Shutdown()
	srv.Start()
	if err := srv.StartError(); err == nil || !strings.Contains(err.Error(), "error resolving system account") {
		t.Errorf("start with a memory resolver: %v", err)
	}

	dir, err := server.NewDirAccResolver(t.TempDir(), 0, 0, server.NoDelete)
	if err != nil {
		t.Fatal(err)
	}
	srv = harness.StartWithOptions(t, &server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, Operators: operator, AccountResolver: dir})
	token := r.account(t, r.system, "SYS", nil)
	if err := dir.Store(r.system.public, token); err != nil {
		t.Fatal(err)
	}
	if got, err := dir.Load(r.system.public); got != token || err != nil {
		t.Errorf("the resolver has %q, %v", got, err)
	}
	asSystem, _ := user(t, r.system, nil)
	harness.Request(t, harness.ConnectTo(t, srv.ClientURL(), asSystem), "$SYS.REQ.SERVER.PING", "")
}
