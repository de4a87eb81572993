package server_test

import (
	"errors"
	"fmt"
	"net/url"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"golang.org/x/crypto/bcrypt"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// expectAuthFailure checks that a client with the given credentials is rejected, and that monitoring shows
// "Authentication Failure" as the close reason. [P-21]
func expectAuthFailure(t *testing.T, srv harness.Server, what string, options ...nats.Option) {
	t.Helper()
	nc, err := harness.Dial(srv, append(options, nats.Name("refused "+what))...)
	if err == nil {
		nc.Close()
		t.Errorf("%s: let in", what)
		return
	}
	if !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("%s: %v, want %v", what, err, nats.ErrAuthorization)
	}
	if reason := harness.AwaitCloseReason(t, srv, "refused "+what, 0); reason != "Authentication Failure" {
		t.Errorf("%s: closed because of %q", what, reason)
	}
}

// expectAuthSuccess checks that a client with the given credentials can connect, publish and subscribe. It returns the
// connection.
func expectAuthSuccess(t *testing.T, srv harness.Server, options ...nats.Option) *nats.Conn {
	t.Helper()
	nc := harness.Connect(t, srv, options...)
	sub := harness.Subscribe(t, nc, "talk")
	harness.Publish(t, nc, "talk", "hello")
	harness.Expect(t, sub, "talk", "hello")
	return nc
}

// bcryptHash makes a bcrypt hash at the lowest cost.
func bcryptHash(t *testing.T, secret string) string {
	t.Helper()
	hash, err := bcrypt.GenerateFromPassword([]byte(secret), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return string(hash)
}

func TestSingleUser(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, `authorization { user: ann, password: "s3cr3t" }`)
	nc := expectAuthSuccess(t, srv, nats.UserInfo("ann", "s3cr3t"))
	if !nc.AuthRequired() {
		t.Error("INFO does not ask for credentials")
	}
	expectAuthFailure(t, srv, "no credentials")
	expectAuthFailure(t, srv, "wrong password", nats.UserInfo("ann", "secret"))
	expectAuthFailure(t, srv, "wrong user", nats.UserInfo("bob", "s3cr3t"))
	expectAuthFailure(t, srv, "password as token", nats.Token("s3cr3t"))
}

// Users of a list, with plain and bcrypt passwords.
func TestUsersAndBcrypt(t *testing.T) {
	config := fmt.Sprintf(`authorization { users: [
		{user: plain, password: "a b:c@d"}
		{user: hash, password: %q}
	]}`, bcryptHash(t, "deep secret"))
	t.Parallel()
	srv := harness.Start(t, config)
	expectAuthSuccess(t, srv, nats.UserInfo("plain", "a b:c@d"))
	expectAuthSuccess(t, srv, nats.UserInfo("hash", "deep secret"))
	expectAuthFailure(t, srv, "wrong", nats.UserInfo("hash", "shallow secret"))
	expectAuthFailure(t, srv, "empty", nats.UserInfo("hash", ""))
}

// A client can take its credentials from the URL or from a callback.
func TestUserInURL(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, `authorization { user: ann, password: "p@ss/w" }`)
	u := url.URL{Scheme: "nats", User: url.UserPassword("ann", "p@ss/w"), Host: srv.Addr()}
	nc, err := nats.Connect(u.String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	harness.Flush(t, nc)
	expectAuthSuccess(t, srv, nats.UserInfoHandler(func() (string, string) { return "ann", "p@ss/w" }))
}

func TestToken(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, `authorization { token: "open sesame" }`)
	expectAuthSuccess(t, srv, nats.Token("open sesame"))
	expectAuthSuccess(t, srv, nats.TokenHandler(func() string { return "open sesame" }))
	expectAuthFailure(t, srv, "wrong token", nats.Token("open sesam"))
	expectAuthFailure(t, srv, "no token")
}

func TestBcryptToken(t *testing.T) {
	config := fmt.Sprintf(`authorization { token: %q }`, bcryptHash(t, "open sesame"))
	t.Parallel()
	srv := harness.Start(t, config)
	expectAuthSuccess(t, srv, nats.Token("open sesame"))
	expectAuthFailure(t, srv, "the hash itself", nats.Token(bcryptHash(t, "open sesame")))
}

// An nkey signs the server's nonce. [P-22]
func TestNkey(t *testing.T) {
	user, public := newUser(t)
	_, stranger := newUser(t)
	t.Parallel()
	srv := harness.Start(t, fmt.Sprintf(`authorization { users: [{nkey: %s}] }`, public))
	if nonce := harness.ReadInfo(t, srv).Nonce; len(nonce) != 15 {
		t.Errorf("nonce %q, want 15 characters", nonce)
	}
	expectAuthSuccess(t, srv, nats.Nkey(public, user.Sign))
	expectAuthFailure(t, srv, "unknown key", nats.Nkey(stranger, user.Sign))
	expectAuthFailure(t, srv, "signature of something else", nats.Nkey(public, func([]byte) ([]byte, error) {
		return user.Sign([]byte("something else!"))
	}))
	expectAuthFailure(t, srv, "no key")
}

func newUser(t *testing.T) (nkeys.KeyPair, string) {
	t.Helper()
	user, err := nkeys.CreateUser()
	if err != nil {
		t.Fatal(err)
	}
	public, err := user.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	return user, public
}

// A client without credentials is the no_auth_user. Wrong credentials are refused.
// [P-21]
func TestNoAuthUser(t *testing.T) {
	const config = `
		authorization { users: [
			{user: guest, password: x, permissions: {publish: "talk", subscribe: "talk"}}
			{user: boss, password: pw}
		]}
		no_auth_user: guest`
	t.Parallel()
	srv := harness.Start(t, config)
	guest := expectAuthSuccess(t, srv)
	if guest.AuthRequired() {
		// Only the first INFO omits auth_required; the second INFO sets it.
		t.Log("the client library has adopted auth_required from the second INFO")
	}
	if harness.ReadInfo(t, srv).AuthRequired {
		t.Error("the first INFO asks for credentials in spite of no_auth_user")
	}
	boss := expectAuthSuccess(t, srv, nats.UserInfo("boss", "pw"))
	sub := harness.Subscribe(t, boss, "secret")
	harness.Publish(t, guest, "secret", "x")
	harness.ExpectNothing(t, boss, sub)
	expectAuthFailure(t, srv, "unknown user", nats.UserInfo("nobody", "pw"))
	expectAuthFailure(t, srv, "wrong password", nats.UserInfo("boss", "no"))
}

// Users of the system account do not turn authentication on: a client without credentials still joins the global
// account, unless another account has users or an authorization block requires credentials.
func TestOnlySystemUsers(t *testing.T) {
	const system = `system_account: SYS
accounts { SYS { users: [ { user: admin, password: s3cr3t } ] }, %s }
%s`
	t.Parallel()
	srv := harness.Start(t, fmt.Sprintf(system, "", ""))
	nc := expectAuthSuccess(t, srv)
	expectAuthSuccess(t, srv, nats.UserInfo("admin", "s3cr3t"))
	expectAuthFailure(t, srv, "wrong password", nats.UserInfo("admin", "other"))
	expectAuthFailure(t, srv, "unknown user", nats.UserInfo("ann", "other"))
	closed := make(chan struct{})
	nc.SetClosedHandler(func(*nats.Conn) { close(closed) })
	srv.Reload(t, fmt.Sprintf(system, "APP {}", ""))
	harness.Receive(t, "the end of the connection without credentials", closed)
	expectAuthFailure(t, srv, "no credentials beside another account")
	srv.Reload(t, fmt.Sprintf(system, "", "authorization { timeout: 2 }"))
	expectAuthFailure(t, srv, "no credentials beside an authorization block")
	srv.Reload(t, fmt.Sprintf(system, "", ""))
	harness.WaitUntil(t, "the server is open again", func() bool {
		again, err := harness.Dial(srv)
		if err == nil {
			again.Close()
		}
		return err == nil
	})
}
