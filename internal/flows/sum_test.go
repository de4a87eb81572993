package flows

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"
)

var noon = time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)

func newInstanceFlow(client string, cid uint64, took time.Duration) *Flow {
	c := Counts{Messages: 2, Bytes: 10}
	c.Took.Observe(took, 2)
	return &Flow{
		Key: Key{Account: "A", Role: Receive, Client: client, Subject: "a.*"}, Counts: c,
		Instances: []InstanceCounts{{Instance{"S", cid, client}, c}},
	}
}

func countMessages(r *Report) (n uint64) {
	for _, f := range r.Flows {
		n += f.Messages
	}
	return n
}

func TestSumKeepsTheWorstInstance(t *testing.T) {
	var sum Sum
	for cid := range uint64(500) {
		took := time.Millisecond
		if cid == 123 {
			took = time.Second
		}
		sum.AddFlow(newInstanceFlow("api", cid+1, took))
	}
	f := sum.Report().Flows[0]
	var all Counts
	for _, x := range f.Instances {
		all.Add(x.Counts)
	}
	if len(f.Instances) != MaxInstances+1 || f.Instances[0].CID != 124 || !reflect.DeepEqual(all, f.Counts) || f.Messages != 1000 {
		t.Errorf("got %+v", f)
	}
}

func TestLimitsKeepTheTotal(t *testing.T) {
	const n = MaxFlows + 100
	var sum Sum
	for i := range n {
		f := newInstanceFlow(fmt.Sprint("c", i), 1, time.Millisecond)
		f.Errors = toNumber(i == 77)
		sum.AddFlow(f)
	}
	r := sum.Report()
	if len(r.Flows) != MaxFlows+1 || !r.Shortened || countMessages(r) != 2*n {
		t.Fatalf("%d flows have %d messages", len(r.Flows), countMessages(r))
	}
	for len(r.Flows) > 2 && r.Shorten() {
	}
	if len(r.Flows) != 2 || r.Flows[1].Client != "c77" || countMessages(r) != 2*n {
		t.Errorf("got %+v", r.Flows)
	}
}

func newFullReport() *Report {
	var sum Sum
	sum.AddFlow(newInstanceFlow("one", 1, time.Second))
	sum.AddFlow(newInstanceFlow("two", 2, time.Second))
	sum.AddFlow(newInstanceFlow("two", 3, time.Hour))
	sum.AddFlow(&Flow{
		Key: Key{Account: "A", Role: Send, Subject: "a.b"}, Counts: Counts{BacklogGrowth: -3}, Pattern: Pattern{"a.>", true, true},
		Interest: []Interest{NewInterest("B", "a.*", "q"), {Stream: "S", Messages: 2}},
	})
	failing := newInstanceFlow("failing", 4, time.Second)
	failing.Failures = Failures{1, 2, 3, 4, 5, 6, 7, 8, 404, 503}
	failing.Instances[0].Failures = Failures{Failed: 4, FailedCode: 503}
	failing.Past = &Past{
		Usual: Counts{Messages: 60, Waited: Histogram{3, []uint64{1}}, Failures: Failures{Naks: 2}},
		Since: noon.Add(-time.Hour), Length: 50 * time.Minute, Pause: 2 * Step, Last: noon,
		ChangedAt: noon.Add(-time.Minute), FailingSince: noon.Add(-Step), IsConnected: true,
	}
	sum.AddFlow(failing)
	facts := []Fact{
		{
			FactKey: FactKey{FactDeniedPublish, "A", "web-1", "u", "a.*", "S", "C", DetailResponse},
			Server:  "S", Domain: "hub", Count: 3, First: noon.UTC(), Last: noon.Add(Step).UTC(), Text: "It is denied.", Remedy: "Allow it.",
		},
		{FactKey: FactKey{Kind: FactBacklog}, Backlog: &Backlog{"no_client", true, 9, time.Minute, time.Second, time.Hour}},
	}
	points := []Point{{noon, Step, Counts{Messages: 1, Sampled: true}}}
	sum.Add(&Report{
		Since: noon, Until: noon.Add(Step), Total: points, Servers: []string{"S"}, Unanswered: []string{"S", "U"}, NotCounted: []string{"N"},
		Flows: []Flow{{Key: Key{"A", Consume, "u", true, "", "q", "S", "C"}, Domain: "hub", Series: points}},
		Paths: []Path{{"stream", Place{"A", "a.>", ""}, Place{"A", "", "S"}, "hub"}}, Restricted: true,
		Marks: []Mark{{noon, MarkAppeared, "S", "A", "u", true, "hub"}}, Facts: facts,
	})
	return sum.Report()
}

func TestEncodingKeepsAll(t *testing.T) {
	want := newFullReport()
	isJudgeable := func(f Flow) bool { return f.Past != nil && f.Failed > 0 && f.Instances[0].Failed > 0 }
	if len(want.Facts) != 2 || !slices.ContainsFunc(want.Flows, isJudgeable) {
		t.Fatalf("the sum has lost facts, failures or a past: %+v", want)
	}
	data := want.Encode()
	if got, err := Decode(data); err != nil || !reflect.DeepEqual(got, want) || len(got.Unanswered) != 1 {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	numAccepted := 0
	for n := range len(data) {
		if _, err := Decode(data[:n]); err == nil {
			numAccepted++
		}
	}
	if numAccepted != 1 { // where a report of 0.7.0 ends
		t.Errorf("%d parts of the report were accepted", numAccepted)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(newFullReport().Encode())
	f.Add((&Report{Facts: newFullReport().Facts}).Encode())
	f.Add((&Report{Flows: []Flow{{Past: new(Past)}}}).Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := Decode(data)
		if err != nil {
			return
		}
		var sum Sum
		sum.Add(r)
		shortest := sum.Report()
		for shortest.Shorten() {
		}
		if again, err := Decode(shortest.Encode()); err != nil || countMessages(again) != countMessages(r) {
			t.Errorf("%+v has become %+v, %v", r, again, err)
		}
	})
}

func TestNormalizeWidensToWholeSteps(t *testing.T) {
	now := noon.Add(3 * time.Second)
	for _, c := range []struct{ since, until, wantSince, wantUntil, wantPoint time.Duration }{
		{time.Minute, 0, time.Minute, -Step, Step},
		{time.Hour, 15 * time.Second, time.Hour, Step, time.Minute},
		{122 * time.Minute, 119 * time.Minute, 125 * time.Minute, 115 * time.Minute, 5 * time.Minute},
		{2 * Retention, 0, Retention, -Step, 2 * time.Hour},
	} {
		q := Query{Since: now.Add(-c.since), Until: now.Add(-c.until)}
		err := q.Normalize(now)
		if err != nil || noon.Sub(q.Since) != c.wantSince || noon.Sub(q.Until) != c.wantUntil || q.PointLength(now) != c.wantPoint {
			t.Errorf("%+v: got %+v with points of %v, %v", c, q, q.PointLength(now), err)
		}
	}
}
