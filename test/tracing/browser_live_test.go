package tracing_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// startDemo runs "midge demo" until the test ends. The fault argument selects the fault that keeps one message from
// being delivered; without one, the demo has traffic. startDemo returns the URL of the demo's live page.
func startDemo(t *testing.T, fault string) string {
	t.Helper()
	demo := exec.Command(harness.Binary(t), "demo", "--keep", "--fault", fault)
	demo.Stderr = os.Stderr
	out, err := demo.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := demo.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := demo.Process.Signal(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		if err := demo.Wait(); err != nil {
			t.Errorf("the demo ends with %v", err)
		}
	})
	address := regexp.MustCompile(`http://\S+/ui/`)
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if url := address.FindString(lines.Text()); url != "" {
			return url
		}
	}
	t.Fatal("the demo names no page")
	return ""
}

// liveScreens are the screens on which each view of the live page is checked.
var liveScreens = []screen{screens[0], screens[1], {"light", 390, 844, false}, {"dark", 390, 844, true}}

// TestLivePage uses the live page in a browser, as an operator would.
func TestLivePage(t *testing.T) {
	b := startBrowser(t)
	b.request("Emulation.setScrollbarsHidden", map[string]any{"hidden": true}, nil)
	for name, look := range map[string]func(*testing.T, *browser){
		"demo": checkDemo, "traces": checkLiveTraces, "many servers": checkManyServers, "many clients": checkManyClients,
		"faults": checkDemoFaults, "nginx": checkBehindNginx, "outage": checkOutage, "investigation": checkInvestigation, "notes": checkNotes,
		"timeline": checkLiveTimeline, "map": checkMap, "map file": checkMapFile, "failing instance": checkFailingInstance,
	} {
		t.Run(name, func(sub *testing.T) {
			b.t, b.problems = sub, nil
			defer func() { b.t = t }()
			look(sub, b)
			b.visit("about:blank", screens[0]) // leave the page, or it would keep sending requests to its server
			if len(b.problems) > 0 {
				sub.Error(strings.Join(b.problems, "\n"))
			}
		})
	}
}

// checkDemo clicks through all views of the demo. Each has content, opens by its address, and fits every screen.
func checkDemo(t *testing.T, b *browser) {
	page := startDemo(t, "")
	b.openLive(page, "", screens[0])
	const charted = `all(".values b").length > 0 && all(".values b").every(b => b.innerText !== "–")`
	views := []struct{ name, click, shows string }{
		{name: "map", click: `nav [href$="overview"]`, shows: `["webshop", "orders.new", "PAYMENTS"].every(s => one(".map")?.textContent.includes(s)) &&
			/order.new/.test(text("#findings")) && ` + charted},
		{
			name: "flow", click: `.label [href*="role=send"][href*="subject=orders.new"]`,
			shows: `/sends on orders.new/.test(text("h1")) && one("#instances") && ` + charted,
		},
		{name: "servers", click: `nav [href$="servers"]`, shows: `all(".wide .card").length === 7 && all("#servers tr").length === 6 &&
			/gateway/.test(text(".legend")) && /midge \S+\s+protocol 2/.test(text("#servers"))`},
		{name: "server", click: `.wide .card[href$="EAST-2"]`, shows: `text("h1").startsWith("EAST-2") && /EDGE/.test(text("#links")) &&
			/PAYMENTS/.test(text("#streams")) && /warehouse/.test(text("#clients")) && !/audit/.test(text("#clients"))`},
		{name: "link", click: `#links [href*="leafnode"]`, shows: `text("h1") === "EAST-2 ↔ EDGE" && parseFloat(text(".facts dd")) > 0`},
		{name: "traces", click: `nav [href$="traces"]`, shows: `["orders.new", "paid.transfer", "Not delivered"].every(s => text("#traces").includes(s))`},
		{
			name: "waterfall", click: `#traces [title="orders.new"]`,
			shows: `/Delivered to[^]*Timeline[^]*warehouse/.test(framed("body")) && one("iframe.panel").offsetHeight > 500`,
		},
		{
			name: "streams", click: `nav [href$="streams"]`,
			shows: `/PAYMENTS[^]*leader/.test(text("#streams")) && /lag \d/.test(text("#streams"))`,
		},
		{name: "stream", click: `#streams [href$="PAYMENTS"]`, shows: `all("#replicas tr").length === 3 && /leader/.test(text("#replicas")) &&
			/reports/.test(text("#consumers"))`},
		{name: "clients", click: `nav [href$="clients"]`, shows: `/webshop[^]*SHOP/.test(text("#clients"))`},
		{
			name: "drops", click: `nav [href$="drops"]`,
			shows: `/its sender may not publish it/.test(text("#drops")) && /from old-app/.test(text("#drops"))`,
		},
		{name: "explain", click: `nav [href$="explain"]`, shows: `one("#where")`},
	}
	for _, v := range views {
		b.click(v.click)
		b.await(v.shows)
		b.openLive(page, eval[string](b, "location.hash"), screens[0])
		b.await(v.shows)
		if v.name == "explain" {
			b.fill("#where", "subject", "orders.new", "user", "shop", "password", "demo")
			if got := b.explain(); !strings.HasPrefix(got, "Would be delivered to 7 clients and 1 stream.") {
				t.Errorf("a message of the shop: %s", got)
			}
		}
		for _, s := range slices.Backward(liveScreens) { // ends on a wide screen, for the next click
			b.setScreen(s)
			b.awaitFrameHeight()
			b.checkLayout(v.name + "-" + s.String())
		}
	}
	b.click(`nav [href$="clients"]`)
	b.await(`one("#clients")`)
	b.click(`th [href*="Published"]`)
	b.await(`one("[aria-sort]") && parseInt(text("#clients td:nth-child(5)")) > 0`)
	b.fill("#filter", "q", "PACKER")
	b.await(`all("#clients tr").length === 2 && location.hash.includes("q=PACKER")`)
	eval[any](b, "history.back()")
	b.await(`all("#clients tr").length > 2 && one("#filter input").value === ""`)
	for _, address := range []string{"#/constructor", "#/servers/%", "#/streams/a/b", "#/links/x"} {
		b.openLive(page, address, screens[0])
		b.await(`text("h1") === "Not found"`)
	}
}

// checkDemoFaults checks that each of the demo's five faults can be diagnosed from the live page alone: the drops have
// the message, and the button next to it leads to the reason. A single message is a finding only if it was refused.
func checkDemoFaults(t *testing.T, b *browser) {
	findings := map[string]string{"denied": "have denied 1 message on orders.v2.new", "full": "RECEIPTS is at a limit"}
	for fault, want := range map[string]string{
		"denied":   `user apprentice may not publish to "orders.v2.new": denied by "orders.>"`,
		"typo":     "nearest subjects: payment.*",
		"import":   `account SHOP does not import the service "refunds.*" that account BILLING exports`,
		"receiver": `its user may not receive this subject: denied by "news.staff"`,
		"full":     "refuses the message",
	} {
		b.openLive(startDemo(t, fault), "", screens[0])
		if finding, ok := findings[fault]; ok {
			b.await(fmt.Sprintf(`text("#findings").includes(%q)`, finding))
		}
		b.click(`nav [href$="drops"]`)
		b.click("#drops .button")
		b.await(`one("#then .verdict.bad")`)
		if got := eval[string](b, `document.querySelector("main").innerText`); !strings.Contains(got, want) {
			t.Errorf("%s: the page says %q, want %q", fault, got, want)
		}
		if fault == "typo" {
			b.click(`main [href*="explain"]`)
			b.await(`document.activeElement.name === "password"`)
			b.fill("#where", "password", "demo")
			if got := b.explain(); !strings.Contains(got, "Similar subjects that somebody subscribes to: payment.*") {
				t.Errorf("the trace says %q", got)
			}
		}
	}
}

// checkLiveTraces publishes one message that is traced to its account's destination, and one that a standing watch
// traces. The first subject contains HTML, which must be shown as plain text.
func checkLiveTraces(t *testing.T, b *browser) {
	srv := harness.StartBinary(t, `accounts { APP { users: [ {user: app, password: a} ], msg_trace: { dest: "trace.app" } } }
		trace { sample: [ {account: APP, subject: "watched.>"} ] }
		ui: true`)
	b.openLive(srv.MonitorURL()+"/ui/", "#/traces", screens[0])
	b.await(`/standing watch/.test(text(".empty"))`)
	const subject = "<img/src=x>.new"
	nc := harness.Connect(t, srv, nats.UserInfo("app", "a"))
	harness.Subscribe(t, nc, "watched.>")
	harness.Publish(t, nc, "watched.one", "")
	harness.PublishMsg(t, nc, &nats.Msg{Subject: subject, Header: nats.Header{"traceparent": {"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}}})
	b.await(`all("#traces tr").length === 2`)
	for _, c := range []struct{ filter, value, want string }{
		{"subject", "*.new", subject}, {"subject", "x.new", ""}, {"subject", "img", subject}, {"subject", "watched.>", "watched.one"},
		{"error", "any", subject}, {"error", "no interest", subject}, {"source", "watch", "watched.one"}, {"source", "account", subject},
	} {
		b.fill("#filter", c.filter, c.value)
		b.await(fmt.Sprintf(`all(".trace").map(a => a.innerText).join() === %q`, c.want))
		b.fill("#filter", c.filter, "")
	}
	b.click(".trace:has(.bad)")
	b.await(fmt.Sprintf(`framed("h1") === %q && framed(".verdict") === "Not delivered (no interest): nobody subscribes to it."`, subject))
	b.click(`nav [href$="servers"]`)
	b.await(`text("#state") === "1 server, 1 client" && one("#servers") && text("#servers a").length < 20`) // a short form of its ID
	b.checkLayout("single-server")
}

// checkOutage kills a server. The overview must put that first, and the stream shows the replica that it has lost.
func checkOutage(t *testing.T, b *browser) {
	servers := harness.StartJetStreamCluster(t, harness.JetStreamOptions{
		Names: []string{"n0", "n1", "n2"}, Starter: harness.StartBinary, Config: "ui: true",
	}).Servers
	js, err := jetstream.New(harness.Connect(t, servers[0]))
	if err != nil {
		t.Fatal(err)
	}
	harness.WaitUntil(t, "the stream is created", func() bool {
		_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Replicas: 3})
		return err == nil
	})
	b.openLive(servers[0].MonitorURL()+"/ui/", "", screens[0])
	b.await(`text("#state").startsWith("3 servers")`)
	harness.Kill(t, servers[2])
	b.await(`/^The server n2 (does not answer|has been gone)/.test(text("#findings"))`)
	b.checkLayout("outage")
	b.click(`#findings [href$="servers"]`)
	b.await(`/n2/.test(text("#servers"))`)
	b.click(`nav [href$="streams"]`)
	b.click(`#streams [href$="ORDERS"]`)
	b.await(`/n2\s+offline/.test(text("#replicas")) && /leader/.test(text("#replicas"))`)
}
