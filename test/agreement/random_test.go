// Package agreement holds midge explain, a trace and a real publish against each other. [I-1]
//
// The random systems run on a simulated network and the fake time of testing/synctest, so it is known exactly when a message
// has gone everywhere that it will go.
package agreement

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/dev/simnet"
	"github.com/midge-nats/midge/internal/dev/testutil"
	"github.com/midge-nats/midge/internal/monitor/explain"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
	"github.com/midge-nats/midge/trace/render"
)

const (
	seedsInCI = 20
	messages  = 25 // for each seed

	// settleDuration is long enough for all links to be made, and for gateways to exchange their interest.
	settleDuration = 5 * time.Second
)

func TestRandomSystems(t *testing.T) {
	from, to := testutil.SeedRange(seedsInCI)
	for seed := from; seed < to; seed++ {
		t.Run(fmt.Sprintf("MIDGE_SEED=%d", seed), func(t *testing.T) {
			t.Parallel()
			// The same messages go first through the system without the rules of its links, to find out whom those keep out.
			var open []*message
			synctest.Test(t, func(t *testing.T) {
				s := startSystem(t, newWorld(seed, true))
				for range messages {
					open = append(open, s.sendMessage())
				}
			})
			synctest.Test(t, func(t *testing.T) {
				s := startSystem(t, newWorld(seed, false))
				for i := range messages {
					m := s.sendMessage()
					if m.checkKeptOut(open[i].received); !m.check() {
						t.Fatalf("%s\n%s", m, strings.Join(s.story, "\n"))
					}
				}
			})
		})
	}
}

// system is a running world.
type system struct {
	*world
	t           *testing.T
	net         *simnet.Network
	hosts       []*host
	subscribers []*subscriber
	streams     []*stream
	story       []string
}

// host is a running server, with its publishers.
type host struct {
	*node
	srv     *server.Server
	model   *explain.Model     // of the configuration file alone
	clients map[string]*client // by user; those without permissions subscribe to their inbox
}

func (h *host) inbox() string { return "_INBOX." + h.name }

type subscriber struct {
	*client
	host  *host
	queue string
}

type stream struct {
	name, account string
	host          *host
	lastSeq       uint64
}

func settle() {
	<-time.After(settleDuration)
	synctest.Wait()
}

func startSystem(t *testing.T, w *world) *system {
	s := &system{world: w, t: t, net: simnet.New()}
	for _, n := range w.nodes {
		s.startHost(n)
	}
	settle()
	for i := range 2 + w.IntN(3*len(s.hosts)) {
		h, user := s.hosts[w.IntN(len(s.hosts))], w.one("A", "A", "B")+w.one("", "1", "2")
		sub := &subscriber{client: connect(t, h.srv, user, fmt.Sprint("sub", i)), host: h, queue: w.one("", "", "q")}
		pattern := w.one(patterns...)
		sub.send("SUB %s %s 1", pattern, sub.queue)
		s.subscribers = append(s.subscribers, sub)
		s.story = append(s.story, fmt.Sprintf("%s of user %s on %s subscribes to %s %s", sub.name, user, h.name, pattern, sub.queue))
	}
	for _, h := range s.hosts {
		if h.domain != "" {
			s.addStream(h)
		}
	}
	settle()
	return s
}

func (s *system) startHost(n *node) {
	text := s.config(n, s.t.TempDir())
	s.story = append(s.story, "----- "+n.name+".conf\n"+text)
	load := func() *conf.Options {
		o, _, err := conf.Parse(text, n.name+".conf")
		if err != nil {
			s.t.Fatalf("%v in\n%s", err, text)
		}
		return o
	}
	file, o := load(), load()
	file.SetDefaults()
	o.Host, o.DontListen, o.Network, o.NoLog, o.NoSigs = n.ip, true, s.net.Host(n.ip), true, true
	srv, err := server.NewServer(o)
	if err != nil {
		s.t.Fatalf("%v in\n%s", err, text)
	}
	srv.Start()
	s.t.Cleanup(srv.Shutdown)
	h := &host{node: n, srv: srv, model: explain.New(file, nil, nil), clients: make(map[string]*client)}
	for _, user := range []string{"SYS", "A", "A1", "A2", "B", "B1", "B2"} {
		h.clients[user] = connect(s.t, srv, user, user)
	}
	for _, user := range []string{"SYS", "A", "B"} {
		h.clients[user].send("SUB %s 1", h.inbox())
	}
	s.hosts = append(s.hosts, h)
}

// request sends a request as a user without permissions, and decodes the response.
func (s *system) request(h *host, user, subject, body string, into any) {
	c := h.clients[user]
	c.take()
	c.publish(subject, h.inbox(), body)
	synctest.Wait()
	got := c.take()
	if len(got) == 0 {
		settle()
		got = c.take()
	}
	if len(got) != 1 || json.Unmarshal([]byte(got[0]), into) != nil {
		s.t.Fatalf("%s on %s: got %q\n%s", subject, h.name, got, strings.Join(s.story, "\n"))
	}
}

// addStream creates a stream that stores messages, or refuses them sooner or later.
func (s *system) addStream(h *host) {
	st := &stream{name: "S" + h.name, account: s.one(accounts...), host: h}
	limit := s.one(`"max_msgs":-1`, `"max_msgs":1,"discard":"new"`, `"max_msg_size":1`, `"max_msgs":-1,"retention":"interest"`)
	config := fmt.Sprintf(`{"name":%q,"subjects":[%q],"storage":"memory",%s}`, st.name, s.one("a.x", "a.*", "b.*", "c.>"), limit)
	var response struct{ Error any }
	if s.request(h, st.account, "$JS.API.STREAM.CREATE."+st.name, config, &response); response.Error != nil {
		s.t.Fatalf("stream %s: %v", config, response.Error)
	}
	s.streams = append(s.streams, st)
	s.story = append(s.story, fmt.Sprintf("account %s on %s has the stream %s", st.account, h.name, config))
}

// message is what the tools have said about one message, and what has become of it. Receivers are the names of subscribers
// and streams.
type message struct {
	*system
	host                *host
	question            explain.Question
	explained, fromFile *explain.Answer
	traces              link.Collector
	received            map[string]bool
	problems            []string
}

const payload = "the message"

// sendMessage explains a random message, traces it, and then publishes it.
func (s *system) sendMessage() *message {
	h, account := s.hosts[s.IntN(len(s.hosts))], s.one("A", "A", "B")
	q := explain.Question{Subject: s.one(literals...), User: account + s.one("", "1", "2"), Size: int64(len(payload))}
	if s.chance(8) {
		q.Subject = s.one("$KV.bucket.key", "$NRG.x", "$MQTT.sess.x", "$JS.ACK.S.C.1.1.1.1.0")
	}
	m := &message{system: s, host: h, question: q, received: make(map[string]bool)}
	body, err := json.Marshal(q)
	if err != nil {
		s.t.Fatal(err)
	}
	var response struct{ Data *explain.Answer }
	s.request(h, "SYS", "$SYS.REQ.SERVER."+h.srv.ID()+".EXPLAIN", string(body), &response)
	if m.fromFile, err = h.model.Ask(q); err != nil || response.Data == nil {
		s.t.Fatalf("%+v: no answer: %v", q, err)
	}
	m.explained = response.Data

	h.clients[account].take()
	h.clients[q.User].publish(q.Subject, "", payload,
		trace.DestHeader+": "+h.inbox(), trace.OnlyHeader+": true", trace.RoomHeader+": true", trace.DetailHeader+": true")
	synctest.Wait()
	for _, text := range h.clients[account].take() {
		parsed, err := trace.Parse([]byte(text), "")
		if err != nil {
			s.t.Fatal(err)
		}
		m.traces.Add(parsed)
	}

	h.clients[q.User].publish(q.Subject, "", payload)
	synctest.Wait()
	for _, sub := range s.subscribers {
		if slices.Contains(sub.take(), payload) {
			m.received[sub.name] = true
		}
	}
	for _, st := range s.streams {
		var info struct{ State struct{ Messages uint64 } }
		if s.request(st.host, st.account, "$JS.API.STREAM.INFO."+st.name, "", &info); info.State.Messages > st.lastSeq {
			m.received[st.name], st.lastSeq = true, info.State.Messages
		}
	}
	return m
}

func (m *message) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\non %s, received by %v\n", strings.Join(m.problems, "\n"), m.host.name, slices.Sorted(maps.Keys(m.received)))
	_, _ = m.explained.WriteTo(&b) // writing to a Builder cannot fail
	_, _ = m.fromFile.WriteTo(&b)
	if root := m.traces.Root(); root != nil {
		_ = render.Tree(&b, root, render.Options{})
	}
	return b.String()
}

func (m *message) failf(format string, v ...any) {
	m.problems = append(m.problems, fmt.Sprintf(format, v...))
}

var subscriberName = regexp.MustCompile(`"(sub\d+)"`)

// nameOf returns the name of a subscriber or stream, and "" for other receivers.
func nameOf(r explain.Receiver) string {
	if match := subscriberName.FindStringSubmatch(r.Who); match != nil {
		return match[1]
	}
	return r.Stream
}

func (m *message) canAskEveryServer() bool {
	return !slices.ContainsFunc(m.hosts, func(h *host) bool { return h.system != m.host.system })
}

// checkKeptOut checks that the explanation names a rule for each subscriber who gets the message only without the rules of
// links.
func (m *message) checkKeptOut(receivedWithoutRules map[string]bool) {
	a := m.explained
	for _, sub := range m.subscribers {
		if !receivedWithoutRules[sub.name] || m.received[sub.name] || (sub.queue != "" && a.Verdict == explain.Delivered) {
			continue
		}
		isNamed := slices.ContainsFunc(a.Receivers, func(r explain.Receiver) bool { return nameOf(r) == sub.name && r.Rule == explain.ByLink })
		switch {
		case isNamed, m.dependsOnQueueChoice():
		case !m.canAskEveryServer():
			if a.Rule == explain.ByInterest && len(a.Unknown) == 0 {
				m.failf("a rule keeps out %s, and nothing is called unknown", sub.name)
			}
		case a.Rule == explain.ByLink: // a second rule may stop it before the subscriber is found
		case !slices.ContainsFunc(a.Notes, func(s explain.Step) bool { return strings.Contains(s.Text, "it cannot go from") }):
			m.failf("no rule is named for %s", sub.name)
		}
	}
}

// check reports whether the tools agree with each other, and with what has happened.
func (m *message) check() bool {
	a := m.explained
	promised, isLeaving := make(map[string]bool), false // isLeaving: the message goes to a server that cannot be asked
	for _, r := range a.Receivers {
		switch {
		case r.Refused != "":
		case r.IsLink:
			isLeaving = true
		default:
			promised[nameOf(r)] = true
		}
	}
	if len(a.Unknown) > 0 && m.canAskEveryServer() {
		m.failf("something is unknown, although every server can be asked")
	}
	m.checkReceivers(promised, isLeaving)
	switch {
	case a.Verdict == explain.Unknown:
		m.failf("the verdict is unknown, although every server answers")
	case a.Verdict == explain.NotDelivered && len(m.received) > 0:
		m.failf("the verdict is wrong")
	case a.Verdict == explain.Delivered && len(promised) == 0 && (!isLeaving || len(a.Unknown) == 0):
		m.failf("the verdict has no receiver, and does not say what is unknown")
	case a.Rule == explain.ByInterest && strings.Contains(a.Because.Text, "interest-audit"):
		m.failf("no rule is named for a hidden subscription")
	case a.Rule == explain.ByLink && a.Because.At == "" && m.canAskEveryServer():
		m.failf("the rule has no position")
	}
	if m.fromFile.Verdict == explain.NotDelivered && len(m.received) > 0 {
		m.failf("the verdict of the configuration file is wrong")
	}
	m.checkTrace(promised, isLeaving)
	return len(m.problems) == 0
}

// dependsOnQueueChoice reports whether the explanation says that plain subscribers get the message only by chance.
func (m *message) dependsOnQueueChoice() bool {
	return slices.ContainsFunc(m.explained.Notes, func(s explain.Step) bool { return strings.Contains(s.Text, "only when a queue group chooses") })
}

// mayLoseQueueMessage reports whether the outcome depends on the member that a queue group chooses.
func (m *message) mayLoseQueueMessage(isLeaving bool) bool {
	return isLeaving || slices.ContainsFunc(m.explained.Notes, func(s explain.Step) bool { return strings.Contains(s.Text, "queue group q loses") })
}

func (m *message) isQueueMember(name string) bool {
	return slices.ContainsFunc(m.subscribers, func(s *subscriber) bool { return s.name == name && s.queue != "" })
}

// checkReceivers compares the receivers that the explanation has promised with the real ones.
func (m *message) checkReceivers(promised map[string]bool, isLeaving bool) {
	for name := range m.received {
		if !promised[name] && !isLeaving {
			m.failf("%s has received it unannounced", name)
		}
	}
	isQueueServed := slices.ContainsFunc(slices.Collect(maps.Keys(m.received)), m.isQueueMember)
	for name := range promised {
		if !m.received[name] && !m.dependsOnQueueChoice() && (!m.isQueueMember(name) || (!isQueueServed && !m.mayLoseQueueMessage(isLeaving))) {
			m.failf("%s has not received it", name)
		}
	}
}

// checkTrace compares the trace with the real receivers, and with the verdicts that midge trace --explain would print.
func (m *message) checkTrace(promised map[string]bool, isLeaving bool) {
	root := m.traces.Root()
	if root == nil {
		m.failf("there is no trace")
		return
	}
	traced, isComplete := make(map[string]bool), true
	root.Walk(func(n *link.Node) {
		isComplete = isComplete && !n.Missing
		for i := range n.Message.Events {
			switch e := &n.Message.Events[i]; {
			case e.Type == trace.EgressType && e.Kind == trace.Client && e.Error == "":
				traced[e.Name] = true
			case e.Type == trace.JetStreamType && e.Error == "" && !e.NoInterest:
				traced[e.Stream] = true
			case e.Error == trace.NotDeliveredPublishDenied && e.Rule == "" && e.Account == "":
				m.failf("the trace names no rule")
			}
		}
	})
	for name := range traced {
		if (!promised[name] && !isLeaving) || (!m.received[name] && !m.isQueueMember(name) && !m.dependsOnQueueChoice()) {
			m.failf("only the trace has %s", name)
		}
	}
	for name := range m.received {
		if isComplete && !traced[name] && !m.isQueueMember(name) && !m.dependsOnQueueChoice() {
			m.failf("the trace lacks %s", name)
		}
	}
	for _, a := range []explain.Answer{*m.explained, *m.fromFile} {
		a.Receivers = slices.Clone(a.Receivers)
		before := a.Verdict
		a.AgreeWith(root)
		if len(traced) > 0 && a.Verdict == explain.NotDelivered {
			m.failf("beside the trace, %q becomes %q", before, a.Verdict)
		}
		if len(m.received) > 0 && a.Verdict == explain.NotDelivered && !m.mayLoseQueueMessage(isLeaving) {
			m.failf("the trace turns %q into a wrong verdict", before)
		}
	}
}
