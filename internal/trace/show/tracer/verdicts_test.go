package tracer

import (
	"flag"
	"fmt"
	"html"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/internal/trace/show/watchclient"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/render"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files")

var pageVerdict = regexp.MustCompile(`(?s)class="verdict (\w+)"[^>]*>(.*?)</div>`)

// The tools that say who got a message do not contradict each other. The golden file has their words side by side.
// [I-1]
func TestVerdictsOfAllTools(t *testing.T) {
	in := trace.Event{Type: trace.InType, Name: "shop", Account: "A", Subject: "orders.new"}
	ingress := func(failure, rule string) trace.Event {
		e := in
		e.Error, e.Rule = failure, rule
		return e
	}
	client := func(name, failure string) trace.Event {
		return trace.Event{Type: trace.EgressType, Name: name, Subscription: "orders.new", Error: failure}
	}
	route := func(failure string) trace.Event {
		return trace.Event{Type: trace.EgressType, Kind: trace.Route, Name: "S2", Hop: "1", Error: failure}
	}
	stream := func(subject, failure string) trace.Event {
		return trace.Event{Type: trace.JetStreamType, Stream: "ORDERS", StoredSubject: subject, Error: failure}
	}
	billing, denied := client("billing", ""), client("audit", trace.NotDeliveredSubscriptionDenied)
	var b strings.Builder
	for _, c := range []struct {
		name   string
		events []trace.Event
	}{
		{"a client", []trace.Event{in, billing}},
		{"a client, and the sender without echo", []trace.Event{in, billing, client("shop", trace.NotDeliveredNoEcho)}},
		{"a client, and one that is denied", []trace.Event{in, billing, denied}},
		{"a client, and a server without a trace", []trace.Event{in, billing, route("")}},
		{"a denied client", []trace.Event{in, denied}},
		{"a denied client, and a server without a trace", []trace.Event{in, denied, route("")}},
		{"a client with an unknown error", []trace.Event{in, client("billing", "Not delivered because of the weather")}},
		{"nobody", []trace.Event{in}},
		{"nobody, beside a leafnode with an allow list", []trace.Event{ingress("", "a leafnode connection may hide subscribers: its allow list")}},
		{"a denied sender", []trace.Event{ingress(trace.PublishDenied("orders.new"), "")}},
		{"a mapping to a denied subject", []trace.Event{ingress(trace.PublishDenied("orders.v2"), ""), {Type: trace.MappingType, To: "orders.v2"}}},
		{"too large", []trace.Event{ingress(trace.MaxPayload, "")}},
		{"an injected fault", []trace.Event{ingress(trace.NotDeliveredInjectedFault, "")}},
		{"lost by a mapping", []trace.Event{in, {Type: trace.MappingType, To: "orders.new", Dropped: true}}},
		{"an import without allow_trace", []trace.Event{in, {Type: trace.ServiceImportType, Account: "B", To: "new"}}},
		{"a denied link", []trace.Event{in, route(trace.NotDeliveredPublishDenied)}},
		{"a server that cannot trace", []trace.Event{in, route(trace.DeliveredNoSupport)}},
		{"a server that is not probed", []trace.Event{in, route(trace.NotDeliveredWouldExecute)}},
		{"a stream", []trace.Event{in, stream("orders.new", "")}},
		{"two streams", []trace.Event{in, stream("orders.new", ""), {Type: trace.JetStreamType, Stream: "COPY", StoredSubject: "orders.new"}}},
		{
			"an interest stream without consumers",
			[]trace.Event{in, {Type: trace.JetStreamType, Stream: "ORDERS", StoredSubject: "orders.new", NoInterest: true}},
		},
		{"an undecided stream", []trace.Event{in, stream("", "")}},
		{"an unconfirmed commit", []trace.Event{in, stream("", trace.CommitUnconfirmed)}},
		{"a full stream", []trace.Event{in, stream("", "maximum messages exceeded")}},
		{"too large for a stream", []trace.Event{in, stream("", "maximum payload exceeded")}},
		{"a duplicate", []trace.Event{in, stream("", "msgid is duplicate")}},
		{"a stream without a leader", []trace.Event{in, stream("", trace.NoLeader)}},
	} {
		s := new(Message)
		s.Collector.Add(&trace.Message{Server: trace.ServerInfo{Name: "S1"}, Events: c.events, AwaitsResponse: true})
		fmt.Fprintf(&b, "%s\n%s\n", c.name, describeWithAllTools(t, s))
	}
	const file = "testdata/verdicts.golden"
	if *rewrite {
		if err := os.WriteFile(file, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || string(want) != b.String() {
		t.Errorf("%s differs, or cannot be read (%v). Got:\n%s", file, err, &b)
	}
}

// describeWithAllTools returns a line for each tool. The request has got no response.
func describeWithAllTools(t *testing.T, s *Message) string {
	var b, tree, page strings.Builder
	add := func(tool string, words ...any) {
		fmt.Fprintf(&b, "  %-8s %s\n", tool, strings.Join(strings.Fields(fmt.Sprintln(words...)), " "))
	}
	root := s.Collector.Root()
	if err := render.Text(&tree, root, render.Options{}); err != nil {
		t.Fatal(err)
	}
	_, counts, _ := strings.Cut(tree.String(), "Egress count: ")
	add("count", counts)

	if err := tracepage.HTML(&page, &tracepage.Report{Root: root, Delivered: true}); err != nil {
		t.Fatal(err)
	}
	found := pageVerdict.FindStringSubmatch(page.String())
	if found == nil {
		t.Fatal("the page has no verdict")
	}
	add("page", found[1]+":", html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(found[2], "")))

	a := &explain.Answer{Verdict: explain.Unknown}
	a.AgreeWith(root)
	if a.Because == nil {
		add("explain", a.Verdict)
	} else {
		add("explain", a.Verdict, "("+a.Rule+"):", a.Because.Text, "|", a.Remedy)
	}

	r := s.judgeResponse(&Request{Subject: "orders.new", ResponseTimeout: time.Second}, nil)
	add("request", r.Text, "|", r.Remedy)
	add("watch", watchclient.DescribePath(new(watch.Result), root))
	return b.String()
}
