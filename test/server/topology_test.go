package server_test

// The topology_* files start random systems of clusters, gateways and leafnodes on a simulated network, and subject
// them to random events and faults. Each time the system is idle, they check who gets a message, how often, and what
// the message's trace says.
//
// The tests run on the fake time of testing/synctest, so nothing waits in real time, and it is known exactly when the
// system is idle.

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/testkit/rawclient"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

const (
	seedsInCI = 24
	rounds    = 5  // of trouble, and then messages, per seed
	steps     = 12 // of trouble in a round
	messages  = 6  // that are checked in a round
)

const (
	// pingInterval is the ping interval of gateways, used here for all links. With the default of two minutes, most of
	// the test's work would be the statistics that servers exchange while they wait to detect a dead peer. [G-37]
	pingInterval = 15 * time.Second
	// settleDuration is longer than the pings take to detect a dead peer, plus the longest pause before a server dials
	// again. [R-50] [L-22]
	settleDuration = 3 * time.Minute
)

// TestRandomTopologies runs the seeds that MIDGE_SEED and MIDGE_SEEDS select.
func TestRandomTopologies(t *testing.T) {
	from, to := testutil.SeedRange(seedsInCI)
	for seed := from; seed < to; seed++ {
		t.Run(fmt.Sprintf("MIDGE_SEED=%d", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(rand.New(rand.NewPCG(seed, 0)))
				err := w.runRounds()
				if err != nil {
					t.Errorf("seed %d: %v\n\nThe system:\n%s\nWhat happened:\n%s", seed, err, w.describe(), strings.Join(w.story, "\n"))
					for _, n := range w.nodes {
						t.Logf("log of %s:\n%s", n.name, strings.Join(n.log.Lines(), "\n"))
					}
				}
				for _, n := range w.running() {
					w.stop(n)
				}
			})
		})
	}
}

// runRounds runs the rounds.
func (w *world) runRounds() error {
	for _, i := range w.rand.Perm(len(w.nodes)) {
		if err := w.start(w.nodes[i]); err != nil {
			return err
		}
	}
	for round := range rounds {
		for range steps {
			if err := w.step(); err != nil {
				return err
			}
		}
		if round == rounds-1 { // the last round checks a system without faults
			for _, p := range w.net.Cuts() {
				w.heal(p)
			}
			for _, n := range w.nodes {
				if n.srv == nil {
					w.note("start %s", n.name)
					if err := w.start(n); err != nil {
						return err
					}
				}
			}
		}
		if err := w.verify(); err != nil {
			return fmt.Errorf("round %d: %w", round+1, err)
		}
	}
	return nil
}

// pick returns one of a list.
func pick[T any](r *rand.Rand, list []T) T { return list[r.IntN(len(list))] }

// There are few subjects and patterns, so that they often match each other.
var (
	subjects = []string{"m.a", "m.b", "m.a.a", "m.a.b", "m.b.b"}
	patterns = []string{"m.a", "m.b", "m.a.a", "m.a.b", "m.*", "m.*.b", "m.a.*", "m.a.>", "m.>"}
	queues   = []string{"", "", "", "q", "r"}
)

// step performs one random action on the servers or their clients.
func (w *world) step() error {
	if w.rand.IntN(3) == 0 {
		<-time.After(time.Duration(w.rand.Int64N(int64(3 * time.Second)))) // in the middle of what went before, or not
	}
	up := w.running()
	switch k := w.rand.IntN(20); {
	case k < 10:
		return w.subscribe()
	case k < 13:
		w.unsubscribe()
	case k < 14:
		w.disconnectClient()
	case k < 16: // unchecked: it may be on its way when things change
		if c := w.anyClient(); c != nil {
			c.publish(pick(w.rand, subjects), "", "unchecked")
		}
	case k < 17:
		if len(up) > 1 {
			n := pick(w.rand, up)
			w.note("stop %s", n.name)
			w.stop(n)
		}
	case k < 18:
		n := pick(w.rand, w.nodes)
		if n.srv == nil {
			w.note("start %s", n.name)
			return w.start(n)
		}
	case k < 19:
		a, b := pick(w.rand, w.nodes), pick(w.rand, w.nodes)
		if a != b && !w.net.IsCut(a.ip, b.ip) {
			kind := simnet.Reset + simnet.CutKind(w.rand.IntN(2))
			w.note("cut %s from %s, kind %d", a.name, b.name, kind)
			w.net.Cut(simnet.PairOf(a.ip, b.ip), kind)
		}
	default:
		for _, p := range w.net.Cuts() {
			w.heal(p)
			break
		}
	}
	return nil
}

func (w *world) heal(p simnet.Pair) {
	w.note("heal %s and %s", p.A, p.B)
	w.net.Heal(p)
}

func (w *world) anyClient() *client {
	var all []*client
	for _, n := range w.running() {
		all = append(all, n.clients...)
	}
	if len(all) == 0 {
		return nil
	}
	return pick(w.rand, all)
}

// connect connects a client to a server.
func (w *world) connect(n *node, account string) (*client, error) {
	w.names++
	c, err := open(n, account, fmt.Sprintf("%s-client-%d", n.name, w.names))
	if err == nil {
		n.clients = append(n.clients, c)
	}
	return c, err
}

func (w *world) subscribe() error {
	c := w.anyClient()
	if c == nil || w.rand.IntN(3) == 0 {
		var err error
		c, err = w.connect(pick(w.rand, w.running()), pick(w.rand, accounts))
		if err != nil {
			return err
		}
	}
	s := c.subscribe(pick(w.rand, patterns), pick(w.rand, queues))
	w.note("subscribe %v in %s", s, c.account)
	return nil
}

func (w *world) unsubscribe() {
	c := w.anyClient()
	if c == nil || len(c.subs) == 0 {
		return
	}
	sid := pick(w.rand, slices.Sorted(maps.Keys(c.subs)))
	w.note("unsubscribe %v", c.subs[sid])
	c.unsubscribe(sid)
}

// disconnectClient closes a client's connection.
func (w *world) disconnectClient() {
	c := w.anyClient()
	if c == nil {
		return
	}
	w.note("%s leaves", c.name)
	c.Close()
	c.node.clients = slices.DeleteFunc(c.node.clients, func(o *client) bool { return o == c })
}

// verify waits until the system is idle, and publishes.
func (w *world) verify() error {
	<-time.After(settleDuration)
	synctest.Wait()
	outbound, err := w.gatewaysOut()
	if err != nil {
		return err
	}
	for _, n := range w.running() {
		for _, c := range n.clients {
			c.TakeMsgs()
			if errs := c.TakeErrors(); len(errs) > 0 {
				return fmt.Errorf("%s: %v", c.name, errs)
			}
		}
	}
	for i := range messages {
		n, account := pick(w.rand, w.running()), pick(w.rand, accounts)
		c, err := w.connect(n, account)
		if err != nil {
			return err
		}
		subj := pick(w.rand, subjects)
		if err := w.deliver(c, subj, fmt.Sprint("message ", i), w.reach(n, account, outbound)); err != nil {
			return fmt.Errorf("message %d on %s from %s in account %s: %w", i, subj, n.name, account, err)
		}
	}
	return nil
}

// deliver publishes a message and checks who gets it, and its trace.
func (w *world) deliver(c *client, subj, payload string, r *reach) error {
	if len(r.reachedTwice) > 0 {
		return fmt.Errorf("the model says that it comes to %s twice", r.reachedTwice[0].name)
	}
	dest := ""
	if len(w.net.Cuts()) == 0 { // trace messages are sure to return only if there is no partition
		dest = "trace." + c.name
		c.subscribe(dest, "")
		synctest.Wait()
	}
	c.publish(subj, dest, payload)
	synctest.Wait()
	var got []*subscription
	var traces []rawclient.Msg
	for _, n := range w.running() {
		for _, receiver := range n.clients {
			for _, d := range receiver.TakeMsgs() {
				s := receiver.subscriptionOf(d)
				switch {
				case s == nil:
					return fmt.Errorf("%s got %q for a subscription that it has not", receiver.name, d.Payload)
				case s.subject == dest:
					traces = append(traces, d)
				case d.Payload != payload:
					return fmt.Errorf("%v got %q", s, d.Payload)
				default:
					got = append(got, s)
				}
			}
		}
	}
	if err := r.expect(subj).check(got); err != nil {
		return err
	}
	if dest == "" {
		return nil
	}
	return r.checkTrace(traces, c, got)
}

// checkTrace compares a trace with what was delivered: it names the servers on
// the ways to the deliveries and no others, and the connections. [T-26] [T-30]
func (r *reach) checkTrace(traces []rawclient.Msg, publisher *client, got []*subscription) error {
	var all link.Collector
	for _, d := range traces {
		m, err := trace.Parse([]byte(d.Payload), "")
		if err != nil {
			return err
		}
		if !all.Add(m) {
			return fmt.Errorf("the trace of %s has no place: %s", m.Server.Name, d.Payload)
		}
	}
	if !all.Complete() {
		var b strings.Builder
		for _, d := range traces {
			b.WriteString("\n" + d.Payload)
		}
		return fmt.Errorf("the trace is not complete: deliveries to %v,%s", got, &b)
	}
	wantServers, wantClients := map[string]int{publisher.node.name: 1}, make(map[string]int)
	for _, s := range got {
		wantClients[s.client.name+" "+s.subject+" "+s.queue]++
		for _, n := range r.path(s.client.node) {
			wantServers[n.name] = 1
		}
	}
	servers, clients := make(map[string]int), make(map[string]int)
	var failed error
	all.Root().Walk(func(n *link.Node) {
		servers[n.Message.Server.Name]++
		for _, e := range n.Message.Events {
			if e.Type == trace.EgressType && e.Error != "" {
				failed = fmt.Errorf("the trace of %s says: %s", n.Message.Server.Name, e.Error)
			}
			if e.Type == trace.EgressType && e.Kind == trace.Client {
				clients[e.Name+" "+e.Subscription+" "+e.Queue]++
			}
		}
	})
	switch {
	case failed != nil:
		return failed
	case !maps.Equal(servers, wantServers):
		return fmt.Errorf("the trace names the servers %v, want %v", servers, wantServers)
	case !maps.Equal(clients, wantClients):
		return fmt.Errorf("the trace names the clients %v, want %v", clients, wantClients)
	}
	return nil
}
