package tracing_test

import (
	"fmt"
	"html"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/show/livepage"
	"github.com/midge-nats/midge/jetstream/api"
)

const livePageAccounts = `
	system_account: SYS
	accounts {
		SYS { users: [ {user: sys, password: p} ] }
		SHOP { jetstream: enabled, mappings: {"lossy": [ {destination: "lossy", weight: 1%} ]}, users: [
			{user: app, password: p}
			{user: noack, password: p, permissions: {publish: {deny: ["$JS.ACK.>", "secret"]}, subscribe: {deny: ["news.staff", "staff.mail", "PUSH.new"]}}}
		] }
	}
	trace { sample: [ {account: SHOP, subject: "price.>"} ] }
`

// TestInvestigateCluster opens the page on one server, and brings about faults on the others. [I-14] [I-34]
func TestInvestigateCluster(t *testing.T) {
	t.Parallel()
	cluster := harness.StartJetStreamCluster(t, harness.JetStreamOptions{
		Names: []string{"n0", "n1", "n2"}, Starter: harness.StartBinary, Config: "ui: true" + livePageAccounts,
	})
	servers := cluster.Servers
	app := harness.Connect(t, servers[1], nats.UserInfo("app", "p"), nats.Name("shop"))
	mailer := harness.Connect(t, servers[1], nats.UserInfo("noack", "p"), nats.Name("mailer"),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	js, err := jetstream.New(app)
	check(t, err)
	// addStream creates a stream with one consumer, and publishes messages with the ids NAME-1 and so on.
	addStream := func(t *testing.T, s jetstream.StreamConfig, c jetstream.ConsumerConfig, messages int) jetstream.Consumer {
		s.Subjects, s.Storage = []string{s.Name + ".*"}, jetstream.MemoryStorage
		harness.WaitUntil(t, "the stream is created", func() bool {
			_, err := js.CreateStream(t.Context(), s)
			return err == nil
		})
		consumer, err := js.CreateConsumer(t.Context(), s.Name, c)
		check(t, err)
		for i := range messages {
			_, err := js.Publish(t.Context(), s.Name+".new", nil, jetstream.WithMsgID(fmt.Sprint(s.Name, "-", i+1)))
			check(t, err)
		}
		return consumer
	}
	addStream(t, jetstream.StreamConfig{Name: "TYPO", Replicas: 3}, jetstream.ConsumerConfig{Durable: "returns", FilterSubject: "TYPO.nwe"}, 1)
	p := openPage(t, servers[0], 3)

	t.Run("misspelled filter", func(t *testing.T) {
		address := p.awaitFinding(t, "^TYPO > returns is stuck").Address
		if c := p.consumer(t, address); c.Cause != api.CauseFilterMatchesNothing || !strings.Contains(c.Verdict, "TYPO.new") ||
			c.Remedy == "" || c.StreamKey != "SHOP/TYPO" {
			t.Errorf("the consumer is %+v", c)
		}
		if c := p.consumer(t, "SHOP/TYPO/nobody"); c.Cause != "unknown" || !strings.Contains(c.Verdict, "does not exist") {
			t.Errorf("a missing consumer is %+v", c)
		}
	})
	t.Run("denied ack", func(t *testing.T) {
		addStream(t, jetstream.StreamConfig{Name: "ORDERS", Replicas: 3}, jetstream.ConsumerConfig{Durable: "billing", AckWait: time.Hour}, 1)
		check(t, harness.Request(t, mailer, "$JS.API.CONSUMER.MSG.NEXT.ORDERS.billing", "1").Ack())
		harness.WaitUntil(t, "the cause is known", func() bool { return p.consumer(t, "SHOP/ORDERS/billing").Cause == api.CauseAckDenied })
		d := p.why(t, "$JS.ACK.>", "publish_denied")
		expectWhy(t, d, "from client mailer (user noack)", `denied by "$JS.ACK.>"`)
		if c := p.consumer(t, d.Consumer.Address[:len("consumers/SHOP/ORDERS/billing")]); len(c.Pending) != 1 ||
			c.Pending[0].ID.Text != "ORDERS-1" || !strings.Contains(d.Now, ".conf:") || d.Find != "seq=1&stream=ORDERS" {
			t.Errorf("the consumer is %+v, and the rule %+v", c, d.Now)
		}
	})
	t.Run("max_deliveries", func(t *testing.T) {
		c := addStream(t, jetstream.StreamConfig{Name: "JOBS"}, jetstream.ConsumerConfig{Durable: "worker", MaxDeliver: 1}, 1)
		m, err := c.Next()
		check(t, err)
		check(t, m.Nak())
		_, err = c.FetchNoWait(1)
		check(t, err)
		expectWhy(t, p.why(t, "JOBS-1", "max_deliveries"), "message JOBS 1; for consumer worker", "JOBS > worker ")
		if notes := p.consumer(t, "SHOP/JOBS/worker").Notes; !slices.ContainsFunc(notes, func(n livepage.NoteView) bool {
			return strings.HasPrefix(n.Text, "max_deliver made it give up message 1") && n.Remedy != "" && n.Command == "midge find --stream JOBS --seq 1"
		}) {
			t.Errorf("the notes are %+v", notes)
		}
	})
	t.Run("removed by limits", func(t *testing.T) {
		addStream(t, jetstream.StreamConfig{Name: "SMALL", MaxMsgs: 1}, jetstream.ConsumerConfig{Durable: "late"}, 2)
		d := p.why(t, "SMALL-1", "stream_limits")
		expectWhy(t, d, "max_msgs; message SMALL 1; for consumer late", "SMALL > late is not stuck")
		if !strings.HasPrefix(d.Consumer.Address, "consumers/SHOP/SMALL/late") || !strings.Contains(p.find(t, d.Find, "app", "p"), "removed by max_msgs") {
			t.Errorf("the link is %+v, and the search %q", d.Consumer, d.Find)
		}
		addStream(t, jetstream.StreamConfig{Name: "BRIEF", MaxAge: 100 * time.Millisecond}, jetstream.ConsumerConfig{Durable: "late"}, 1)
		expectWhy(t, p.why(t, "BRIEF.*", "expired"), "message BRIEF 1; for consumer late", "BRIEF > late ")
	})
	t.Run("full stream", func(t *testing.T) {
		addStream(t, jetstream.StreamConfig{Name: "FULL", MaxMsgs: 1, Discard: jetstream.DiscardNew}, jetstream.ConsumerConfig{Durable: "c"}, 1)
		harness.Publish(t, app, "FULL.more", "")
		expectWhy(t, p.why(t, "FULL.more", "stream_limits"), "maximum messages exceeded", "refuses the message")
	})
	t.Run("too large", func(t *testing.T) {
		addStream(t, jetstream.StreamConfig{Name: "TINY", MaxMsgSize: 1}, jetstream.ConsumerConfig{Durable: "c"}, 0)
		harness.Publish(t, app, "TINY.big", "12")
		expectWhy(t, p.why(t, "TINY.big", "stream_limits"), "stream_limits: it is larger than the stream allows", "")
		p.awaitFinding(t, "^TINY is at a limit, and has refused 1 message from shop: .*max_msg_size is 1,")
	})
	t.Run("another message with the same id", func(t *testing.T) {
		addStream(t, jetstream.StreamConfig{Name: "TWICE"}, jetstream.ConsumerConfig{Durable: "c"}, 1)
		for _, subject := range []string{"TWICE.other", "TWICE.new"} { // the latter is a retry
			_, err := js.Publish(t.Context(), subject, nil, jetstream.WithMsgID("TWICE-1"))
			check(t, err)
		}
		const lost = "ANOTHER message with the same id was discarded, and is lost"
		expectWhy(t, p.why(t, "TWICE.other", "duplicate"), lost, "")
		p.awaitFinding(t, "^TWICE has discarded .* that share only their Nats-Msg-Id")
	})
	t.Run("denied delivery", func(t *testing.T) {
		harness.Subscribe(t, mailer, "staff.*")
		addStream(t, jetstream.StreamConfig{Name: "PUSH"}, jetstream.ConsumerConfig{Durable: "other"}, 1)
		harness.Subscribe(t, app, "staff.mail") // lets the consumer deliver
		_, err := js.CreatePushConsumer(t.Context(), "PUSH", jetstream.ConsumerConfig{Durable: "c", DeliverSubject: "staff.mail"})
		check(t, err)
		d := p.why(t, "PUSH.new", "subscription_denied")
		expectWhy(t, d, "message PUSH 1; for consumer c; to client mailer (user noack)", "PUSH > c ")
		if d.Stored != "PUSH.new" || !strings.Contains(d.To, "mailer") {
			t.Errorf("the drop is %+v", d)
		}
	})
	t.Run("no interest", func(t *testing.T) {
		harness.Subscribe(t, app, "payment.*")
		const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"
		harness.PublishMsg(t, app, &nats.Msg{Subject: "payments.new", Header: nats.Header{"traceparent": {"00-" + traceID + "-b7ad6b7169203331-01"}}})
		expectWhy(t, p.why(t, traceID, "no_interest"), "nobody subscribes to it", "nearest subjects: payment.*")
		harness.Subscribe(t, app, "payments.new")
		expectWhy(t, p.why(t, "payments.new", "no_interest"), "nobody subscribes to it", "account SHOP: delivered")
	})
	t.Run("mapping", func(t *testing.T) {
		for range 20 {
			harness.Publish(t, app, "lossy", "")
		}
		expectWhy(t, p.why(t, "lossy", "mapping"), "weights", "%")
	})
	t.Run("denied receiver", func(t *testing.T) {
		harness.Subscribe(t, mailer, "news.*")
		harness.Publish(t, app, "news.staff", "")
		expectWhy(t, p.why(t, "news.staff", "subscription_denied"), "to client mailer (user noack)", `denied by "news.staff"`)
	})
	t.Run("failed response", func(t *testing.T) {
		_, err := mailer.Subscribe("price.get", func(m *nats.Msg) { m.Respond(nil) })
		check(t, err)
		harness.Flush(t, mailer)
		harness.Subscribe(t, app, "secret")
		harness.PublishMsg(t, app, &nats.Msg{Subject: "price.get", Reply: "secret", Header: nats.Header{"Nats-Msg-Id": {"q-1"}, "Token": {"canary"}}})
		p.await(t, "the request has failed", func(v *livepage.View) bool {
			return len(v.Traces) == 1 && v.Traces[0].Lost && strings.Count(v.Traces[0].Text, "The response was dropped (publish_denied)") == 1
		})
		r := p.search(t, "q-1")
		if len(r.Traces) != 1 || !r.Traces[0].Lost {
			t.Fatalf("the search finds %+v", r)
		}
		if _, body := harness.Get(t, p.server, "/ui/trace?kept="+r.Traces[0].Key); !strings.Contains(string(body), "responded after") ||
			strings.Contains(string(body), "canary") {
			t.Errorf("the trace page is %s", body)
		}
	})
	t.Run("sender has left, and a reload", func(t *testing.T) {
		harness.Publish(t, mailer, "secret", "")
		mailer.Close()
		expectWhy(t, p.why(t, "secret", "publish_denied"), "its sender may not publish it", `user noack may not publish to "secret"`)
		servers[1].Reload(t, strings.Replace(cluster.Config(1), `, "secret"]`, "]", 1))
		harness.WaitUntil(t, "the rule has gone", func() bool { return !strings.Contains(p.why(t, "secret", "publish_denied").Now, "may not") })
		expectWhy(t, p.why(t, "secret", "publish_denied"), "its sender may not publish it", "account SHOP: delivered")
	})
	t.Run("bad input", func(t *testing.T) {
		for _, path := range []string{"search", "search?q=" + strings.Repeat("x", 5000), "drop?key=x", "consumer?of=a/b"} {
			if status, body := harness.Get(t, p.server, "/ui/"+path); status != http.StatusBadRequest {
				t.Errorf("%.20s: status %d, %s", path, status, body)
			}
		}
		var d livepage.DropDetail
		harness.GetJSON(t, p.server, "/ui/drop?key=1-1", &d)
		if !d.IsGone {
			t.Errorf("an unknown drop is %+v", d)
		}
		if r := p.search(t, "$SYS.>"); len(r.Drops) > 0 || r.Searched != 3 || len(r.Missing) > 0 {
			t.Errorf("the page's own requests were dropped, or not answered: %+v", r)
		}
	})
	t.Run("servers are away", func(t *testing.T) {
		key := p.why(t, "secret", "publish_denied").Key
		harness.Kill(t, servers[1])
		harness.Kill(t, servers[2])
		if r := p.search(t, "secret"); r.Searched != 1 || len(r.Missing) != 2 || r.Missing[0].Server != "n1" {
			t.Errorf("the search gives %+v", r)
		}
		harness.WaitUntil(t, "the stream has no leader", func() bool { return p.consumer(t, "SHOP/TYPO/returns").Cause == api.CauseNoLeader })
		var d livepage.DropDetail
		harness.GetJSON(t, p.server, "/ui/drop?key="+key, &d)
		expectWhy(t, d, "its sender may not publish it", "Unknown: server n1 does not respond")
	})
}

// A drop is explained with the rule of the leafnode connection, and a search names the server that it cannot reach.
func TestWhyAtLeafnode(t *testing.T) {
	t.Parallel()
	hub := harness.Start(t, "server_name: hub\nleafnodes { listen: \"127.0.0.1:-1\" }")
	edge := harness.StartBinary(t,
		fmt.Sprintf("server_name: edge\nui: true\nleafnodes { remotes: [ {url: \"nats://%s\", deny_exports: [\"secret\"]} ] }", hub.LeafAddr()))
	from, to := harness.Connect(t, edge), harness.Connect(t, hub)
	harness.Subscribe(t, to, "*")
	harness.AwaitDelivery(t, from, to, "a.b")
	harness.Publish(t, from, "secret", "")
	p := openPage(t, edge, 2)
	r := p.search(t, "secret")
	if len(r.Drops) != 1 || len(r.Missing) != 1 || r.Missing[0].Server != "hub" {
		t.Fatalf("the search gives %+v", r)
	}
	expectWhy(t, p.why(t, "secret", r.Drops[0].Reason), "deny_exports", "deny_exports")
}

// The page gives the reasons for a missing response that midge trace watch gives. [I-1] [I-41]
func TestWhyNoResponse(t *testing.T) {
	t.Parallel()
	const config = `
		system_account: SYS
		accounts { SYS { users: [ {user: sys, password: p} ] }, SHOP { users: [ {user: app, password: p} ] }, BI { users: [ {user: bi, password: p} ] } }
	`
	hub := harness.StartBinary(t, config+`server_name: hub, ui: true, leafnodes { listen: "127.0.0.1:-1" }
		trace { sample: [ {account: SHOP, subject: "price.>", response_timeout: 1s} ] }`)
	edge := harness.Start(t, config+fmt.Sprintf(`server_name: edge, leafnodes { remotes: [
		{url: "nats://app:p@%[1]s", account: SHOP, deny_exports: "lost"}, {url: "nats://sys:p@%[1]s", account: SYS} ] }`, hub.LeafAddr()))
	asker, service := harness.Connect(t, hub, nats.UserInfo("app", "p")), harness.Connect(t, edge, nats.UserInfo("app", "p"))
	wrong := harness.Connect(t, edge, nats.UserInfo("bi", "p"), nats.Name("reports"))
	for subject, nc := range map[string]*nats.Conn{"price.denied": service, "price.stray": wrong} {
		_, err := service.Subscribe(subject, func(m *nats.Msg) { nc.Publish(m.Reply, nil) })
		check(t, err)
	}
	harness.Subscribe(t, asker, "*") // the rule would hide a subscription to the reply subject itself
	harness.AwaitDelivery(t, asker, service, "a.b")
	p := openPage(t, hub, 2)
	p.await(t, "the system account reaches the leafnode", func(v *livepage.View) bool {
		return !slices.ContainsFunc(v.Servers, func(s livepage.ServerView) bool { return s.Outside })
	})
	harness.PublishMsg(t, asker, &nats.Msg{Subject: "price.denied", Reply: "lost"})
	harness.PublishMsg(t, asker, &nats.Msg{Subject: "price.stray", Reply: "_INBOX.stray"})
	p.await(t, "both requests are listed", func(v *livepage.View) bool { return len(v.Traces) == 2 })
	for _, m := range p.view.Load().Traces {
		want := `A message on the reply subject was dropped in account BI at edge (no_interest), from client reports (user bi).`
		if m.Subject == "price.denied" {
			want = "a link does not carry the reply subject"
			if !strings.Contains(m.Text, want) || !strings.Contains(m.Text, "deny_exports") {
				t.Errorf("the list says %q", m.Text)
			}
		}
		found := p.search(t, m.Subject).Traces
		if len(found) != 1 {
			t.Fatalf("the search for %s finds %+v", m.Subject, found)
		}
		for _, query := range []string{fmt.Sprint("id=", m.ID), "kept=" + found[0].Key} {
			if _, body := harness.Get(t, hub, "/ui/trace?"+query); !strings.Contains(html.UnescapeString(string(body)), want) {
				t.Errorf("the page of %s (%s) does not say %q", m.Subject, query, want)
			}
		}
	}
}

// A watched message that the weights of a mapping have dropped does not lack subscribers. [I-1]
func TestTraceOfMappingDrop(t *testing.T) {
	t.Parallel()
	srv := harness.StartBinary(t, fmt.Sprintf("ui: true\njetstream { store_dir: %q }", t.TempDir())+strings.Replace(livePageAccounts, "price.>", "lossy", 1))
	p, nc := openPage(t, srv, 1), harness.Connect(t, srv, nats.UserInfo("app", "p"))
	harness.Subscribe(t, nc, "lossy")
	for range 10 {
		harness.Publish(t, nc, "lossy", "")
	}
	p.await(t, "a trace names the mapping", func(v *livepage.View) bool {
		return slices.ContainsFunc(v.Traces, func(m livepage.TraceView) bool { return m.Lost && strings.Contains(m.Text, "the weights of a mapping") })
	})
}

// The page has no login, so it must not name a sender by its token.
func TestWhyShowsNoToken(t *testing.T) {
	t.Parallel()
	srv := harness.StartBinary(t, "ui: true\nauthorization { token: canary }")
	harness.Publish(t, harness.Connect(t, srv, nats.Token("canary")), "nobody", "")
	if d := openPage(t, srv, 1).why(t, "nobody", "no_interest"); strings.Contains(fmt.Sprint(d), "canary") {
		t.Errorf("the drop is %+v", d)
	}
}

// In operator mode, the page shows names in place of keys, and explains the drop of a user who has disconnected.
func TestInvestigateInOperatorMode(t *testing.T) {
	t.Parallel()
	newKey := func(create func() (nkeys.KeyPair, error)) (nkeys.KeyPair, string) {
		pair, err := create()
		check(t, err)
		public, err := pair.PublicKey()
		check(t, err)
		return pair, public
	}
	sign := func(c jwt.Claims, by nkeys.KeyPair) string {
		token, err := c.Encode(by)
		check(t, err)
		return token
	}
	operator, operatorID := newKey(nkeys.CreateOperator)
	_, systemID := newKey(nkeys.CreateAccount)
	shop, shopID := newKey(nkeys.CreateAccount)
	user, userID := newKey(nkeys.CreateUser)
	account, claims := jwt.NewAccountClaims(shopID), jwt.NewUserClaims(userID)
	account.Name = "SHOP"
	account.Limits.MemoryStorage = -1
	claims.Name = "alice"
	claims.Pub.Deny.Add("$JS.ACK.>")
	srv := harness.StartBinary(t,
		fmt.Sprintf("ui: true\njetstream { store_dir: %q }\noperator: %q\nsystem_account: %s\nresolver: MEMORY\nresolver_preload { %[3]s: %q, %s: %q }",
			t.TempDir(), sign(jwt.NewOperatorClaims(operatorID), operator), systemID, sign(jwt.NewAccountClaims(systemID),
				operator), shopID, sign(account, operator)))
	seed, err := user.Seed()
	check(t, err)
	nc := harness.Connect(t, srv, nats.UserJWTAndSeed(sign(claims, shop), string(seed)), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	harness.Request(t, nc, "$JS.API.STREAM.CREATE.S", `{"name": "S", "storage": "memory"}`)
	harness.Request(t, nc, "$JS.API.CONSUMER.CREATE.S.c", `{"stream_name": "S", "config": {"durable_name": "c", "ack_policy": "explicit"}}`)
	harness.Request(t, nc, "S", "")
	check(t, harness.Request(t, nc, "$JS.API.CONSUMER.MSG.NEXT.S.c", "1").Ack())
	harness.Flush(t, nc)
	nc.Close()
	p := openPage(t, srv, 1)
	p.await(t, "the drop and the cause are shown", func(v *livepage.View) bool {
		return len(v.Drops) > 0 && len(v.Streams) == 1 && v.Streams[0].Consumers[0].Cause == api.CauseAckDenied
	})
	d := p.why(t, "$JS.ACK.>", "publish_denied")
	expectWhy(t, d, "(user alice)", `denied by "$JS.ACK.>"`)
	if c := p.consumer(t, p.view.Load().Streams[0].Consumers[0].Address); d.Account != "SHOP" ||
		d.Stream.Address != "streams/SHOP/S" || c.Account != "SHOP" || len(c.Pending) != 1 {
		t.Errorf("the drop is %+v, and the consumer %+v", d, c)
	}
}
