package tracing_test

// This file runs drills: small applications that are healthy for a while, have an incident, and are mended. The drills
// are in findings_incidents_test.go and findings_routine_test.go. [I-57]

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nats.go/micro"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

const drillPace = 500 * time.Millisecond

type drill struct {
	start func(a *drillApp)
	// want matches the findings during the incident, as describeFindings returns them. It is empty for a routine drill.
	want string
	// permissions are those of the user "limited" during the incident.
	permissions string
	losesWork   bool // so the finding outlasts the incident
	length      time.Duration
}

// drillApp is a drill while it runs.
type drillApp struct {
	t               *testing.T
	ctx             context.Context
	servers         []harness.Server
	numConns        atomic.Int32
	isTroubled      atomic.Bool
	onBreak, onMend func()
	loops           sync.WaitGroup
}

func configureDrill(permissions string) string {
	return fmt.Sprintf(`
max_payload: 64KB
mqtt { listen: "127.0.0.1:-1" }
accounts {
  A {
    jetstream: enabled
    limits: {max_connections: 8}
    users: [{user: a, password: a}, {user: limited, password: limited, permissions: {%s}}]
    imports: [{service: {account: B, subject: tax}}]
  }
  B { users: [{user: b, password: b}], exports: [{service: tax}] }
  SYS { users: [{user: sys, password: sys}] }
}
system_account: SYS
`, permissions)
}

func describeFindings(list []flows.Finding) string {
	var lines []string
	for _, f := range list {
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s %s: %s", f.Account, f.Kind, f.Text)))
	}
	return strings.Join(lines, "\n")
}

func expectOpenFindings(t *testing.T, nc *nats.Conn, when, want string) *flows.Report {
	t.Helper()
	r := askFlows(t, nc, flows.Query{Findings: true})
	if got := describeFindings(r.Findings); !regexp.MustCompile("^(" + want + ")$").MatchString(got) {
		t.Errorf("%s, the findings are\n%s\nwant\n%s", when, got, want)
	}
	return r
}

func startDrill(t *testing.T, servers []harness.Server) *drillApp {
	ctx, cancel := context.WithCancel(t.Context())
	a := &drillApp{t: t, ctx: ctx, servers: servers, onBreak: func() {}, onMend: func() {}}
	t.Cleanup(func() {
		cancel()
		a.loops.Wait()
	})
	return a
}

func runDrills(t *testing.T, drills map[string]drill) {
	for name, d := range drills {
		t.Run(name, func(t *testing.T) { harness.Simulate(t, d.run) })
	}
}

func (d drill) run(t *testing.T) {
	permissions := ""
	c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{ConfigOf: func(int) string { return configureDrill(permissions) }})
	operator := connectWithName(t, c.Servers[0], "sys", "operator")
	a := startDrill(t, c.Servers)
	d.start(a)
	for range 10 {
		time.Sleep(flows.Step)
		expectOpenFindings(t, operator, "at first", "")
	}
	allow := func(next string) {
		permissions = next
		for i, srv := range c.Servers {
			srv.Reload(t, c.Config(i))
		}
	}

	began := time.Now()
	allow(d.permissions)
	a.isTroubled.Store(true)
	a.onBreak()
	time.Sleep(55 * time.Second)
	expectOpenFindings(t, operator, "within a minute of the incident", d.want)
	time.Sleep(d.length)
	for _, f := range expectOpenFindings(t, operator, "at the end of the incident", d.want).Findings {
		if lag := f.Since.Sub(began); lag < -2*flows.Step || lag > 3*flows.Step {
			t.Errorf("%q has begun %v after the incident", f.Text, lag)
		}
	}

	allow("")
	a.isTroubled.Store(false)
	a.onMend()
	time.Sleep(time.Minute)
	if !d.losesWork {
		d.want = ""
	}
	expectOpenFindings(t, operator, "a minute after the repair", d.want)
}

// connect uses each server in turn.
func (a *drillApp) connect(name string) *nats.Conn { return a.connectAs("a", name) }

func (a *drillApp) connectAs(user, name string) *nats.Conn {
	srv := a.servers[int(a.numConns.Add(1))%len(a.servers)]
	return harness.Connect(a.t, srv, nats.UserInfo(user, user), nats.Name(name), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
}

func (a *drillApp) jetStream(name string) jetstream.JetStream {
	return testutil.Must(jetstream.New(a.connect(name)))
}

// pause reports whether the drill goes on.
func (a *drillApp) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-a.ctx.Done():
		return false
	}
}

func (a *drillApp) every(interval time.Duration, step func(n int)) {
	a.loops.Go(func() {
		for n := 0; a.pause(interval); n++ {
			step(n)
		}
	})
}

// choose returns the subject for the present phase.
func (a *drillApp) choose(healthy, troubled string) string {
	if a.isTroubled.Load() {
		return troubled
	}
	return healthy
}

func (a *drillApp) announce(name, subject string) {
	nc := a.connect(name)
	a.every(drillPace, func(int) { nc.Publish(subject, nil) })
}

func (a *drillApp) listen(nc *nats.Conn, subject string) *nats.Conn {
	testutil.Must(nc.Subscribe(subject, func(*nats.Msg) {}))
	return nc
}

// call does not wait for the responses.
func (a *drillApp) call(name, subject string) {
	nc, inbox := a.connect(name), nats.NewInbox()
	a.listen(nc, inbox+".*")
	a.every(drillPace/2, func(n int) { nc.PublishRequest(subject, fmt.Sprint(inbox, ".", n), []byte{byte(n % 10)}) })
}

func (a *drillApp) serve(nc *nats.Conn, subject string, handle func(*nats.Msg)) *nats.Conn {
	testutil.Must(nc.QueueSubscribe(subject, "q", func(m *nats.Msg) { go handle(m) }))
	return nc
}

func succeed(m *nats.Msg) { m.Respond([]byte("ok")) }

// failIf responds with the error code if a condition holds.
func failIf(fails bool, m *nats.Msg, code string) {
	if fails {
		m.RespondMsg(&nats.Msg{Header: nats.Header{micro.ErrorCodeHeader: {code}, micro.ErrorHeader: {"no"}}})
	} else {
		succeed(m)
	}
}

// shop has the stream SALES, into which checkout publishes, and its consumer billing.
func (a *drillApp) shop(stream jetstream.StreamConfig, billing jetstream.ConsumerConfig) jetstream.JetStream {
	js := a.jetStream("checkout")
	stream.Name, stream.Subjects = "SALES", []string{"orders.>"}
	billing.Durable = "billing"
	testutil.Must(testutil.Must(js.CreateStream(a.ctx, stream)).CreateConsumer(a.ctx, billing))
	a.every(drillPace, func(n int) { js.Publish(a.ctx, "orders."+tenant(n%12)+".new", nil) })
	return js
}

// work handles the messages of billing one by one.
func (a *drillApp) work(name string, handle func(m jetstream.Msg, meta *jetstream.MsgMetadata)) *nats.Conn {
	js := a.jetStream(name)
	consuming := testutil.Must(testutil.Must(js.Consumer(a.ctx, "SALES", "billing")).Consume(func(m jetstream.Msg) {
		handle(m, testutil.Must(m.Metadata()))
	}, jetstream.PullMaxMessages(1)))
	a.t.Cleanup(consuming.Stop)
	return js.Conn()
}

func acknowledge(m jetstream.Msg, _ *jetstream.MsgMetadata) { m.Ack() }
