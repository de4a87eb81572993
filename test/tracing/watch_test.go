package tracing_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A watch runs on every server of the system, shows each message once, and ends at another system. [D-20] [D-22]
func TestWatchFollowsMessagesThroughTheSystem(t *testing.T) {
	t.Parallel()
	n := startWatchNetwork(t, "", 0, 2)
	var publishers []*nats.Conn
	for i, srv := range n.all {
		publishers = append(publishers, watchClient(t, srv, "app", fmt.Sprint("pub", i)))
	}
	for name, srv := range map[string]harness.Server{"billing": n.a2, "edge": n.l, "stranger": n.f} {
		nc := watchClient(t, srv, "app", name)
		harness.Subscribe(t, nc, "orders.new")
		for i, pub := range publishers {
			harness.AwaitDelivery(t, pub, nc, fmt.Sprint("probe.", name, i))
		}
	}
	watches := []*harness.Command{startWatch(t, n.b), startWatch(t, n.l)}
	for _, pub := range publishers {
		harness.Publish(t, pub, "orders.new", "")
		harness.Publish(t, pub, "unwatched", "")
	}
	for _, w := range watches {
		w.AwaitOutput(t, "on 4 servers",
			" A1 → (A2 → billing, B → F [trace ends: another system], L → edge)\n",
			" L → (A1 → (A2 → billing, B → F [trace ends: another system]), edge)\n",
			"pub1 (app)", "pub2 (app)", "F (app)")
		w.Interrupt(t)
		w.AwaitOutput(t, "5 messages shown, 0 failed; 0 left out\n")
	}
	if strings.Contains(n.f.Log(), "Watch ") {
		t.Error("the watch reached the other system")
	}
}

// [D-20]
func TestWatchSelectsPublishers(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", "")
	watches := map[string]*harness.Command{
		"orders.app.web orders.shop.web":   startWatch(t, srv, "--json", "--client", "web"),
		"orders.shop.web orders.shop.cron": startWatch(t, srv, "--json", "--client-user", "shop"),
		"orders.other.cron":                startWatch(t, srv, "--json", "--client", "cron", "--account", "OTHER", "--user", "minimal"),
	}
	for _, user := range []string{"app", "shop", "other"} {
		for _, name := range []string{"web", "cron"} {
			nc := watchClient(t, srv, user, name)
			harness.Publish(t, nc, "orders."+user+"."+name, "")
			harness.Flush(t, nc) // results follow the first PONG
		}
	}
	for want, w := range watches {
		w.Interrupt(t)
		var got []string
		for _, r := range watchResults(t, w) {
			got = append(got, "orders."+r.User+"."+r.Client)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Every message is either shown or counted, and those that a filter discards do not use up the rate. [D-20] [D-23]
func TestWatchRate(t *testing.T) {
	t.Parallel()
	const good = 2000
	srv := startWatchServer(t, "A", "")
	harness.Subscribe(t, watchClient(t, srv, "app", "billing"), "orders.new")
	pub := watchClient(t, srv, "shop", "shop")
	run := func(flags ...string) *harness.Command {
		w := startWatch(t, srv, flags...)
		for range good {
			pub.Publish("orders.new", nil)
		}
		harness.Publish(t, pub, "orders.lost", "")
		harness.Flush(t, pub)
		w.Interrupt(t)
		return w
	}
	for rate, flags := range map[int][]string{10: nil, 3: {"--rate", "3"}, 1000: {"--rate", "1000"}} {
		start := time.Now()
		w := run(flags...)
		shown, seconds := watchCount(t, w, "shown"), 1+int(time.Since(start).Seconds())
		if left := watchCount(t, w, "left out"); shown < rate || shown > rate*seconds || shown+left != good+1 {
			t.Errorf("rate %d: %d shown and %d left out within %d s", rate, shown, left, seconds)
		}
	}
	run("--rate", "1", "--failed").AwaitOutput(t, "orders.lost", "1 message shown, 1 failed; 0 left out; 2000 discarded by --failed")
	run("--rate", "1", "--slower", "1h").AwaitOutput(t, "0 messages shown, 0 failed; 0 left out; 2001 discarded by --slower")
}

// [D-23]
func TestWatchOutput(t *testing.T) {
	t.Parallel()
	const payload, secret = "PAYLOAD-CANARY", "HEADER-CANARY"
	srv := startWatchServer(t, "A", watchStore(t)+"max_payload: 16k, trace { redact: [Authorization] }")
	billing := watchClient(t, srv, "app", "billing")
	addWatchStream(t, billing, &nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.new"}})
	addWatchStream(t, billing, &nats.StreamConfig{Name: "TINY", Subjects: []string{"orders.big"}, MaxMsgSize: 1})
	harness.QueueSubscribe(t, billing, "orders.new", "work")
	harness.Subscribe(t, billing, "orders.private")
	harness.Subscribe(t, watchClient(t, srv, "limited", "audit"), "*.private")
	harness.Subscribe(t, watchClient(t, srv, "other", "\x1b[2J<script>"), "in.*")
	lines, failed := startWatch(t, srv, "--html", "watch.html"), startWatch(t, srv, "--failed")
	tree, asJSON := startWatch(t, srv, "--tree"), startWatch(t, srv, "--json")

	pub := watchClient(t, srv, "shop", "web")
	paths := [][2]string{
		{"new", "A → (billing in queue work, stream ORDERS)"},
		{"old", "A → (billing in queue work, stream ORDERS)"},
		{"bill", `A → "\x1b[2J<script>"`}, // an import without allow_trace hides nothing from a watch
		{"shared", `A → "\x1b[2J<script>"`},
		{"lost", "A  NOT DELIVERED: no_interest"},
		{"secret", "A  NOT DELIVERED: publish_denied"},
		{"private", "A → (audit [subscription_denied], billing)  PARTLY LOST: subscription_denied"},
		{"big", "A → stream TINY [maximum payload exceeded]  NOT DELIVERED: stream_"},
	}
	for _, p := range paths {
		harness.PublishMsg(t, pub, &nats.Msg{Subject: "orders." + p[0], Data: []byte(payload), Header: nats.Header{"Authorization": {secret}}})
		lines.AwaitOutput(t, "orders."+p[0])
		if want := `(?m)^\d\d:\d\d:\d\d\.\d{3}[ ^] orders\.` + p[0] + ` +web \(shop\) +[\d.]+.?s  ` +
			regexp.QuoteMeta(p[1]); !regexp.MustCompile(want).MatchString(lines.Stdout()) {
			t.Errorf("no line matches %s", want)
		}
	}
	harness.OpenWire(t, srv).Send(t, `CONNECT {"user":"app","pass":"x"}|PUB orders.huge 20000|`)
	var all string
	for _, w := range []*harness.Command{lines, failed, tree, asJSON} {
		w.AwaitOutput(t, "max_payload")
		w.Interrupt(t)
		all += w.Stdout() + w.Stderr()
	}
	lines.AwaitOutput(t, "9 messages shown, 5 failed", "\nno_interest: ")
	if !regexp.MustCompile(`(?m)^ +2 +\S+ +\S+  A → \(billing`).MatchString(lines.Stdout()) {
		t.Error("the summary does not count two messages for one path")
	}
	failed.AwaitOutput(t, "5 messages shown, 5 failed; 0 left out; 4 discarded")
	tree.AwaitOutput(t, `Mapping subject:"orders.new"`, `Service Import from:"orders.bill"`, `stream:"ORDERS"`, "Legend:")
	if got := watchResults(t, asJSON); len(got) != 9 {
		t.Errorf("%d lines of JSON, want 9", len(got))
	}
	page, err := os.ReadFile(filepath.Join(lines.Dir, "watch.html"))
	if n := strings.Count(string(page), "<iframe"); err != nil || n != 7 || strings.Contains(string(page), "<script>") {
		t.Errorf("the page has %d traces, want 7 and no script of its own: %v", n, err)
	}
	for _, text := range []string{payload, secret, "\x1b"} {
		if strings.Contains(all+string(page), text) {
			t.Errorf("the output contains %q", text)
		}
	}
}

// --slower and --failed also see what happens on other servers. [D-23]
func TestWatchOverBadLink(t *testing.T) {
	t.Parallel()
	hub := startWatchServer(t, "HUB", `leafnodes { listen: "127.0.0.1:-1" }`)
	cable := harness.NewFaultProxy(t, hub.LeafAddr())
	leaf := startWatchServer(t, "L", fmt.Sprintf(`leafnodes { remotes: [
		{url: "nats://app:x@%s", account: APP}, {url: "nats://admin:x@%s", account: SYS} ] }`, cable.Addr(), hub.LeafAddr()))
	pub, sub := watchClient(t, hub, "app", "web"), watchClient(t, leaf, "app", "edge")
	harness.Subscribe(t, sub, "orders.*")
	harness.AwaitDelivery(t, pub, sub, "probe")
	awaitWatchSystem(t, hub, leaf)
	slower, failed := startWatch(t, hub, "--slower", "50ms"), startWatch(t, hub, "--failed")
	cable.SetWriteDelay(60 * time.Millisecond)
	harness.Publish(t, pub, "orders.slow", "")
	slower.AwaitOutput(t, "orders.slow", "HUB → L → edge\n")
	cable.DropTraffic()
	harness.Publish(t, pub, "orders.gone", "")
	failed.AwaitOutput(t, "orders.gone", "HUB → L [no trace]  UNCONFIRMED: no report from 1 server")
	failed.Interrupt(t)
	failed.AwaitOutput(t, "1 message shown")
}

// The outcome of a message is right even if its trace messages do not fit into max_payload. [D-23]
func TestWatchWithSmallMaxPayload(t *testing.T) {
	t.Parallel()
	a := startWatchServer(t, "A", "max_payload: 1000"+harness.Cluster{}.String())
	b := startWatchServer(t, "B", "max_payload: 1000"+harness.Cluster{}.WithRoutesTo(a).String())
	pub, sub := watchClient(t, a, "app", "web"), watchClient(t, b, "app", "billing")
	harness.Subscribe(t, sub, "orders.new")
	harness.AwaitDelivery(t, pub, sub, "probe")
	harness.AwaitDelivery(t, watchClient(t, b, "admin", ""), watchClient(t, a, "admin", ""), "probe")
	w := startWatch(t, a)
	harness.Publish(t, pub, "orders.new", "")
	w.AwaitOutput(t, ", 1 receiver in all\n")
}

// JetStream's subjects do not cross a leafnode connection between domains. That is no loss. [D-23]
func TestWatchOfJetStreamBesideLeafnode(t *testing.T) {
	t.Parallel()
	domain := func(name string) string {
		return fmt.Sprintf("jetstream { store_dir: %q, domain: %s }\n", t.TempDir(), name)
	}
	hub := startWatchServer(t, "HUB", domain("hub")+`leafnodes { listen: "127.0.0.1:-1" }`)
	leaf := startWatchServer(t, "L", domain("edge")+fmt.Sprintf(`leafnodes { remotes: [
		{url: "nats://app:x@%[1]s", account: APP}, {url: "nats://admin:x@%[1]s", account: SYS} ] }`, hub.LeafAddr()))
	clients := []*nats.Conn{watchClient(t, hub, "app", "web"), watchClient(t, leaf, "app", "web")}
	for i, nc := range clients {
		addWatchStream(t, nc, &nats.StreamConfig{Name: "KV_B", Subjects: []string{"$KV.B.>"}})
		harness.AwaitDelivery(t, clients[1-i], nc, fmt.Sprint("probe", i))
	}
	awaitWatchSystem(t, hub, leaf)
	w := harness.StartCommand(t, "trace", "watch", ">", "--account", "APP", "--client", "web", "--server", hub.URL(), "--user", "admin", "--password", "x")
	w.AwaitOutput(t, "Watching ")
	for _, nc := range clients {
		for _, subject := range []string{"$JS.API.INFO", "$JS.hub.API.INFO", "$JS.edge.API.INFO", "$KV.B.key"} {
			harness.Request(t, nc, subject, "")
		}
	}
	harness.WaitUntil(t, "the results", func() bool { return strings.Count(w.Stdout(), "\n") == 8 })
	w.Interrupt(t)
	w.AwaitOutput(t, "8 messages shown, 0 failed")
}

func TestWatchErrors(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", "")
	for flags, want := range map[string]string{
		"--user app":             "connect as a user of the system account",
		"--user importer":        "only a user of the system account",
		"--user mute":            `publish: { allow: ["$SYS.REQ.SERVER.*.WATCH"] }`,
		"--user deaf":            `subscribe: { allow: ["$SYS.TRACE.WATCH.*"`,
		"--account TYPO":         `no server has the account "TYPO"`,
		"--account=":             "add --account NAME",
		"--rate 0":               "from 1 to 1000",
		"--rate 1001":            "from 1 to 1000",
		"--slower -1s":           "must not be negative",
		"--for -1s":              "must not be negative",
		"--html missing/a.html":  "no such file",
		"--otlp ftp://127.0.0.1": "--otlp takes",
		"second.subject":         "takes one subject",
	} {
		c := runWatch(t, srv, strings.Fields(flags)...)
		if status := c.Wait(t); status != 1 || !strings.Contains(c.Stderr(), want) {
			t.Errorf("%s: exit status %d, want 1 and %q", flags, status, want)
		}
		if strings.Contains(c.Stderr(), "Watching ") {
			t.Errorf("%s: the refused watch is announced: %s", flags, c.Stderr())
		}
	}
	harness.WaitUntil(t, "no watch is left running", func() bool {
		return strings.Count(srv.Log(), " started for ") == strings.Count(srv.Log(), "): stopped;")
	})
}

// Command lines that traced the subject "watch" before there was such a command still do, unless they name a subject.
func TestWatchAsSubject(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, "")
	for args, want := range map[string]string{
		"watch":               `Message on "watch", 0 bytes`,
		"watch orders":        "add --account NAME",
		"-- watch hello":      `Message on "watch", 5 bytes`,
		`watch {"n":1.5}`:     `Message on "watch", 9 bytes`,
		"watch a.b --deliver": `Message on "watch", 3 bytes, to be delivered`,
		"--deliver watch a.b": `Message on "watch", 3 bytes, to be delivered`,
		"-- watch orders.>":   `Message on "watch", 8 bytes`,
		"watch orders.>":      "add --account NAME",
		"watch --help":        "--client-user",
	} {
		harness.StartCommand(t, append([]string{"trace", "--server", srv.URL()}, strings.Fields(args)...)...).AwaitOutput(t, want)
	}
}
