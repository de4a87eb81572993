package core

import (
	"bytes"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/tracereport"
	"github.com/midge-nats/midge/internal/pubsub/watch"
)

func (b *entryBench) watchFailures(rate int) *Watch {
	return b.broker.StartWatch(WatchConfig{Spec: watch.Spec{Account: "A", Subject: "*", Rate: rate, Failed: true}, Dest: "out"})
}

// forwardWatched publishes n messages that go over the route, and returns their marks.
func (b *entryBench) forwardWatched(n int) (marks []traceMark) {
	for range n {
		b.client.receive("far", "")
		k, _ := b.takeMark(tagWatch)
		marks = append(marks, k)
	}
	return marks
}

func expectStats(t *testing.T, w *Watch, want watch.Stats) {
	t.Helper()
	synctest.Wait()
	if got := w.Stats(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// Messages stay pending while another server works through a backlog of reports, up to a limit. [D-23]
func TestWatchWaitsForBackloggedReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newEntryBench(t)
		w := b.watchFailures(10)
		for _, k := range b.forwardWatched(15)[:14] {
			advanceClock(2 * time.Second)
			b.report(k, tracereport.Report{Hop: k.hop, Receivers: 1})
		}
		expectStats(t, w, watch.Stats{Filtered: 14, Pending: 1})
		advanceClock(2 * time.Second)
		expectStats(t, w, watch.Stats{Filtered: 14, Reported: 1})
	})
}

// [D-23]
func TestUnconfirmedResultsLeaveRateForLosses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newEntryBench(t)
		w := b.watchFailures(4)
		b.forwardWatched(10)
		advanceClock(watch.ReportTimeout)
		expectStats(t, w, watch.Stats{Reported: 2, Skipped: 8})
		b.client.receive("nobody", "")
		expectStats(t, w, watch.Stats{Reported: 3, Skipped: 8})
	})
}

// A report for which the entry server has no memory does not make its message a failure.
func TestDiscardedReportIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newEntryBench(t)
		w := b.watchFailures(4)
		k := b.forwardWatched(1)[0]
		b.broker.watchReports.maxBytes = 0
		b.report(k, tracereport.Report{Hop: k.hop, Receivers: 1})
		advanceClock(watch.ReportTimeout)
		expectStats(t, w, watch.Stats{Skipped: 1})
	})
}

// streamOnFar is an index with the one stream S, which any server may lead.
type streamOnFar struct{ StreamLocator }

func (streamOnFar) Lookup(*Account, []byte) *StreamInfo {
	return &StreamInfo{Name: "S", Subjects: []string{"far"}, MayBeLedBy: func(string) bool { return true }}
}

// During an election, only the reports show whether a route's subscription was the stream's or a client's. [D-23]
func TestWatchNoticesMissedStreamInReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newEntryBench(t)
		b.broker.SetStreamLocator(streamOnFar{})
		w := b.watchFailures(10)
		for _, r := range []tracereport.Report{{Streams: []string{"S"}}, {TraceEnds: true}, {Streams: []string{"OTHER"}}} {
			k := b.forwardWatched(1)[0]
			r.Hop, r.Receivers = k.hop, 1
			b.report(k, r)
		}
		expectStats(t, w, watch.Stats{Filtered: 2, Reported: 1})
		var lost watch.Result
		if b.takePublished(&lost); !slices.Equal(lost.Drops, []string{"stream_no_leader"}) {
			t.Errorf("%+v", lost)
		}
	})
}

// A server whose trace message was left out of its report still decides which headers are redacted. [D-12]
func TestWatchRedactsForServerWithoutTrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newEntryBench(t)
		b.watchFailures(1)
		b.client.receive("far", "NATS/1.0\r\nX-Key: secret\r\nOther: public\r\n\r\n")
		k, _ := b.takeMark(tagWatch)
		b.report(k, tracereport.Report{Hop: k.hop, Redact: []string{"x-*"}})
		if result := <-b.published; bytes.Contains(result, []byte("secret")) || !bytes.Contains(result, []byte("public")) {
			t.Errorf("%s", result)
		}
	})
}

// Another server's results and events are not drops if their subscriber has just left.
func TestForwardedServerEventsAreNoDrops(t *testing.T) {
	b := newEntryBench(t)
	route := b.join(KindRoute, "SYS")
	for _, subj := range []string{watch.SampleSubject, watch.ResultPrefix + "w", "$SYS.SERVER.N.STATSZ", "$SYS.ACCOUNT.A.CONNECT", "counted"} {
		route.receive(subj, "")
	}
	counts := make(map[string]int64)
	if route.Account().Drops().AddCountsTo(counts); counts["no_interest"] != 1 {
		t.Errorf("dropped %v, want one message", counts)
	}
}

// A watch on everything shows a device's message, but not the copy that another server sends to a stream. [P-32]
func TestWatchSkipsStoredCopies(t *testing.T) {
	b := newEntryBench(t)
	b.broker.StartWatch(WatchConfig{Spec: watch.Spec{Account: "A", Subject: ">", Rate: 100}, Dest: "out"})
	leaf := b.join(KindLeafHub, "A")
	leaf.receive("$MQTT.msgs.a", "")
	leaf.receive("a", "")
	var result watch.Result
	if b.takePublished(&result); result.Subject != "a" {
		t.Errorf("the watch shows %q", result.Subject)
	}
}

// A reload may set up the imports of a chain in any order. [D-20]
func TestWatchFollowsChangesInAChainOfImports(t *testing.T) {
	b := newBench(t)
	first, second, last := b.broker.Account("FIRST"), b.broker.Account("SECOND"), b.broker.Account("LAST")
	b.broker.StartWatch(WatchConfig{Spec: watch.Spec{Account: "LAST", Subject: "help", Rate: 1}})
	export := &Export{Subject: "help.LAST", IsService: true}
	second.SetExports([]*Export{export})
	im, err := NewServiceImport(second, "help.LAST", "", false, export)
	if err != nil {
		t.Fatal(err)
	}
	if err := first.SetServiceImports([]*ServiceImport{im}); err != nil {
		t.Fatal(err)
	}
	if b.importServices(second, last); !first.MayBeWatched([]byte("help.LAST")) {
		t.Error("the watch misses the requests that the new import leads to it")
	}
	if b.importServices(second); first.MayBeWatched([]byte("help.LAST")) {
		t.Error("the watch selects requests that no longer lead to it")
	}
}

// With a hub that imports from all of its tenants, as they do from it, the work must not grow with the square of their number.
func TestStartingAWatchVisitsEachImportOnce(t *testing.T) {
	b := newBench(t)
	hub := b.broker.Account("HUB")
	var tenants []*Account
	for i := range 100 {
		tenants = append(tenants, b.broker.Account("T"+strconv.Itoa(i)))
		b.importServices(tenants[i], hub)
	}
	b.importServices(hub, tenants...)
	b.importEvents(hub, tenants...)
	allocs := testing.AllocsPerRun(1, func() {
		b.broker.StartWatch(WatchConfig{Spec: watch.Spec{Account: "HUB", Subject: "events", Rate: 1}}).Stop()
	})
	if most := 100 * len(tenants); int(allocs) > most {
		t.Errorf("%v allocations, want at most %d", allocs, most)
	}
}

// importServices makes a import a service from each of the exporters, on the subject "help." and the exporter's name.
func (b *bench) importServices(a *Account, exporters ...*Account) {
	var list []*ServiceImport
	for _, from := range exporters {
		im, err := NewServiceImport(from, "help", "help."+from.name, false, &Export{Subject: "help", IsService: true})
		if err != nil {
			b.t.Fatal(err)
		}
		list = append(list, im)
	}
	if err := a.SetServiceImports(list); err != nil {
		b.t.Fatal(err)
	}
}

// importEvents makes a import the subject "events" from each of the exporters.
func (b *bench) importEvents(a *Account, exporters ...*Account) {
	var list []*StreamImport
	for _, from := range exporters {
		im, err := NewStreamImport(from, "events", "", false)
		if err != nil {
			b.t.Fatal(err)
		}
		list = append(list, im)
	}
	a.SetStreamImports(list)
}
