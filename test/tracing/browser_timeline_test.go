package tracing_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// order collects the lifecycle events of a message in the stream ORDERS.
type order struct {
	matches trace.LifeMatches
	events  []trace.Life
}

// attempt adds a delivery that ends with an event of the given type, or has not ended if that is empty.
func (o *order) attempt(consumer, client string, number uint64, from, to time.Duration, end trace.LifeType) {
	if number == 1 {
		o.match(consumer)
	}
	e := trace.Life{
		Type: trace.LifeDeliver, Time: afterPublish(from), Stream: "ORDERS", Seq: 17, Consumer: consumer, Deliveries: number,
		Client: trace.LifeClientInfo{Name: client}, Acknowledged: true, Feed: "f",
	}
	o.events = append(o.events, e)
	if end != "" {
		e.Type, e.Time = end, afterPublish(to)
		o.events = append(o.events, e)
	}
}

func (o *order) match(consumer string) {
	o.matches.Consumers = append(o.matches.Consumers, trace.LifeConsumer{Name: consumer})
}

// writePage writes the page of the order as it is at the given age, and returns its file.
func (o *order) writePage(t *testing.T, age time.Duration) string {
	t.Helper()
	at := afterPublish(420 * time.Microsecond)
	root := &link.Node{Message: traceMessage("EAST-1", "", "", ingressEvent(0, trace.Client, "shop"),
		trace.Event{Type: trace.JetStreamType, Time: at, Stream: "ORDERS", StoredSubject: "orders.new"})}
	events := append([]trace.Life{{Type: trace.LifeStored, Time: at, Stream: "ORDERS", Seq: 17, Matches: &o.matches}}, o.events...)
	var page strings.Builder
	err := tracepage.HTML(&page, &tracepage.Report{
		Root: root, Subject: "orders.new", Size: 14, Delivered: true, Published: publishTime,
		Timeline: []*timeline.Message{timeline.Build(root, events, age)},
	})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "trace.html")
	if err := os.WriteFile(file, []byte(page.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

// timelineFaultsScript lists the labels of the timeline's axis that overlap, and the bars that cannot be seen.
const timelineFaultsScript = `(() => {
	const ticks = [...document.querySelectorAll(".life .ticks text")];
	const overlapping = ticks.filter((t, i) => i > 0 && t.getBoundingClientRect().left < ticks[i - 1].getBoundingClientRect().right);
	const unseen = [...document.querySelectorAll(".life .bars rect")].filter(r => r.getBoundingClientRect().width < 2);
	return [...overlapping.map(t => "overlaps: " + t.textContent), ...unseen.map(r => "no bar: " + r.closest("tr").innerText)];
})()`

// The page of a late order names the slow consumer and its client, among 1, 3 and 50 consumers. [D-44]
func TestTimelinePage(t *testing.T) {
	const micro, ms = time.Microsecond, time.Millisecond
	b := startBrowser(t)
	var one, three, fifty order
	one.attempt("billing", "worker-1", 1, 600*micro, 30*time.Second, trace.LifeTimeout)
	one.attempt("billing", "worker-2", 2, 30*time.Second, 3*time.Minute, trace.LifeAck)
	three.match("audit")
	three.attempt("shipping", "packer", 1, 700*micro, 4*ms, trace.LifeAck)
	three.attempt("billing", "worker-1", 1, 600*micro, 21*ms, trace.LifeNak)
	three.attempt("billing", "worker-2", 2, 22*ms, 1100*ms, trace.LifeAck)
	for i := range time.Duration(49) {
		fifty.attempt(fmt.Sprintf("region-%02d", i), fmt.Sprintf("sync-%02d", i), 1, 600*micro+20*i*micro, 2*ms+i*i%37*ms, trace.LifeAck)
	}
	fifty.attempt("fraud-check", "scorer-7", 1, 900*micro, 4200*ms, trace.LifeAck)
	for _, c := range []struct {
		name           string
		order          *order
		age            time.Duration
		consumers      int
		class, verdict string
		slowest        string
	}{
		{"1", &one, 4 * time.Minute, 1, "good", "Acknowledged by 1 of 1 consumer in 3m.\nThe slowest was billing", "worker-2"},
		{"3", &three, 1500 * ms, 3, "partly", "Acknowledged by 2 of 3 consumers in 1.1s; audit has not pulled it.\nThe slowest was billing", "worker-2"},
		{"50", &fifty, 5 * time.Second, 50, "good", "Acknowledged by 50 of 50 consumers in 4.2s.\nThe slowest was fraud-check", "scorer-7"},
	} {
		file := c.order.writePage(t, c.age)
		for _, s := range screens {
			b.open(file, s)
			if got := eval[string](b, `document.querySelector(".verdict.`+c.class+`").innerText`); !strings.HasPrefix(got, c.verdict) {
				t.Errorf("%s, %v: the verdict is %q", c.name, s, got)
			}
			b.await(fmt.Sprintf(`all(".life .consumer").length === %d && text(".slowest .who") === %q`, c.consumers, c.slowest))
			if faults := eval[[]string](b, layoutFaultsScript+".concat("+timelineFaultsScript+")"); len(faults) > 0 {
				t.Errorf("%s, %v: %q", c.name, s, faults)
			}
			b.screenshot("timeline-" + c.name + "-" + s.String())
		}
	}
	if len(b.problems) > 0 {
		t.Error(strings.Join(b.problems, "\n"))
	}
}

// Of a row that is not over, the time that still grows stands out. [D-44]
func TestTimelineHighlightsTheGrowingTime(t *testing.T) {
	b := startBrowser(t)
	var o order
	o.match("audit")
	o.attempt("billing", "worker-1", 1, 4*time.Millisecond, 0, "")
	o.attempt("mail", "mailer-1", 1, time.Millisecond, 2*time.Millisecond, trace.LifeNak)
	o.events[len(o.events)-1].Delay = time.Minute
	file := o.writePage(t, 5500*time.Millisecond)
	for _, s := range screens {
		b.open(file, s)
		got := eval[[]string](b, `[...document.querySelectorAll(".life td.time")].
			filter(cell => getComputedStyle(cell).fontWeight === "600").map(cell => cell.classList[1] + " " + cell.textContent)`)
		slices.Sort(got)
		if want := []string{"took 5.5s", "waited 5.5s", "waited 5.5s"}; !slices.Equal(got, want) {
			t.Errorf("%v: %q stand out, want %q", s, got, want)
		}
		if faults := eval[[]string](b, layoutFaultsScript+".concat("+timelineFaultsScript+")"); len(faults) > 0 {
			t.Errorf("%v: %q", s, faults)
		}
	}
}

// checkLiveTimeline takes a sampled order through its consumers, step by step. Its row and its open picture must
// follow, and turn green only at the end. [D-45]
func checkLiveTimeline(t *testing.T, b *browser) {
	srv := harness.StartBinary(t, fmt.Sprintf(`jetstream { store_dir: %q }
		accounts { APP { jetstream: enabled, users: [ {user: app, password: a} ] } }
		trace { sample: [ {account: APP, subject: "orders.>", rate: 100} ] }
		ui: true`, t.TempDir()))
	ctx, cancel := context.WithTimeout(t.Context(), browserTimeout)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	connect := func(name string) jetstream.JetStream {
		js, err := jetstream.New(harness.Connect(t, srv, nats.UserInfo("app", "a"), nats.Name(name)))
		must(err)
		return js
	}
	pull := func(js jetstream.JetStream, consumer string) jetstream.Msg {
		c, err := js.Consumer(ctx, "ORDERS", consumer)
		must(err)
		m, err := c.Next()
		must(err)
		return m
	}
	shop, worker := connect("shop"), connect("worker-2")
	stream, err := shop.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*"}})
	must(err)
	for _, name := range []string{"audit", "billing", "shipping"} {
		_, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: name, FilterSubject: "orders.new", AckWait: browserTimeout})
		must(err)
	}
	b.openLive(srv.MonitorURL()+"/ui/", "#/traces", screens[0])
	b.await(`/standing watch/.test(text(".empty"))`)
	header := nats.Header{"traceparent": {"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}}
	_, err = shop.PublishMsg(ctx, &nats.Msg{Subject: "orders.new", Header: header})
	must(err)
	must(pull(connect("packer"), "shipping").Ack())
	must(pull(connect("worker-1"), "billing").Nak())
	const row = `#traces tr:has([title="orders.new"])`
	b.await(`/Acknowledged by 1 of 3 consumers.*audit has not pulled it/.test(text('` + row +
		`')) && /billing has got a NAK for it/.test(text('` + row + `')) && one(".trace .warning")`)

	b.click(".trace")
	b.await(`/worker-1\s+NAK/.test(framed(".life")) && /✓ acknowledged/.test(framed(".timeline")) && !/responded/.test(framed("body"))`)
	b.await(`/trace id 0af7651916cd43dd8448eb211c80319c/.test(framed(".identity"))`)
	job := pull(worker, "billing")
	b.await(`/worker-2\s+no answer yet/.test(framed(".life"))`)
	_, err = worker.PublishMsg(ctx, &nats.Msg{Subject: "orders.billed", Header: header})
	must(err)
	must(job.Ack())
	b.await(`/^Acknowledged by 2 of 3 consumers in .*; audit has not pulled it/.test(framed(".verdict.partly")) &&
		/orders.billed/.test(framed(".message .d1"))`)
	b.await(`/Acknowledged by 2 of 3/.test(text('` + row + `'))`)
	b.checkLayout("timeline")

	must(pull(connect("auditor"), "audit").Ack())
	b.await(`/^Acknowledged by 3 of 3 consumers/.test(framed(".verdict.good")) && one('` + row + ` .dot.good')`)

	// The history has only the way of a watched message, so the search cannot call it done.
	b.openLive(srv.MonitorURL()+"/ui/", "#/search?q=orders.new", screens[0])
	b.await(`one("#watched .dot.plain")`)
}
