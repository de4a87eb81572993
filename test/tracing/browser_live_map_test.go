package tracing_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/flowmap"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/judge/findings"
)

// fakeFlows reports a shop with three troubles: a service fails, an instance is slow, and a consumer is behind. The
// rates of its other applications change with each report.
type fakeFlows struct {
	numOthers  int
	numReports atomic.Int64
}

func countsOf(messages, errors uint64, took time.Duration) flows.Counts {
	c := flows.Counts{Messages: messages, Errors: errors, Failures: flows.Failures{Failed: errors}}
	if took > 0 {
		c.Took.Observe(took, messages)
	}
	return c
}

func (f *fakeFlows) report(q flows.Query) (*flows.Report, error) {
	const ms = time.Millisecond
	if q.Since.IsZero() {
		q.Since = time.Now().Add(-5 * time.Minute)
	}
	r := &flows.Report{Since: q.Since, Until: q.Since.Add(5 * time.Minute), Servers: []string{"A-1"}}
	add := func(k flows.Key, instances ...flows.Counts) *flows.Flow {
		flow := flows.Flow{Key: k}
		for i, c := range instances {
			flow.Add(c)
			instance := flows.Instance{Server: "A-1", CID: uint64(i + 7), Name: fmt.Sprintf("%s-%d", k.Client, i+1)}
			flow.Instances = append(flow.Instances, flows.InstanceCounts{Instance: instance, Counts: c})
		}
		r.Flows = append(r.Flows, flow)
		return &r.Flows[len(r.Flows)-1]
	}
	key := func(role flows.Role, client, subject string) flows.Key {
		return flows.Key{Account: "SHOP", Role: role, Client: client, Subject: subject}
	}
	link := func(from, to flows.Key, messages uint64) {
		r.Lines = append(r.Lines, flows.Line{From: from, To: to, Messages: messages})
	}
	orders, backup := flows.Key{Account: "SHOP", Stream: "ORDERS"}, flows.Key{Account: "SHOP", Stream: "BACKUP"}
	newOrders := add(key(flows.Send, "webshop", "orders.*.new"), countsOf(30000, 0, 0)).Key
	link(newOrders, orders, 30000)
	link(orders, backup, 30000)
	link(newOrders, add(key(flows.Receive, "<img/src=x>\u202e", "orders.>"), countsOf(30000, 0, 0)).Key, 30000)
	prices := add(key(flows.Send, "webshop", "prices.*"), countsOf(60000, 0, 2*ms), countsOf(30000, 0, 2*ms)).Key
	link(prices, add(key(flows.Receive, "pricing", "prices.*"), countsOf(30000, 0, ms), countsOf(30000, 0, ms), countsOf(30000, 0, 80*ms)).Key, 90000)
	pay := add(key(flows.Send, "webshop", "pay"), countsOf(3000, 900, 9*ms)).Key
	link(pay, add(flows.Key{Account: "BANK", Role: flows.Receive, Client: "payments", Subject: "charge"}, countsOf(3000, 900, 8*ms)).Key, 3000)
	link(backup, add(flows.Key{Account: "SHOP", Role: flows.Consume, Client: "archiver", Stream: "BACKUP", Consumer: "*"}, countsOf(30000, 0, 3*ms)).Key, 30000)
	packed := add(key(flows.Send, "warehouse", "packed"), countsOf(9000, 0, 0)).Key
	link(packed, add(key(flows.Receive, "webshop", "packed"), countsOf(9000, 0, 0)).Key, 9000)
	add(key(flows.Send, "archiver", "archive.done"), countsOf(30, 0, 0))
	behind := add(flows.Key{Account: "SHOP", Role: flows.Consume, Client: "warehouse", Stream: "ORDERS", Consumer: "pack"}, countsOf(9000, 0, 30*ms))
	link(orders, behind.Key, 9000)
	behind.BacklogGrowth = 21000
	behind.Sampled = true
	behind.Waited.Observe(40*time.Second, 9000)
	behind.Past = &flows.Past{Since: r.Since.Add(-time.Hour), Length: time.Hour, Last: r.Until, ChangedAt: r.Since}
	behind.Past.Usual.Waited.Observe(5*time.Second, 360)
	turn := int(f.numReports.Add(1))
	for i := range f.numOthers / 2 {
		topic, messages := fmt.Sprintf("team%d.events.*", i%40), uint64(9000+(i*7919+turn*i*131)%3000)
		from := add(key(flows.Send, fmt.Sprintf("producer-%c%c", 'a'+i/26, 'a'+i%26), topic), countsOf(messages, 0, 0)).Key
		add(key(flows.Receive, fmt.Sprintf("reader-%c%c", 'a'+i/26, 'a'+i%26), topic), countsOf(messages, 0, 0))
		for j := i % 40; j < f.numOthers/2; j += 40 {
			link(from, key(flows.Receive, fmt.Sprintf("reader-%c%c", 'a'+j/26, 'a'+j%26), topic), messages)
		}
	}
	if f.numOthers > 0 {
		r.Unanswered = []string{"A-2"}
	}
	r.Marks = []flows.Mark{{Time: r.Since.Add(3 * time.Minute), Kind: "reload", Server: "A-1"}}
	for i := range 30 {
		c := countsOf(uint64(3000+i*i%7*90), uint64(i/18*60), time.Duration(2+i/18*30)*ms)
		r.Total = append(r.Total, flows.Point{Time: r.Since.Add(time.Duration(i) * flows.Step), Length: flows.Step, Counts: c})
	}
	if q.Findings {
		r.Verdict = findings.Judge(r, nil, flows.AccountNames(r))
	}
	if q.Detail != nil {
		r.Flows = slices.DeleteFunc(r.Flows, func(flow flows.Flow) bool { return flow.Key != *q.Detail })
		r.Flows[0].Series = r.Total
	}
	return r, nil
}

// mapFaultsScript is a JavaScript expression that lists the boxes and labels of the map that overlap another, or
// are too small to read.
const mapFaultsScript = `[...document.querySelectorAll(".map .box, .map .label")].filter((box, i, all) => {
	const a = box.getBoundingClientRect();
	return a.height < 26 || all.slice(0, i).map(o => o.getBoundingClientRect())
		.some(b => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom);
}).map(box => box.title)`

// checkMap finds three troubles and the bad instance among 5 applications and among 200. Names stay text.
func checkMap(t *testing.T, b *browser) {
	for _, numOthers := range []int{0, 195} {
		fake := &fakeFlows{numOthers: numOthers}
		page := serveFakeSystem(t, fakeSurvey{clusters: 1, servers: 1}, fake.report)
		look := func(name, shows string) {
			t.Helper()
			b.await(shows + ` && !one("main img") && !/\u202e/.test(text("main"))`)
			for _, s := range slices.Backward(liveScreens) {
				b.setScreen(s)
				b.checkLayout(fmt.Sprintf("%s-%d-%v", name, 5+numOthers, s))
				if faults := eval[[]string](b, mapFaultsScript); len(faults) > 0 {
					t.Errorf("%s on %v: the boxes %q overlap or are too small", name, s, faults)
				}
			}
		}
		b.openLive(page, "", screens[0])
		look("map", `/payments answered 900[^]*pricing-3 .*takes[^]*ORDERS > pack is behind/.test(text("#findings")) &&
			/payments/.test(text(".box.bad")) && all(".box.warning").length === 2 && all(".box.stream").length === 2 &&
			/were sampled/.test(text("#gaps"))`)
		if numOthers > 0 {
			b.await(`/of 202 app/.test(text("#map .remarks")) && all(".box, .left-out a").length === 202 && /No answer from A-2/.test(text("#gaps"))`)
			// The other applications change their ranks with each report, but the map stands still.
			const positions = `all("foreignObject").map(f => f.querySelector("bdi").textContent + f.getAttribute("y")).join()`
			b.await(`(window.positions = ` + positions + `, window.rates = text("#flows"))`)
			b.await(`window.rates !== text("#flows")`)
			b.await(`window.positions === ` + positions)
			b.fill("#filter", "q", "reader-cb")
			b.await(`all(".box").length === 4 && !one(".left-out") && /payments/.test(text("#findings"))`)
			b.fill("#filter", "q", "")
		}
		b.fill("#filter", "last", "1h")
		b.click(`.box[title^="pricing"] .marked[href*="last=1h"]`)
		look("flow", `text("h1") === "pricing receives prices.*" && /^pricing-3\s+stands out/.test(text("#instances")) &&
			all("#instances tr").length === 3 && all(".plot").length === 3 && /A-1 reloaded/.test(text("#marks"))`)
		b.await(fmt.Sprintf(`/No answer from A-2/.test(text("main")) === %v`, numOthers > 0))
		b.await(`one(".plot").dispatchEvent(new PointerEvent("pointermove", {bubbles: true, clientX: 300})) && all(".cursor").length === 3`)
		b.fill("#filter", "until", "2026-12-20T09:30")
		b.openLive(page, eval[string](b, "location.hash"), screens[0])
		b.await(`one("[name=last]")?.value === "1h" && one("[name=until]").value === "2026-12-20T09:30" && /^2026-12-20/.test(text("#marks"))`)
		b.click(`main [href*="explain"]`)
		b.await(`one("#where [name=subject]")?.value === "prices.1"`)
	}
}

// checkFailingInstance runs a service whose second instance always fails. The page opens afterwards, and names it.
func checkFailingInstance(t *testing.T, b *browser) {
	srv := harness.StartBinary(t, "ui: true")
	for _, name := range []string{"stock-1", "stock-2"} {
		nc := harness.Connect(t, srv, nats.Name(name))
		response := &nats.Msg{}
		if name == "stock-2" {
			response.Header = nats.Header{"Nats-Service-Error": {"no database"}, "Nats-Service-Error-Code": {"500"}}
		}
		if _, err := nc.QueueSubscribe("stock.*", "stock", func(m *nats.Msg) { m.RespondMsg(response) }); err != nil {
			t.Fatal(err)
		}
		if err := nc.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	shop := harness.Connect(t, srv, nats.Name("shop"))
	for i := range 100 {
		if _, err := shop.Request(fmt.Sprint("stock.", i), nil, time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	b.openLive(srv.MonitorURL()+"/ui/", "", screens[0])
	b.await(`/stock-2 .* with error 500/.test(text("#findings")) && /stock-2/.test(text(".box.bad")) && text(".map .label bdi") === "stock.*"`)
	b.checkLayout("failing-map")
	b.click("#findings a")
	b.await(`/^stock-2\s+stands out[^]*100%[^]*stock-1/.test(text("#instances"))`)
	b.checkLayout("failing-flow")
}

// checkMapFile opens the page of midge flows --html, which needs no other file.
func checkMapFile(t *testing.T, b *browser) {
	report, _ := new(fakeFlows).report(flows.Query{Since: publishTime, Findings: true})
	var page bytes.Buffer
	if err := flowmap.WriteHTML(&page, report, report.Findings, ""); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "flows.html")
	if err := os.WriteFile(file, page.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	b.open(file, screens[0])
	b.await(`/pricing-3/.test(text("ul")) && all("tr").length === 12 && all(".box").length === 8 && !one("img") && ` + mapFaultsScript + `.length === 0`)
	b.screenshot("flows-file")
	b.click(`.label a[title="pay"]`)
	b.await(`/sends on pay/.test(text("tr:target"))`)
}
