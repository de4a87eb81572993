package client_test

import (
	"fmt"
	"io"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// flowServer counts flows, in a synctest bubble.
type flowServer struct{ *testServer }

// testFlows runs test with a server in which a client's user is also its account.
func testFlows(t *testing.T, test func(t *testing.T, s flowServer)) {
	synctest.Test(t, func(t *testing.T) {
		settings := defaults()
		settings.PingInterval = time.Hour
		settings.MaxPending = 1 << 20
		s := flowServer{newPipeServer(t, settings)}
		perms, err := access.NewPermissions(access.Rules{PublishDeny: []string{"secret.>"}, SubscribeDeny: []string{"news.hidden"}})
		if err != nil {
			t.Fatal(err)
		}
		s.grant = func(o *protocol.Connect) (*core.Grant, error) {
			return &core.Grant{Account: s.broker.Account(o.User), User: o.User, Permissions: perms}, nil
		}
		s.broker.CountFlows(true)
		test(t, s)
	})
}

func connectLine(name, user string) string {
	return fmt.Sprintf(`CONNECT {"verbose":false,"pedantic":false,"headers":true,"no_responders":true,"name":%q,"user":%q}|`, name, user)
}

// join connects a client of the account A that sends text, and discards whatever it gets.
func (s flowServer) join(name, text string) *rawClient {
	w := s.dial("")
	s.group.Go("discard", func() { io.Copy(io.Discard, w.nc) })
	w.do(connectLine(name, "A") + text)
	return w
}

// do sends text, in which "|" stands for CRLF, and waits until the server has processed it.
func (w *rawClient) do(text string) {
	w.send(crlf(text))
	synctest.Wait()
}

func (w *rawClient) leave() {
	w.nc.Close()
	synctest.Wait()
}

func takeSamples(b *core.Broker) (all []flows.Sample) {
	b.TakeFlows(func(samples []flows.Sample) { all = append(all, samples...) })
	return all
}

// take returns the counts by "role client subject queue".
func (s flowServer) take() map[string]flows.Counts {
	all := make(map[string]flows.Counts)
	for _, x := range takeSamples(s.broker) {
		name := strings.TrimSpace(fmt.Sprint(x.Key.Role, " ", x.Key.Client, " ", x.Key.Subject, " ", x.Key.Queue))
		sum := all[name]
		sum.Add(x.Counts)
		all[name] = sum
	}
	return all
}

// tally is the number of messages, drops and errors.
type tally [3]uint64

// expect checks that the server has counted exactly the given flows, and returns their counts.
func (s flowServer) expect(want map[string]tally) map[string]flows.Counts {
	s.t.Helper()
	all, got := s.take(), make(map[string]tally)
	for name, c := range all {
		got[name] = tally{c.Messages, c.Dropped, c.Errors}
	}
	if !maps.Equal(got, want) {
		s.t.Errorf("got %v, want %v", got, want)
	}
	return all
}

func pubHeader(subject, header string) string {
	return fmt.Sprintf("HPUB %s %d %[2]d|%s|", subject, len(crlf(header)), header)
}

func TestFlowsOfMessages(t *testing.T) {
	testFlows(t, func(t *testing.T, s flowServer) {
		s.join("board", "SUB orders.> 1|SUB news.* 2|SUB idle 3|SUB _INBOX.x.* 4|")
		s.join("", "SUB orders.*.paid billing 1|")
		shop := s.join("shop-4711", "PUB orders.1.paid 2|ab|PUB orders.2.paid 3|abc|PUB secret.plan 0||PUB news.hidden 0||PUB _INBOX.x.1 0||")
		shop.do(strings.Repeat("PUB orders.3.new 1|a|", 100) + strings.Repeat("PUB order.3.new 0||", 5) + "PUB $KV.cfg.alice 0||")
		got := s.expect(map[string]tally{
			"send shop-* orders.*.paid": {2}, "send shop-* orders.*.new": {100}, "send shop-* order.*.new": {5, 5},
			"send shop-* secret.plan": {1, 1}, "send shop-* news.hidden": {1, 1}, "send shop-* $KV.cfg.>": {1, 1},
			"receive board orders.>": {102}, "receive board news.*": {1, 1}, "receive A orders.*.paid billing": {2},
		})
		if sent, received := got["send shop-* orders.*.new"], got["receive board orders.>"]; sent.Bytes != 100 || received.Bytes != 105 || sent.Sampled {
			t.Errorf("sent %+v, received %+v", sent, received)
		}
		s.expect(nil)
	})
}

func TestFlowsOfRequests(t *testing.T) {
	testFlows(t, func(t *testing.T, s flowServer) {
		const open = 500
		s.join("audit", "SUB price.* 1|")
		service := s.join("pricing", "SUB price.* 1|")
		shop := s.join("shop", "SUB own.inbox.* 1|PUB nobody own.inbox.a 0||PUB secret.x own.inbox.b 0||")
		for i := range open {
			shop.do(fmt.Sprintf("PUB price.%d own.inbox.%[1]d 0||", i))
		}
		time.Sleep(100 * time.Millisecond)
		service.do(pubHeader("own.inbox.0", "NATS/1.0|Nats-Service-Error-Code: 500||"))
		for i := 2; i < open; i++ {
			service.do(fmt.Sprintf("PUB own.inbox.%d 0||PUB own.inbox.%[1]d 4|more|", i))
		}
		got := s.expect(map[string]tally{
			"send shop price.*": {open, 0, 1}, "send shop nobody": {1, 1, 1}, "send shop secret.x": {1, 1, 1},
			"receive pricing price.*": {open, 0, 1}, "receive audit price.*": {open},
		})
		for _, name := range []string{"send shop price.*", "receive pricing price.*"} {
			c := got[name]
			if median := c.Took.Quantile(0.5); c.Requests != open || c.Took.Count() != open-1 || (median-100*time.Millisecond).Abs() > 10*time.Millisecond {
				t.Errorf("%s: %+v, with the median %v", name, c, median)
			}
		}

		time.Sleep(10 * time.Second)
		got = s.expect(map[string]tally{"send shop price.*": {0, 0, 1}, "receive pricing price.*": {0, 0, 1}, "receive audit price.*": {}})
		if c := got["receive audit price.*"]; c.Ignored == 0 {
			t.Errorf("the listener has ignored nothing: %+v", c)
		}

		// A late response is timed, and gives the next requests more time.
		service.do("PUB own.inbox.1 0||")
		shop.do("PUB price.1 own.inbox.slow 0||")
		time.Sleep(15 * time.Second)
		s.expect(map[string]tally{"send shop price.*": {1}, "receive pricing price.*": {1}, "receive audit price.*": {1}})
		shop.leave()
		service.leave()
		s.expect(map[string]tally{"send shop price.*": {0, 0, 1}, "receive pricing price.*": {0, 0, 1}})
	})
}

func TestFlowsOfRequestsWithOneReplySubject(t *testing.T) {
	testFlows(t, func(_ *testing.T, s flowServer) {
		service := s.join("service", "SUB work q 1|")
		s.join("app", "SUB done 1|"+strings.Repeat("PUB work done 0||", 10))
		service.do(strings.Repeat("PUB done 0||", 9))
		time.Sleep(10 * time.Second)
		s.expect(map[string]tally{"send app work": {10, 0, 1}, "receive service work q": {10, 0, 1}})
	})
}

func TestFlowsOfFastRequestsHaveExactErrors(t *testing.T) {
	testFlows(t, func(t *testing.T, s flowServer) {
		service := s.join("service", "SUB work 1|")
		app := s.join("app", "SUB _INBOX.app.* 1|")
		const batch = 100
		next := 0
		exchange := func(batches int, response func(reply string) string) {
			for range batches {
				var requests, responses string
				for range batch {
					next++
					reply := fmt.Sprint("_INBOX.app.", next)
					requests += "PUB work " + reply + " 0||"
					responses += response(reply)
				}
				app.do(requests)
				if responses != "" {
					service.do(responses)
				}
			}
		}
		expect := func(want tally) map[string]flows.Counts {
			t.Helper()
			return s.expect(map[string]tally{"send app work": want, "receive service work": want})
		}
		succeed := func(reply string) string { return "PUB " + reply + " 0||" }
		fail := func(reply string) string { return pubHeader(reply, "NATS/1.0|Nats-Service-Error-Code: 500||") }
		ignore := func(string) string { return "" }

		exchange(30, succeed)
		exchange(2, fail)
		for name, c := range expect(tally{32 * batch, 0, 2 * batch}) {
			if timed := c.Took.Count(); !c.Sampled || c.Requests != 32*batch || timed == 0 || timed >= c.Requests {
				t.Errorf("%s: got %+v, want some of the requests timed", name, c)
			}
		}

		// A server that stops still finds the open requests.
		exchange(1, ignore)
		s.broker.EachConn(func(c *core.Conn) bool {
			if len(slices.Collect(c.OpenRequests())) == 0 {
				t.Errorf("%s has no open request", c.Name())
			}
			return true
		})
		exchange(14, ignore)
		time.Sleep(10 * time.Second)
		expect(tally{15 * batch, 0, 15 * batch})

		exchange(1, succeed)
		time.Sleep(10 * time.Second)
		for name, c := range expect(tally{batch}) {
			if c.Sampled || c.Took.Count() != batch {
				t.Errorf("%s: got %+v, want all requests timed", name, c)
			}
		}
	})
}

func TestFlowsOfFastClientHaveExactTotals(t *testing.T) {
	testFlows(t, func(t *testing.T, s flowServer) {
		const rounds = 100_000
		s.join("board", "SUB heard.*.* 1|")
		fast := s.join("fast", "")
		for range rounds / 1000 {
			fast.do(strings.Repeat("PUB heard.1.a 1|x|PUB heard.2.b 1|x|PUB heard.2.b 1|x|PUB lost 1|x|", 1000))
		}
		got := s.take()
		a, b := got["send fast heard.*.a"], got["send fast heard.*.b"]
		lost := got["send fast lost"]
		if a.Messages+b.Messages != 3*rounds || a.Bytes+b.Bytes != 3*rounds || a.Dropped+b.Dropped != 0 || lost.Dropped != rounds {
			t.Errorf("the totals are wrong: %+v", got)
		}
		if !a.Sampled || a.Messages < rounds*2/3 || a.Messages > rounds*4/3 {
			t.Errorf("got %+v, want a sampled flow with about %d messages", a, rounds)
		}
		if c := got["receive board heard.*.*"]; c.Messages != 3*rounds || c.Sampled {
			t.Errorf("received %+v", c)
		}

		time.Sleep(time.Second)
		fast.do("PUB heard.1.c 0||")
		s.expect(map[string]tally{"send fast heard.*.c": {1}, "receive board heard.*.*": {1}})
	})
}

// word returns a word that is no id.
func word(n int) string {
	return strings.Map(func(r rune) rune { return r - '0' + 'k' }, fmt.Sprint("0", n)) + "a"
}

func TestFloodOfSubjectsDisplacesNoFlow(t *testing.T) {
	testFlows(t, func(t *testing.T, s flowServer) {
		app := s.join("app", "PUB known 0||")
		for i := range 1000 {
			app.do("PUB " + word(i) + " 0||")
		}
		app.do("PUB known 0||")
		got := s.take()
		if len(got) != 308 || got["send app known"].Messages != 2 || got["send app "+flows.Other].Messages != 1000-306 {
			t.Errorf("%d flows, known %+v, other %+v", len(got), got["send app known"], got["send app "+flows.Other])
		}

		time.Sleep(10 * time.Minute)
		s.expect(nil)
		app.do("PUB fresh 0||PUB known 0||")
		s.expect(map[string]tally{"send app fresh": {1, 1}, "send app known": {1, 1}})
	})
}

func TestFloodOfNamesDisplacesNoFlow(t *testing.T) {
	testFlows(t, func(t *testing.T, s flowServer) {
		const names = 2500
		s.join("cron", "PUB report 0||").leave()
		s.expect(map[string]tally{"send cron report": {1, 1}})
		for i := range names {
			s.join(word(i), "PUB x 0||").leave()
		}
		s.join("cron", "PUB report 0||").leave()
		s.join("", connectLine("newcomer", "B")+"PUB x 0||").leave()
		got, total := s.take(), uint64(0)
		for _, c := range got {
			total += c.Messages
		}
		if len(got) > 2402 || total != names+2 || got["send cron report"].Messages != 1 || got["send newcomer x"].Messages != 1 {
			t.Errorf("%d flows with %d messages", len(got), total)
		}
	})
}

// Each connection is within its own limits.
func TestMetersOfAllConnectionsHaveOneBudget(t *testing.T) {
	testFlows(t, func(t *testing.T, s flowServer) {
		const numClients, numSubjects, budget = 500, 200, 8 << 20
		var text strings.Builder
		for i := range numSubjects {
			fmt.Fprintf(&text, "PUB %s 0||", word(i))
		}
		s.broker.CountFlows(false)
		var clients []*rawClient
		for i := range numClients {
			clients = append(clients, s.join(word(i), text.String())) // for the memory that they take without flows
		}
		s.broker.CountFlows(true)
		before := heapInUse()
		for _, c := range clients {
			c.do(text.String())
		}
		if grown, stated := heapInUse()-before, s.broker.FlowBytes(); grown > budget*3/2 || stated > budget || stated < budget/2 {
			t.Errorf("the heap has grown by %d bytes, and the meters state %d", grown, stated)
		}
		total := uint64(0)
		for _, c := range s.take() {
			total += c.Messages
		}
		if total != numClients*numSubjects {
			t.Errorf("the flows have %d messages", total)
		}
	})
}

func heapInUse() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // for what the pools hold
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func TestFlowsStayInTheirAccount(t *testing.T) {
	testFlows(t, func(t *testing.T, s flowServer) {
		s.join("app", "PUB A 0||"+connectLine("app", "B")+"PUB B 0||")
		samples := takeSamples(s.broker)
		if len(samples) != 2 {
			t.Fatalf("got %+v", samples)
		}
		for _, x := range samples {
			if x.Key.Account != x.Key.Subject || x.Instance.CID == 0 || x.Key.ByUser {
				t.Errorf("got %+v", x)
			}
		}
	})
}

func TestFlowOfSlowConsumerHasDrops(t *testing.T) {
	testFlows(t, func(t *testing.T, s flowServer) {
		s.dial("").do(connectLine("stuck", "A") + "SUB x 1|")
		s.join("app", strings.Repeat("PUB x 10000|"+strings.Repeat("x", 10000)+"|", 200))
		time.Sleep(time.Minute)
		if c := s.take()["receive stuck x"]; c.Dropped == 0 || c.Dropped > c.Messages {
			t.Errorf("got %+v", c)
		}
	})
}

func TestFlowsCanBeSwitchedOff(t *testing.T) {
	testFlows(t, func(_ *testing.T, s flowServer) {
		app := s.join("app", "SUB x 1|PUB x 0||")
		s.broker.CountFlows(false)
		app.do("PUB x 0||PUB x inbox 0||")
		s.expect(nil)
		s.broker.CountFlows(true)
		app.do("PUB x 0||")
		s.expect(map[string]tally{"send app x": {1}, "receive app x": {1}})
	})
}

// flowLoads returns batches of 64 messages that take different paths through the counting.
func flowLoads(t testing.TB, countsFlows bool) map[string][]*roundtrip {
	b := newTestServer(t, defaults())
	b.broker.CountFlows(countsFlows)
	app, service := b.dial(quietConnect+"SUB _INBOX.app.* 1\r\n"), b.dial(quietConnect+"SUB t.> 1\r\n")
	app.expectNothingMore()
	service.expectNothingMore()
	batch := func(from, to *rawClient, subjects func(id int) string) *roundtrip {
		const count = 64
		r := &roundtrip{broker: b.broker, pub: from, subs: []*rawClient{to}, buf: make([]byte, 1<<16)}
		for id := range count {
			r.batch = fmt.Appendf(r.batch, "PUB %s 128\r\n%0128d\r\n", subjects(id), 0)
		}
		r.bytes = []int{len(r.batch) + count*len(" 1")}
		return r
	}
	return map[string][]*roundtrip{
		"burst": {batch(app, service, func(int) string { return "t.a" })},
		"ids":   {batch(app, service, func(id int) string { return fmt.Sprintf("t.%07d.created", id) })},
		"words": {batch(app, service, func(id int) string { return fmt.Sprintf("t.%c%c.created", 'g'+id/8, 'g'+id%8) })},
		"requests": {
			batch(app, service, func(id int) string { return fmt.Sprintf("t.a _INBOX.app.%06d", id) }),
			batch(service, app, func(id int) string { return fmt.Sprintf("_INBOX.app.%06d", id) }),
		},
	}
}

func runAll(t testing.TB, batches []*roundtrip) {
	for _, r := range batches {
		r.run(t)
	}
}

func TestFlowAllocs(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	for name, batches := range flowLoads(t, true) {
		for range 20 {
			runAll(t, batches)
		}
		if n := testing.AllocsPerRun(200, func() { runAll(t, batches) }); n != 0 {
			t.Errorf("%s: %v allocations for a batch, want 0", name, n)
		}
		if got := takeSamples(batches[0].broker); len(got) < 2 {
			t.Errorf("%s: got %+v, want a sender and a receiver", name, got)
		}
	}
}

// BenchmarkFlows shows what counting costs.
func BenchmarkFlows(b *testing.B) {
	for _, name := range []string{"burst", "ids", "requests"} {
		for _, on := range []bool{false, true} {
			b.Run(fmt.Sprint(name, "/on=", on), func(b *testing.B) {
				batches := flowLoads(b, on)[name]
				for b.Loop() {
					runAll(b, batches)
				}
			})
		}
	}
}
