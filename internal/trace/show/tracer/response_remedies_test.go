package tracer

import (
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

func startServer(t *testing.T, config string) *server.Server {
	o, _, err := conf.Parse(config, "server.conf")
	testutil.Check(t, err)
	o.DontListen = true
	o.NoLog = true
	o.NoSigs = true
	srv := testutil.Must(server.NewServer(o))
	srv.Start()
	return srv
}

// traceWithConfig traces a request to a service on a server with the given configuration.
func traceWithConfig(t *testing.T, config, reply string) *outcome.Response {
	srv := startServer(t, config)
	defer srv.Shutdown()
	service := testutil.Must(nats.Connect("", nats.InProcessServer(srv), nats.NoReconnect()))
	defer service.Close()
	testutil.Must(service.Subscribe("price", func(m *nats.Msg) { testutil.Check(t, m.Respond(nil)) }))
	testutil.Check(t, service.Flush())
	requester := testutil.Must(nats.Connect("", nats.InProcessServer(srv), nats.NoReconnect()))
	defer requester.Close()
	r := Request{Subject: "price", Reply: reply, Deliver: true, ResponseTimeout: time.Minute}
	return testutil.Must(testutil.Must(New(requester, r, nil)).TraceRequest(time.Minute)).Response
}

// [I-17] [I-40]
func TestRemedyForLengthenedReplySubjectWorks(t *testing.T) {
	test.Synctest(t, func(t *testing.T) {
		const config = `mappings: {"back.*": "back.{{wildcard(1)}}.{{wildcard(1)}}.{{wildcard(1)}}"}`
		token := strings.Repeat("x", 1500)
		r := traceWithConfig(t, config, "back."+token)
		if r.Reason != drops.SubjectTooLong.String() || r.Remedy != "Keep the reply subject out of the account's mappings." {
			t.Fatalf("want subject_too_long and its remedy, got %+v", r)
		}
		if traceWithConfig(t, config, "back.short").Outcome == watch.Delivered {
			t.Error("a shorter reply subject helps, which the remedy does not say")
		}
		if r := traceWithConfig(t, config, "other."+token); r.Outcome != watch.Delivered {
			t.Errorf("after the remedy: %+v", r)
		}
	})
}

// The user may subscribe only to the subjects under "own". [I-17] [I-40]
func TestRemediesForDeniedReplySubjectWork(t *testing.T) {
	test.Synctest(t, func(t *testing.T) {
		srv := startServer(t, `no_auth_user: service
			authorization { users: [ { user: service }, { user: app, password: x, permissions: { subscribe: "own.>" } } ] }`)
		defer srv.Shutdown()
		service := testutil.Must(nats.Connect("", nats.InProcessServer(srv), nats.NoReconnect()))
		defer service.Close()
		testutil.Must(service.Subscribe("price", func(m *nats.Msg) { testutil.Check(t, m.Respond(nil)) }))
		testutil.Check(t, service.Flush())
		trace := func(inboxPrefix, reply string) (*Message, error) {
			asyncErrors := make(chan error, 16)
			nc := testutil.Must(nats.Connect("", nats.InProcessServer(srv), nats.NoReconnect(), nats.UserInfo("app", "x"), nats.CustomInboxPrefix(inboxPrefix),
				nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { asyncErrors <- err })))
			defer nc.Close()
			r := Request{Subject: "price", Reply: reply, Deliver: true, ResponseTimeout: time.Minute}
			return testutil.Must(New(nc, r, asyncErrors)).TraceRequest(time.Minute)
		}
		for _, c := range []struct{ remedy, inboxPrefix, reply, allowedReply string }{
			{"If the application has its own inbox prefix", "_INBOX", "", ""},
			{"Or let the application use a reply subject", "own", "back", "own.back"},
		} {
			_, err := trace(c.inboxPrefix, c.reply)
			if e, ok := errors.AsType[*remedy.Error](err); !ok || !strings.Contains(e.Advice, c.remedy) {
				t.Errorf("want the remedy %q, got %v", c.remedy, err)
			}
			if m, err := trace("own", c.allowedReply); err != nil || m.Response.Outcome != watch.Delivered {
				t.Errorf("after %q: %+v, %v", c.remedy, m, err)
			}
		}
	})
}

// slowReader is a client's connection that reads nothing until a given time.
type slowReader struct {
	net.Conn
	blockedUntil atomic.Int64 // Unix nanoseconds
}

func (c *slowReader) InProcessConn() (net.Conn, error) { return c, nil }

func (c *slowReader) Read(b []byte) (int, error) {
	<-time.After(time.Until(time.Unix(0, c.blockedUntil.Load())))
	return c.Conn.Read(b)
}

// traceWhileSlow traces a request whose requester stops reading for a while, and gets other messages before the
// response. The trace messages use the same connection, and must not be dropped with the response.
func traceWhileSlow(t *testing.T, config string, pause time.Duration) *outcome.Response {
	srv := startServer(t, "max_payload: 16384, max_pending: 1MB, "+config)
	defer srv.Shutdown()
	conn := &slowReader{Conn: testutil.Must(srv.InProcessConn())}
	requester := testutil.Must(nats.Connect("", nats.InProcessServer(conn), nats.NoReconnect()))
	defer requester.Close()
	testutil.Must(requester.Subscribe("bulk", func(*nats.Msg) {}))
	service := testutil.Must(nats.Connect("", nats.InProcessServer(srv), nats.NoReconnect()))
	defer service.Close()
	testutil.Must(service.Subscribe("price", func(m *nats.Msg) {
		conn.blockedUntil.Store(time.Now().Add(pause).UnixNano())
		for range 110 {
			testutil.Check(t, service.Publish("bulk", make([]byte, 8<<10)))
			<-time.After(time.Millisecond)
		}
		testutil.Check(t, m.Respond(nil))
	}))
	testutil.Check(t, service.Flush())
	r := Request{Subject: "price", Reply: "back", Deliver: true, ResponseTimeout: time.Minute}
	return testutil.Must(testutil.Must(New(requester, r, nil)).TraceRequest(time.Minute)).Response
}

// [I-17] [I-40]
func TestRemediesForSlowRequesterWork(t *testing.T) {
	test.Synctest(t, func(t *testing.T) {
		const noStall = "no_fast_producer_stall: true"
		r := traceWhileSlow(t, noStall, time.Second)
		if r.Reason != drops.SlowConsumer.String() || !strings.Contains(r.Remedy, "Make it faster, or turn off no_fast_producer_stall") {
			t.Fatalf("want slow_consumer and its remedy, got %+v", r)
		}
		for _, r := range []*outcome.Response{traceWhileSlow(t, noStall, 0), traceWhileSlow(t, "", time.Second)} {
			if r.Outcome != watch.Delivered {
				t.Errorf("after the remedy: %+v", r)
			}
		}
	})
}

// The requester is on a hub, and the service on its leafnode. [I-17] [I-40]
func TestRemediesForServiceOnLeafnodeWork(t *testing.T) {
	for _, c := range []struct{ remedy, denied, permissions, remote, leaf string }{
		{remedy: "If the service runs behind that link, allow the subject", denied: "price", permissions: `subscribe: { deny: DENIED }`},
		{
			remedy: "it may deny the reply subject: check deny_exports and deny_imports of the remote, and the permissions of its user. To see the rule",
			denied: `"_INBOX.>"`, remote: `deny_exports: DENIED`, leaf: "trace { view: none }",
		},
		{remedy: "leafnode connection that has stopped it", denied: `"_INBOX.>"`, remote: `deny_exports: DENIED`, leaf: "trace { view: opaque }"},
	} {
		trace := func(denied string) (r *outcome.Response) {
			test.Synctest(t, func(t *testing.T) {
				const hubIP, leafIP = "10.0.0.1", "10.0.0.2"
				n, fill := simnet.New(), strings.NewReplacer("DENIED", denied).Replace
				requester := startAndConnect(t, "HUB", hubIP, n.Host(hubIP), fill(`leafnodes { listen: "10.0.0.1:7422" }, no_auth_user: app
					authorization { users: [ { user: app }, { user: leaf, password: x, permissions: { `+c.permissions+` } } ] }`))
				service := startAndConnect(t, "LEAF", leafIP, n.Host(leafIP),
					fill(`leafnodes { remotes: [ { url: "nats://leaf:x@10.0.0.1:7422", `+c.remote+` } ] }, `+c.leaf))
				testutil.Must(service.Subscribe("price", func(m *nats.Msg) { testutil.Check(t, m.Respond(nil)) }))
				<-time.After(10 * time.Second) // the link is up by then
				request := Request{Subject: "price", Deliver: true, ResponseTimeout: 5 * time.Second}
				r = testutil.Must(testutil.Must(New(requester, request, nil)).TraceRequest(time.Minute)).Response
			})
			return r
		}
		if r := trace(c.denied); !strings.Contains(r.Remedy, c.remedy) {
			t.Errorf("want the remedy %q, got %+v", c.remedy, r)
		}
		if r := trace("other"); r.Outcome != watch.Delivered {
			t.Errorf("after %q: %+v", c.remedy, r)
		}
	}
}
