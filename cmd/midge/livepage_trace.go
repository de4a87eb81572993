package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/cmd/midge/internal/tracer"
	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/monitor/explain"
	"github.com/midge-nats/midge/internal/ui/livepage"
	"github.com/midge-nats/midge/internal/ui/tracepage"
	"github.com/midge-nats/midge/server"
)

// pageTracer traces messages for the live page, the server's web UI. It connects with the credentials that a user has
// typed into the page, so it has only that user's permissions.
type pageTracer struct{ server *server.Server }

// pageTraceTimeout is how long the live page waits for the trace messages of all servers.
const pageTraceTimeout = 3 * time.Second

// errHasSideEffects is the error for a request that the server would execute even if it is sent as trace-only.
var errHasSideEffects = errors.New("subjects below $JS. and $SYS. are not traced here: the server might carry out the request")

// trace returns the path that a message would take, and the configuration rules that determine that path.
func (t pageTracer) trace(ctx context.Context, q livepage.TraceRequest) (*tracepage.Report, error) {
	f := &traceFlags{timeout: pageTraceTimeout, connect: connectFlags{server: nats.DefaultURL, user: q.User, password: q.Password}}
	request, err := f.request([]string{q.Subject})
	if err != nil {
		return nil, err
	}
	options := []nats.Option{nats.InProcessServer(inProcessDialer(t))}
	if q.User == "" {
		f.connect.token = q.Password
	}
	if q.Credentials != "" {
		f.connect.user, f.connect.token = "", ""
		options = append(options, nats.UserCredentialBytes([]byte(q.Credentials)))
	}
	tr, err := f.connectTracer(request, options...)
	if errors.Is(err, nats.ErrAuthorization) || errors.Is(err, nats.ErrAuthExpired) {
		return nil, livepage.ErrCredentials
	}
	if err != nil {
		return nil, err
	}
	defer tr.Conn().Close()
	why, err := t.explain(tr.Conn(), q.Subject)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(append(why.Subjects, q.Subject), func(s string) bool { r := tracer.Request{Subject: s}; return r.HasSideEffects() }) {
		return nil, errHasSideEffects
	}
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	s, err := tr.Trace(ctx)
	if err != nil {
		return nil, err
	}
	return &tracepage.Report{
		Root: s.Collector.Root(), Subject: q.Subject, Published: s.Published, ReturnTimes: s.RoundTrips,
		NumUnlinked: len(s.Collector.Unlinked()), Explanation: why, InIframe: true,
	}, nil
}

// explain returns the rules that apply when the user of nc publishes to subject. If that user is not in the
// configuration, it returns the rules for the user's account.
func (t pageTracer) explain(nc *nats.Conn, subject string) (*explain.Answer, error) {
	id, err := nc.GetClientID()
	if err != nil {
		return nil, fmt.Errorf("id of the tracing connection: %w", err)
	}
	z, err := t.server.Connz(&server.ConnzOptions{CID: id, Username: true})
	if err != nil || len(z.Conns) != 1 {
		return nil, errors.New("the tracing connection is closed")
	}
	c := z.Conns[0]
	why, err := t.server.Explain(explain.Question{Subject: subject, User: c.AuthorizedUser})
	if c.AuthorizedUser == "" || err != nil {
		why, err = t.server.Explain(explain.Question{Subject: subject, Account: cmp.Or(c.Account, conf.GlobalAccount)})
	}
	return why, err
}

// inProcessDialer connects to a server without a socket.
type inProcessDialer struct{ server *server.Server }

// InProcessConn implements nats.InProcessConnProvider.
func (p inProcessDialer) InProcessConn() (net.Conn, error) {
	c, err := p.server.InProcessConn()
	return &connectBufferingConn{Conn: c}, err
}

// connectBufferingConn buffers the CONNECT line and writes it together with the PING that follows. nats.go writes the
// two separately, which can deadlock on the unbuffered in-process connection: a server that rejects the user blocks
// writing the error while the client blocks writing the PING.
type connectBufferingConn struct {
	net.Conn
	connectLine []byte
}

// Write implements net.Conn.
func (c *connectBufferingConn) Write(data []byte) (int, error) {
	if bytes.HasPrefix(data, []byte("CONNECT ")) {
		c.connectLine = bytes.Clone(data)
		return len(data), nil
	}
	if c.connectLine == nil {
		return c.Conn.Write(data)
	}
	whole := append(c.connectLine, data...)
	c.connectLine = nil
	if _, err := c.Conn.Write(whole); err != nil {
		return 0, err
	}
	return len(data), nil
}
