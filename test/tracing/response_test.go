package tracing_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
)

// responseAccounts replaces the accounts of watchAccounts. The user "muted" may not respond, and "hasty" only within a
// millisecond.
const responseAccounts = `
	accounts {
		SYS { users: [ { user: admin, password: x } ] }
		APP {
			jetstream: enabled
			users: [
				{ user: app, password: x }, { user: insider, password: x }
				{ user: muted, password: x, permissions: { publish: { deny: "_INBOX.>" } } }
				{ user: hasty, password: x, permissions: { subscribe: ">", allow_responses: { max: 1, expires: "1ms" } } }
				{ user: cautious, password: x, permissions: { subscribe: { deny: "_INBOX.other.>" } } }
				{ user: limited, password: x, permissions: { publish: { deny: "orders.forbidden" }, subscribe: { deny: "secret.>" } } }
			]
			imports: [
				{ service: { account: OTHER, subject: "closed.>" }, to: "orders.closed.>" }
				{ service: { account: OTHER, subject: "open.>" }, to: "orders.open.>" }
				{ service: { account: OTHER, subject: "brief" }, to: "orders.brief" }
			]
		}
		OTHER {
			users: [ { user: other, password: x }, { user: othermuted, password: x, permissions: { publish: { deny: "_R_.>" } } } ]
			exports: [
				{ service: "closed.>" }, { service: "open.>", allow_trace: true }
				{ service: "brief", allow_trace: true, response_threshold: "1ms" }
			]
		}
	}
`

// tracedRequest is the JSON of midge trace --request.
type tracedRequest struct {
	Response struct {
		watch.Response
		Unseen []string
		Remedy string
	}
	Messages []trace.Message
	raw      string
}

// wayBack returns the sorted names of the servers that have traced the response.
func (r *tracedRequest) wayBack() string {
	var names []string
	for _, m := range r.Messages {
		if m.Response != nil {
			names = append(names, m.Server.Name)
		}
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

func runRequest(t *testing.T, srv harness.Server, subject string, flags ...string) *harness.Command {
	t.Helper()
	return harness.StartCommand(t, append([]string{
		"trace", "--request", subject, "ping", "--server", srv.URL(), "--user", "app", "--password", "x", "--timeout", "20s", "--response-timeout", "20s",
	}, flags...)...)
}

// traceRequest runs midge trace --request, and checks that its exit status fits the outcome. [I-40]
func traceRequest(t *testing.T, srv harness.Server, subject string, flags ...string) *tracedRequest {
	t.Helper()
	c := runRequest(t, srv, subject, append(flags, "--json")...)
	status, r := c.Wait(t), new(tracedRequest)
	r.raw = c.Stdout()
	err := json.Unmarshal([]byte(r.raw), r)
	isSuccess := r.Response.Outcome == watch.Delivered && r.Response.Remedy == "" // the error of a stream has a remedy
	if err != nil || (status == 0) != isSuccess || status > 1 {
		t.Fatalf("%s: exit status %d, outcome %q: %v", subject, status, r.Response.Outcome, err)
	}
	return r
}

// summarizeVerdict returns the parts of a verdict that do not vary.
func summarizeVerdict(r *watch.Response) string {
	if r == nil {
		return "none"
	}
	return strings.Join(strings.Fields(fmt.Sprint(r.Outcome, " ", r.Reason, " ", r.Detail, " ", r.Responder)), " ")
}

func (r *tracedRequest) expect(t *testing.T, verdict, wayBack string) {
	t.Helper()
	if got := summarizeVerdict(&r.Response.Response); got != verdict || r.wayBack() != wayBack {
		t.Errorf("trace: %q, back through %q; want %q, %q", got, r.wayBack(), verdict, wayBack)
	}
}

// awaitResult returns the nth result of a watch on the subject, counting from 0.
func awaitResult(t *testing.T, w *harness.Command, subject string, n int) watch.Result {
	t.Helper()
	var results []watch.Result
	harness.WaitUntil(t, "the watch shows "+subject, func() bool {
		results = slices.DeleteFunc(watchResults(t, w), func(r watch.Result) bool { return r.Subject != subject })
		return len(results) > n
	})
	return results[n]
}

func expectWatched(t *testing.T, w *harness.Command, subject, verdict string, failed bool) watch.Result {
	t.Helper()
	r := awaitResult(t, w, subject, 0)
	if got := summarizeVerdict(r.Response); got != verdict || r.Failed != failed {
		t.Errorf("watch: %s is %q, failed %v; want %q, %v", subject, got, r.Failed, verdict, failed)
	}
	return r
}

// serve responds to the requests on a subject after the given time.
func serve(t *testing.T, nc *nats.Conn, subject, queue string, takes time.Duration) {
	t.Helper()
	if _, err := nc.QueueSubscribe(subject, queue, func(m *nats.Msg) {
		done := make(chan struct{})
		time.AfterFunc(takes, func() { close(done) })
		<-done
		m.Respond([]byte("pong"))
	}); err != nil {
		t.Fatal(err)
	}
	harness.Flush(t, nc)
}

func awaitInterest(t *testing.T, from *nats.Conn, subject string) {
	t.Helper()
	harness.WaitUntil(t, "a responder on "+subject, func() bool {
		_, err := from.Request(subject, nil, 50*time.Millisecond)
		return err != nats.ErrNoResponders
	})
}

// The command and a watch give the same verdict on each way in which a response can go. [I-1] [I-40] [I-41]
func TestResponseOnOneServer(t *testing.T) {
	t.Parallel()
	const takes = 30 * time.Millisecond
	srv := startWatchServer(t, "A", responseAccounts+watchStore(t)+`max_payload: 16k, mqtt { listen: "127.0.0.1:-1" }`)
	app := watchClient(t, srv, "app", "svc")
	addWatchStream(t, app, &nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.stored"}})
	harness.Subscribe(t, watchClient(t, srv, "app", "tap"), "_INBOX.>")
	serve(t, app, "orders.slow", "", takes)
	serve(t, watchClient(t, srv, "muted", "muted"), "orders.denied", "", 0)
	serve(t, watchClient(t, srv, "hasty", "hasty"), "orders.late", "", takes)
	other := watchClient(t, srv, "other", "billing")
	for subject, d := range map[string]time.Duration{"open.ok": 0, "closed.ok": 0, "brief": 10 * takes} {
		serve(t, other, subject, "", d)
	}
	serve(t, watchClient(t, srv, "othermuted", "muted"), "open.denied", "", 0)
	for range 2 {
		serve(t, watchClient(t, srv, "app", "worker"), "orders.queue", "work", 0)
		serve(t, watchClient(t, srv, "app", "each"), "orders.many", "", 0)
	}
	app.Subscribe("orders.echo", func(m *nats.Msg) { m.RespondMsg(&nats.Msg{Header: m.Header}) })
	harness.Flush(t, app)
	w := startWatch(t, srv, "--json", "--rate", "1000", "--response-timeout", "20s")
	for subject, verdict := range map[string]string{
		"slow": "delivered svc", "echo": "delivered svc", "queue": "delivered worker", "many": "delivered each",
		"stored": "delivered stream ORDERS", "open.ok": "delivered billing",
		"denied": "dropped publish_denied muted", "open.denied": "dropped publish_denied muted",
		"late": "dropped publish_denied allow_responses hasty", "brief": "dropped no_interest import_expired billing",
	} {
		r := traceRequest(t, srv, "orders."+subject)
		r.expect(t, verdict, "A")
		watched := expectWatched(t, w, "orders."+subject, verdict, !strings.HasPrefix(verdict, "delivered"))
		if subject == "slow" && (r.Response.ServiceTime < takes || watched.Response.ServiceTime < takes || watched.Duration < takes) {
			t.Errorf("service times %v and %v, duration %v", r.Response.ServiceTime, watched.Response.ServiceTime, watched.Duration)
		}
		if strings.Contains(r.raw, `"tap"`) {
			t.Errorf("%s: the requester learns of another subscriber", subject)
		}
	}

	traceRequest(t, srv, "orders.nobody").expect(t, "no_responders no_interest", "")
	expectWatched(t, w, "orders.nobody", "no_responders no_interest", true)
	traceRequest(t, srv, "orders.forbidden", "--user", "limited").expect(t, "no_responders publish_denied", "")
	expectWatched(t, w, "orders.forbidden", "no_responders publish_denied", true)
	traceRequest(t, srv, "$JS.API.INFO").expect(t, "delivered JetStream API", "A")

	// Without allow_trace the requester sees the way back from the import on, and the operator all of it. [I-42]
	closed := traceRequest(t, srv, "orders.closed.ok")
	closed.expect(t, "delivered", "A")
	if strings.Contains(closed.raw, "billing") || len(closed.Response.Unseen) != 1 {
		t.Errorf("an import without allow_trace shows %s", closed.raw)
	}
	expectWatched(t, w, "orders.closed.ok", "delivered billing", false)
	if closed.Response.ServiceTime == 0 {
		t.Error("the verdict through an import has no service_time")
	}

	t.Run("next step", func(t *testing.T) {
		harness.Subscribe(t, app, "orders.silent")
		for args, want := range map[string][]string{
			"denied": {
				`its user "muted" may not publish`, `Next: Add allow_responses: true to the permissions of user "muted" at "`, `publish to "_INBOX.>"`,
			},
			"late":                            {`Next: Raise expires in the allow_responses of user "hasty" at "`},
			"open.denied":                     {`Next: Add allow_responses: true to the permissions of the responder's user, or let it publish to "_R_.>"`},
			"brief":                           {"Next: Raise response_threshold"},
			"nobody":                          {"Outcome: no_responders\n", "Next: Start the service"},
			"silent --response-timeout 100ms": {"Next: Look in the log of the service"},
			"forbidden --user limited": {
				"Outcome: publish_denied for the request, so no_responders\nThe request was dropped", `Next: Allow "orders.forbidden"`,
			},
		} {
			words := strings.Fields(args)
			run := runRequest(t, srv, "orders."+words[0], words[1:]...)
			run.AwaitOutput(t, want...)
			if run.Wait(t) != 1 || strings.Contains(run.Stdout(), "othermuted") {
				t.Errorf("%s: %s", args, run.Stdout())
			}
		}
	})

	t.Run("without headers", func(t *testing.T) {
		wire := harness.OpenWire(t, srv)
		wire.Send(t, `CONNECT {"user":"app","pass":"x","name":"old","verbose":false}|SUB orders.raw.* 1|`)
		wire.ExpectAlive(t)
		for _, c := range [][3]string{{"ok", " 0||", "delivered old"}, {"huge", " 20000|", "dropped max_payload old"}} {
			run := runRequest(t, srv, "orders.raw."+c[0])
			line, _ := wire.ReadLine(t)
			wire.ExpectLines(t, "ping")
			wire.Send(t, "PUB "+strings.Fields(line)[3]+c[1])
			run.AwaitOutput(t, "Outcome: "+strings.Fields(c[2])[0], `Response from "old" after`)
			expectWatched(t, w, "orders.raw."+c[0], c[2], c[0] != "ok")
		}
	})

	t.Run("MQTT", func(t *testing.T) {
		connect := func(id string) *harness.Device {
			return harness.ConnectDevice(t, srv, harness.MQTTOptions{Version: 5, ID: id, User: "app", Password: "x"})
		}
		lamp, remote := connect("lamp").Subscribe("orders/lamp/+", 0), connect("remote").Subscribe("answers", 0)
		respond := func() { lamp.Publish(lamp.Next().PropertyValue(harness.ResponseTopic), "on", 0) }
		run := runRequest(t, srv, "orders.lamp.nats")
		respond()
		run.AwaitOutput(t, "Outcome: delivered", `Response from "lamp"`)
		for topic, responder := range map[string]string{"orders/lamp/mqtt": "lamp", "orders/queue": "worker"} {
			remote.Publish(topic, "", 0, harness.ResponseTopic.EncodeStrings("answers"), harness.CorrelationData.EncodeStrings("7"))
			n := 1
			if responder == "lamp" {
				respond()
				n = 0
			}
			remote.Next()
			if got := summarizeVerdict(awaitResult(t, w, strings.ReplaceAll(topic, "/", "."), n).Response); got != "delivered "+responder {
				t.Errorf("%s: %s", topic, got)
			}
		}
	})

	t.Run("requester gone", func(t *testing.T) {
		requests, nc := harness.Subscribe(t, app, "orders.gone"), watchClient(t, srv, "app", "")
		inbox := harness.Subscribe(t, nc, "_INBOX.gone")
		harness.PublishMsg(t, nc, &nats.Msg{Subject: "orders.gone", Reply: inbox.Subject})
		m := harness.Next(t, requests)
		inbox.Unsubscribe()
		harness.Flush(t, nc)
		m.Respond(nil)
		expectWatched(t, w, "orders.gone", "dropped no_interest svc", true) // although the tap got it
	})

	t.Run("other connection", func(t *testing.T) {
		second := watchClient(t, srv, "app", "second")
		app.Subscribe("orders.relay", func(m *nats.Msg) { second.Publish(m.Reply, nil) })
		harness.Flush(t, app)
		traceRequest(t, srv, "orders.relay").expect(t, "delivered", "")
		expectWatched(t, w, "orders.relay", "delivered second", false)
	})

	t.Run("drawings", func(t *testing.T) {
		run := runRequest(t, srv, "orders.late", "--mermaid", "--html", "t.html", "--svg", "t.svg")
		run.AwaitOutput(t, "Response from hasty after")
		if run.Wait(t) != 1 {
			t.Error("the exit status is not 1")
		}
		for _, name := range []string{"t.html", "t.svg"} {
			if text, _ := os.ReadFile(filepath.Join(run.Dir, name)); !strings.Contains(string(text), "response after") ||
				!strings.Contains(string(text), "was dropped (publish_denied)") {
				t.Errorf("%s does not show the way back", name)
			}
		}
	})

	for flags, reason := range map[string]string{
		"--password wrong": "Authorization Violation", "--response-timeout 0s": "must be positive", "--response-timeout soon": "invalid argument",
		"--user limited --reply secret.x": "may not subscribe there", "third": "got 3",
	} {
		c := runRequest(t, srv, "orders.slow", strings.Fields(flags)...)
		if status := c.Wait(t); status != 2 || !strings.Contains(c.Stderr(), reason) {
			t.Errorf("%s: exit status %d, want 2 and %q: %s", flags, status, reason, c.Stderr())
		}
	}
}

// A client cannot name another's subject as its reply subject, and so have that one's messages traced. [I-42]
func TestResponseTraceRevealsNoOtherMessage(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", responseAccounts)
	victim := watchClient(t, srv, "app", "victim")
	stranger := watchClient(t, srv, "app", "stranger")
	spy := watchClient(t, srv, "limited", "spy")
	requests, traces := harness.Subscribe(t, victim, "orders.victim"), harness.Subscribe(t, spy, "traces")
	harness.Subscribe(t, spy, "*.news")
	for reply, publisher := range map[string]*nats.Conn{"secret.news": victim, "unsubscribed": victim, "public.news": stranger} {
		harness.PublishMsg(t, spy,
			&nats.Msg{Subject: "orders.victim", Reply: reply, Header: nats.Header{trace.DestHeader: {"traces"}, trace.ResponseHeader: {"1m"}}})
		if m := harness.Next(t, requests); m.Header.Get(trace.ResponseHeader) != "" {
			t.Error("the responder got the header, and could pass it on")
		}
		harness.Next(t, traces)
		harness.Publish(t, publisher, reply, "")
		harness.Flush(t, publisher)
		harness.ExpectNothing(t, spy, traces)
	}
	// Nats-Trace-Dest alone gets the request's trace, and nothing more.
	harness.PublishMsg(t, spy, &nats.Msg{Subject: "orders.victim", Reply: "plain.news", Header: nats.Header{trace.DestHeader: {"traces"}}})
	harness.Next(t, requests).Respond(nil)
	harness.Flush(t, victim)
	harness.Flush(t, victim)
	if m := harness.Next(t, traces); strings.Contains(string(m.Data), "response") {
		t.Errorf("the trace message has changed: %s", m.Data)
	}
	harness.ExpectNothing(t, spy, traces)
}

// [I-40] [I-41]
func TestResponseThroughTheSystem(t *testing.T) {
	t.Parallel()
	n := startWatchNetwork(t, responseAccounts, 0, 2)
	asker := watchClient(t, n.a1, "app", "")
	for name, srv := range map[string]harness.Server{"a2": n.a2, "b": n.b, "l": n.l, "f": n.f} {
		serve(t, watchClient(t, srv, "app", name), "orders.ok."+name, "", 0)
		serve(t, watchClient(t, srv, "muted", name), "orders.denied."+name, "", 0)
		serve(t, watchClient(t, srv, "app", "any"), "orders.all", "", 0)
		awaitInterest(t, asker, "orders.ok."+name)
		awaitInterest(t, asker, "orders.denied."+name)
	}
	serve(t, watchClient(t, n.b, "other", "billing"), "open.far", "", 0)
	awaitInterest(t, asker, "orders.open.far")
	addWatchStream(t, asker, &nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.stored"}})
	w := startWatch(t, n.b, "--json", "--rate", "1000", "--response-timeout", "20s")
	for _, c := range []struct {
		from                      harness.Server
		subject, verdict, wayBack string
	}{
		{n.a1, "ok.a2", "delivered a2", "A1 A2"},
		{n.a1, "ok.b", "delivered b", "A1 B"},
		{n.a1, "ok.l", "delivered l", "A1 L"},
		{n.l, "open.far", "delivered billing", "A1 B L"},
		{n.l, "stored", "delivered stream ORDERS", "A1 A2 L"},
		{n.a1, "denied.a2", "dropped publish_denied a2", "A2"},
		{n.l, "denied.b", "dropped publish_denied b", "B"},
		{n.a1, "denied.l", "dropped publish_denied l", "L"},
		{n.a1, "ok.f", "delivered f", "A1 B F"},
		{n.a1, "denied.f", "dropped publish_denied f", "F"},
	} {
		r := traceRequest(t, c.from, "orders."+c.subject)
		// B may have chosen either server of the other cluster.
		if strings.Contains(c.wayBack, "A1 B") && strings.Contains(r.wayBack(), "A2") {
			c.wayBack = strings.Replace(c.wayBack, "A1", "A1 A2", 1)
		}
		r.expect(t, c.verdict, c.wayBack)
		if strings.HasSuffix(c.subject, ".f") {
			expectWatched(t, w, "orders."+c.subject, "unknown left_watch", false)
			continue
		}
		watched := expectWatched(t, w, "orders."+c.subject, c.verdict, strings.HasPrefix(c.verdict, "dropped"))
		var seen tracedRequest
		_, messages := watched.Tree()
		for _, m := range messages {
			seen.Messages = append(seen.Messages, *m)
		}
		if seen.wayBack() != r.wayBack() {
			t.Errorf("%s: the watch has the way back %q, and the command %q", c.subject, seen.wayBack(), r.wayBack())
		}
	}
	// A requester outside the watch has its response when its leafnode has it.
	harness.Request(t, watchClient(t, n.f, "app", ""), "orders.ok.b", "")
	if got := summarizeVerdict(awaitResult(t, w, "orders.ok.b", 1).Response); got != "delivered b" {
		t.Errorf("from another system: %s", got)
	}
	// The later responses find the requester gone, and do not count.
	const requests = 50
	old := harness.Connect(t, n.a1, nats.UserInfo("app", "x"), nats.UseOldRequestStyle())
	for range requests {
		harness.Request(t, old, "orders.all", "")
	}
	for i := range requests {
		if r := awaitResult(t, w, "orders.all", i); r.Failed || r.Response.Outcome != watch.Delivered {
			t.Errorf("several responders: %+v", r.Response)
		}
	}
}

// [I-40] [I-41]
func TestResponseStoppedByLinkRule(t *testing.T) {
	t.Parallel()
	hub := startWatchServer(t, "HUB", responseAccounts+`leafnodes { listen: "127.0.0.1:-1" }`)
	leaf := startWatchServer(t, "L", responseAccounts+fmt.Sprintf(`leafnodes { remotes: [
		{url: "nats://app:x@%[1]s", account: APP, deny_exports: "_INBOX.lost.>"}, {url: "nats://admin:x@%[1]s", account: SYS} ] }`, hub.LeafAddr()))
	serve(t, watchClient(t, leaf, "app", "edge"), "orders.edge", "", 0)
	awaitInterest(t, watchClient(t, hub, "app", ""), "orders.edge")
	awaitWatchSystem(t, hub, leaf)
	w := startWatch(t, hub, "--failed")
	run := runRequest(t, hub, "orders.edge", "--reply", "_INBOX.lost.1")
	run.AwaitOutput(t, "Outcome: dropped", "deny_exports", "Next: ")
	w.AwaitOutput(t, "HUB → L → edge  NO RESPONSE: dropped at L: ", "deny_exports")
}

// A view limits the way back as it limits the way there. [I-42]
func TestResponseInTracingDomain(t *testing.T) {
	t.Parallel()
	for _, view := range []string{"opaque", "none"} {
		t.Run(view, func(t *testing.T) {
			t.Parallel()
			hub := responseAccounts + fmt.Sprintf(`trace { domain: hub, view: %s, insiders: ["APP/insider"] }, leafnodes { listen: "127.0.0.1:-1" }`, view)
			door := startWatchServer(t, "DOOR", hub+harness.Cluster{}.String())
			inner := startWatchServer(t, "INNER", hub+harness.Cluster{}.WithRoutesTo(door).String())
			leaf := startWatchServer(t, "L", responseAccounts+fmt.Sprintf(`leafnodes { remotes: [ {url: "nats://app:x@%s", account: APP} ] }`, door.LeafAddr()))
			serve(t, watchClient(t, inner, "app", "INNER-svc"), "orders.inside", "", 0)
			serve(t, watchClient(t, inner, "muted", "INNER-muted"), "orders.denied", "", 0)
			serve(t, watchClient(t, leaf, "app", "edge"), "orders.outside", "", 0)
			awaitWatchSystem(t, door, inner)
			for _, subject := range []string{"orders.inside", "orders.denied"} {
				awaitInterest(t, watchClient(t, leaf, "app", ""), subject)
			}
			awaitInterest(t, watchClient(t, door, "app", ""), "orders.outside")
			quick := []string{"--timeout", "2s", "--response-timeout", "2s"}
			inside, denied := [2]string{"delivered hub", "L hub"}, [2]string{"dropped publish_denied hub", "hub"}
			outside := [2]string{"delivered edge", "L hub"}
			if view == "none" {
				inside = [2]string{"delivered", "L"}
				denied = [2]string{"unanswered", ""}
				outside = [2]string{"delivered edge", "L"}
			} else {
				quick = nil
			}
			for subject, want := range map[string][2]string{"orders.inside": inside, "orders.denied": denied} {
				r := traceRequest(t, leaf, subject, quick...)
				r.expect(t, want[0], want[1])
				if strings.Contains(r.raw, "INNER") || strings.Contains(r.raw, "muted") {
					t.Errorf("%s reveals the inside: %s", subject, r.raw)
				}
			}
			traceRequest(t, door, "orders.outside", quick...).expect(t, outside[0], outside[1])
			traceRequest(t, door, "orders.outside", "--user", "insider").expect(t, "delivered edge", "DOOR L")
			traceRequest(t, door, "orders.inside", "--user", "insider").expect(t, "delivered INNER-svc", "DOOR INNER")
		})
	}
}

// Servers that do not trace responses deliver them as ever, and what they do is unknown. [I-1] [I-41]
func TestResponseBesideOtherServers(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]harness.Starter{
		"nats-server": func(t testing.TB, config string) harness.Server {
			return harness.StartNATSServer(t, harness.CurrentNATS, config)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const accounts = `system_account: SYS, accounts {
				SYS { users: [ {user: admin, password: x} ] }, APP { users: [ {user: app, password: x} ] } }
			`
			a := harness.StartEmbedded(t, "server_name: A, "+accounts+harness.Cluster{Name: "C"}.String())
			old := start(t, "server_name: OLD, "+accounts+harness.Cluster{Name: "C"}.WithRoutesTo(a).String())
			near, far := watchClient(t, a, "app", "near"), watchClient(t, old, "app", "far")
			harness.Subscribe(t, far, "orders.silent")
			serve(t, far, "orders.far", "", 0)
			serve(t, near, "orders.near", "", 0)
			awaitInterest(t, near, "orders.far")
			awaitInterest(t, far, "orders.near")
			awaitWatchSystem(t, a, old)
			w := startWatch(t, a, "--failed", "--response-timeout", "200ms")
			traceRequest(t, a, "orders.far").expect(t, "delivered", "A")
			traceRequest(t, old, "orders.near").expect(t, "delivered", "")
			r := traceRequest(t, a, "orders.silent", "--response-timeout", "300ms")
			r.expect(t, "unanswered far", "")
			if len(r.Response.Unseen) != 1 || !strings.Contains(r.Response.Unseen[0], `"OLD" does not trace this response`) {
				t.Errorf("the command does not say what it cannot see: %q", r.Response.Unseen)
			}
			w.Interrupt(t)
			w.AwaitOutput(t, "0 messages shown")
		})
	}
}

// The end of a watch waits for an open request. Package watchclient tests what depends on the times of responses.
// [I-41]
func TestWatchWaitsForOpenRequest(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", responseAccounts)
	requests := harness.Subscribe(t, watchClient(t, srv, "app", "svc"), "orders.silent")
	w := startWatch(t, srv, "--slower", "1ms", "--by", "subject", "--response-timeout", "1s")
	nc := watchClient(t, srv, "app", "web")
	harness.PublishMsg(t, nc, &nats.Msg{Subject: requests.Subject, Reply: harness.Subscribe(t, nc, nats.NewInbox()).Subject})
	w.Interrupt(t)
	w.AwaitOutput(t, "A → svc  NO RESPONSE: unanswered after 1s\n", "MESSAGES      BYTES  FAILED      P50")
}

// A watch shows the messages that reach its subject under another name. [D-20]
func TestWatchSeesRenamedMessages(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", `mqtt { listen: "127.0.0.1:-1" }`)
	harness.ConnectDevice(t, srv, harness.MQTTOptions{ID: "lamp", User: "other", Password: "x"}).Subscribe("in/#", 0)
	app, other := watchClient(t, srv, "app", "web"), watchClient(t, srv, "other", "hq")
	watchOn := func(account, subject string) *harness.Command {
		c := harness.StartCommand(t, "trace", "watch", subject, "--account", account, "--server", srv.URL(), "--user", "admin", "--password", "x", "--json")
		c.AwaitOutput(t, "Watching ")
		return c
	}
	watches := map[string]*harness.Command{
		"orders.bill orders.shared orders.open $MQTT.pub.in.command": watchOn("OTHER", "in.>"),
		"orders.bill":           watchOn("OTHER", "in.bill"),
		"orders.old orders.new": watchOn("APP", "orders.new"),
		"orders.bill orders.shared orders.open orders.old orders.new orders.else": watchOn("APP", ">"),
	}
	for _, subject := range []string{"bill", "shared", "open", "old", "new", "else"} {
		harness.Publish(t, app, "orders."+subject, "")
	}
	harness.Flush(t, app)
	harness.Publish(t, other, "$MQTT.pub.in.command", "")
	for want, w := range watches {
		w.Interrupt(t)
		var got []string
		for _, r := range watchResults(t, w) {
			got = append(got, r.Subject)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
