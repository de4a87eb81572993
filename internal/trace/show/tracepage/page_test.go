package tracepage

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"errors"
	"flag"
	"fmt"
	"html"
	"io"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

var rewrite = flag.Bool("rewrite", false, "write the picture in docs again")

var start = time.Date(2026, 12, 20, 9, 30, 0, 0, time.UTC)

// message returns one server's trace of a message. The first event is at start+begin, and the others follow at
// intervals of one millisecond.
func message(server, hop string, begin time.Duration, events ...trace.Event) *trace.Message {
	m := &trace.Message{Server: trace.ServerInfo{Name: server, Cluster: "C", Seq: 1}, Events: events}
	if hop != "" {
		m.Request.Header = map[string][]string{trace.HopHeader: {hop}}
	}
	for i := range events {
		events[i].Time = start.Add(begin + time.Duration(i)*time.Millisecond)
	}
	return m
}

func ingressEvent(kind trace.Kind) trace.Event {
	return trace.Event{Type: trace.InType, Kind: kind, CID: 5, Name: "shop", Account: "SHOP"}
}

func clientEgressEvent(name, failure string) trace.Event {
	return trace.Event{Type: trace.EgressType, CID: 6, Name: name, Subscription: "orders.>", Error: failure}
}

func routeEgressEvent(to, hop, failure string) trace.Event {
	return trace.Event{Type: trace.EgressType, Kind: trace.Route, Name: to, Hop: hop, Error: failure}
}

// report builds a Report from the given trace messages.
func report(t *testing.T, list ...*trace.Message) *Report {
	t.Helper()
	var c link.Collector
	for _, m := range list {
		if !c.Add(m) {
			t.Fatalf("the trace of %q has no place", m.Server.Name)
		}
	}
	return &Report{Root: c.Root(), Subject: "orders.new", Size: 14, Delivered: true, Published: start, Build: "v1"}
}

// renderPage returns the HTML page for r, and the text of its body with the tags removed.
func renderPage(t *testing.T, r *Report) (page, text string) {
	t.Helper()
	var b bytes.Buffer
	if err := HTML(&b, r); err != nil {
		t.Fatal(err)
	}
	page = b.String()
	_, body, _ := strings.Cut(page, "<body>")
	body, _, _ = strings.Cut(body, "<script")
	text = regexp.MustCompile(`<[^>]*>`).ReplaceAllString(body, " ")
	return page, strings.Join(strings.Fields(html.UnescapeString(text)), " ")
}

// The picture in the documentation equals the SVG image that is rendered from the recorded trace in testdata/demo.json.
func TestPictureIsCurrent(t *testing.T) {
	const file = "../../../../docs/images/trace.svg"
	data, err := os.ReadFile("testdata/demo.json")
	if err != nil {
		t.Fatal(err)
	}
	var recorded struct{ Messages []*trace.Message }
	if err := json.Unmarshal(data, &recorded); err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := SVG(&b, report(t, recorded.Messages...)); err != nil {
		t.Fatal(err)
	}
	if *rewrite {
		if err := os.WriteFile(file, b.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if have, err := os.ReadFile(file); err != nil || !bytes.Equal(have, b.Bytes()) {
		t.Errorf("%s is not what the recorded trace gives now (%v): run this test with -rewrite", file, err)
	}
}

// The page shows no impossible times for a server whose clock is far behind or far ahead. It gives the round-trip time
// as an upper bound instead, and notes that the clocks differ.
func TestClocksThatDiffer(t *testing.T) {
	r := report(t,
		message("S1", "", 0, ingressEvent(trace.Client), routeEgressEvent("behind", "1", ""),
			routeEgressEvent("ahead", "2", ""), routeEgressEvent("right", "3", "")),
		message("behind", "1", -time.Hour, ingressEvent(trace.Route), clientEgressEvent("billing", "")),
		message("ahead", "2", time.Hour, ingressEvent(trace.Route), clientEgressEvent("audit", "")),
		message("right", "3", 5*time.Millisecond, ingressEvent(trace.Route)))
	r.ReturnTimes = map[string]time.Duration{"1": 8 * time.Millisecond, "2": 9 * time.Millisecond, "3": 9 * time.Millisecond}
	_, text := renderPage(t, r)
	for _, want := range []string{
		"behind in cluster C by route within 8ms delivered to billing by subscription orders.> + 1ms",
		"ahead in cluster C by route within 9ms",
		"right in cluster C by route 2ms 5ms",
		"The clocks of ahead, behind and S1 differ",
		"It took 5ms in all.",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
	if negative := regexp.MustCompile(`-\d\S*`).FindString(text); negative != "" {
		t.Errorf("the page has %s", negative)
	}
}

// A failed delivery is shown at the step where it happened, with the same wording as in midge explain.
func TestFaultsAreExplained(t *testing.T) {
	refused := ingressEvent(trace.Client)
	refused.Error = trace.PublishDenied("orders.new")
	for _, c := range []struct {
		name   string
		report *Report
		want   []string
	}{
		{
			"a receiver may not", report(t,
				message("S1", "", 0, ingressEvent(trace.Client), clientEgressEvent("audit", ""),
					clientEgressEvent("billing", trace.NotDeliveredSubscriptionDenied))),
			[]string{"Delivered to 1 client, but not to 1 other.", "not delivered to billing by subscription orders.> because " + explain.MayNotReceive},
		},
		{"the sender may not", report(t, message("S1", "", 0, refused)),
			[]string{`Not delivered (permission): its sender may not publish to "orders.new".`}},
		{"nobody subscribes", report(t, message("S1", "", 0, ingressEvent(trace.Client))),
			[]string{"Not delivered (no interest): nobody subscribes to it.", "went no further"}},
		{
			"a stream refuses", report(t,
				message("S1", "", 0, ingressEvent(trace.Client), trace.Event{Type: trace.JetStreamType, Stream: "ORDERS", Error: "msgid is duplicate"})),
			[]string{"not stored in stream ORDERS because msgid is duplicate"},
		},
		{
			"an old server", report(t, message("S1", "", 0, ingressEvent(trace.Client),
				routeEgressEvent("old", "1", trace.NotDeliveredNoSupport), routeEgressEvent("older", "2", trace.DeliveredNoSupport))),
			[]string{
				"not sent on to old by route because it does not support tracing, and the message was trace-only",
				"older in cluster C by route (it cannot trace: what it did is not known)",
			},
		},
		{"a trace is lost", report(t, message("S1", "", 0, ingressEvent(trace.Client), routeEgressEvent("S2", "1", ""))),
			[]string{"S2 in cluster C by route (no trace came from it)", "No trace came from S2."}},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, text := renderPage(t, c.report)
			for _, want := range c.want {
				if !strings.Contains(text, want) {
					t.Errorf("no %q in\n%s", want, text)
				}
			}
		})
	}
}

// If the report has a result from midge explain, the page names the responsible rule and its position in the
// configuration file.
func TestPageHasTheExplanation(t *testing.T) {
	r := report(t, message("S1", "", 0, ingressEvent(trace.Client)))
	because := explain.Step{Text: "nobody subscribes to <it>", At: "shop.conf:7:8"}
	r.Explanation = &explain.Answer{Verdict: explain.NotDelivered, Rule: explain.ByInterest, Because: &because, Notes: []explain.Step{because},
		Steps: []explain.Step{{Text: "account SHOP maps it"}}, Nearest: []string{"order.*"}}
	_, text := renderPage(t, r)
	for _, want := range []string{
		"Not delivered (no interest): nobody subscribes to <it>.", "see shop.conf:7:8", "account SHOP maps it",
		"Similar subjects that somebody subscribes to: order.*",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

// A delivered message has no typo in its subject, even if the explanation knows of no receiver.
func TestDeliveredMessageHasNoSimilarSubjects(t *testing.T) {
	r := report(t, message("S1", "", 0, ingressEvent(trace.Client), trace.Event{Type: trace.EgressType, Kind: trace.Client}))
	r.Explanation = &explain.Answer{Nearest: []string{"order.*"}}
	if _, text := renderPage(t, r); !strings.Contains(text, "to 1 client") || strings.Contains(text, "Similar subjects") {
		t.Error(text)
	}
}

// checkXML parses a picture, and returns how many elements of each class it has.
func checkXML(t *testing.T, picture []byte) map[string]int {
	t.Helper()
	classes := make(map[string]int)
	for d := xml.NewDecoder(bytes.NewReader(picture)); ; {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return classes
		}
		if err != nil {
			t.Fatalf("the picture is no XML: %v\n%s", err, picture)
		}
		e, ok := token.(xml.StartElement)
		if !ok {
			continue
		}
		if e.Name.Local == "script" || e.Name.Local == "a" {
			t.Fatalf("the picture has a %s:\n%s", e.Name.Local, picture)
		}
		for _, a := range e.Attr {
			if a.Name.Local == "class" {
				class, _, _ := strings.Cut(a.Value, " ")
				classes[class]++
			}
		}
	}
}

// Names from a trace are always escaped, in both the page and the SVG image. The page never shows a negative time,
// whatever timestamps the servers report.
func FuzzPage(f *testing.F) {
	for _, name := range []string{
		`<script>alert(1)</script>`, `"><svg onload=alert(1)>`, `</style></title>`, "\x00\x1b[2J\u202e\ufffe", "{{.}}", "الطلبات", "&amp;'`",
	} {
		f.Add(name, "x", int64(-5), int64(7), 1)
	}
	f.Add("", "x", int64(0), int64(0), 0)
	f.Fuzz(func(t *testing.T, a, b string, early, late int64, kind int) {
		odd := routeEgressEvent(a, "2", b)
		odd.Kind = trace.Kind(kind)
		first := message(a, "", time.Duration(early), ingressEvent(trace.Client), clientEgressEvent(a, b),
			clientEgressEvent("", ""), routeEgressEvent(b, "1", ""), odd,
			trace.Event{Type: trace.JetStreamType, Stream: a, StoredSubject: b}, trace.Event{Type: trace.ServiceImportType, Account: a, To: b})
		first.Server.Cluster = b
		first.Request.Header = map[string][]string{a: {b}, "Authorization": {"hunter2"}}
		first.Events[2].Time = time.Unix(0, late)
		r := report(t, first, message(b, "1", time.Duration(late), ingressEvent(trace.Route), clientEgressEvent(b, a)))
		r.Subject = a
		r.ReturnTimes = map[string]time.Duration{"1": time.Duration(early)}
		page, _ := renderPage(t, r)
		if strings.Count(page, "<script") != 1 || strings.Contains(page, "hunter2") || strings.ContainsAny(page, "\x00\x1b\u202e") {
			t.Fatalf("the page has what it should not:\n%s", page)
		}
		for _, cell := range regexp.MustCompile(`<td class="time[^>]*>[^<]*`).FindAllString(page, -1) {
			if strings.Contains(cell, ">-") {
				t.Fatalf("a negative time: %s", cell)
			}
		}
		var picture bytes.Buffer
		if err := SVG(&picture, r); err != nil {
			t.Fatal(err)
		}
		checkXML(t, picture.Bytes())
		// The same where only a stream hears of the message.
		renderPage(t, report(t, message(a, "", 0, ingressEvent(trace.Client), trace.Event{Type: trace.JetStreamType, Stream: a, Error: b})))
	})
}

// Whatever way a message takes, each hop is on the drawing, and each server once.
func TestEveryHopIsOnTheDrawing(t *testing.T) {
	from, to := testutil.SeedRange(50)
	for seed := from; seed < to; seed++ {
		rnd := rand.New(rand.NewPCG(seed, 0))
		all, servers := []*trace.Message{message("S0", "", 0, ingressEvent(trace.Client))}, map[string]bool{"S0": true}
		for range rnd.IntN(40) {
			sender := all[rnd.IntN(len(all))]
			name := fmt.Sprint("S", rnd.IntN(30))
			hop := strings.TrimPrefix(fmt.Sprintf("%s.%d", sender.Hop(), len(sender.Events)), ".")
			if strings.Count(hop, ".") > 10 {
				continue
			}
			sender.Events = append(sender.Events, routeEgressEvent(name, hop, ""))
			m := message(name, hop, time.Duration(rnd.IntN(1000)), ingressEvent(trace.Route))
			m.Server.Cluster = fmt.Sprint("C", name[len(name)-1:])
			all, servers[name] = append(all, m), true
		}
		var picture bytes.Buffer
		if err := SVG(&picture, report(t, all...)); err != nil {
			t.Fatal(err)
		}
		if got := checkXML(t, picture.Bytes()); got["hop"] != len(all) || got["card"] != len(servers)+1 {
			t.Fatalf("seed %d: %d hops and %d cards, want %d, and %d with the publisher", seed, got["hop"], got["card"], len(all), len(servers)+1)
		}
	}
}

// Pages have a limit, which the error names.
func TestLimits(t *testing.T) {
	first := message("S1", "", 0, ingressEvent(trace.Client))
	for i := range MaxServers {
		first.Events = append(first.Events, routeEgressEvent(fmt.Sprint("S", i+2), fmt.Sprint(i+1), ""))
	}
	if err := HTML(io.Discard, report(t, first)); err == nil || !strings.Contains(err.Error(), "passed 301 servers, and a page shows 300 at most") {
		t.Errorf("301 servers: %v", err)
	}
	first.Events = first.Events[:MaxServers]
	if err := HTML(io.Discard, report(t, first)); err != nil {
		t.Errorf("300 servers: %v", err)
	}
	first.Events = first.Events[:1]
	for range MaxSteps {
		first.Events = append(first.Events, clientEgressEvent("c", ""))
	}
	if err := SVG(io.Discard, report(t, first)); err == nil || !strings.Contains(err.Error(), "5001 events") {
		t.Errorf("too many events: %v", err)
	}
}

// The page shows each attempt of a consumer that gives up, and names are only text. [D-44]
func TestPageShowsWhatCameLater(t *testing.T) {
	at := time.Date(2026, 12, 20, 9, 30, 0, 0, time.UTC)
	r := &Report{Subject: "orders.new", Delivered: true, Root: &link.Node{Message: &trace.Message{Events: []trace.Event{
		{Type: trace.InType, Kind: trace.Client, Time: at}, {Type: trace.JetStreamType, Time: at, Stream: "ORDERS", StoredSubject: "orders.new"},
	}}}}
	if got := Summarize(r); got.Status != outcome.Unknown || got.Lost {
		t.Errorf("without events: %+v", got)
	}
	var events []trace.Life
	for n, kind := range []trace.LifeType{"deliver", "nak", "redeliver", "timeout", "max_deliveries", "<new>"} {
		events = append(events, trace.Life{
			Time: at.Add(time.Duration(n) * time.Minute), Type: kind, Stream: "ORDERS", Seq: 7, Consumer: "<b>",
			Deliveries: uint64(min(n/2, 1) + 1), Client: trace.LifeClientInfo{Name: "<i>"},
		})
	}
	r.Timeline = []*timeline.Message{timeline.Build(r.Root, events, time.Hour)}
	var page strings.Builder
	if err := HTML(&page, r); err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(page.String(), " ")), " ")
	for _, want := range []string{
		"Acknowledged by 0 of 1 consumer; &lt;b&gt; has given it up after max deliveries (client &lt;i&gt; )",
		"&lt;b&gt; attempt 1 &lt;i&gt; NAK at once 1m attempt 2 &lt;i&gt; timed out 1m 1m given up",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the page does not say %q:\n%s", want, text)
		}
	}
	if got := Summarize(r); got.Status != outcome.Failed || !got.Lost {
		t.Errorf("given up: %+v", got)
	}
}

// A stream's acknowledgement is a mark on its row, unless it has not reached the publisher.
func TestStreamAcknowledgementIsMark(t *testing.T) {
	for _, isReceived := range []bool{true, false} {
		root := &link.Node{Message: &trace.Message{Events: []trace.Event{
			{Type: trace.InType, Kind: trace.Client}, {Type: trace.JetStreamType, Stream: "ORDERS", StoredSubject: "orders.new"},
		}}}
		root.Responses = []*link.Node{{Request: root, Message: &trace.Message{
			Events:   []trace.Event{{Type: trace.InType, Kind: trace.System}},
			Response: &trace.Response{Responder: "stream ORDERS", ResponderStream: "ORDERS", ServiceTime: time.Millisecond, Received: isReceived},
		}}}
		var page strings.Builder
		if err := HTML(&page, &Report{Root: root, Delivered: true}); err != nil {
			t.Fatal(err)
		}
		hasMark, hasSentence := strings.Contains(page.String(), "✓ acknowledged"), strings.Contains(page.String(), "responded after")
		hasWayBack := strings.Count(page.String(), `class="arrival"`) > 1
		if hasMark != isReceived || hasSentence == isReceived || hasWayBack == isReceived {
			t.Errorf("received %v: mark %v, sentence %v, way back %v", isReceived, hasMark, hasSentence, hasWayBack)
		}
	}
}
