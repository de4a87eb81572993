package client_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/client"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// newAuthServer returns a server that requires user u with password p, who joins account A. If anonymous is true, the
// server also has a no_auth_user, so clients without credentials join account ANY.
func newAuthServer(t testing.TB, make func(testing.TB, *client.Settings) *testServer, anonymous bool) *testServer {
	s := defaults()
	s.AuthRequired = true
	s.HasNoAuthUser = anonymous
	s.AuthTimeout = time.Second
	s.ConnectOptional = anonymous
	b := make(t, s)
	b.grant = func(o *protocol.Connect) (*core.Grant, error) {
		switch {
		case o.User == "u" && o.Pass == "p":
			return &core.Grant{Account: b.broker.Account("A"), User: "u"}, nil
		case anonymous && o.User == "":
			return &core.Grant{Account: b.broker.Account("ANY"), User: "nobody"}, nil
		case o.User == "late":
			return nil, protocol.ErrUserExpired
		}
		return nil, errors.New("no such user")
	}
	return b
}

// If authentication is required, the first operation must be CONNECT. The error sent to the client does not say what
// was wrong with the credentials. [P-21]
func TestAuthentication(t *testing.T) {
	b := newAuthServer(t, newTestServer, false)
	for name, row := range map[string]struct{ send, want string }{
		"right":            {`CONNECT {"user":"u","pass":"p"}|PUB a 1|x|`, "+OK|+OK|"},
		"wrong password":   {`CONNECT {"user":"u","pass":"x"}|`, "-ERR 'Authorization Violation'|EOF Authentication Failure"},
		"wrong twice":      {`CONNECT {"user":"u","pass":"x","protocol":2}|`, "-ERR 'Authorization Violation'|EOF Authentication Failure"},
		"nothing":          {`CONNECT {}|`, "-ERR 'Authorization Violation'|EOF Authentication Failure"},
		"PING first":       {"PING|", "-ERR 'Authorization Violation'|EOF Authentication Failure"},
		"PUB first":        {"PUB a 1|x|", "-ERR 'Authorization Violation'|EOF Authentication Failure"},
		"garbage first":    {"GET / HTTP/1.1|", "-ERR 'Authorization Violation'|EOF Authentication Failure"},
		"expired":          {`CONNECT {"user":"late"}|`, "-ERR 'User Authentication Expired'|EOF Authentication Expired"},
		"right, then not":  {`CONNECT {"user":"u","pass":"p"}|CONNECT {"pass":"x"}|`, "+OK|-ERR 'Authorization Violation'|EOF Authentication Failure"},
		"right, then PING": {`CONNECT {"user":"u","pass":"p","protocol":1}|PING|`, "+OK|PONG|INFO|"},
	} {
		t.Run(name, func(t *testing.T) {
			b.t = t
			b.dialAndExpect(row.send, row.want)
		})
	}
	if !b.log.Has(`authentication error - User "u"`) {
		t.Error("the log does not name the user [A-25]")
	}
}

// With a no_auth_user, any operation may come first, but an unknown user is still rejected. The first INFO does not set
// auth_required; the INFO after CONNECT does. [P-21] [client.md 2]
func TestDefaultUser(t *testing.T) {
	b := newAuthServer(t, newTestServer, true)
	w := b.dial("")
	if w.info.AuthRequired {
		t.Error("INFO asks for credentials")
	}
	w.sendAndExpect("SUB a 1|PUB a 1|x|", "+OK|+OK|MSG a 1 1|x|")
	if n, _ := b.broker.Account("ANY").ConnCount(); n != 1 {
		t.Errorf("the account has %d connections", n)
	}
	w = b.dial(crlf(`CONNECT {"verbose":false,"protocol":1}|PING|`))
	w.expectLines("PONG")
	if info := w.readInfo(); !info.AuthRequired || info.RemoteAccount != "ANY" {
		t.Errorf("later INFO: auth_required %v, account %q", info.AuthRequired, info.RemoteAccount)
	}
	b.dialAndExpect(`CONNECT {"user":"x"}|`, "-ERR 'Authorization Violation'|EOF Authentication Failure")
	b.dialAndExpect(`SUB a 1|CONNECT {"user":"u","pass":"p"}|SUB a 1|PUB a 1|x|`, "+OK|+OK|+OK|+OK|MSG a 1 1|x|")
}

// A client that sends nothing within the authentication timeout is closed, even if there is a no_auth_user. A client
// that authenticates in time stays connected. [P-21]
func TestAuthTimeout(t *testing.T) {
	for _, anonymous := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b := newAuthServer(t, newPipeServer, anonymous)
			w := b.dial("")
			began := time.Now()
			w.expectClose("Authentication Timeout", "-ERR 'Authentication Timeout'")
			if d := time.Since(began); d < time.Second || d > 1100*time.Millisecond {
				t.Errorf("closed after %v", d)
			}
			good := b.dial(crlf(`CONNECT {"verbose":false,"user":"u","pass":"p"}|PING|`))
			good.expectLines("PONG")
			<-time.After(5 * time.Second)
			if good.line() != "PING\r\n" { // the server's early first PING
				t.Error("no PING came")
			}
			good.expectNothingMore()
		})
	}
}

// A connection is closed when its grant (the result of its authentication) expires. [client.md 10]
func TestGrantExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := defaults()
		s.PingInterval = 0
		b := newPipeServer(t, s)
		expires := time.Now().Add(20 * time.Second)
		b.grant = func(*protocol.Connect) (*core.Grant, error) {
			return &core.Grant{Account: b.broker.Account("A"), Expires: expires}, nil
		}
		w := b.dial(crlf(`CONNECT {"verbose":false}|PING|`))
		w.expectLines("PONG")
		w.expectClose("Authentication Expired", "-ERR 'User Authentication Expired'")
		if d := time.Since(expires); d < 0 || d > 10*time.Millisecond {
			t.Errorf("closed %v late", d)
		}
	})
}

// An account at its connection limit refuses a client after CONNECT, whereas a server at its limit refuses a client
// right after INFO. [client.md 11]
func TestConnectionLimits(t *testing.T) {
	b := newTestServer(t, defaults())
	acc := b.broker.Account(core.GlobalAccount)
	acc.SetLimits(core.AccountLimits{Connections: 1, Leafnodes: -1, Subscriptions: -1, PayloadBytes: -1})
	b.dial(quietConnect + "PING\r\n").expectLines("PONG")
	full := "-ERR 'maximum account active connections exceeded'|EOF Maximum Account Connections Exceeded"
	b.dialAndExpect(plainConnect, full)
	b.dialAndExpect("PING|", full)
}

// A refused client receives INFO and then the error. [client.md 11]
func TestRefuse(t *testing.T) {
	for _, e := range []*protocol.Error{protocol.ErrMaxConnections, protocol.ErrThrottled} {
		synctest.Test(t, func(t *testing.T) {
			b := newPipeServer(t, defaults())
			server, nc := pipe()
			b.group.Go("refuse", func() { b.clients.Refuse(server, e) })
			w := b.wrapConn(nc)
			w.info = w.readInfo()
			w.expectClose("Maximum Connections Exceeded", "-ERR '"+e.Text+"'")
		})
	}
}

// A client that is being refused does not count against max_connections, however long the refusal takes. [P-30]
func TestRefusedClientIsNotCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newPipeServer(t, defaults())
		server, nc := pipe()
		b.group.Go("refuse", func() { b.clients.Refuse(netx.NewProxyConn(server, nil), protocol.ErrMaxConnections) })
		synctest.Wait() // Refuse waits for a PROXY header
		if n := b.broker.ConnCount(core.KindClient); n != 0 {
			t.Errorf("%d clients during the refusal, want 0", n)
		}
		w := b.wrapConn(nc)
		w.info = w.readInfo()
		w.expectClose("Maximum Connections Exceeded", "-ERR '"+protocol.ErrMaxConnections.Text+"'")
		synctest.Wait()
		if n := b.broker.ConnCount(core.KindClient); n != 0 {
			t.Errorf("%d clients after the refusal, want 0", n)
		}
	})
}
