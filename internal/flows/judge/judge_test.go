package judge

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/flows"
)

const ms = time.Millisecond

func times(n uint64, d time.Duration) (h flows.Histogram) {
	if d > 0 {
		h.Observe(d, n)
	}
	return h
}

func requests(n, failed uint64, took time.Duration) flows.Counts {
	return flows.Counts{Messages: n, Requests: n, Errors: failed, Took: times(n, took)}
}

// flow returns a flow with one instance for each of the counts.
func flow(key flows.Key, counts ...flows.Counts) flows.Flow {
	f := flows.Flow{Key: key}
	for i, c := range counts {
		f.Counts.Add(c)
		f.Instances = append(f.Instances, flows.InstanceCounts{Instance: flows.Instance{Server: "A", CID: uint64(i + 1), Name: key.Client}, Counts: c})
	}
	return f
}

func service(client string, counts ...flows.Counts) flows.Flow {
	return flow(flows.Key{Role: flows.Receive, Client: client, Subject: "price.*", Queue: "q"}, counts...)
}

func sender(client string, counts ...flows.Counts) flows.Flow {
	return flow(flows.Key{Role: flows.Send, Client: client, Subject: "price.*"}, counts...)
}

func worker(client string, counts ...flows.Counts) flows.Flow {
	return flow(flows.Key{Role: flows.Consume, Client: client, Stream: "ORDERS", Consumer: "mail"}, counts...)
}

func waiting(early, late time.Duration) flows.Flow {
	f := worker("mailer", flows.Counts{Messages: 100, BacklogGrowth: 5, Waited: times(50, late)})
	f.WaitedEarly = times(50, early)
	f.Waited.Add(f.WaitedEarly)
	return f
}

// linesOf returns a line from each sender but "stranger" to each subscriber.
func linesOf(list []flows.Flow) (lines []flows.Line) {
	for _, from := range list {
		for _, to := range list {
			if from.Role == flows.Send && from.Client != "stranger" && to.Role == flows.Receive {
				lines = append(lines, flows.Line{From: from.Key, To: to.Key, Messages: 1})
			}
		}
	}
	return lines
}

func TestFindings(t *testing.T) {
	catchingUp := waiting(time.Hour, 2*time.Hour)
	catchingUp.BacklogGrowth = -100
	good := requests(100, 0, 20*ms)
	latelySlow := requests(80, 0, 20*ms)
	latelySlow.Add(requests(20, 0, 120*ms))
	slowStart := requests(80, 0, ms)
	slowStart.Add(requests(20, 0, 30*ms))
	elsewhere := service("b", requests(100, 0, 120*ms))
	elsewhere.Account = "B"
	callerIn := func(account string) flows.Flow {
		f := sender(account, requests(100, 20, ms))
		f.Account = account
		return f
	}
	listener := flow(flows.Key{Role: flows.Receive, Client: "logger", Subject: ">"}, flows.Counts{Messages: 9, Ignored: 9})
	for name, c := range map[string]struct {
		flows []flows.Flow
		want  []string
	}{
		"all is well":       {[]flows.Flow{service("a", good, good), sender("web", good), waiting(ms, 5*ms)}, nil},
		"two errors":        {[]flows.Flow{service("a", requests(10, 2, ms))}, nil},
		"a small share":     {[]flows.Flow{service("a", requests(10000, 50, ms))}, nil},
		"slow but short":    {[]flows.Flow{service("a", requests(100, 0, ms/10), requests(100, 0, 2*ms))}, nil},
		"slow a few times":  {[]flows.Flow{service("a", good, requests(4, 0, time.Second))}, nil},
		"another account":   {[]flows.Flow{service("a", good), elsewhere}, nil},
		"different callers": {[]flows.Flow{sender("web", good), sender("batch", requests(100, 0, time.Second))}, nil},
		"catching up":       {[]flows.Flow{waiting(time.Hour, 10*time.Minute)}, nil},
		"a slow start":      {[]flows.Flow{service("a", requests(1000, 0, ms), slowStart)}, nil},
		"one of two applications": {
			[]flows.Flow{sender("web", requests(100, 10, ms)), sender("batch", requests(20000, 1, ms))},
			[]string{"errors web: 10 of 100 requests from web on price.* failed."},
		},
		"two applications fail": {
			[]flows.Flow{sender("web", requests(100, 90, ms)), sender("batch", requests(100, 5, ms))},
			[]string{"errors web: 95 of 200 requests from web, batch on price.* failed."},
		},
		"one instance of a caller": {
			[]flows.Flow{sender("web", good, requests(100, 10, 20*ms)), sender("batch", good)},
			[]string{"errors web: 10 of 100 requests from web (cid 2 on A) on price.* failed; the others, 0 of 100."},
		},
		"every request fails": {
			[]flows.Flow{sender("web", requests(2000, 2000, ms)), service("a", requests(1000, 1000, ms)), service("b", requests(1000, 1000, ms))},
			[]string{"errors a: a, b failed 2,000 of 2,000 requests on price.*."},
		},
		"no response": {
			[]flows.Flow{sender("web", requests(9, 9, 0)), service("a", requests(9, 9, 0))},
			[]string{"no_response a: a did not respond to 9 of 9 requests on price.*."},
		},
		"no service": {
			[]flows.Flow{sender("web", requests(9, 9, 0))},
			[]string{"no_response web: 9 of 9 requests from web on price.* got no response."},
		},
		"a silent subscriber": {
			[]flows.Flow{sender("web", requests(9, 9, 0)), listener},
			[]string{"no_response web: 9 of 9 requests from web on price.* got no response. Subscribed, but silent: logger."},
		},
		"patterns that only overlap": {
			[]flows.Flow{sender("stranger", requests(9, 9, 0)), listener, service("a", requests(200, 40, ms))},
			[]string{
				"no_response stranger: 9 of 9 requests from stranger on price.* got no response.",
				"errors a: a failed 40 of 200 requests on price.*.",
			},
		},
		"an ephemeral consumer": {
			[]flows.Flow{flow(flows.Key{Role: flows.Consume, Client: flows.OtherServers, Stream: "S", Consumer: "*"}, flows.Counts{Messages: 9, Errors: 9})},
			[]string{"errors (other servers): 9 of 9 deliveries of S > (ephemeral) to (other servers) were refused or timed out."},
		},
		"more errors than the service has": {
			[]flows.Flow{sender("web", requests(100, 50, ms)), service("a", requests(60, 10, ms))},
			[]string{"errors a: a failed 10 of 60 requests on price.*.", "errors web: 50 of 100 requests from web on price.* failed."},
		},
		"through an import": {
			[]flows.Flow{callerIn("importer"), service("a", requests(200, 40, ms)), callerIn("stranger")},
			[]string{"errors a: a failed 40 of 200 requests on price.*.", "errors stranger: 20 of 100 requests from stranger on price.* failed."},
		},
		"one fails more than the rest": {
			[]flows.Flow{service("a", requests(100, 4, ms), requests(100, 30, ms))},
			[]string{"errors a: a (cid 2 on A) failed 30 of 100 requests on price.*; the others, 4 of 100."},
		},
		"one of a queue group": {
			[]flows.Flow{service("a", good), service("b", requests(100, 25, 120*ms))},
			[]string{
				"errors b: b (cid 1 on A) failed 25 of 100 requests on price.*; the others, 0 of 100.",
				"slow b: b (cid 1 on A) takes 120ms on price.*; the others, 21.2ms (median).",
			},
		},
		"one of a name, lately": {
			[]flows.Flow{service("a", good, latelySlow, good)},
			[]string{"slow a: a (cid 2 on A) takes 120ms on price.*; the others, 21.2ms (90th percentile)."},
		},
		"one worker": {
			[]flows.Flow{worker("w1", flows.Counts{Messages: 90}), worker("w2", flows.Counts{Messages: 90, Errors: 30})},
			[]string{"errors w2: 30 of 90 deliveries of ORDERS > mail to w2 (cid 1 on A) were refused or timed out; the others, 0 of 90."},
		},
		"losing ground": {
			[]flows.Flow{waiting(2*time.Second, 6*time.Second)},
			[]string{"behind mailer: ORDERS > mail loses ground: the median wait in the stream was 6.5s in the last 1m, and 1.9s before."},
		},
		"reading old messages": {[]flows.Flow{catchingUp}, nil},
		"far behind": {
			[]flows.Flow{waiting(2*time.Minute, 2*time.Minute)},
			[]string{"behind mailer: ORDERS > mail is behind: the median wait in the stream was 2m3s in the last 1m."},
		},
		"a hostile name": {
			[]flows.Flow{sender("\x1b[2J", flows.Counts{Messages: 7, Dropped: 7})},
			[]string{"dropped \x1b[2J: " + `7 of 7 messages from "\x1b[2J" on price.* were dropped.`},
		},
	} {
		var got []string
		for _, f := range Findings(&flows.Report{Until: time.Time{}.Add(2 * time.Minute), Flows: c.flows, Lines: linesOf(c.flows)}) {
			got = append(got, fmt.Sprintf("%s %s: %s", f.Kind, f.Flow.Client, f.Text))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s:\n got %q\nwant %q", name, got, c.want)
		}
	}
}

func TestWorstComesFirst(t *testing.T) {
	r := &flows.Report{Flows: []flows.Flow{
		sender("quiet", flows.Counts{Messages: 1}), sender("busy", flows.Counts{Messages: 9000}), sender("unlucky", flows.Counts{Messages: 5, Dropped: 1}),
		waiting(time.Second, time.Minute), service("failing", requests(10, 5, ms)),
	}}
	SortWorstFirst(r.Flows, Findings(r))
	var got []string
	for _, f := range r.Flows {
		got = append(got, f.Client)
	}
	if want := []string{"failing", "mailer", "unlucky", "busy", "quiet"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestGreatestChangeComesFirst(t *testing.T) {
	start := time.Unix(1e9, 0)
	usual := requests(100, 0, 20*ms)
	before := &flows.Report{Since: start, Until: start.Add(time.Minute), Flows: []flows.Flow{
		sender("same", usual), sender("slower", usual), sender("failing", usual), sender("busier", usual), sender("gone", usual),
	}}
	now := &flows.Report{Since: start, Until: start.Add(2 * time.Minute), Flows: []flows.Flow{
		sender("same", requests(200, 0, 20*ms)), sender("slower", requests(200, 0, 40*ms)), sender("failing", requests(200, 100, 20*ms)),
		sender("busier", requests(800, 0, 20*ms)), sender("new", requests(50, 0, ms)), sender("rare", requests(1, 0, ms)),
	}}
	changes := Compare(now, before)
	var got []string
	for _, c := range changes {
		got = append(got, c.Client+":"+c.What)
	}
	if want := []string{"failing:errors", "gone:vanished", "new:appeared", "busier:rate", "slower:time", "rare:", "same:"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if c := changes[0]; c.Now.ErrorShare != 0.5 || c.Before.ErrorShare != 0 || c.Now.Rate != c.Before.Rate {
		t.Errorf("the figures are %+v", c)
	}
}
