package tracing_test

// The agreement_* files hold midge explain, a trace and a real publish against each other. [I-1]
//
// The random systems run on a simulated network and the fake time of testing/synctest, so it is known exactly when a
// message has gone everywhere that it will go.

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
	"github.com/midge-nats/midge/trace/render"
)

const (
	seedsInCI = 10
	messages  = 25 // for each seed

)

func TestRandomSystems(t *testing.T) {
	from, to := testutil.SeedRange(seedsInCI)
	for seed := from; seed < to; seed++ {
		t.Run(fmt.Sprintf("MIDGE_SEED=%d", seed), func(t *testing.T) {
			t.Parallel()
			// The same messages go first through the system without the rules of its links, to find out whom those keep
			// out.
			var open []*sentMessage
			synctest.Test(t, func(t *testing.T) {
				s := startWorld(t, newWorld(seed, true))
				for range messages {
					open = append(open, s.sendMessage())
				}
			})
			synctest.Test(t, func(t *testing.T) {
				// Every other system gets the rules of its links from a reload.
				s := startWorld(t, newWorld(seed, seed%2 == 1))
				if s.isOpen {
					s.reload(newWorld(seed, false).nodes)
				}
				for i := range messages {
					m := s.sendMessage()
					m.checkBlame(open[i].explained)
					m.checkKeptOut(open[i].received)
					if !m.check() {
						t.Fatalf("%s\n%s", m, strings.Join(s.story, "\n"))
					}
				}
			})
		})
	}
}

// sentMessage is what the tools have said about one message, and what has become of it. Receivers are the names of
// subscribers and streams.
type sentMessage struct {
	*runningWorld
	host                *host
	question            explain.Question
	explained, fromFile *explain.Answer
	traces              link.Collector
	received            map[string]bool
	problems            []string
}

const payload = "the message"

// sendMessage explains a random message, traces it, and then publishes it.
func (s *runningWorld) sendMessage() *sentMessage {
	h, account := s.hosts[s.IntN(len(s.hosts))], s.one("A", "A", "B")
	q := explain.Question{Subject: s.one(literals...), User: account + s.one("", "1", "2"), Size: int64(len(payload))}
	if s.chance(8) {
		q.Subject = s.one("$KV.bucket.key", "$NRG.x", "$MQTT.sess.x", "$JS.ACK.S.C.1.1.1.1.0")
	}
	m := &sentMessage{runningWorld: s, host: h, question: q, received: make(map[string]bool)}
	body, err := json.Marshal(q)
	if err != nil {
		s.t.Fatal(err)
	}
	var response struct{ Data *explain.Answer }
	s.request(h, "SYS", "$SYS.REQ.SERVER."+h.srv.ID()+".EXPLAIN", string(body), &response)
	m.fromFile, err = h.model.Ask(q)
	if err != nil || response.Data == nil {
		s.t.Fatalf("%+v: no answer: %v", q, err)
	}
	m.explained = response.Data

	m.traces = s.traceOnly(h, q.User, q.Subject, "")

	h.clients[q.User].Publish(q.Subject, "", payload)
	synctest.Wait()
	for _, sub := range s.subscribers {
		if slices.Contains(sub.take(), payload) {
			m.received[sub.name] = true
		}
	}
	for _, st := range s.streams {
		var info struct{ State struct{ Messages uint64 } }
		s.request(st.host, st.account, "$JS.API.STREAM.INFO."+st.name, "", &info)
		if info.State.Messages > st.lastSeq {
			m.received[st.name], st.lastSeq = true, info.State.Messages
		}
	}
	return m
}

func (m *sentMessage) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\non %s, received by %v\n", strings.Join(m.problems, "\n"), m.host.name, slices.Sorted(maps.Keys(m.received)))
	_, _ = m.explained.WriteTo(&b) // writing to a Builder cannot fail
	_, _ = m.fromFile.WriteTo(&b)
	if root := m.traces.Root(); root != nil {
		_ = render.Tree(&b, root, render.Options{})
	}
	return b.String()
}

func (m *sentMessage) failf(format string, v ...any) {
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

func (m *sentMessage) canAskEveryServer() bool {
	return !slices.ContainsFunc(m.hosts, func(h *host) bool { return h.system != m.host.system })
}

// checkKeptOut checks that the explanation names a rule for each subscriber who gets the message only without the rules
// of links.
func (m *sentMessage) checkKeptOut(receivedWithoutRules map[string]bool) {
	a := m.explained
	for _, sub := range m.subscribers {
		if !receivedWithoutRules[sub.name] || m.received[sub.name] || (sub.queue != "" && m.mayServeQueue()) {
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

// mayServeQueue reports whether the explanation has a member of the queue group, or a server that cannot be asked,
// among those who get the message.
func (m *sentMessage) mayServeQueue() bool {
	return slices.ContainsFunc(m.explained.Receivers, func(r explain.Receiver) bool { return r.Refused == "" && (r.Queue != "" || r.IsLink) })
}

// checkBlame checks that the rule of a link does not take the blame for a message that has no receiver without it
// either.
func (m *sentMessage) checkBlame(withoutRules *explain.Answer) {
	a := m.explained
	if a.Rule != explain.ByLink || withoutRules.Verdict != explain.NotDelivered || len(withoutRules.Receivers) > 0 {
		return
	}
	if withoutRules.Rule == explain.ByImport {
		m.failf("a link is blamed for a missing import")
	}
	isOwnAllowList := func(r explain.Receiver) bool {
		return r.Refused == a.Because.Text && r.Server == "" && r.Account == a.Account && strings.Contains(r.Refused, "leafnode's user") &&
			strings.Contains(r.Refused, "allows only")
	}
	if root := m.traces.Root(); root != nil && slices.ContainsFunc(a.Receivers, isOwnAllowList) {
		if ending, _ := root.Ending(); ending == link.NoInterest && root.Message.Ingress().Rule == "" {
			m.failf("an allow list is blamed that the trace does not name")
		}
	}
}

// check reports whether the tools agree with each other, and with what has happened.
func (m *sentMessage) check() bool {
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
func (m *sentMessage) dependsOnQueueChoice() bool {
	return slices.ContainsFunc(m.explained.Notes, func(s explain.Step) bool { return strings.Contains(s.Text, "only when a queue group chooses") })
}

// mayLoseQueueMessage reports whether the outcome depends on the member that a queue group chooses.
func (m *sentMessage) mayLoseQueueMessage(isLeaving bool) bool {
	return isLeaving || slices.ContainsFunc(m.explained.Notes, func(s explain.Step) bool { return strings.Contains(s.Text, "queue group q loses") })
}

func (m *sentMessage) isQueueMember(name string) bool {
	return slices.ContainsFunc(m.subscribers, func(s *subscriber) bool { return s.name == name && s.queue != "" })
}

// checkReceivers compares the receivers that the explanation has promised with the real ones.
func (m *sentMessage) checkReceivers(promised map[string]bool, isLeaving bool) {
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
func (m *sentMessage) checkTrace(promised map[string]bool, isLeaving bool) {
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
	// The trace is that of another publish. Where the explanation cannot see, it has no note on subscribers that depend
	// on a queue group's choice.
	hasChosenOtherwise := slices.ContainsFunc(m.subscribers, func(s *subscriber) bool { return s.queue != "" && traced[s.name] != m.received[s.name] })
	mayDiffer := m.dependsOnQueueChoice() || (isLeaving && hasChosenOtherwise)
	for name := range traced {
		if (!promised[name] && !isLeaving) || (!m.received[name] && !m.isQueueMember(name) && !mayDiffer) {
			m.failf("only the trace has %s", name)
		}
	}
	for name := range m.received {
		if isComplete && !traced[name] && !m.isQueueMember(name) && !mayDiffer {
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
