package tracing_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// markup is an id that would add an element to the page, and reverse the text after it, if it were not shown as plain
// text.
const markup = "<img/src=x>\u202e-3"

// startBrokenShop starts a server with stuck consumers, a lost message and a denied response. It returns the URL of the
// live page.
func startBrokenShop(t *testing.T) string {
	t.Helper()
	srv := harness.StartBinary(t, fmt.Sprintf(`server_name: hub-1, ui: true, jetstream { store_dir: %q }
		trace { sample: [ {account: SHOP, subject: "price.>"} ] }
		accounts { SHOP { jetstream: enabled, users: [
			{user: app, password: p}, {user: noack, password: p, permissions: {publish: {deny: ["$JS.ACK.>", "_INBOX.>"]}}}
		] } }`, t.TempDir()))
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	app := harness.Connect(t, srv, nats.UserInfo("app", "p"), nats.Name("webshop"))
	mailer := harness.Connect(t, srv, nats.UserInfo("noack", "p"), nats.Name("mailer"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	js, err := jetstream.New(app)
	check(nil, err)
	check(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, MaxMsgs: 5}))
	for _, c := range []jetstream.ConsumerConfig{
		{Durable: "billing", MaxAckPending: 3, AckWait: time.Hour}, {Durable: "returns", FilterSubject: "orders.nwe"},
		{Durable: "archive", DeliverSubject: "archive", AckPolicy: jetstream.AckNonePolicy},
	} {
		if c.DeliverSubject == "" {
			check(js.CreateConsumer(t.Context(), "ORDERS", c))
		} else {
			harness.Subscribe(t, app, c.DeliverSubject)
			check(js.CreatePushConsumer(t.Context(), "ORDERS", c))
		}
	}
	for _, id := range []string{"o-4710", "o-4711", markup, "o-4713", "o-4714", "o-4715"} {
		check(js.Publish(t.Context(), "orders.new", nil, jetstream.WithMsgID(id)))
	}
	for range 3 {
		check(nil, harness.Request(t, mailer, "$JS.API.CONSUMER.MSG.NEXT.ORDERS.billing", "1").Ack())
	}
	check(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "shipping"}))
	for range 5 {
		harness.Request(t, app, harness.Request(t, app, "$JS.API.CONSUMER.MSG.NEXT.ORDERS.shipping", "1").Reply, "+TERM")
	}
	harness.PublishMsg(t, app, &nats.Msg{Subject: "order.new", Header: nats.Header{"Nats-Msg-Id": {markup}}})
	check(mailer.Subscribe("price.get", func(m *nats.Msg) { m.Respond(nil) }))
	harness.Flush(t, mailer)
	harness.Subscribe(t, app, "_INBOX.price")
	harness.PublishMsg(t, app, &nats.Msg{Subject: "price.get", Reply: "_INBOX.price", Header: nats.Header{"Nats-Msg-Id": {markup}}})
	return srv.MonitorURL() + "/ui/"
}

// checkInvestigation follows a stuck consumer, a search and drops through their views. Each opens by its address too,
// and fits every screen. [I-14] [I-34]
func checkInvestigation(t *testing.T, b *browser) {
	page := startBrokenShop(t)
	look := func(name, shows string) {
		t.Helper()
		b.await(shows)
		b.openLive(page, eval[string](b, "location.hash"), screens[0])
		b.await(shows + ` && !one("main img") && !/\u202e/.test(text("main"))`)
		for _, s := range slices.Backward(liveScreens) {
			b.setScreen(s)
			b.awaitFrameHeight()
			b.checkLayout(name + "-" + s.String())
		}
	}
	search := func(text string) {
		t.Helper()
		b.fill("#search", "q", text)
		eval[any](b, `document.querySelector("#search").requestSubmit()`)
	}
	b.openLive(page, "", screens[0])
	look("attention", `["ORDERS > billing is stuck", "ORDERS > returns is stuck"].every(s => text("#findings").includes(s))`)
	b.click(`#findings [href$="billing"]`)
	look("consumer", `/ack_denied/.test(text("h1")) && /may not publish[^]*Remedy/.test(text("#diagnosis")) && /o-4711[^]*mailer[^]*<img/.test(text("#pending")) &&
		/(Problem|Note)\s+.*removed 1 message[^]*Remedy/.test(text(".note-list"))`)
	b.click(`.heading [href$="ORDERS"]`)
	look("causes", `/billing\s+ack_denied[^]*returns\s+filter_matches_nothing[^]*archive\s+healthy/.test(text("#consumers"))`)
	b.click(`#consumers [href$="shipping"]`)
	look("failed", `/o-4711[^]*terminated[^]*<img/.test(text("#failed")) && /midge retry ORDERS shipping --all/.test(text("main"))`)
	b.click(`nav [href$="streams"]`)
	look("stuck", `all("#stuck tr").length === 2`)
	search(markup)
	b.click("#watched .trace:has(.bad)")
	look("search", `/order.new/.test(text("#found")) && /response was dropped/.test(framed(".verdict")) && one("#find")`)
	b.click("#found .button")
	look("why-typo", `/nobody subscribes/.test(text("#then")) && /nearest subjects.*orders/.test(text("#now"))`)
	search("o-4711")
	b.fill("#find", "user", "app", "password", "p")
	b.click("#find button")
	b.await(`/ORDERS 2 .*orders.new[^]*billing\s+unacknowledged[^]*shipping\s+terminated/.test(framed(".answer.failed"))`)
	b.awaitFrameHeight()
	b.checkLayout("find")
	search("o-4710")
	b.click("#found .button")
	look("why-limit", `/for consumer billing/.test(text("#then")) && one('#then [href*="consumers/"]')`)
	b.click(`nav [href$="drops"]`)
	b.click(`#drops .button[aria-label*="JS.ACK"]`)
	look("why-ack",
		`/from client mailer[^]*billing/.test(text("#then")) && /denied by "\$JS.ACK.>"/.test(text("#now")) && !one("main .good")`)
}
