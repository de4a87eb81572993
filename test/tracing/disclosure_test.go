package tracing_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/server/otel"
	"github.com/midge-nats/midge/trace"
)

// facts has the text by which each fact is recognized. No asker sends one of them itself.
var facts = []struct{ name, canary string }{
	{"subject", "the-key"}, {"id", "the-id"}, {"header", "the-token"}, {"client", "the-worker"}, {"user", "the-user"},
	{"consumer", "the-consumer"}, {"outcome", `"term`}, {"payload", "the-payload"},
}

// askers are the users who ask; see disclosureAccounts.
var askers = []string{"owner", "reader", "health", "neighbor", "device", "guest", "admin"}

// disclosureAccounts has the askers, and the user of the worker whose doings they ask about.
const disclosureAccounts = `
	own: ["orders.own", "service", "_INBOX.>"]
	accounts {
		APP {
			jetstream: enabled
			exports: [{service: orders.own, allow_trace: true}, {service: service, allow_trace: true}, {service: "$JS.>"}]
			users: [
				{user: the-user, password: x, permissions: {publish: ["orders.>", "$JS.>"]}}
				{user: owner, password: x}
				{user: reader, password: x, permissions: {publish: {deny: "$SYS.>"}}}
				{user: health, password: x, permissions: {subscribe: "_INBOX.>", publish: ["orders.own", "service", "_INBOX.>",
					"$JS.API.STREAM.FIND.ORDERS", "$JS.API.STREAM.EXPLAIN.ORDERS", "$JS.API.DROPS.FIND",
					"$JS.hub.API.STREAM.FIND.ORDERS", "$JS.hub.API.STREAM.EXPLAIN.ORDERS"]}}
				{user: neighbor, password: x, permissions: {subscribe: "_INBOX.>", publish: {
					deny: ["$JS.*.API.*.*.ORDERS", "$JS.API.*.*.ORDERS", "$JS.API.STREAM.MSG.>", "$JS.hub.API.STREAM.MSG.>"]}}}
				{user: device, password: x, permissions: {subscribe: "_INBOX.>", publish: $own}}
				{user: narrow, password: x, permissions: {publish: {deny: ["$SYS.>", "$JS.*.API.STREAM.FIND.>"]}}}
			]
		}
		GUEST {
			users: [{user: guest, password: x}]
			imports: [
				{service: {account: APP, subject: orders.own}}, {service: {account: APP, subject: service}}
				{service: {account: APP, subject: "$JS.hub.API.STREAM.>"}, to: "app.STREAM.>"}
			]
		}
		SYS { users: [{user: admin, password: x}] }
	}
	system_account: SYS
`

// tools is the table of tool by asker by fact. An asker who is not listed learns nothing.
var tools = []struct {
	name  string
	ask   func(a *asking)
	learn map[string]string
}{
	{"lifecycle", func(a *asking) { a.trace("orders.own") }, map[string]string{
		"owner": "client consumer outcome", "reader": "client consumer outcome",
	}},
	{"follow", func(a *asking) { a.trace("orders.own", trace.FollowHeader, "1m") }, map[string]string{
		"owner": "client consumer outcome", "reader": "client consumer outcome", "health": "client consumer outcome",
	}},
	// A trace names the connections that get the message, as on nats-server.
	{"response", func(a *asking) { a.trace("service", trace.ResponseHeader, "1s") }, map[string]string{
		"owner": "client user", "neighbor": "client user", "reader": "client", "health": "client", "device": "client", "guest": "client",
	}},
	{"find", func(a *asking) { a.askStream("STREAM.FIND.ORDERS", `{"seq":1}`) }, map[string]string{
		"owner": "subject id client user consumer outcome", "reader": "subject id client consumer outcome",
		"health": "client consumer outcome", "guest": "subject id consumer outcome",
	}},
	{"explain", func(a *asking) { a.askStream("STREAM.EXPLAIN.ORDERS", "") }, map[string]string{
		"owner": "client user consumer outcome", "reader": "client consumer outcome",
		"health": "client consumer outcome", "guest": "consumer outcome",
	}},
	{"history of a drop", func(a *asking) { a.send("$JS.API.DROPS.FIND", `{"subject":"orders.*.lost"}`) }, map[string]string{
		"owner": "subject id client user", "reader": "subject id client",
	}},
	{"history of a denied publish", func(a *asking) { a.send("$JS.API.DROPS.FIND", `{"subject":"denied.*"}`) }, map[string]string{
		"owner": "subject id client user",
	}},
	{"watch", (*asking).watch, map[string]string{"admin": "subject id client user consumer outcome"}},
	{"spans", (*asking).readSpans, map[string]string{"admin": "subject id client consumer outcome"}},
}

// Each tool shows each asker the same facts, through whichever server it asks. [I-3] [D-12] [D-40]
func TestWhoLearnsWhat(t *testing.T) {
	collector := newCanaryCollector(t)
	harness.Simulate(t, func(t *testing.T) {
		s := startDisclosureScene(t, collector)
		for _, tool := range tools {
			for _, place := range []string{"leader", "route", "gateway", "leafnode"} {
				for _, user := range askers {
					if got, said := s.learn(place, user, tool.ask); got != tool.learn[user] {
						t.Errorf("%s through the %s: %s learns %q, want %q:\n%.1500s", tool.name, place, user, got, tool.learn[user], said)
					}
				}
			}
		}
	})
}

// The users behind a leafnode connection learn no more than its own user could, and its deny_exports let them ask.
func TestLeafnodeNarrowsWhatItsUsersLearn(t *testing.T) {
	want := map[string]string{"response": "client", "explain": "client consumer outcome", "history of a drop": "subject id client"}
	collector := newCanaryCollector(t)
	harness.Simulate(t, func(t *testing.T) {
		s := startDisclosureScene(t, collector)
		s.startLeafnode("narrow", "narrow")
		s.start("denying", fmt.Sprintf(`leafnodes { remotes: [{url: "nats-leaf://admin:x@%s", account: SYS},
			{url: "nats-leaf://owner:x@%[1]s", account: APP, deny_exports: ["$SYS.>", "$JS.*.API.STREAM.FIND.>"]}] }`, s.servers["route"].LeafAddr()))
		time.Sleep(5 * time.Second) // simulated
		for _, tool := range tools {
			if tool.name == "find" { // the hub would close the connection
				continue
			}
			for _, place := range []string{"narrow", "denying"} {
				if got, said := s.learn(place, "owner", tool.ask); got != want[tool.name] {
					t.Errorf("%s: owner learns %q on %s, want %q:\n%.1500s", tool.name, got, place, want[tool.name], said)
				}
			}
		}
	})
}

// Only those who could follow a message now get its events, whoever has published it. [D-40]
func TestLifecycleEventsEndWithTheRight(t *testing.T) {
	const denied = `["$JS.API.STREAM.FIND.ORDERS", "$JS.hub.API.STREAM.FIND.ORDERS"]`
	withdraw := strings.NewReplacer(`{publish: {deny: "$SYS.>"}}`, "{publish: {deny: "+denied+"}}", "deny_exports: []", "deny_exports: "+denied)
	collector := newCanaryCollector(t)
	harness.Simulate(t, func(t *testing.T) {
		s := startDisclosureScene(t, collector)
		s.startLeafnode("narrowed", "reader")
		s.start("denying",
			fmt.Sprintf(`leafnodes { remotes: [{url: "nats-leaf://owner:x@%s", account: APP, deny_exports: []}] }`, s.servers["route"].LeafAddr()))
		js := testutil.Must(jetstream.New(s.worker))
		late := testutil.Must(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "late"}))
		time.Sleep(5 * time.Second) // simulated

		type follower struct {
			place, publisher, listener string
			before, after              bool
		}
		followers := []follower{{"narrowed", "owner", "owner", true, false}, {"denying", "owner", "owner", true, false}}
		for _, place := range []string{"leader", "route", "gateway", "leafnode"} {
			followers = append(followers,
				follower{place, "owner", "owner", true, true}, follower{place, "reader", "reader", true, false},
				follower{place, "owner", "device", false, false}, follower{place, "device", "owner", false, false})
		}
		var checks []func()
		for _, f := range followers {
			for _, duration := range []string{"5m", ""} { // without one, the stream stores the destination
				listener, publisher := s.connect(f.place, f.listener), s.connect(f.place, f.publisher)
				listener.listen(publisher.inbox + ".*")
				publisher.trace("orders.own", trace.FollowHeader, duration)
				expect := func(text string, want bool) {
					if said := listener.takeAll(); strings.Contains(said, text) != want {
						t.Errorf("%+v, following for %q: hears %s: %v\n%.1500s", f, duration, text, !want, said)
					}
				}
				expect("the-worker", f.before)
				checks = append(checks, func() { expect(`"consumer":"late"`, f.after) })
			}
		}
		for name, srv := range s.servers {
			srv.Reload(t, withdraw.Replace(s.configs[name]))
		}
		time.Sleep(5 * time.Second)
		defer testutil.Must(late.Consume(func(jetstream.Msg) {})).Stop()
		time.Sleep(time.Second)
		for _, check := range checks {
			check()
		}
	})
}

// The operator can name further headers for watches, but a header that is also redacted stays hidden. [D-12]
func TestWatchShowsNamedHeaders(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		for redact, isShown := range map[string]bool{`"!authorization"`: true, `"!Auth*"`: true, `"!Cookie"`: false, `"!Auth*", "*"`: false} {
			s := newDisclosureScene(t)
			s.start("leader", fmt.Sprintf("trace { redact: [%s] }", redact))
			s.worker = harness.Connect(t, s.servers["leader"], nats.UserInfo("the-user", "x"))
			if got, said := s.learn("leader", "admin", (*asking).watch); strings.Contains(got, "header") != isShown {
				t.Errorf("with %s, a watch shows %q:\n%s", redact, got, said)
			}
		}
	})
}

// Only a midge server may say who has asked for a watch, and none of its clients. [D-24]
func TestWatcherIsNotImpersonated(t *testing.T) {
	const request = `{"id":"forged","account":"APP","subject":">","rate":1,"requester":{"user":"boss"},"reply":"_INBOX.r"}`
	harness.Simulate(t, func(t *testing.T) {
		s := newDisclosureScene(t)
		hub := s.start("hub", hubLeafPort)
		leaf := s.start("leaf", fmt.Sprintf(`leafnodes { remotes: [{url: "nats-leaf://admin:x@%s", account: APP}] }`, hub.LeafAddr()))
		natsServer := harness.OpenLeaf(t, hub)
		natsServer.Send(t, `CONNECT {"user":"admin","pass":"x","name":"other"}|`)
		time.Sleep(time.Second) // simulated

		natsServer.Send(t, fmt.Sprintf("LMSG $SYS.SERVER.A.WATCH %d|%s|", len(request), request))
		client := harness.Connect(t, leaf, nats.UserInfo("owner", "x"), nats.ErrorHandler(ignoreError))
		harness.Publish(t, client, "$SYS.SERVER.B.WATCH", request)
		time.Sleep(time.Second)
		if strings.Contains(hub.Log(), "Watch forged started") {
			t.Errorf("a forged request has started a watch:\n%s", hub.Log())
		}
	})
}

// disclosureScene has a stream on the server "leader", and a worker there that terminates all messages.
type disclosureScene struct {
	t         *testing.T
	servers   map[string]harness.Server
	configs   map[string]string
	collector *canaryCollector // of the servers' spans; may be nil
	worker    *nats.Conn
	sent      int
}

func newDisclosureScene(t *testing.T) *disclosureScene {
	return &disclosureScene{t: t, servers: map[string]harness.Server{}, configs: map[string]string{}}
}

func (s *disclosureScene) start(name, config string) harness.Server {
	if s.collector != nil {
		config += "\ntrace { jetstream: lifecycle, " + s.collector.config() + " }"
	}
	s.configs[name] = "server_name: " + name + "\n" + config + "\n" + disclosureAccounts
	s.servers[name] = harness.StartPrepared(s.t, s.configs[name], func(srv *server.Server) { otel.Enable(srv) })
	return s.servers[name]
}

// startLeafnode starts a server that connects to the server "route" as user, and in the system account.
func (s *disclosureScene) startLeafnode(name, user string) {
	s.start(name, fmt.Sprintf(`leafnodes { remotes: [{url: "nats-leaf://%s:x@%s", account: APP}, {url: "nats-leaf://admin:x@%[2]s", account: SYS}] }`,
		user, s.servers["route"].LeafAddr()))
}

func startDisclosureScene(t *testing.T, collector *canaryCollector) *disclosureScene {
	s := newDisclosureScene(t)
	s.collector = collector
	routes := []string{harness.FreeAddr(t), harness.FreeAddr(t)}
	gateways := []string{harness.FreeAddr(t), harness.FreeAddr(t), harness.FreeAddr(t)}
	for i, name := range []string{"leader", "route"} {
		s.start(name, fmt.Sprintf("jetstream { store_dir: %q, domain: hub }\nserver_tags: [%s]\n", t.TempDir(), name)+
			hubLeafPort+hubGateway("C", gateways[i], "FAR", gateways[2])+harness.Cluster{Listen: routes[i], Routes: routes}.String())
	}
	s.start("gateway", fmt.Sprintf("jetstream { store_dir: %q, domain: hub }\n", t.TempDir())+
		hubGateway("FAR", gateways[2], "C", gateways[0])+harness.Cluster{Name: "FAR"}.String())
	s.startLeafnode("leafnode", "owner")
	time.Sleep(10 * time.Second) // simulated

	s.worker = harness.Connect(t, s.servers["leader"], nats.UserInfo("the-user", "x"), nats.Name("the-worker"), nats.ErrorHandler(ignoreError))
	js := testutil.Must(jetstream.New(s.worker))
	stream := testutil.Must(js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "ORDERS", Subjects: []string{"orders.*"}, Placement: &jetstream.Placement{Tags: []string{"leader"}},
	}))
	consumer := testutil.Must(stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "the-consumer"}))
	consuming := testutil.Must(consumer.Consume(func(m jetstream.Msg) { _ = m.Term() })) // the table notices a failure
	t.Cleanup(consuming.Stop)
	harness.Respond(t, s.worker, "service", func(*nats.Msg) []byte { return nil }) // it may not publish the response
	for _, place := range []string{"gateway", "leafnode"} {                        // so that a watch needs the reports of these servers
		harness.Subscribe(t, harness.Connect(t, s.servers[place], nats.UserInfo("owner", "x")), "orders.the-key")
	}
	for _, subject := range []string{"orders.the-key", "orders.the-key.lost", "denied.the-key"} {
		s.publishSecrets(subject)
	}
	time.Sleep(time.Second)
	return s
}

func ignoreError(*nats.Conn, *nats.Subscription, error) {}

// publishSecrets has the worker publish a message with all facts about content, and with pairs of further header names
// and values.
func (s *disclosureScene) publishSecrets(subject string, more ...string) {
	s.sent++
	header := nats.Header{"Nats-Msg-Id": {fmt.Sprint("the-id-", s.sent)}, "Authorization": {"the-token"}, "Nats-Trace-Note": {"the-token"}}
	addHeaders(header, more)
	harness.PublishMsg(s.t, s.worker, &nats.Msg{Subject: subject, Header: header, Data: []byte("the-payload")})
}

func addHeaders(h nats.Header, pairs []string) {
	for i := 0; i < len(pairs); i += 2 {
		h.Set(pairs[i], pairs[i+1])
	}
}

func (s *disclosureScene) connect(place, user string) *asking {
	nc := harness.Connect(s.t, s.servers[place], nats.UserInfo(user, "x"), nats.ErrorHandler(ignoreError))
	return &asking{scene: s, nc: nc, place: place, user: user, inbox: nats.NewInbox(), got: make(chan *nats.Msg, 4096)}
}

// learn lets a user of the named server use a tool. It returns the facts that the user has learned, and all it has got.
func (s *disclosureScene) learn(place, user string, ask func(*asking)) (learned, said string) {
	a := s.connect(place, user)
	defer a.nc.Close()
	a.listen(a.inbox + ".*")
	ask(a)
	var names []string
	said = a.takeAll()
	for _, fact := range facts {
		if strings.Contains(said, fact.canary) {
			names = append(names, fact.name)
		}
	}
	return strings.Join(names, " "), said
}

// asking is one use of a tool.
type asking struct {
	scene              *disclosureScene
	nc                 *nats.Conn
	place, user, inbox string
	got                chan *nats.Msg
}

func (a *asking) listen(subject string) {
	testutil.Must(a.nc.ChanSubscribe(subject, a.got))
	time.Sleep(100 * time.Millisecond) // simulated
}

// takeAll returns what has arrived since the last call.
func (a *asking) takeAll() (said string) {
	for len(a.got) > 0 {
		said += string((<-a.got).Data) + "\n"
	}
	return said
}

// send sends a request with pairs of header names and values, and lets all its effects happen.
func (a *asking) send(subject, data string, header ...string) {
	m := &nats.Msg{Subject: subject, Reply: a.inbox + ".reply", Data: []byte(data), Header: nats.Header{}}
	addHeaders(m.Header, header)
	harness.PublishMsg(a.scene.t, a.nc, m)
	time.Sleep(500 * time.Millisecond) // simulated
}

func (a *asking) trace(subject string, header ...string) {
	a.send(subject, "", append(header, trace.DestHeader, a.inbox+".trace", trace.DetailHeader, "true")...)
}

// askStream sends a request to the stream after asking for a permit. It also forges a header of the servers.
func (a *asking) askStream(name, body string) {
	prefix := cmp.Or(map[string]string{"guest": "app."}[a.user], "$JS.hub.API.")
	a.send(prefix+"STREAM.MSG.GET.ORDERS", "", api.PermitDigestHeader, api.PermitDigest("n", name, []byte(body)))
	a.send(prefix+name, body, api.PermitNonceHeader, "n", "Midge-Sender", "users")
}

// watch watches one message of the worker, and overhears the traffic of the servers meanwhile.
func (a *asking) watch() {
	a.listen("$SYS.>")
	subject, id := watch.RequestSubject(a.nc.ConnectedServerId()), fmt.Sprint("w", a.scene.sent)
	a.send(subject, fmt.Sprintf(`{"id":%q,"account":"APP","subject":"orders.*","follow":true}`, id))
	a.scene.publishSecrets("orders.the-key")
	a.provokeQuotingError()
	time.Sleep(time.Second) // simulated
	a.send(subject, fmt.Sprintf(`{"id":%q,"stop":true}`, id))
}

// provokeQuotingError publishes a message on the asker's server whose refusal by the stream quotes a header.
func (a *asking) provokeQuotingError(header ...string) {
	publisher := a.scene.connect(a.place, "owner")
	defer publisher.nc.Close()
	publisher.send("orders.refused", "", append(header, "Nats-Expected-Last-Msg-Id", "the-token")...)
}

// readSpans has messages exported as spans, and overhears the traffic of the servers meanwhile. The collector is the
// operator's.
func (a *asking) readSpans() {
	a.listen("$SYS.>")
	before, _ := a.scene.collector.spans()
	parent := fmt.Sprintf("00-%032x-00f067aa0ba902b7-01", a.scene.sent)
	a.scene.publishSecrets("orders.the-key", trace.TraceparentHeader, parent)
	a.provokeQuotingError(trace.TraceparentHeader, parent)
	time.Sleep(time.Second) // simulated
	all, _ := a.scene.collector.spans()
	if a.user == "admin" {
		a.got <- &nats.Msg{Data: []byte(strings.Join(all[len(before):], "\n"))}
	}
}
