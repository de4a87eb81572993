package security_test

import (
	"errors"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// If a preloaded account cannot be trusted, its users are refused, but the server still starts.
func TestPreloadedAccountOfAnotherOperator(t *testing.T) {
	r, before := newRealm(t), newRealm(t)
	old, swapped := newKey(t, nkeys.CreateAccount), newKey(t, nkeys.CreateAccount)
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY",
		old.public, before.account(t, old, "OLD", nil),
		swapped.public, r.account(t, old, "ANOTHER", nil),
		r.app.public, r.account(t, r.app, "APP", nil),
	))
	for _, acc := range []key{old, swapped} {
		as, _ := user(t, acc, nil)
		expectRefused(t, srv, as)
	}
	as, _ := user(t, r.app, nil)
	harness.Connect(t, srv, as)
}

// An account that a reload takes out of the configuration is gone: its users are closed,
// and nobody comes in. The others notice nothing. [C-18]
func TestReloadWithoutAccount(t *testing.T) {
	r := newRealm(t)
	other := newKey(t, nkeys.CreateAccount)
	otherJWT := r.account(t, other, "OTHER", nil)
	appJWT := r.account(t, r.app, "APP", nil)
	srv := harness.StartEmbedded(t, r.config(t, "MEMORY", r.app.public, appJWT, other.public, otherJWT))
	asApp, _ := user(t, r.app, nil)
	asOther, _ := user(t, other, nil)
	app, told := harness.Connect(t, srv, asApp), make(chan error, 1)
	harness.Connect(t, srv, asOther, nats.NoReconnect(), nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { told <- err }))

	srv.Reload(t, r.config(t, "MEMORY", r.app.public, appJWT))
	if err := harness.Receive(t, "the end of the other account's user", told); !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("the other account's user was told %v", err)
	}
	expectRefused(t, srv, asOther)
	harness.Flush(t, app)

	srv.Reload(t, r.config(t, "MEMORY", r.app.public, appJWT, other.public, otherJWT))
	harness.Connect(t, srv, asOther)
}

// After a reload pins a different set of accounts, users of any other account are disconnected and refused. That
// applies to plain clients, WebSocket clients and leafnodes. Users of the system account stay connected. [C-18]
func TestReloadPinsAccounts(t *testing.T) {
	r := newRealm(t)
	other := newKey(t, nkeys.CreateAccount)
	config := "websocket { listen: \"127.0.0.1:-1\", no_tls: true }\nleafnodes { listen: \"127.0.0.1:-1\" }\n" + r.config(t, "MEMORY",
		r.app.public, r.account(t, r.app, "APP", nil), other.public, r.account(t, other, "OTHER", nil))
	srv := harness.StartEmbedded(t, config)
	asApp, _ := user(t, r.app, nil)
	asOther, _ := user(t, other, nil)
	asSystem, _ := user(t, r.system, nil)
	app, system := harness.Connect(t, srv, asApp), harness.Connect(t, srv, asSystem)
	options, gone := reportFirstError()
	harness.Connect(t, srv, append(options, asOther)...)
	options, webGone := reportFirstError()
	web, err := nats.Connect(srv.WebSocketURL(), append(options, asOther)...)
	if err != nil {
		t.Fatal(err)
	}
	defer web.Close()
	leaf, _ := leafnode(t, srv, other, nil)

	srv.Reload(t, "resolver_pinned_accounts: ["+r.app.public+"]\n"+config)
	expectError(t, gone, "authorization violation")
	expectError(t, webGone, "authorization violation")
	expectLeafnodeClose(t, leaf, "Authorization Violation")
	expectRefused(t, srv, asOther)
	harness.Flush(t, app)
	harness.Flush(t, system)

	srv.Reload(t, config)
	harness.Connect(t, srv, asOther)
}
