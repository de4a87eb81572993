package flowlist

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/trace/judge/findings"
)

var start = time.Date(2020, 5, 1, 14, 0, 0, 0, time.Local)

// shop returns a report of one minute with a service and its caller.
func shop(since time.Time, failed uint64, took time.Duration) *flows.Report {
	c := flows.Counts{Messages: 1200, Requests: 1200, Errors: failed, Failures: flows.Failures{Failed: failed, FailedCode: 500}}
	c.Took.Observe(took, 1200)
	return &flows.Report{Since: since, Until: since.Add(time.Minute), Servers: []string{"A"}, Flows: []flows.Flow{
		{Key: flows.Key{Account: "SHOP", Role: flows.Send, Client: "web", Subject: "news"}, Counts: flows.Counts{Messages: 90000}},
		{Key: flows.Key{Account: "SHOP", Role: flows.Receive, Client: "pricing", Subject: "price.*", Queue: "q"}, Counts: c},
	}}
}

// judged adds the findings to a report, as a server does.
func judged(r *flows.Report) *flows.Report {
	r.Verdict = findings.Judge(r, nil, flows.AccountNames(r))
	return r
}

func textOf(t *testing.T, l *List) string {
	t.Helper()
	var out strings.Builder
	if err := l.WriteText(&out); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestAccountsAreShownByName(t *testing.T) {
	r := shop(start, 300, time.Millisecond)
	r.Flows[1].Account, r.Flows[1].AccountName = "ACDNNOFC", "billing"
	if got := textOf(t, New(judged(r), "")); strings.Contains(got, "ACDNNOFC") || !strings.Contains(got, "billing: pricing answered") {
		t.Errorf("got\n%s", got)
	}
}

func TestTable(t *testing.T) {
	r := shop(start, 300, 120*time.Millisecond)
	r.Flows[0].Sampled = true
	r.Unanswered, r.NotCounted = []string{"B"}, []string{"C", "D"}
	const want = `Flows from 2020-05-01 14:00:00 to 2020-05-01 14:01:00, on 1 server.
Needs attention:
  pricing answered 300 of 1,200 requests on price.* with error 500.
    Since 2020-05-01 14:00:00.

CLIENT   ROLE     OF                 MESSAGES  RATE     ERRORS  DROPPED  P50    P99    WAITED
pricing  receive  price.* (queue q)  1,200     20/s     300     -        120ms  120ms  -
web      send     news               ~90,000   1,500/s  -       -        -      -      -
No answer from B: the figures lack their clients.
The clients of C, D are not counted: only those of a midge with flows on are seen.
Busy clients were sampled: their totals are exact, but the split by subject and the times are estimates.
`
	if got := textOf(t, New(judged(r), "")); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestComparisonHasBothFigures(t *testing.T) {
	l := New(judged(shop(start, 0, 120*time.Millisecond)), "")
	l.CompareWith(shop(start.Add(-time.Hour), 0, 20*time.Millisecond), []flows.Mark{{Time: start, Kind: "reload", Server: "A"}})
	const want = `
CLIENT   ROLE     OF                 CHANGE  RATE     ERRORS  DROPPED  P50             P99             WAITED
pricing  receive  price.* (queue q)  time    20/s     -       -        21.2ms → 120ms  21.2ms → 120ms  -
web      send     news               -       1,500/s  -       -        -               -               -

Since the earlier period:
  2020-05-01 14:00:00  A  reload
`
	if got := textOf(t, l); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%swant%s", got, want)
	}
}

func TestFilterPrintsAllThatPassIt(t *testing.T) {
	newReport := func() *flows.Report {
		r := shop(start, 300, time.Millisecond)
		for i := range 30 {
			key := flows.Key{Account: "SHOP", Role: flows.Receive, Client: fmt.Sprint("reader", i), Subject: "news"}
			r.Flows = append(r.Flows, flows.Flow{Key: key, Counts: flows.Counts{Messages: 9}})
			r.Lines = append(r.Lines, flows.Line{From: r.Flows[0].Key, To: key, Messages: 9})
		}
		return r
	}
	for filter, c := range map[string]struct {
		numRows int
		want    string
	}{
		"": {12, "20 more flows: add a name"}, ">": {32, "reader29"}, "web": {31, "reader29"}, "reader1": {2, "web"}, "nobody": {0, "No flow matches nobody."},
	} {
		l := New(judged(newReport()), filter)
		plain := textOf(t, l)
		l.CompareWith(newReport(), nil)
		for _, got := range []string{plain, textOf(t, l)} {
			numRows := strings.Count(got, " send ") + strings.Count(got, " receive ")
			if numRows != c.numRows || !strings.Contains(got, c.want) || !strings.Contains(got, "pricing answered 300") {
				t.Errorf("filter %q: want %d rows, %q and the finding in\n%s", filter, c.numRows, c.want, got)
			}
		}
	}
}

func TestTextIsShortAndSafe(t *testing.T) {
	const hostile = "\x1b[2J\n\t\u202e\xff"
	r := &flows.Report{Since: start, Until: start.Add(time.Minute), Unanswered: []string{hostile}, NotCounted: []string{hostile}}
	var marks []flows.Mark
	for i := range 500 {
		name := fmt.Sprint(hostile, i)
		key := flows.Key{Account: name, Role: []flows.Role{flows.Consume, hostile}[i%2], Client: name, Subject: name, Queue: name, Stream: name, Consumer: name}
		r.Flows = append(r.Flows, flows.Flow{Key: key, Counts: flows.Counts{Messages: 9, Errors: 9}})
		x := flows.FactKey{Kind: flows.FactRemoved, Account: name, Stream: name, Consumer: name, Detail: name}
		r.Facts = append(r.Facts, flows.Fact{FactKey: x, Count: 1})
		marks = append(marks, flows.Mark{Kind: name, Server: name, Account: name, Name: name})
	}
	l := New(judged(r), "")
	plain := textOf(t, l)
	l.CompareWith(r, marks)
	for _, got := range []string{plain, textOf(t, l)} {
		if strings.ContainsAny(got, "\x1b\t\u202e\ufffd") || strings.Count(got, "\n") > 50 || !strings.Contains(got, "488 more flows") ||
			!strings.Contains(got, "more findings") {
			t.Errorf("got %q", got)
		}
	}
}
