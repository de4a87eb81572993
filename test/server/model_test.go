package server_test

// The model_* files compare servers that have random configurations with an oracle. A configuration combines
// permissions, queue groups, mappings, imports and response permissions, on so few subjects that they often interact.
//
// MIDGE_MODEL_CONFIGS is the number of configurations, for long runs; MIDGE_SEED repeats a run.

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/rawclient"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/server"
)

// The size of a run.
const (
	configs       = 1200
	configsShort  = 150
	subscriptions = 10 // tried per configuration
	publishes     = 15 // per configuration
)

// setting returns a number of the environment.
func setting(t *testing.T, name string, otherwise uint64) uint64 {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// The right clients get each message, once and under the right subject, and nobody else
// does. Clients that may not publish or subscribe get an error. midge explain comes to
// the same result from the configuration. [P-17] [P-19]
func TestAgainstOracle(t *testing.T) {
	n := uint64(configs)
	if testing.Short() {
		n = configsShort
	}
	n = setting(t, "MIDGE_MODEL_CONFIGS", n)
	seed := testutil.Seed(t)
	for i := range n {
		trial := &trial{T: t, generator: generator{rand.New(rand.NewPCG(seed, i))}}
		if !trial.run() {
			t.Fatalf("seed %d, configuration %d:\n%s\n%s", seed, i, trial.config(), strings.Join(trial.story, "\n"))
		}
	}
}

// trial is the test of one configuration. Its story is the log of the operations so far.
type trial struct {
	*testing.T
	generator
	*oracle
	explained *explain.Model // what midge explain says
	story     []string
}

func (r *trial) recordStep(format string, v ...any) {
	r.story = append(r.story, fmt.Sprintf(format, v...))
}

func (r *trial) run() bool {
	r.oracle = r.generator.world()
	opts, _, err := conf.Parse(r.config(), "model.conf")
	if err != nil {
		r.recordStep("configuration: %v", err)
		return false
	}
	r.explained = explain.New(opts, nil, nil)
	opts.DontListen = true
	opts.NoLog = true
	opts.NoSigs = true
	srv, err := server.NewServer(opts)
	if err != nil {
		r.recordStep("server: %v", err)
		return false
	}
	srv.Start()
	defer srv.Shutdown()
	if !srv.ReadyForConnections(20 * time.Second) {
		r.recordStep("start: %v", srv.StartError())
		return false
	}
	for _, u := range r.users {
		u.client = rawclient.Connect(testutil.Must(srv.InProcessConn()), u.name, u.name, "pw")
		defer u.client.Close()
		testutil.Check(r.T, u.client.Flush())
	}
	for i := range subscriptions {
		if !r.subscribe(fmt.Sprint(i)) {
			return false
		}
	}
	for range publishes {
		if !r.publish() {
			return false
		}
	}
	return true
}

func (r *trial) subscribe(sid string) bool {
	u := r.users[r.IntN(len(r.users))]
	s := &oracleSubscription{user: u, sid: sid, pattern: r.generator.subject(u.account, true)}
	want := fmt.Sprintf("-ERR 'Permissions Violation for Subscription to %q'", s.pattern)
	if r.chance(50) {
		s.queue = r.one("q", "v.1", "v.2")
		want = strings.TrimSuffix(want, "'") + fmt.Sprintf(" using queue %q'", s.queue)
	}
	u.client.Send("SUB %s %s %s", s.pattern, s.queue, s.sid)
	testutil.Check(r.T, u.client.Flush())
	errs := u.client.TakeErrors()
	allowed := u.rules.maySubscribe(s.pattern, s.queue)
	r.recordStep("%s: SUB %s %s %s: %q", u.name, s.pattern, s.queue, s.sid, errs)
	if allowed {
		r.subs = append(r.subs, s)
		return len(errs) == 0
	}
	return slices.Equal(errs, []string{want})
}

func (r *trial) publish() bool {
	u := r.users[r.IntN(len(r.users))]
	subj, reply := r.generator.subject(u.account, false), ""
	if r.chance(30) {
		reply = "r." + r.one("a", "b")
	}
	u.client.Publish(subj, reply, "")
	testutil.Check(r.T, u.client.Flush())
	to := r.mapped(u.account, subj)
	allowed := u.rules.mayPublish(to)
	explanation, err := r.explained.Ask(explain.Question{Subject: subj, User: u.name})
	if err != nil {
		r.recordStep("%s: explain %s: %v", u.name, subj, err)
		return false
	}
	if (explanation.Rule == explain.ByPermission) == allowed {
		r.recordStep("%s: explain %s, permitted %v: %+v", u.name, subj, allowed, explanation)
		return false
	}
	if !allowed && u.replies[to] > 0 {
		u.replies[to]--
		allowed = true
	}
	got, errs := r.collect(reply)
	r.recordStep("%s: PUB %s %s, mapped to %s: %q, %v", u.name, subj, reply, to, errs, got)
	if !allowed {
		return len(got) == 0 && slices.Equal(errs, []string{fmt.Sprintf("-ERR 'Permissions Violation for Publish to %q'", to)})
	}
	var want outcome
	r.deliver(&want, u.account, to, false)
	r.recordStep("  wanted %+v, explained %+v", want, explanation)
	if len(got) > 0 && explanation.Verdict == explain.NotDelivered && explanation.Rule != explain.ByPermission { // a response may be permitted
		return false
	}
	return len(errs) == 0 && want.fits(got)
}

// collect returns what everybody received, and notes whom they may respond to.
func (r *trial) collect(reply string) (got []delivery, errs []string) {
	for _, u := range r.users {
		testutil.Check(r.T, u.client.Flush())
		errs = append(errs, u.client.TakeErrors()...)
		for _, m := range u.client.TakeMsgs() {
			got = append(got, delivery{u.name, m.SID, m.Subject})
			if m.Reply != reply && !strings.HasPrefix(m.Reply, "_R_.") {
				r.recordStep("%s: reply %q instead of %q", u.name, m.Reply, reply)
				got = append(got, delivery{"nobody", "", m.Reply})
			}
			if m.Reply != "" && u.rules.responses > 0 && !u.rules.mayPublish(m.Reply) {
				u.replies[m.Reply] = u.rules.responses
			}
		}
	}
	return got, errs
}
