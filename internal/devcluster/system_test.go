package devcluster

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

const timeout = time.Minute

var orders = []Asset{
	{Subject: "$JS.API.STREAM.CREATE.ORDERS", Body: []byte(`{"name":"ORDERS","subjects":["orders.*"],"num_replicas":3}`)},
	{Subject: "$JS.API.CONSUMER.CREATE.ORDERS.c", Body: []byte(`{"stream_name":"ORDERS","config":{"durable_name":"c"}}`)},
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t testing.TB, c Config) *System {
	t.Helper()
	sys, err := Start(t.Context(), c)
	check(t, err)
	t.Cleanup(func() { check(t, sys.Close()) })
	return sys
}

func connect(t *testing.T, n *Node, options ...nats.Option) (*nats.Conn, nats.JetStreamContext) {
	t.Helper()
	nc, err := nats.Connect(n.URL(), append(options, nats.NoReconnect(), nats.Timeout(timeout))...)
	check(t, err)
	t.Cleanup(nc.Close)
	js, err := nc.JetStream(nats.MaxWait(timeout))
	check(t, err)
	return nc, js
}

// publish stores a message in ORDERS through n, and checks its sequence number. Like a real client, it repeats a
// publish that is lost in an election.
func publish(t *testing.T, n *Node, wantSeq uint64, options ...nats.Option) {
	t.Helper()
	nc, js := connect(t, n, options...)
	defer nc.Close()
	id := nats.NewInbox()
	for deadline := time.Now().Add(timeout); ; {
		ack, err := js.Publish("orders.new", nil, nats.MsgId(id), nats.AckWait(time.Second))
		if err == nil && ack.Sequence == wantSeq {
			return
		}
		if err == nil || time.Now().After(deadline) {
			t.Fatalf("publish through %s: %+v, %v; want sequence %d", n.Name, ack, err, wantSeq)
		}
	}
}

// A stream survives each way of losing its leader, and the server returns on the same port.
func TestLoseTheLeader(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"kill", "stop", "isolate"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			sys, ctx := start(t, Config{Servers: 3, Assets: orders}), t.Context()
			old, err := sys.StreamLeader(ctx, "", "ORDERS")
			check(t, err)
			publish(t, old, 1)
			url := old.URL()
			nc, _ := connect(t, old)
			lose, restore := old.Kill, old.Start
			switch how {
			case "stop":
				lose = old.Stop
			case "isolate":
				lose, restore = old.Isolate, old.Heal
			}
			check(t, lose(ctx))
			if err := nc.FlushTimeout(timeout); (err == nil) != (how == "isolate") {
				t.Errorf("the server's client: %v", err)
			}
			leader, err := sys.StreamLeader(ctx, "", "ORDERS")
			check(t, err)
			if leader == old {
				t.Fatal("the leader has not changed")
			}
			publish(t, leader, 2)
			check(t, restore(ctx))
			if old.URL() != url || old.State() != Running {
				t.Errorf("the server is %s at %s, was at %s", old.State(), old.URL(), url)
			}
			publish(t, old, 3)
		})
	}
}

// The stores outlast a kill of all servers, and are removed by Close.
func TestStoresStayUntilClose(t *testing.T) {
	t.Parallel()
	sys, ctx := start(t, Config{Servers: 3, Assets: orders}), t.Context()
	nodes := sys.Nodes()
	publish(t, nodes[0], 1)
	check(t, errors.Join(nodes[0].Kill(ctx), nodes[1].Kill(ctx)))
	if _, err := sys.StreamLeader(ctx, "", "ORDERS"); err == nil {
		t.Error("a leader without a majority")
	}
	check(t, nodes[2].Kill(ctx))
	for _, n := range nodes {
		if _, err := net.Dial("tcp", strings.TrimPrefix(n.URL(), "nats://")); err == nil {
			t.Errorf("%s accepts connections after a kill", n.Name)
		}
		check(t, n.Start(ctx))
	}
	publish(t, nodes[0], 2)
	check(t, sys.Close())
	if _, err := os.Stat(sys.dir.path); err == nil || nodes[0].Start(ctx) != errClosed {
		t.Error("the directory exists, or a server starts, after Close")
	}
}

// A stopped server announces its shutdown to the other servers. A killed one does not.
func TestKillSendsNoEvent(t *testing.T) {
	t.Parallel()
	sys := start(t, Config{Servers: 3, ConfigFile: writeConfig(t, accounts)})
	nodes := sys.Nodes()
	nc, _ := connect(t, nodes[0], nats.UserInfo("sys", "x"))
	events, _ := nc.SubscribeSync("$SYS.SERVER.*.SHUTDOWN")
	check(t, errors.Join(nc.FlushTimeout(timeout), nodes[1].Kill(t.Context()), nodes[2].Stop(t.Context())))
	m, err := events.NextMsg(timeout)
	check(t, err)
	if !strings.Contains(m.Subject, nodes[2].Server().ID()) {
		t.Errorf("first event: %s", m.Data)
	}
}

const accounts = `
accounts {
  A { jetstream: enabled, users: [{user: a, password: x}] }
  B { jetstream: enabled, users: [{user: b, password: x}] }
  SYS { users: [{user: sys, password: x}] }
}
system_account: SYS
no_auth_user: a
websocket { port: -1, no_tls: true }
`

func writeConfig(t *testing.T, text string) string {
	name := filepath.Join(t.TempDir(), "test.conf")
	check(t, os.WriteFile(name, []byte(text), 0o600))
	return name
}

// Reset restores the servers and the assets, deletes the other streams of all accounts, and keeps the connections.
func TestReset(t *testing.T) {
	t.Parallel()
	sys, ctx := start(t, Config{Servers: 3, Assets: orders, ConfigFile: writeConfig(t, accounts)}), t.Context()
	nodes := sys.Nodes()
	_, a := connect(t, nodes[0])
	_, b := connect(t, nodes[0], nats.UserInfo("b", "x"))
	_, err := b.AddStream(&nats.StreamConfig{Name: "ORDERS"})
	check(t, err)
	if _, err := sys.StreamLeader(ctx, "", "ORDERS"); err == nil {
		t.Error("no error for a name that two accounts use")
	}
	publish(t, nodes[0], 1)
	check(t, errors.Join(sys.Sandbox.Clock.Advance(ctx, time.Hour), nodes[1].Kill(ctx), nodes[2].Isolate(ctx), sys.Reset(ctx)))
	if _, err := b.StreamInfo("ORDERS"); !errors.Is(err, nats.ErrStreamNotFound) {
		t.Errorf("the stream of account B: %v", err)
	}
	_, err = a.ConsumerInfo("ORDERS", "c")
	check(t, err)
	for i, n := range nodes {
		publish(t, n, uint64(i+1))
	}
}

// A waiting pull request learns that a reset has deleted its consumer, even if the followers remove their replicas
// before the leader does. Which server is first varies, hence the repetitions.
func TestResetEndsWaitingPulls(t *testing.T) {
	t.Parallel()
	sys := start(t, Config{Servers: 3, Assets: orders})
	for range 20 {
		leader, err := sys.StreamLeader(t.Context(), "", "ORDERS")
		check(t, err)
		nc, _ := connect(t, leader)
		sub, _ := nc.SubscribeSync(nats.NewInbox())
		nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.ORDERS.c", sub.Subject, nil)
		check(t, errors.Join(nc.FlushTimeout(timeout), sys.Reset(t.Context())))
		m, err := sub.NextMsg(timeout)
		check(t, err)
		if m.Header.Get("Status") != "409" {
			t.Fatalf("the pull request got %v", m.Header)
		}
		nc.Close()
	}
}

// Clients are told about lame duck mode, and the server then stops.
func TestLameDuck(t *testing.T) {
	t.Parallel()
	n := start(t, Config{}).Nodes()[0]
	told := make(chan struct{})
	connect(t, n, nats.LameDuckModeHandler(func(*nats.Conn) { close(told) }))
	check(t, n.LameDuck(t.Context()))
	select {
	case <-told:
	case <-time.After(timeout):
		t.Fatal("the client was not told")
	}
	n.Server().WaitForShutdown()
}

// A stream is reachable from each server of a supercluster and from a leaf, and Reset also covers the leaf's streams.
func TestSuperclusterWithLeaf(t *testing.T) {
	t.Parallel()
	sys, ctx := start(t, Config{Clusters: 2, Servers: 3, AcceptLeaves: true, Assets: orders}), t.Context()
	leaf, err := sys.AddLeaf(ctx, nil)
	check(t, err)
	_, err = sys.StepDown(ctx, "", "ORDERS")
	check(t, err)
	for i, n := range sys.Nodes() {
		publish(t, n, uint64(i+1))
	}
	_, js := connect(t, leaf)
	_, err = js.AddStream(&nats.StreamConfig{Name: "EDGE"})
	check(t, err)
	if leader, err := sys.StreamLeader(ctx, "", "EDGE"); leader != leaf {
		t.Errorf("the leaf does not lead its stream: %v", err)
	}
	check(t, errors.Join(leaf.Isolate(ctx), sys.Reset(ctx)))
	if _, err := js.StreamInfo("EDGE"); !errors.Is(err, nats.ErrStreamNotFound) {
		t.Errorf("the leaf's stream: %v", err)
	}
	publish(t, leaf, 1)
}

func BenchmarkStartAndClose(b *testing.B) {
	for name, c := range map[string]Config{"one": {}, "three": {Servers: 3}, "two clusters": {Clusters: 2, Servers: 3}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				check(b, start(b, c).Close())
			}
		})
	}
}

func BenchmarkReset(b *testing.B) {
	sys := start(b, Config{Servers: 3, Assets: orders})
	for b.Loop() {
		check(b, sys.Reset(b.Context()))
	}
}

// A test may reload the configuration and remove a server. A reset still restores the initial streams.
func TestResetAfterAdministration(t *testing.T) {
	t.Parallel()
	config := func(more string) string {
		return "system_account: SYS\naccounts { SYS { users: [{user: sys, password: p}] }, A { jetstream: true, users: [{user: a, password: p}] }" + more + " }"
	}
	file := writeConfig(t, config(""))
	sys := start(t, Config{Servers: 3, ConfigFile: file, Assets: orders})
	check(t, os.WriteFile(file, []byte(config(", B { jetstream: true }")), 0o600))
	for _, n := range sys.Nodes() {
		check(t, n.Server().Reload())
	}
	check(t, sys.CheckAccount("B"))
	check(t, sys.Nodes()[0].callAPI(t.Context(), "SYS", "$JS.API.SERVER.REMOVE", []byte(`{"peer":"s3"}`)))
	check(t, sys.Reset(t.Context()))
	publish(t, sys.Nodes()[2], 1, nats.UserInfo("a", "p"))

	for _, n := range sys.Nodes() {
		check(t, n.Kill(t.Context()))
	}
	if _, err := sys.StepDown(t.Context(), "", "ORDERS"); err == nil || !strings.Contains(err.Error(), "no server is running") {
		t.Errorf("StepDown: %v", err)
	}
}
