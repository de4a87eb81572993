package tracing_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Names that have markup, or are wider than any screen.
var (
	longSubject = "orders." + strings.Repeat("subject0", 25)
	longID      = strings.Repeat("id012345", 25)
	longClient  = "<img/src=x>" + strings.Repeat("client01", 24)
)

// startNotedShop starts a server with a stuck consumer that has several notes, a full stream, a stalled mirror, and a
// healthy consumer with a problem. It returns the URL of the live page.
func startNotedShop(t *testing.T) string {
	t.Helper()
	srv := harness.StartBinary(t, fmt.Sprintf(`server_name: hub-1, ui: true, jetstream { store_dir: %q }
		accounts { SHOP { jetstream: enabled, users: [ {user: app, password: p} ] } }`, t.TempDir()))
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	app := harness.Connect(t, srv, nats.UserInfo("app", "p"), nats.Name(longClient))
	mailer := harness.Connect(t, srv, nats.UserInfo("app", "p"), nats.Name("<b>mailer</b>"))
	js, err := jetstream.New(app)
	check(nil, err)
	check(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, MaxMsgs: 6, Discard: jetstream.DiscardNew}))
	check(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "BACKUP", Mirror: &jetstream.StreamSource{Name: "ODRERS"}}))
	check(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "RETURNS", Subjects: []string{"returns.>"}}))
	check(js.CreateConsumer(t.Context(), "RETURNS", jetstream.ConsumerConfig{Durable: "refunds", FilterSubject: "retruns.new"}))
	billing := jetstream.ConsumerConfig{Durable: "billing", MaxAckPending: 3, AckWait: time.Hour, Metadata: map[string]string{"midge.stuck_after": "1ns"}}
	check(js.CreateConsumer(t.Context(), "ORDERS", billing))
	check(nil, js.DeleteConsumer(t.Context(), "ORDERS", "billing"))
	check(js.CreateConsumer(t.Context(), "ORDERS", billing))
	for _, m := range [][2]string{
		{"orders.new", "o-1"}, {"orders.new", "o-2"}, {longSubject, longID}, {"orders.<img/src=x>", markup}, {"orders.new", "o-5"}, {"orders.new", "o-6"},
	} {
		check(js.Publish(t.Context(), m[0], nil, jetstream.WithMsgID(m[1])))
	}
	const next = "$JS.API.CONSUMER.MSG.NEXT.ORDERS.billing"
	harness.Request(t, mailer, harness.Request(t, mailer, next, "1").Reply, "+TERM")
	packer := harness.Connect(t, srv, nats.UserInfo("app", "p"), nats.Name(longClient))
	for _, nc := range []*nats.Conn{mailer, packer, mailer} {
		harness.Request(t, nc, next, "1")
	}
	// The holders leave while another client waits.
	harness.Subscribe(t, app, "_INBOX.waiting")
	harness.PublishMsg(t, app, &nats.Msg{Subject: next, Reply: "_INBOX.waiting"})
	mailer.Close()
	packer.Close()
	if _, err := js.Publish(t.Context(), longSubject, nil, jetstream.WithMsgID(longID+"-2")); err == nil {
		t.Fatal("the full stream has stored a message")
	}
	return srv.MonitorURL() + "/ui/"
}

// checkNotes follows problems from the overview to their notes. Long names fit every screen, and markup stays text.
// [I-15]
func checkNotes(t *testing.T, b *browser) {
	page := startNotedShop(t)
	look := func(name, shows string) {
		t.Helper()
		b.await(shows + ` && !one("main img, main dd b, main td b") && !/\u202e/.test(text("main"))`)
		for _, s := range slices.Backward(liveScreens) {
			b.setScreen(s)
			b.checkLayout("notes-" + name + "-" + s.String())
		}
	}
	b.openLive(page, "", screens[0])
	look("overview", `["ORDERS > billing is stuck", "ORDERS is at a limit", "BACKUP does not get all of its origin"].every(s => text("#findings").includes(s))`)
	b.click(`#findings [href$="billing"]`)
	look("consumer", `/max_ack_pending/.test(text("h1")) && all("#pending tr").length === 3 && all(".problem").length === 1 &&
		/^Problem\s+The stream refused 1 message[^]*<img[^]*Remedy/.test(text(".note-list li")) &&
		/terminated message 1.*<b>mailer[^]*midge find --stream ORDERS --seq 1[^]*created again/.test(text(".note-list"))`)
	b.setScreen(screen{"light", 800, 900, false}) // the table has all its columns, and the least room
	b.checkLayout("notes-consumer-light-800")
	b.click(`nav [href$="streams"]`)
	look("streams", `/BACKUP\s+1 problem/.test(text("#streams"))`)
	b.click(`#streams [href$="BACKUP"]`)
	look("stream", `/mirror of ODRERS[^]*Remedy/.test(text(".problem"))`)
	b.click(`nav [href$="streams"]`)
	b.click(`#streams [href$="RETURNS"]`)
	b.await(`/Consumer refunds: its filter/.test(text(".problem"))`)
	b.click(".problem a")
	look("healthy", `/problem/.test(text("h1")) && /is not stuck/.test(text(".verdict.warning")) && /Its filter/.test(text(".problem"))`)
	b.fill("#search", "q", longSubject)
	eval[any](b, `document.querySelector("#search").requestSubmit()`)
	look("search", `/stream_limits/.test(text("#found"))`)
	b.click("#found .button")
	look("why", `/maximum messages exceeded/.test(text("#then")) && /it refuses the message: maximum/.test(text("#now"))`)
}
