package auth_test

import (
	"io"
	"net"
	"testing"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/logging"
	"github.com/midge-nats/midge/protocol"
)

// fakePeer is a client that says nothing.
type fakePeer struct{}

// Process and the rest are never called.
func (p *fakePeer) Process([]byte) (used, need int, err error) { return 0, 0, io.EOF }
func (p *fakePeer) Regrant(*core.Grant)                        {}
func (p *fakePeer) Closed(protocol.CloseReason)                {}

// bench makes connections to authenticate.
type bench struct {
	t      *testing.T
	broker *core.Broker
}

func newBench(t *testing.T) *bench {
	g := new(group.Group)
	b := &bench{t, core.New(g, logging.New(nil))}
	t.Cleanup(g.Wait)
	return b
}

func (b *bench) account(name string) *core.Account { return b.broker.Account(name) }

// conn returns a client connection on nc, or on an in-memory pipe if nc is nil.
func (b *bench) conn(nc net.Conn, nonce string) *core.Conn {
	if nc == nil {
		server, client := net.Pipe()
		b.t.Cleanup(func() { client.Close() })
		nc = server
	}
	c := b.broker.NewConn(nc, core.KindClient, new(fakePeer))
	c.SetNonce(nonce)
	b.t.Cleanup(func() { c.AbortHandshake(protocol.ClientClosed) })
	return c
}

// loggedInConn returns a connection that has logged in under p.
func (b *bench) loggedInConn(p *auth.Policy, connect *protocol.Connect) *core.Conn {
	b.t.Helper()
	c := b.conn(nil, "")
	c.SetConnectOptions(connect)
	g, err := p.Login(c, connect)
	if err == nil {
		err = c.Admit(g)
	}
	if err != nil {
		b.t.Fatal(err)
	}
	return c
}

// connectWithPassword returns a CONNECT with the given user name and password.
func connectWithPassword(user, pass string) *protocol.Connect {
	return &protocol.Connect{User: user, Pass: pass}
}
