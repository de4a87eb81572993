package security_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// flow is a steady run of numbered messages. The user "u" is at each place in turn, and the others are at "same". K
// stands for a token that is different for each flow and place.
type flow struct {
	name, sender, subject, reply string
	receiver, filter, queue      string
	isStored                     bool // a stream in U captures the filter, and the receiver reads the stream
	isSecret                     bool // no state lets the receiver have it
}

var steadyFlows = []flow{
	{name: "plain", sender: "admin", subject: "d.K", receiver: "u", filter: "d.K"},
	{name: "queue", sender: "admin", subject: "d.K", receiver: "u", filter: "d.K", queue: "work"},
	{name: "mapping", sender: "u", subject: "m.K", receiver: "admin", filter: "d.K"},
	{name: "stream import", sender: "x", subject: "ev.K.a", receiver: "u", filter: "ev.K.a"},
	{name: "stream import to a wildcard", sender: "x", subject: "ev.K.a", receiver: "u", filter: "*.K.>"},
	{name: "stream import to a queue", sender: "x", subject: "ev.K.a", receiver: "u", filter: "ev.K.*", queue: "work"},
	{name: "service import", sender: "u", subject: "svc.K.a", reply: "inbox.K", receiver: "u", filter: "inbox.K"},
	{name: "stream", sender: "u", subject: "in.K", receiver: "admin", filter: "in.K", isStored: true},
	{name: "stream import to a stream", sender: "x", subject: "ev.K.a", receiver: "admin", filter: "ev.K.*", isStored: true},
	{name: "secret import", sender: "x", subject: "secret.K", receiver: "u", filter: "*.K", isSecret: true},
	{name: "secret service", sender: "u", subject: "order.K", receiver: "x", filter: "order.K", isSecret: true},
	{name: "secret mapping", sender: "u", subject: "door.K", receiver: "admin", filter: "vault.K", isSecret: true},
}

// series is a change that is made and undone several times. Before and after it, each flow gets the same.
type series struct {
	name         string
	edit         func(w *changeWorld, s *tenants)
	onlyReloaded []string // the servers that get the change; nil for all
	needsConfig  bool
	stopsStreams bool
}

func narrowImports(_ *changeWorld, s *tenants) {
	s.u.Imports[0].Subject, s.u.Imports[1].Subject = "ev.*.a", "svc.*.a"
}

func denyAsAdded(_ *changeWorld, s *tenants) {
	s.share(jwt.Stream, "secret.>")
	s.share(jwt.Service, "order.>")
	s.u.AddMapping("door.>", jwt.WeightedMapping{Subject: "vault.>"})
	s.u.DefaultPermissions.Sub.Deny.Add("secret.>")
	s.u.DefaultPermissions.Pub.Deny.Add("order.>", "door.>", "vault.>")
}

var allSeries = []series{
	{name: "nothing", edit: func(*changeWorld, *tenants) {}},
	{name: "another user and importer", needsConfig: true, edit: func(_ *changeWorld, s *tenants) { s.otherUsers, s.otherImporters = 1, 1 }},
	{name: "another mapping and limit", edit: func(_ *changeWorld, s *tenants) {
		s.u.AddMapping("old", jwt.WeightedMapping{Subject: "new"})
		s.u.Limits.Conn = 1000
	}},
	{name: "imports narrowed", edit: narrowImports},
	{name: "imports narrowed on one server", edit: narrowImports, onlyReloaded: []string{"route"}},
	{name: "denied as it is added", edit: denyAsAdded},
	{name: "denied as it is added on one server", edit: denyAsAdded, onlyReloaded: []string{"same"}},
	{name: "JetStream off in the exporter", edit: func(_ *changeWorld, s *tenants) { s.x.Limits.JetStreamLimits = jwt.JetStreamLimits{} }},
	{name: "JetStream off", needsConfig: true, stopsStreams: true, edit: func(_ *changeWorld, s *tenants) { s.isJetStreamOff = true }},
}

// A change loses, repeats and reorders nothing that it does not concern, and nobody gets what neither state allows.
// [C-18]
func TestFlowsDuringChanges(t *testing.T) {
	t.Parallel()
	for _, way := range waysToChange {
		for _, places := range [][]string{{"same"}, {"same", "route", "gateway", "leaf"}} {
			t.Run(fmt.Sprint(way, " ", len(places)), func(t *testing.T) {
				t.Parallel()
				w := startChangeWorld(t, way, places, func(*tenants) {})
				flows := w.startFlows()
				for _, s := range allSeries {
					if way == byReload || !s.needsConfig {
						w.runSeries(s, flows)
					}
				}
			})
		}
	}
}

// Both JWTs are needed for a private export, so a reload has to apply them together.
func TestReloadAppliesPreloadedJWTsTogether(t *testing.T) {
	t.Parallel()
	w := startChangeWorld(t, byPreload, []string{"same"}, func(*tenants) {})
	flows := w.startFlows()
	for range 3 { // the order of the accounts is random
		w.runSeries(series{name: "exports made private", edit: requireTokens}, flows)
	}
}

func requireTokens(w *changeWorld, s *tenants) {
	for i, e := range s.x.Exports {
		activation := jwt.NewActivationClaims(s.u.Subject)
		activation.ImportSubject, activation.ImportType = e.Subject, e.Type
		e.TokenReq, s.u.Imports[i].Token = true, encode(w.t, activation, w.exporter)
	}
}

// runningFlow is a flow at one place.
type runningFlow struct {
	flow
	from     *nats.Conn
	isOpen   atomic.Bool // a probe has arrived
	sent     int64
	received atomic.Int64
	problem  atomic.Pointer[string]
}

func (f *runningFlow) send(text string) {
	if err := f.from.PublishMsg(&nats.Msg{Subject: f.subject, Reply: f.reply, Data: []byte(text)}); err != nil {
		f.problem.CompareAndSwap(nil, new(err.Error()))
	}
}

func (f *runningFlow) receive(m *nats.Msg) {
	n, err := strconv.ParseInt(string(m.Data), 10, 64)
	switch {
	case f.isSecret:
		f.problem.CompareAndSwap(nil, new("a secret has arrived"))
	case err != nil:
		f.isOpen.Store(len(m.Data) > 0 || f.isOpen.Load())
	case n != f.received.Add(1):
		f.problem.CompareAndSwap(nil, new(fmt.Sprintf("message %d arrives in place %d", n, f.received.Load())))
	}
}

// startFlows subscribes, and returns when all flows but the secret ones reach their receivers.
func (w *changeWorld) startFlows() (flows []*runningFlow) {
	t := w.t
	conns := map[string]*nats.Conn{"x": w.connect("same", "x"), "admin": w.connect("same", "admin")}
	harness.Respond(t, conns["x"], "svc.>", func(m *nats.Msg) []byte { return m.Data })
	for _, place := range w.places {
		conns["u"] = w.connect(place, "u")
		for _, f := range steadyFlows {
			if f.isStored && w.storeDir == "" {
				continue
			}
			k := fmt.Sprint(place, len(flows))
			fill := strings.NewReplacer("K", k).Replace
			f.name += " at " + place
			f.subject, f.reply = fill(f.subject), fill(f.reply)
			f.filter = fill(f.filter)
			r := &runningFlow{flow: f, from: conns[f.sender]}
			flows = append(flows, r)
			if f.isStored {
				js := testutil.Must(conns[f.receiver].JetStream())
				testutil.Must(js.AddStream(&nats.StreamConfig{Name: k, Subjects: []string{f.filter}, Storage: nats.MemoryStorage}))
				testutil.Must(js.Subscribe("", r.receive, nats.BindStream(k), nats.AckNone()))
			} else {
				testutil.Must(conns[f.receiver].QueueSubscribe(f.filter, f.queue, r.receive))
			}
		}
	}
	harness.WaitUntil(t, "each flow reaches its receiver", func() bool {
		closed := slices.DeleteFunc(slices.Clone(flows), func(f *runningFlow) bool { return f.isSecret || f.isOpen.Load() })
		for _, f := range closed {
			f.send("probe")
		}
		return len(closed) == 0
	})
	return flows
}

// runSeries makes and undoes the change while the flows run, and checks what has arrived.
func (w *changeWorld) runSeries(s series, flows []*runningFlow) {
	t := w.t
	t.Helper()
	flows = slices.DeleteFunc(slices.Clone(flows), func(f *runningFlow) bool { return f.isStored && s.stopsStreams })
	var isDone atomic.Bool
	rounds := make(chan struct{})
	go func() {
		defer close(rounds)
		for !isDone.Load() {
			sendRound(flows)
			select {
			case rounds <- struct{}{}:
			default:
			}
		}
	}()
	func() {
		defer isDone.Store(true)
		for range 3 {
			<-rounds
			w.change(func(state *tenants) { s.edit(w, state) }, s.onlyReloaded...)
			<-rounds
			w.change(func(*tenants) {}, s.onlyReloaded...)
		}
	}()
	for range rounds {
	}
	for _, f := range flows {
		f.sent++
		f.send(strconv.FormatInt(f.sent, 10)) // reveals a loss at the end
	}
	for _, f := range flows {
		harness.WaitUntil(t, s.name+": "+f.name+" is complete", func() bool {
			return f.isSecret || f.problem.Load() != nil || f.received.Load() == f.sent
		})
		if problem := f.problem.Load(); problem != nil {
			t.Fatalf("%s: %s: %s", s.name, f.name, *problem)
		}
	}
}

// sendRound sends some messages of each flow, and waits until the senders' servers have handled them.
func sendRound(flows []*runningFlow) {
	senders := make(map[*nats.Conn]bool)
	for _, f := range flows {
		for range 4 {
			f.sent++
			f.send(strconv.FormatInt(f.sent, 10))
		}
		senders[f.from] = true
	}
	for nc := range senders {
		_ = nc.Flush() // send reports a closed connection
	}
}
