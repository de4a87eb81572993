package test_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func connect(t testing.TB, url string, options ...nats.Option) (*nats.Conn, nats.JetStreamContext) {
	nc := testutil.Must(nats.Connect(url, append(options, nats.Name("shop"), nats.NoReconnect(), nats.Timeout(time.Minute))...))
	t.Cleanup(nc.Close)
	return nc, testutil.Must(nc.JetStream(nats.MaxWait(time.Minute)))
}

// withOrders creates the stream ORDERS, whose messages expire after an hour.
func withOrders(t *testing.T, replicas int) test.Option {
	t.Helper()
	name := filepath.Join(t.TempDir(), "streams.json")
	text := fmt.Appendf(nil, `{"name":"ORDERS","subjects":["orders.*"],"max_age":%d,"num_replicas":%d}`, time.Hour, replicas)
	expect(t, "error", os.WriteFile(name, text, 0o600), nil)
	return test.WithStreamsFile(name)
}

func TestAdvanceAfterLeaderLoss(t *testing.T) {
	t.Parallel()
	for state, operations := range map[string][2]func(*test.Server){
		"stopped": {(*test.Server).Kill, (*test.Server).Start}, "isolated": {(*test.Server).Isolate, (*test.Server).Heal},
	} {
		t.Run(state, func(t *testing.T) {
			t.Parallel()
			c := test.NewCluster(t, 3, withOrders(t, 3))
			_, js := connect(t, c.URL())
			testutil.Must(js.Publish("orders.new", nil, nats.RetryAttempts(100)))
			old := c.StreamLeader("ORDERS")
			operations[0](old)
			expect(t, "state", old.State(), state)
			c.Advance(time.Hour)
			leader := c.StreamLeader("ORDERS")
			expect(t, "the leader has changed", leader != old, true)
			expect(t, "messages", testutil.Must(leader.Embedded().Jsz(nil)).Messages, 0)
			operations[1](old)
			expect(t, "state", old.State(), "running")
			leader = c.StreamLeader("ORDERS")
			expect(t, "the leader has stepped down", c.StepDown("ORDERS") != leader, true)
		})
	}
}

func TestFaultsAndReset(t *testing.T) {
	t.Parallel()
	c, other := test.NewServer(t, withOrders(t, 1)), test.NewServer(t)
	other.Inject(test.Fault{Subject: ">", Action: test.Disconnect})
	other.Advance(24 * time.Hour)
	expect(t, "difference of the clocks", other.Now().Sub(c.Now()).Round(time.Hour), 24*time.Hour)
	nc, js := connect(t, c.URL())
	c.Inject(test.Fault{Subject: ">", Action: test.Disconnect})
	c.ClearFaults()
	c.RemoveFault(c.Inject(test.Fault{Subject: ">", Action: test.Disconnect}).ID)
	c.Inject(test.Fault{Subject: "orders.*", Action: test.Drop, Count: 1})
	expect(t, "error", nc.Publish("orders.new", nil), nil)
	testutil.Must(js.Publish("orders.new", nil))
	expect(t, "outcome", c.WaitForMessages("orders.*", 2)[0].Outcome, test.Dropped)
	expect(t, "hits", c.Faults()[0].Hits, 1)
	c.Reset()
	expect(t, "faults and messages after the reset", len(c.Faults())+len(c.Messages(">")), 0)
	expect(t, "first sequence after the reset", testutil.Must(js.Publish("orders.new", nil)).Sequence, 1)
	expect(t, "disconnected clients", c.DisconnectClient("shop"), 1)
	harness.WaitUntil(t, "the client is disconnected", nc.IsClosed)
}

func TestOptionsAndAccounts(t *testing.T) {
	t.Parallel()
	c := test.NewServer(t, test.WithConfig(`accounts { A { users: [{user: a, password: a}] }, B {} }`),
		test.WithOptions(func(o *server.Options) { o.MaxPayload = 4096 }), test.WithOptions(func(o *server.Options) { o.MaxPayload *= 2 }))
	c.Server("s1").Stop()
	c.Server("s1").Start()
	nc, _ := connect(t, c.URL(), nats.UserInfo("a", "a"))
	expect(t, "max_payload", nc.MaxPayload(), 8192)
	expect(t, "clients in B", c.Account("B").DisconnectClient("shop"), 0)
	expect(t, "clients in A", c.Account("A").DisconnectClient("shop"), 1)
}

func TestSeed(t *testing.T) {
	t.Parallel()
	run := func(seed uint64) (hits [64]bool) {
		c := test.NewServer(t, test.WithSeed(seed))
		c.Inject(test.Fault{Subject: "a", Action: test.Drop, Probability: 0.5})
		nc, _ := connect(t, c.URL())
		for range hits {
			expect(t, "error", nc.Publish("a", nil), nil)
		}
		expect(t, "error", nc.FlushTimeout(time.Minute), nil)
		for i, m := range c.Messages("a") {
			hits[i] = m.Fault != ""
		}
		return hits
	}
	first := run(1)
	expect(t, "hits with the same seed", run(1), first)
	expect(t, "another seed hits other messages", run(2) != first, true)
}

// The test is not parallel, because it counts the goroutines of the process.
func TestSuperClusterLeavesNothingBehind(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Setenv("TMP", dir) // for Windows
	before := runtime.NumGoroutine()
	t.Run("use", func(t *testing.T) {
		c := test.NewSuperCluster(t, 2, 2)
		leaf, far := c.AddLeaf(), c.Servers()[3]
		expect(t, "names", leaf.Name()+" "+far.Name()+" "+far.ClusterName(), "leaf1 s4 c2")
		worker, _ := connect(t, far.URL())
		testutil.Must(worker.Subscribe("ping", func(m *nats.Msg) { _ = m.Respond(nil) }))
		nc, _ := connect(t, leaf.URL())
		harness.WaitUntil(t, "a request crosses the leafnode and the gateway", func() bool {
			_, err := nc.Request("ping", nil, time.Second)
			return err == nil
		})
		c.Inject(test.Fault{Subject: "held", Action: test.Delay, Delay: time.Hour})
		expect(t, "error", nc.Publish("held", nil), nil)
		c.WaitForMessages("held", 1)
		far.LameDuck()
	})
	expect(t, "files", len(testutil.Must(os.ReadDir(dir))), 0)
	harness.WaitUntil(t, "all goroutines have ended", func() bool { return runtime.NumGoroutine() <= before })
}

// fakeTest is a test that can fail without failing the real one.
type fakeTest struct {
	testing.TB
	failed   bool
	output   string
	cleanups []func()
}

func (f *fakeTest) Fail()                        { f.failed = true }
func (f *fakeTest) Failed() bool                 { return f.failed }
func (f *fakeTest) Cleanup(fn func())            { f.cleanups = append(f.cleanups, fn) }
func (f *fakeTest) Logf(format string, v ...any) { f.output += fmt.Sprintf(format, v...) }

func (f *fakeTest) Fatalf(format string, v ...any) {
	f.Logf(format, v...)
	f.Fail()
	runtime.Goexit()
}

// runFake runs body as a test, and returns the test's output.
func runFake(t *testing.T, body func(testing.TB)) string {
	f, done := &fakeTest{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		body(f)
	}()
	<-done
	for _, cleanup := range slices.Backward(f.cleanups) {
		cleanup()
	}
	return f.output
}

func TestReport(t *testing.T) {
	t.Parallel()
	lose := func(f testing.TB) {
		c := test.NewServer(f, withOrders(t, 1))
		nc, js := connect(f, c.URL())
		testutil.Must(js.AddConsumer("ORDERS", &nats.ConsumerConfig{Durable: "billing", AckPolicy: nats.AckExplicitPolicy}))
		c.Inject(test.Fault{Subject: "orders.*", Action: test.Drop, Count: 1})
		for _, subject := range append([]string{"orders.lost"}, slices.Repeat([]string{"typo"}, 100)...) {
			_ = nc.Publish(subject, nil) // a failure shows in the report
		}
		testutil.Must(js.Publish("orders.kept", nil))
		c.Servers()[0].Embedded().Warnf("a warning")
	}
	expect(t, "output of a passing test", runFake(t, lose), "")
	report := runFake(t, func(f testing.TB) {
		lose(f)
		f.Fail()
	})
	t.Log(report)
	for _, want := range []string{
		`"orders.lost" from "shop" on s1: dropped: injected fault 1 (drop)`, "nobody subscribes to it (no_interest) (and 99 more like it)",
		`consumer "billing": 1 not delivered yet`, "hits: 1", "End of the log of s1", "[WRN] a warning",
	} {
		expect(t, "the report has "+want, strings.Contains(report, want), true)
	}
	expect(t, "the report has the server's start", strings.Contains(report, "Server is ready"), false)
	expect(t, "the report lists a stored message", strings.Contains(report, "orders.kept"), false)
}

func TestMistakesFailTheTest(t *testing.T) {
	t.Parallel()
	for want, body := range map[string]func(testing.TB){
		"at least 1":         func(f testing.TB) { test.NewCluster(f, 0) },
		"server.conf:1":      func(f testing.TB) { test.NewServer(f, test.WithConfig("max_payload: large")) },
		"subject is missing": func(f testing.TB) { test.NewServer(f).Inject(test.Fault{Action: test.Drop}) },
		`no stream "S"`:      func(f testing.TB) { test.NewServer(f).StreamLeader("S").Kill() },
		`no server "s2"`:     func(f testing.TB) { test.NewServer(f).Server("s2") },
		"cannot go back":     func(f testing.TB) { test.NewServer(f).Advance(-time.Hour) },
	} {
		if output := runFake(t, body); !strings.Contains(output, want) {
			t.Errorf("the output lacks %q: %s", want, output)
		}
	}
}

func BenchmarkNewCluster(b *testing.B) {
	for _, servers := range []int{1, 3} {
		b.Run(fmt.Sprint(servers), func(b *testing.B) {
			for b.Loop() {
				f := &fakeTest{TB: b}
				test.NewCluster(f, servers)
				b.StopTimer()
				f.cleanups[0]()
				b.StartTimer()
			}
		})
	}
}
