package tracer

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

// slowHost is a host whose dialed connections can block in Write, as a full socket does.
type slowHost struct {
	*simnet.Host
	blockedUntil atomic.Int64 // Unix nanoseconds
}

func (h *slowHost) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	c, err := h.Host.Dial(addr, timeout)
	if err != nil {
		return nil, err
	}
	return &slowConn{c, h}, nil
}

type slowConn struct {
	net.Conn
	host *slowHost
}

func (c *slowConn) Write(b []byte) (int, error) {
	if d := time.Until(time.Unix(0, c.host.blockedUntil.Load())); d > 0 {
		<-time.After(d)
	}
	return c.Conn.Write(b)
}

// startAndConnect starts a server on a simulated host, and returns a client of it.
func startAndConnect(t *testing.T, name, ip string, network conf.Network, config string) *nats.Conn {
	o, _, err := conf.Parse("server_name: "+name+"\n"+config, name+".conf")
	testutil.Check(t, err)
	o.Host = ip
	o.Network = network
	o.DontListen = true
	o.NoLog = true
	o.NoSigs = true
	srv := testutil.Must(server.NewServer(o))
	srv.Start()
	t.Cleanup(srv.Shutdown)
	nc := testutil.Must(nats.Connect("", nats.InProcessServer(srv), nats.NoReconnect(), nats.Name("pricing")))
	t.Cleanup(nc.Close)
	return nc
}

// A link that closes with a response loses its trace too, which looks like a silent service. [I-1] [I-40]
func TestSilenceBehindLinkIsNotBlamedOnService(t *testing.T) {
	const (
		nearIP, farIP = "10.0.0.1", "10.0.0.2"
		hub           = `leafnodes { listen: "10.0.0.1:7422" }`
		leaf          = `leafnodes { remotes: [ { url: "nats://10.0.0.1:7422" } ] }`
		seed          = `cluster { name: C, listen: "10.0.0.1:6222" }`
		member        = `cluster { name: C, listen: "10.0.0.2:6222", routes: [ "nats://10.0.0.1:6222" ] }`
		noStall       = "\nno_fast_producer_stall: true, max_payload: 16384, max_pending: 65536"
	)
	for _, c := range []struct {
		name, near, far string
		// fault runs just before the response. Without one, the service does not respond to the first request.
		fault func(n *simnet.Network, far *slowHost, service *nats.Conn)
	}{
		{"reset", hub, leaf, func(n *simnet.Network, _ *slowHost, _ *nats.Conn) { n.ResetConns(simnet.PairOf(nearIP, farIP)) }},
		{"slow", hub, leaf + noStall, func(_ *simnet.Network, far *slowHost, service *nats.Conn) {
			far.blockedUntil.Store(time.Now().Add(time.Second).UnixNano())
			for range 200 {
				_ = service.Publish("bulk", make([]byte, 1024)) // without the backlog, the response arrives and the test fails
				<-time.After(time.Millisecond)
			}
		}},
		{"silent behind a leafnode connection", hub, leaf, nil},
		{"silent behind a route", seed, member, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			test.Synctest(t, func(t *testing.T) {
				n := simnet.New()
				far := &slowHost{Host: n.Host(farIP)}
				requester := startAndConnect(t, "NEAR", nearIP, n.Host(nearIP), c.near)
				service := startAndConnect(t, "FAR", farIP, far, c.far)
				testutil.Must(requester.Subscribe("bulk", func(*nats.Msg) {}))
				var requests atomic.Int32
				testutil.Must(service.Subscribe("price", func(m *nats.Msg) {
					if requests.Add(1) == 1 {
						if c.fault == nil {
							return
						}
						<-time.After(100 * time.Millisecond) // the trace of the request is back by then
						c.fault(n, far, service)
					}
					testutil.Check(t, m.Respond(nil))
				}))
				traceRequest := func() *outcome.Response {
					<-time.After(10 * time.Second) // the link is up by then
					r := Request{Subject: "price", Deliver: true, ResponseTimeout: 5 * time.Second}
					return testutil.Must(testutil.Must(New(requester, r, nil)).TraceRequest(time.Minute)).Response
				}

				r := traceRequest()
				const text = `"pricing" got the request, but no response came within 5s. No report of a response came back over the link to ` +
					`server "FAR": either no response was sent, or both were lost on the way.`
				const remedy = `On server "FAR", look for a closed link in the log and for slow_consumer on /dropz. If there is neither, ` +
					`look in the log of the service, and repeat with --response-timeout 30s`
				isRight := r.Text == text && strings.HasPrefix(r.Remedy, remedy) && len(r.PossibleCauses) > 0
				if c.name == "slow" { // the link stays up, so the report arrives behind its backlog
					isRight = r.Outcome == watch.Dropped && r.Reason == "slow_consumer" && r.Responder == "pricing"
				}
				if !isRight {
					t.Errorf("got %+v", r)
				}
				if r := traceRequest(); r.Outcome != watch.Delivered {
					t.Errorf("without the fault: %+v", r)
				}
			})
		})
	}
}
