package watchserver_test

import (
	"bytes"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/tracetest"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/internal/trace/record/watchserver"
	"github.com/midge-nats/midge/trace"
)

func watchFailures(b *tracetest.Entry, rate int) *watchserver.Watch {
	return b.Watches.Start(watchserver.Config{Spec: watch.Spec{Account: "A", Subject: "*", Rate: rate, Failed: true}, Dest: "out"})
}

// forwardWatched publishes n messages that go over the route, and returns their marks.
func forwardWatched(b *tracetest.Entry, n int) (marks []*mark.Trace) {
	for range n {
		b.Client.Receive("far", "", "", "")
		k := b.TakeMarks().Watch
		marks = append(marks, k)
	}
	return marks
}

func expectStats(t *testing.T, w *watchserver.Watch, want watch.Stats) {
	t.Helper()
	synctest.Wait()
	if got := w.Stats(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// Messages stay pending while another server works through a backlog of reports, up to a limit. [D-23]
func TestWatchWaitsForBackloggedReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tracetest.NewEntry(t)
		w := watchFailures(b, 10)
		for _, k := range forwardWatched(b, 15)[:14] {
			time.Sleep(2 * time.Second)
			b.Report(k, report.Report{Hop: k.Hop, Receivers: 1})
		}
		expectStats(t, w, watch.Stats{Filtered: 14, Pending: 1})
		time.Sleep(2 * time.Second)
		expectStats(t, w, watch.Stats{Filtered: 14, Reported: 1})
	})
}

// [D-23]
func TestUnconfirmedResultsLeaveRateForLosses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tracetest.NewEntry(t)
		w := watchFailures(b, 4)
		forwardWatched(b, 10)
		time.Sleep(watch.ReportTimeout)
		expectStats(t, w, watch.Stats{Reported: 2, Skipped: 8})
		b.Client.Receive("nobody", "", "", "")
		expectStats(t, w, watch.Stats{Reported: 3, Skipped: 8})
	})
}

// A report for which the entry server has no memory does not make its message a failure.
func TestDiscardedReportIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tracetest.NewEntry(t)
		w := watchFailures(b, 4)
		k := forwardWatched(b, 1)[0]
		b.Reports.Watches.MaxBytes = 0
		b.Report(k, report.Report{Hop: k.Hop, Receivers: 1})
		time.Sleep(watch.ReportTimeout)
		expectStats(t, w, watch.Stats{Skipped: 1})
	})
}

// streamOnFar is an index with the one stream S, which any server may lead.
type streamOnFar struct{ core.StreamLocator }

func (streamOnFar) Lookup(*core.Account, []byte) *core.StreamInfo {
	return &core.StreamInfo{Name: "S", Subjects: []string{"far"}, MayBeLedBy: func(string) bool { return true }}
}

// During an election, only the reports show whether a route's subscription was the stream's or a client's. [D-23]
func TestWatchNoticesMissedStreamInReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tracetest.NewEntry(t)
		b.Broker.SetStreamLocator(streamOnFar{})
		w := watchFailures(b, 10)
		for _, r := range []report.Report{{Streams: []string{"S"}}, {TraceEnds: true}, {Streams: []string{"OTHER"}}} {
			k := forwardWatched(b, 1)[0]
			r.Hop, r.Receivers = k.Hop, 1
			b.Report(k, r)
		}
		expectStats(t, w, watch.Stats{Filtered: 2, Reported: 1})
		var lost watch.Result
		b.TakePublished(&lost)
		if !slices.Equal(lost.Drops, []string{"stream_no_leader"}) {
			t.Errorf("%+v", lost)
		}
	})
}

// A server whose trace message was left out of its report still decides which headers are redacted. [D-12]
func TestWatchRedactsForServerWithoutTrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tracetest.NewEntry(t)
		b.Broker.SetTracePolicy(core.TracePolicy{Redact: []string{"!*"}})
		watchFailures(b, 1)
		b.Client.Receive("far", "", "NATS/1.0\r\nX-Key: secret\r\nOther: public\r\n\r\n", "")
		k := b.TakeMarks().Watch
		b.Report(k, report.Report{Hop: k.Hop, Redact: []string{"x-*", "!*"}})
		if result := <-b.Published; bytes.Contains(result, []byte("secret")) || !bytes.Contains(result, []byte("public")) {
			t.Errorf("%s", result)
		}
	})
}

// A watch on everything shows a device's message, but not the copy that another server sends to a stream. [P-32]
func TestWatchSkipsStoredCopies(t *testing.T) {
	b := tracetest.NewEntry(t)
	b.Watches.Start(watchserver.Config{Spec: watch.Spec{Account: "A", Subject: ">", Rate: 100}, Dest: "out"})
	leaf := b.Join(core.KindLeafHub, "A")
	leaf.Receive("$MQTT.msgs.a", "", "", "")
	leaf.Receive("a", "", "", "")
	var result watch.Result
	b.TakePublished(&result)
	if result.Subject != "a" {
		t.Errorf("the watch shows %q", result.Subject)
	}
}

// A reload may set up the imports of a chain in any order. [D-20]
func TestWatchFollowsChangesInAChainOfImports(t *testing.T) {
	b := tracetest.NewEntry(t)
	first := b.Broker.Account("FIRST")
	second := b.Broker.Account("SECOND")
	last := b.Broker.Account("LAST")
	b.Watches.Start(watchserver.Config{Spec: watch.Spec{Account: "LAST", Subject: "help", Rate: 1}})
	export := &core.Export{Subject: "help.LAST", IsService: true}
	second.SetExports([]*core.Export{export})
	im, err := core.NewServiceImport(second, "help.LAST", "", false, export)
	if err != nil {
		t.Fatal(err)
	}
	if err := first.SetServiceImports([]*core.ServiceImport{im}); err != nil {
		t.Fatal(err)
	}
	b.ImportServices(second, last)
	if !first.MayBeWatched([]byte("help.LAST")) {
		t.Error("the watch misses the requests that the new import leads to it")
	}
	b.ImportServices(second)
	if first.MayBeWatched([]byte("help.LAST")) {
		t.Error("the watch selects requests that no longer lead to it")
	}
}

// With a hub that imports from all of its tenants, as they do from it, the work must not grow with the square of their
// number.
func TestStartingAWatchVisitsEachImportOnce(t *testing.T) {
	b := tracetest.NewEntry(t)
	hub := b.Broker.Account("HUB")
	var tenants []*core.Account
	for i := range 100 {
		tenants = append(tenants, b.Broker.Account("T"+strconv.Itoa(i)))
		b.ImportServices(tenants[i], hub)
	}
	b.ImportServices(hub, tenants...)
	b.ImportEvents(hub, tenants...)
	allocs := testing.AllocsPerRun(1, func() {
		b.Watches.Start(watchserver.Config{Spec: watch.Spec{Account: "HUB", Subject: "events", Rate: 1}}).Stop()
	})
	if most := 100 * len(tenants); int(allocs) > most {
		t.Errorf("%v allocations, want at most %d", allocs, most)
	}
}

// A message whose report is missing may have been slow, so a watch for slow messages keeps it. [D-23]
func TestSlowerKeepsUnreportedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tracetest.NewEntry(t)
		b.Watches.Start(watchserver.Config{Spec: watch.Spec{Account: "A", Subject: "*", Rate: 1, Slower: watch.ReportTimeout / 2}, Dest: "out"})
		b.Client.Receive("far", "", "", "")
		var r watch.Result
		b.TakePublished(&r)
		if r.Missing != 1 {
			t.Errorf("%d reports are missing, want 1", r.Missing)
		}
	})
}

// What a filter discards does not count against the rate, even if only another server knows the outcome. [D-23]
func TestWatchFiltersBeforeItCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tracetest.NewEntry(t)
		w := b.Watches.Start(watchserver.Config{Spec: watch.Spec{Account: "A", Subject: "*", Rate: 1, Failed: true}, Dest: "out"})
		for range 5 {
			b.Client.Receive("far", "", "", "")
			k := b.TakeMarks().Watch
			b.Report(k, report.Report{Hop: k.Hop, Receivers: 1})
		}
		b.Client.Receive("far", "", "", "") // never reported
		b.Client.Receive("nobody", "", "", "")
		b.Client.Receive("nobody", "", "", "")
		var lost, missing watch.Result
		b.TakePublished(&lost)
		b.TakePublished(&missing)
		if !slices.Equal(lost.Drops, []string{"no_interest"}) || missing.Missing != 1 || missing.Duration != 0 {
			t.Errorf("results %+v and %+v", lost, missing)
		}
		if got := w.Stats(); got != (watch.Stats{Reported: 2, Filtered: 5, Skipped: 1}) {
			t.Errorf("%+v", got)
		}
	})
}

// A message whose control line has no space for the mark is sent all the same. [D-21]
func TestWatchNeverOverflowsAControlLine(t *testing.T) {
	b := tracetest.NewEntry(t)
	b.Watches.Start(watchserver.Config{Spec: watch.Spec{Account: "A", Subject: ">", Rate: 1}, Dest: "out"})
	b.Route.SetPeerLimits(0, 3)
	b.Client.Receive("far", "", "", "")
	if sent, result := b.Route.TakeOutput(), <-b.Published; sent != "RMSG A far 0\r\n\r\n" || !bytes.Contains(result, []byte(trace.DeliveredWatchLimit)) {
		t.Errorf("sent %q, result %s", sent, result)
	}
}

// A subject that is cached as unwatched is compared again when another watch starts. [D-25]
func TestNewWatchSeesCachedSubject(t *testing.T) {
	b := tracetest.NewEntry(t)
	b.Watches.Start(watchserver.Config{Spec: watch.Spec{Account: "A", Subject: "*.eu.>"}})
	b.Client.Receive("stock.us.1", "", "", "")
	w := b.Watches.Start(watchserver.Config{Spec: watch.Spec{Account: "A", Subject: "*.us.>"}, Dest: "nobody"})
	b.Client.Receive("stock.us.1", "", "", "")
	if s := w.Stats(); s.Skipped != 1 {
		t.Errorf("%+v, want 1 match", s)
	}
}

// Publish does not reuse the subscriptions that RecordIfWatched looked up if the subject has been mapped since. [D-21]
func TestWatchKeepsReceiversOfMappedSubject(t *testing.T) {
	b := tracetest.NewEntry(t)
	b.Watches.Start(watchserver.Config{Spec: watch.Spec{Account: "A", Subject: "*.eu.>"}})
	p := b.Client.Publisher()
	m := p.PushFrame()
	m.Account, m.Subject = b.Client.Account(), []byte("old")
	m.SetContent(nil, nil)
	b.Client.RecordIfWatched(m)
	m.Subject = []byte("out")
	if !p.Publish(m) {
		t.Error("the message did not reach the subscriber of its new subject")
	}
	p.PopFrame()
	p.EndBatch()
}
