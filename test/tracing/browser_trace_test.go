package tracing_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/trace"
)

// screens lists the displays on which the pages are tested.
var screens = []screen{{"light", 1280, 900, false}, {"dark", 1280, 900, true}, {"phone", 360, 740, false}}

// pageSummary is a summary of a rendered page, as returned by the scripts look and liveSummaryScript.
type pageSummary struct {
	Servers, Hops, Rows, Scripts int
	Wide                         bool     // the page is wider than the screen
	Outside                      []string // texts that are wider than their card
}

const traceSummaryScript = `(() => {
	const drawing = [...document.querySelectorAll("main .drawing[role]")].filter(d => d.getBoundingClientRect().width > 0);
	if (drawing.length !== 1) throw Error(drawing.length + " drawings are shown");
	const outside = [];
	for (const card of drawing[0].querySelectorAll(".card")) {
		const box = card.querySelector("rect").getBoundingClientRect();
		for (const text of card.querySelectorAll("text")) {
			const r = text.getBoundingClientRect();
			if (r.left < box.left || r.right > box.right) outside.push(text.textContent);
		}
		const [name, time] = [card.querySelector(".name"), card.querySelector(".time")];
		if (time && name.getBoundingClientRect().right > time.getBoundingClientRect().left) outside.push(name.textContent);
	}
	return {
		servers: drawing[0].querySelectorAll(".card").length - 1, hops: drawing[0].querySelectorAll(".hop").length,
		rows: document.querySelectorAll("tr.arrival").length, scripts: document.querySelectorAll("script").length,
		wide: document.documentElement.scrollWidth > document.documentElement.clientWidth, outside,
	};
})()`

// focusServerScript is a script that moves the keyboard focus to the server B-2, as the tab key would. It returns the
// hops and the table row that the page then highlights.
const focusServerScript = `(() => {
	const drawing = document.querySelector(".drawing.wide");
	[...drawing.querySelectorAll("a")].find(a => a.ariaLabel === "B-2").focus();
	const hops = [...drawing.querySelectorAll(".hop.on title")].map(t => t.textContent);
	if (getComputedStyle(document.querySelector(".legend .hop")).opacity !== "1") throw Error("the legend fades too");
	return hops.join("; ") + " | " + document.querySelector("tr.on th").innerText.trim();
})()`

// waterfallFaultsScript lists the words that are broken across lines, and what is wrong with the time axis.
const waterfallFaultsScript = `(() => {
	const faults = [], texts = document.createTreeWalker(document.querySelector("main"), NodeFilter.SHOW_TEXT);
	while (texts.nextNode()) {
		if (!texts.currentNode.parentElement.closest("tbody")) continue;
		for (const word of texts.currentNode.data.matchAll(/\S+/g)) {
			const range = new Range();
			range.setStart(texts.currentNode, word.index);
			range.setEnd(texts.currentNode, word.index + word[0].length);
			if (new Set([...range.getClientRects()].map(r => r.top)).size > 1) faults.push("broken: " + word[0]);
		}
	}
	const ticks = [...document.querySelectorAll(".ticks text")].map(t => t.getBoundingClientRect());
	if (ticks.length < 3 || ticks.some((t, i) => !t.width || i > 0 && t.left < ticks[i - 1].right)) faults.push("ticks are missing or overlap");
	if (ticks.at(-1).right < innerWidth - 50) faults.push("the axis ends before the page does");
	return faults;
})()`

// checkTracePage opens a trace page on every screen, and checks that it shows the given numbers of servers and hops
// without overflowing.
func checkTracePage(t *testing.T, b *browser, name, file string, servers, hops int) {
	t.Helper()
	for _, s := range screens {
		b.open(file, s)
		got := eval[pageSummary](b, traceSummaryScript)
		if got.Servers != servers || got.Hops != hops || got.Rows != hops || got.Scripts != 1 {
			t.Errorf("%s, %v: %+v, want %d servers and %d hops", name, s, got, servers, hops)
		}
		if got.Wide || len(got.Outside) > 0 {
			t.Errorf("%s, %v: too wide for the screen is %v, for their cards %q", name, s, got.Wide, got.Outside)
		}
		b.screenshot(name + "-" + s.String())
	}
	if len(b.problems) > 0 {
		t.Errorf("%s: %s", name, strings.Join(b.problems, "\n"))
		b.problems = nil
	}
}

// TestTracePage opens traces that were saved as HTML files. It covers a trace from the demo, traces of large systems,
// and names that contain markup.
func TestTracePage(t *testing.T) {
	midge := harness.Binary(t)
	b := startBrowser(t)
	t.Run("demo", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "trace.html")
		if out, err := exec.Command(midge, "demo", "--html", file).CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		page, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		servers := strings.Count(string(page), `class="arrival"`)
		checkTracePage(t, b, "demo", file, servers, servers)
	})
	t.Run("a fault", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "trace.html")
		if out, err := exec.Command(midge, "demo", "--fault", "denied", "--html", file).CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		checkTracePage(t, b, "fault", file, 1, 1)
		if text := eval[string](b, "document.querySelector('.verdict').innerText"); !strings.Contains(text, "user apprentice may not publish") {
			t.Errorf("the page says %q", text)
		}
	})
	t.Run("3 clusters of 3", func(t *testing.T) {
		checkTracePage(t, b, "3x3", writeTracePage(t, "orders.new", superCluster(3, 3)...), 9, 9)
	})
	t.Run("200 servers", func(t *testing.T) {
		checkTracePage(t, b, "200", writeTracePage(t, "orders.new", superCluster(4, 50)...), 200, 200)
	})
	t.Run("troubles", func(t *testing.T) {
		file := writeTracePage(t, "orders.new", anomalousTraces()...)
		checkTracePage(t, b, "troubles", file, 6, 7)
		b.open(file, screens[0])
		got := eval[string](b, focusServerScript)
		if want := "to A-1; to B-1 by gateway; to B-2 by route | B-2 in cluster B by route (no trace came from it)"; got != want {
			t.Errorf("with the focus on B-2 the page shows %q, want %q", got, want)
		}
	})
	t.Run("private domains", func(t *testing.T) {
		const ms = time.Millisecond
		first := traceMessage("factory-stuttgart-1", "", "", ingressEvent(0, trace.Client, "shop"), egressEvent(ms/10, trace.Leaf, "HUB-1", "1"))
		first.Request.Header["Nats-Expected-Last-Subject-Sequence"] = []string{"12345678901234567890"}
		hub := traceMessage("HUB-1", "acme-hub", "1", ingressEvent(ms, trace.Leaf, "factory-stuttgart-1"),
			egressEvent(2*ms, trace.Client, "acme-hub", ""), egressEvent(3*ms, trace.Leaf, "CARRIER", "1.482019374"))
		hub.Server.ID, hub.Server.Seq = "", 0
		last := traceMessage("warehouse-rotterdam-2", "", "1.482019374.730194826", ingressEvent(7*ms, trace.Leaf, "CARRIER"),
			egressEvent(8*ms, trace.Client, "inventory-reconciliation", ""))
		file := writeTracePage(t, "orders.new", first, hub, last)
		checkTracePage(t, b, "domains", file, 4, 4)
		for _, s := range []screen{{"phone", 390, 800, false}, {"wide", 1920, 1000, false}} {
			b.open(file, s)
			if got := eval[[]string](b, waterfallFaultsScript); len(got) > 0 {
				t.Errorf("%v: %q", s, got)
			}
		}
	})
	t.Run("names of strangers", func(t *testing.T) {
		const script = `<script>document.title="taken"</script>`
		first := traceMessage("الخادم الرئيسي", "القاهرة", "", ingressEvent(0, trace.Client, script),
			egressEvent(10*time.Microsecond, trace.Client, script, ""), egressEvent(11*time.Microsecond, trace.Client, "مشترك الطلبات الجديدة", ""),
			egressEvent(12*time.Microsecond, trace.Route, "\"><img src=x onerror=alert(1)>", "1"))
		first.Request.Header["اسم"] = []string{script}
		second := traceMessage("\"><img src=x onerror=alert(1)>", "القاهرة", "1", ingressEvent(time.Millisecond, trace.Route, "الخادم الرئيسي"))
		checkTracePage(t, b, "strangers", writeTracePage(t, "طلبات.جديد."+script, first, second), 2, 2)
		if title := eval[string](b, "document.title"); !strings.HasPrefix(title, "طلبات.جديد.<script>") {
			t.Errorf("the title is %q", title)
		}
	})
}
