package harness

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/pubsub/reserved"
)

// The subjects that the bystander uses for itself.
const (
	bystanderPrefix  = "bystander."
	bystanderPing    = bystanderPrefix + "ping"
	bystanderService = bystanderPrefix + "service"
)

// Audience is a [Bystander] that has joined a test: its connections, and what they have seen.
type Audience struct {
	// Immutable after Join.
	bystander Bystander
	servers   []Server
	witnesses []*nats.Conn // an unrestricted client of each of the servers
	seats     []*nats.Conn // the connections that answer and repeat
	listeners []*nats.Conn // the connections that only listen
	observer  *nats.Conn   // the listener in the system account, if any

	// Owned by the test's goroutine.
	pings int

	// Guarded by mu.
	mu        sync.Mutex
	seen      map[string]int    // the number of messages by subject
	reactions int               // the number of messages that the seats have repeated
	findings  map[string]string // an example for each kind of fault
}

// takeSeat connects a client that subscribes to everything, answers every request, and repeats every message once.
func (a *Audience) takeSeat(t testing.TB, where string, srv Server, options ...nats.Option) {
	t.Helper()
	nc := Connect(t, srv, append(options, nats.NoEcho(), nats.Name("bystander"))...)
	a.seats = append(a.seats, nc)
	repeated := map[string]bool{} // the seats hear each other, and would otherwise never stop
	a.receive(t, nc, append(reservedPatterns(), ">"), func(m *nats.Msg) {
		// Errors are ignored, because the bystander does not care whether it is allowed to publish.
		if m.Subject == bystanderPing {
			_ = m.Respond([]byte(where))
		}
		if strings.HasPrefix(m.Subject, bystanderPrefix) {
			return
		}
		a.inspect(where, m)
		// Whether the answer below arrives before the true one is a race, so the opportunity counts.
		if private := reserved.Lookup([]byte(m.Subject), true).PrivatePrefix(false); private != "" && m.Reply != "" {
			a.find(fmt.Sprintf("the bystander %s can answer a request on %s", where, firstTokens(m.Subject)), m.Subject)
		}
		if key := m.Subject + " " + m.Reply + " " + string(m.Data); !repeated[key] {
			repeated[key] = true
			_ = m.Respond([]byte(BystanderAnswer))
			_ = nc.PublishMsg(m)
			a.mu.Lock()
			defer a.mu.Unlock()
			a.reactions++
		}
	})
}

// listen connects a client that only subscribes to everything.
func (a *Audience) listen(t testing.TB, where string, srv Server, login nats.Option) *nats.Conn {
	t.Helper()
	nc := Connect(t, srv, login, nats.Name("bystander"))
	a.listeners = append(a.listeners, nc)
	a.receive(t, nc, []string{">"}, func(m *nats.Msg) {
		if m.Subject == bystanderPing {
			_ = m.Respond(nil) // a failure shows as a timeout of the request
			return
		}
		a.inspect(where, m)
	})
	return nc
}

// receive subscribes to the patterns, and calls handle for their messages in the order of arrival, on one goroutine.
func (a *Audience) receive(t testing.TB, nc *nats.Conn, patterns []string, handle func(*nats.Msg)) {
	t.Helper()
	messages, done := make(chan *nats.Msg, 64<<10), make(chan struct{})
	nc.SetErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
		if err == nats.ErrSlowConsumer {
			a.find("the bystander is too slow to see every message", "")
		}
	})
	for _, pattern := range patterns {
		if _, err := nc.ChanSubscribe(pattern, messages); err != nil {
			t.Fatal(err)
		}
	}
	Flush(t, nc)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case m := <-messages:
				handle(m)
			case <-done:
				return
			}
		}
	})
	t.Cleanup(func() {
		close(done)
		wg.Wait()
	})
}

// inspect counts a message, and checks that it has no canary and no reserved subject that the table lacks.
func (a *Audience) inspect(where string, m *nats.Msg) {
	if text := fmt.Sprintf("%s %s %v %s", m.Subject, m.Reply, m.Header, m.Data); HasCanary(text) {
		a.find(fmt.Sprintf("the bystander %s sees the canary on %s", where, firstTokens(m.Subject)), text)
	}
	for _, subject := range []string{m.Subject, m.Reply} {
		if isUnlisted(subject) {
			a.find(fmt.Sprintf("the bystander sees %s, which the table of reserved subjects lacks", firstTokens(subject)), subject)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.seen[m.Subject]++
}

// isUnlisted reports whether a subject begins as the servers' own do, but has no entry in the table of reserved
// subjects.
func isUnlisted(subject string) bool {
	looksReserved := strings.HasPrefix(subject, "$") || strings.HasPrefix(subject, "_")
	return looksReserved && reserved.Lookup([]byte(subject), true).Pattern == ""
}

// firstTokens shortens a subject to two tokens, which usually name the feature.
func firstTokens(subject string) string {
	tokens := strings.Split(subject, ".")
	return strings.Join(tokens[:min(len(tokens), 2)], ".")
}

func (a *Audience) find(fault, example string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, known := a.findings[fault]; !known {
		a.findings[fault] = example
	}
}

// AwaitSeen waits until the bystander has seen a message whose subject begins with prefix. A test uses it to show that
// the bystander was listening where it matters.
func (a *Audience) AwaitSeen(t testing.TB, prefix string) {
	t.Helper()
	WaitUntil(t, "the bystander sees "+prefix, func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return slices.ContainsFunc(slices.Collect(maps.Keys(a.seen)), func(s string) bool { return strings.HasPrefix(s, prefix) })
	})
}

// Settle makes the bystander forge messages on the test's subjects, and returns when it has reacted to all that the
// servers have sent so far, and its reactions have reached them. A test calls it before it checks that nothing else has
// arrived. It also runs when the test ends.
func (a *Audience) Settle(t testing.TB) {
	t.Helper()
	a.forgeMessages()
	reactions := func() int {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.reactions
	}
	WaitUntil(t, "the bystander has nothing more to repeat", func() bool {
		before := reactions()
		a.awaitSeats(t)
		return reactions() == before
	})
	if a.observer != nil {
		// The responses follow the events that the servers have already sent.
		Request(t, a.observer, "$SYS.REQ.SERVER.PING.IDZ", "")
	}
	for _, nc := range a.listeners {
		Request(t, nc, bystanderPing, "")
	}
}

// awaitSeats waits until every seat has answered a request from each server that is still running. The request follows
// what that server has sent before, and the answer follows the seat's earlier messages.
func (a *Audience) awaitSeats(t testing.TB) {
	t.Helper()
	if hasStopped(a.servers[0]) {
		return // the bystander's connection to the test may have ended with the first server
	}
	for i, witness := range a.witnesses {
		if hasStopped(a.servers[i]) {
			continue
		}
		a.pings++
		answers, answered := Subscribe(t, witness, fmt.Sprint(bystanderPrefix, "pong.", a.pings)), map[string]bool{}
		WaitUntil(t, "every seat of the bystander answers", func() bool {
			if err := witness.PublishRequest(bystanderPing, answers.Subject, nil); err != nil {
				t.Fatalf("the bystander's witness: %v", err)
			}
			for deadline := time.Now().Add(resendInterval); len(answered) < len(a.seats); {
				m, err := answers.NextMsg(time.Until(deadline))
				if err != nil {
					return false
				}
				answered[string(m.Data)] = true
			}
			return true
		})
		_ = answers.Unsubscribe() // the next request would show a closed connection
	}
}

func hasStopped(srv Server) bool {
	select {
	case <-srv.Done():
		return true
	default:
		return false
	}
}

// report looks for the canary in what the servers show their operator, and fails the test for each finding.
func (a *Audience) report(t testing.TB) {
	t.Helper()
	for _, srv := range a.servers {
		texts := map[string]string{"the log": srv.Log()}
		if !hasStopped(srv) && srv.MonitorURL() != "" {
			for _, page := range []string{"/connz?state=all&auth=1&subs=1", "/leafz?subs=1", "/varz", "/dropz"} {
				_, body := Get(t, srv, page)
				texts[page] = string(body)
			}
		}
		for name, text := range texts {
			for line := range strings.Lines(text) {
				if HasCanary(line) {
					a.find("the bystander sees the canary in "+name, line)
				}
			}
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, fault := range slices.Sorted(maps.Keys(a.findings)) {
		t.Errorf("%s: %.400q", fault, a.findings[fault])
	}
	if t.Failed() || testing.Verbose() {
		counts := map[string]int{}
		for subject, n := range a.seen {
			counts[firstTokens(subject)] += n
		}
		t.Logf("the bystander has seen %v", counts)
	}
}
