package test_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/test"
)

// dialRaw connects to a server, and returns what it sends after the handshake.
func dialRaw(t *testing.T, s *test.Server) io.Reader {
	nc := testutil.Must(net.Dial("tcp", strings.TrimPrefix(s.URL(), "nats://")))
	t.Cleanup(func() { nc.Close() })
	fmt.Fprint(nc, "CONNECT {\"protocol\":1,\"verbose\":false}\r\nPING\r\nPING\r\n")
	r := bufio.NewReader(nc)
	for pongs := 0; pongs < 2; {
		if testutil.Must(r.ReadString('\n')) == "PONG\r\n" {
			pongs++
		}
	}
	return r
}

// [B-2]
func TestEndingServerAnnouncesNoLoss(t *testing.T) {
	t.Parallel()
	c := test.NewCluster(t, 3)
	for _, s := range c.Servers() {
		for name, end := range map[string]func(){"kill": s.Kill, "stop": s.Stop} {
			var clients []io.Reader
			for range 10 {
				clients = append(clients, dialRaw(t, s))
			}
			end()
			for _, r := range clients {
				last, _ := io.ReadAll(r) // a reset ends the input too
				for line := range strings.Lines(string(last)) {
					_, urls, _ := strings.Cut(line, `"connect_urls"`)
					if line != "PING\r\n" && strings.Count(urls, "127.0.0.1:") != 3 {
						t.Fatalf("%s of %s sent: %s", name, s.Name(), line)
					}
				}
			}
			s.Start()
		}
	}
}

func TestKillSendsNoMQTTDisconnect(t *testing.T) {
	t.Parallel()
	s := test.NewServer(t, test.WithConfig("mqtt { port: -1 }")).Server("s1")
	device := testutil.Must(harness.DialMQTT(strings.TrimPrefix(s.Embedded().MQTTURL(), "mqtt://"), harness.MQTTOptions{Version: 5, ID: "lamp"}))
	defer device.Close()
	s.Kill()
	if p, err := device.Expect(harness.MQTTDisconnect); err == nil {
		t.Errorf("the killed server sent %+v", p)
	}
}

// [B-3]
func TestFlushReachesAllServers(t *testing.T) {
	t.Parallel()
	super := test.NewSuperCluster(t, 2, 2)
	super.AddLeaf()
	super.AddLeaf()
	for _, c := range []*test.Cluster{test.NewCluster(t, 3), super} {
		var conns []*nats.Conn
		for _, s := range c.Servers() {
			nc, _ := connect(t, s.URL())
			conns = append(conns, nc)
		}
		for i := range 10 * len(conns) * len(conns) {
			from := i % len(conns)
			to := i / len(conns) % len(conns)
			subject := fmt.Sprint("service.", i)
			testutil.Must(conns[to].Subscribe(subject, func(m *nats.Msg) { m.Respond(nil) }))
			expect(t, "error", conns[to].FlushTimeout(time.Minute), nil)
			if _, err := conns[from].Request(subject, nil, time.Minute); err != nil {
				t.Fatalf("request %d from %s to %s: %v", i, c.Servers()[from].Name(), c.Servers()[to].Name(), err)
			}
		}
	}
}

// [B-3]
func TestSubackReachesAllServers(t *testing.T) {
	t.Parallel()
	c := test.NewCluster(t, 3, test.WithConfig("mqtt { port: -1 }"))
	nc, _ := connect(t, c.Server("s2").URL())
	socket := testutil.Must(net.Dial("tcp", strings.TrimPrefix(c.Server("s1").Embedded().MQTTURL(), "mqtt://")))
	device := harness.NewDevice(t, socket, harness.MQTTOptions{Version: 5, ID: "lamp"})
	for i := range 200 {
		device.Subscribe(fmt.Sprint("lamp/", i), 0)
		harness.Publish(t, nc, fmt.Sprint("lamp.", i), "on")
		device.ExpectMessages(fmt.Sprint("lamp/", i, " on q0"))
	}
}

// [B-10]
func TestStallClient(t *testing.T) {
	t.Parallel()
	c := test.NewServer(t)
	nc, _ := connect(t, c.URL())
	worker := testutil.Must(nats.Connect(c.URL(), nats.Name("worker"), nats.NoReconnect(), nats.Timeout(time.Minute)))
	defer worker.Close()
	down, up := testutil.Must(worker.SubscribeSync("down")), testutil.Must(nc.SubscribeSync("up"))
	for _, resume := range []func(){func() { expect(t, "resumed", c.ResumeClient("worker"), 1) }, c.Reset} {
		expect(t, "error", errors.Join(worker.FlushTimeout(time.Minute), nc.FlushTimeout(time.Minute)), nil)
		expect(t, "stalled", c.StallClient("worker"), 1)
		expect(t, "error", errors.Join(worker.Publish("up", nil), nc.Publish("down", nil), nc.FlushTimeout(time.Minute)), nil)
		expect(t, "flush of the stalled client", worker.FlushTimeout(100*time.Millisecond), nats.ErrTimeout)
		expect(t, "messages that got through", worker.Stats().InMsgs+nc.Stats().InMsgs, 2*uint64(testutil.Must(down.Delivered())))
		resume()
		testutil.Must(down.NextMsg(time.Minute))
		testutil.Must(up.NextMsg(time.Minute))
	}
}

func TestStalledClientEndsAsSlowConsumer(t *testing.T) {
	t.Parallel()
	c := test.NewServer(t, test.WithConfig("max_payload: 1000, max_pending: 10000"))
	nc, _ := connect(t, c.URL())
	worker := testutil.Must(nats.Connect(c.URL(), nats.Name("worker"), nats.ReconnectWait(time.Millisecond), nats.Timeout(time.Minute)))
	defer worker.Close()
	testutil.Must(worker.SubscribeSync("a"))
	expect(t, "error", worker.FlushTimeout(time.Minute), nil)
	c.StallClient("worker")
	for range 11 {
		expect(t, "error", nc.Publish("a", make([]byte, 1000)), nil)
	}
	harness.WaitUntil(t, "the worker has a new connection", func() bool { return worker.Stats().Reconnects == 1 && worker.IsConnected() })
	expect(t, "error", worker.FlushTimeout(time.Minute), nil)
	expect(t, "slow consumers", testutil.Must(c.Server("s1").Embedded().Varz(nil)).SlowConsumers, 1)
}

// [B-8]
func TestResetEndsRunningConsumers(t *testing.T) {
	t.Parallel()
	c := test.NewServer(t, withOrders(t, 3)) // three replicas work on one server
	nc, _ := connect(t, c.URL())
	consumer := testutil.Must(testutil.Must(jetstream.New(nc)).CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "billing"}))
	running := testutil.Must(consumer.Consume(func(jetstream.Msg) {}))
	closed := running.Closed()
	harness.WaitUntil(t, "the consumer pulls", func() bool { return testutil.Must(consumer.Info(t.Context())).NumWaiting > 0 })
	c.Reset()
	<-closed
}

func TestKillSendsNoWebSocketCloseFrame(t *testing.T) {
	t.Parallel()
	s := test.NewServer(t, test.WithConfig("websocket { port: -1, no_tls: true }")).Server("s1")
	nc := testutil.Must(net.Dial("tcp", strings.TrimPrefix(s.Embedded().WebsocketURL(), "ws://")))
	defer nc.Close()
	fmt.Fprint(nc, "GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"+
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n")
	r := bufio.NewReader(nc)
	harness.WaitUntil(t, "INFO arrives", func() bool { return strings.Contains(testutil.Must(r.ReadString('\n')), "INFO {") })
	s.Kill()
	last, _ := io.ReadAll(r) // a reset ends the input too
	expect(t, "bytes after the kill", string(last), "")
}
