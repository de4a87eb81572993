package browser_test

import (
	"bufio"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/test/harness"
)

// startDemo runs "midge demo" until the test ends. The fault argument selects the fault that keeps one message from
// being delivered. startDemo returns the URLs of the demo's live page and of its first server.
func startDemo(t *testing.T, fault string) (page, server string) {
	t.Helper()
	demo := exec.Command(harness.Binary(t), "demo", "--keep", "--fault", fault)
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
	address := regexp.MustCompile(`http://\S+/ui/|nats://127\S+`)
	for lines := bufio.NewScanner(out); lines.Scan(); {
		switch url := address.FindString(lines.Text()); {
		case strings.HasPrefix(url, "http"):
			page = url
		case page != "" && url != "":
			return page, url
		}
	}
	t.Fatal("the demo names no page")
	return "", ""
}

// overflowingTextsScript is a JavaScript expression that lists the texts in the visible drawing that overflow their server's
// card.
const overflowingTextsScript = `[...document.querySelectorAll(".drawing .card text")].filter(text => text.getBoundingClientRect().width > 0 &&
	text.getBoundingClientRect().right > text.parentElement.querySelector("rect").getBoundingClientRect().right - 5).map(text => text.textContent)`

// liveSummaryScript is a script that waits until the live page shows all servers with their rates, and then returns a summary of
// the page.
const liveSummaryScript = `(async () => {
	const rows = id => [...document.querySelectorAll("#" + id + " tr")].map(row => row.innerText);
	while (rows("servers").length < 6 || !rows("streams").join().includes("INVOICES") || document.querySelector("#servers td:nth-child(2)").innerText === "")
		await new Promise(done => new MutationObserver((_, o) => { o.disconnect(); done(); }).observe(document.body, { subtree: true, childList: true, characterData: true }));
	const drawing = [...document.querySelectorAll(".drawing")].filter(d => d.getBoundingClientRect().width > 0);
	const outside = ` + overflowingTextsScript + `;
	return {
		servers: rows("servers").length, hops: rows("links").length, rows: drawing[0].querySelectorAll(".card").length, scripts: document.scripts.length,
		wide: document.documentElement.scrollWidth > document.documentElement.clientWidth, outside,
	};
})()`

// submitFormScript is a script that fills in and submits the form that asks where a message would be delivered. It returns the
// verdict in the response.
const submitFormScript = `(async () => {
	const form = document.querySelector("#where"), frame = document.querySelector("#answer");
	for (const [name, value] of Object.entries({ subject: "orders.new", user: "shop", password: "demo" })) form.elements[name].value = value;
	const loaded = new Promise(done => frame.addEventListener("load", done, { once: true }));
	form.querySelector("button").click();
	await loaded;
	const page = frame.contentDocument;
	return page.querySelector(".verdict").innerText + (page.documentElement.scrollWidth > page.documentElement.clientWidth ? " (too wide)" : "");
})()`

// TestLivePage opens the live page in a browser, as an operator would. It covers the demo's system of two clusters and
// a leafnode, traced messages, dropped messages, and systems with many servers or clients.
func TestLivePage(t *testing.T) {
	b := startBrowser(t)
	for name, look := range map[string]func(*testing.T, *browser){
		"demo": checkDemo, "traces": checkLiveTraces, "many servers": checkManyServers, "many clients": checkManyClients,
		"faults": checkDemoFaults,
	} {
		t.Run(name, func(t *testing.T) {
			look(t, b)
			b.visit("about:blank", screens[0]) // leave the page, or it would keep sending requests to its server
			if len(b.problems) > 0 {
				t.Error(strings.Join(b.problems, "\n"))
				b.problems = nil
			}
		})
	}
}

func checkDemo(t *testing.T, b *browser) {
	url, _ := startDemo(t, "denied")
	b.allowedURLPrefix = url
	const lost = "its sender may not publish it"
	for _, s := range screens {
		b.visit(url, s)
		got := eval[pageSummary](b, liveSummaryScript)
		const servers, edge = 6, 1 // the leafnode has another system account, so only its link is known
		if got.Servers != servers || got.Rows != servers+edge || got.Hops < servers || got.Scripts != 1 {
			t.Errorf("%v: %+v, want %d servers, each with a link", s, got, servers)
		}
		if got.Wide || len(got.Outside) > 0 {
			t.Errorf("%v: too wide for the screen is %v, for their cards %q", s, got.Wide, got.Outside)
		}
		if text := eval[string](b, "document.querySelector('#drops').innerText"); !strings.Contains(text, lost) || !strings.Contains(text, "from ") {
			t.Errorf("%v: the lost message is told by %q", s, text)
		}
		if text := eval[string](b, submitFormScript); !strings.HasPrefix(text, "Would be delivered to 7 clients and 1 stream.") || strings.Contains(text, "too wide") {
			t.Errorf("%v: a message of the shop %s", s, text)
		}
		b.screenshot("live-" + s.String())
	}
}

// askWhyScript is a script that clicks the button next to a dropped message, completes the form with the sender's
// credentials, and submits it. It returns the name of the field that got the focus, and the verdict in the response.
const askWhyScript = `(async user => {
	const changed = () => new Promise(done => new MutationObserver((_, o) => { o.disconnect(); done(); }).observe(document.body, { subtree: true, childList: true }));
	while (!document.querySelector("#drops button")) await changed();
	const form = document.querySelector("#where"), frame = document.querySelector("#answer");
	document.querySelector("#drops button").click();
	const asks = document.activeElement.name;
	form.elements.user.value ||= user;
	form.elements.password.value = "demo";
	const loaded = new Promise(done => frame.addEventListener("load", done, { once: true }));
	form.querySelector("button").click();
	await loaded;
	return asks + ": " + frame.contentDocument.querySelector(".verdict").innerText;
})`

// checkDemoFaults checks that each of the demo's five faults can be diagnosed from the live page alone: the page lists a
// dropped message, and the button next to it leads to the reason.
func checkDemoFaults(t *testing.T, b *browser) {
	for fault, want := range map[string]string{
		"denied":   `password: Not delivered (permission): user apprentice may not publish to "orders.v2.new": denied by "orders.>".`,
		"typo":     "password: Not delivered (no interest): nobody subscribes to it.\nSimilar subjects that somebody subscribes to: payment.*",
		"import":   `password: Not delivered (missing import): account SHOP does not import the service "refunds.*" that account BILLING exports.`,
		"receiver": `password: Not delivered (permission): Client 15 "reader" of user visitor subscribes to it, but its user may not receive this subject: denied by "news.staff".`,
		"full":     "user: Not stored in stream RECEIPTS: it has as many messages as its max_msgs allows.",
	} {
		b.allowedURLPrefix, _ = startDemo(t, fault)
		b.visit(b.allowedURLPrefix, screens[0])
		if got := eval[string](b, askWhyScript+`("billing")`); !strings.HasPrefix(got, want) {
			t.Errorf("%s: the page says %q, want %q", fault, got, want)
		}
		b.screenshot("why-" + fault)
	}
}

// openTrace is a script that clicks the first traced message on the page, and returns the heading and the verdict that
// the iframe then shows.
const openTrace = `(async () => {
	while (!document.querySelector("#traces a"))
		await new Promise(done => new MutationObserver((_, o) => { o.disconnect(); done(); }).observe(document.body, { subtree: true, childList: true }));
	const frame = document.querySelector("#answer");
	const loaded = new Promise(done => frame.addEventListener("load", done, { once: true }));
	document.querySelector("#traces a").click();
	await loaded;
	return frame.contentDocument.querySelector("h1").innerText + ": " + frame.contentDocument.querySelector(".verdict").innerText;
})()`

// filterTraces is a script that fills in the filter of the trace list, and returns the number of messages that are
// still listed.
const filterTraces = `(fields => {
	const form = document.querySelector("#filter");
	form.reset();
	for (const [name, value] of Object.entries(fields)) form.elements[name].value = value;
	form.dispatchEvent(new Event("input"));
	const left = document.querySelectorAll("#traces a").length;
	form.reset();
	form.dispatchEvent(new Event("input"));
	return left;
})(%s)`

// checkLiveTraces publishes a traced message. The message must appear on the live page immediately, and a click on it must
// show its path. The subject contains HTML, which must be shown as plain text.
func checkLiveTraces(t *testing.T, b *browser) {
	srv := harness.StartBinary(t, `accounts { APP { users: [ {user: app, password: a} ], msg_trace: { dest: "trace.app" } } }
		ui: true`)
	b.allowedURLPrefix = srv.MonitorURL() + "/ui/"
	b.visit(b.allowedURLPrefix, screens[0])
	eval[bool](b, `(async () => { while (!document.querySelector("#servers td")) await new Promise(requestAnimationFrame); return true })()`)
	const subject = "<img/src=x>.new"
	nc := harness.Connect(t, srv, nats.UserInfo("app", "a"))
	harness.PublishMsg(t, nc, &nats.Msg{Subject: subject, Header: nats.Header{"traceparent": {"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}}})
	if got, want := eval[string](b, openTrace), subject+": Not delivered (no interest): nobody subscribes to it."; got != want {
		t.Errorf("the frame shows %q, want %q", got, want)
	}
	for filter, want := range map[string]int{
		`{subject: "*.new"}`: 1, `{subject: "x.new"}`: 0, `{subject: "img"}`: 1, `{subject: ">", error: "any"}`: 1, `{error: "no interest"}`: 1,
	} {
		if got := eval[int](b, fmt.Sprintf(filterTraces, filter)); got != want {
			t.Errorf("with the filter %s %d messages are listed, want %d", filter, got, want)
		}
	}
	eval[bool](b, `(async () => { while (document.querySelector("#state").innerText !== "1 server, 1 client") await new Promise(requestAnimationFrame); return true })()`)
	if outside := eval[[]string](b, overflowingTextsScript); len(outside) > 0 { // the server is called by its id, which is long
		t.Errorf("texts are wider than their card: %q", outside)
	}
	b.screenshot("live-traces")
}
