package otel

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// collectorURL returns the URL of a collector that expects no spans.
func collectorURL(t *testing.T) string {
	collector := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("spans were sent") }))
	t.Cleanup(collector.Close)
	return collector.URL
}

// startExporter returns a running exporter that ignores the environment, for a server whose system account is SYS.
func startExporter(t *testing.T, settings conf.OTLP) (*Exporter, *testutil.Log) {
	t.Helper()
	log := new(testutil.Log)
	x := newExporter(log, func(string) string { return "" })
	apply, err := x.Prepare(&server.Options{OTLP: &settings, SystemAccount: "SYS"})
	if err != nil {
		t.Fatal(err)
	}
	if !apply() {
		t.Fatal("exporting is disabled")
	}
	t.Cleanup(func() { x.Close(time.Minute) })
	return x, log
}

// The accounts option lists the accounts that are exported. The default is all but the system account.
func TestExportedAccounts(t *testing.T) {
	for _, c := range []struct{ option, want []string }{
		{nil, []string{"A", "B"}},
		{[]string{"B"}, []string{"B"}},
		{[]string{"A", "SYS"}, []string{"A", "SYS"}},
	} {
		x, _ := startExporter(t, conf.OTLP{URL: collectorURL(t), Accounts: c.option})
		got := slices.DeleteFunc([]string{"A", "B", "SYS"}, func(account string) bool { return !x.Admit(account, false) })
		if !slices.Equal(got, c.want) {
			t.Errorf("accounts %q: admitted %q, want %q", c.option, got, c.want)
		}
	}
}

// A period in which messages exceed the limit is logged once when it starts, and once when it ends, with the number of
// messages that were dropped in that period. [O-34]
func TestDropPeriodIsLogged(t *testing.T) {
	url := collectorURL(t)
	synctest.Test(t, func(t *testing.T) {
		x, log := startExporter(t, conf.OTLP{URL: url, Limit: 1})
		drop := func(n int) {
			for n > 0 {
				if !x.Admit("A", false) {
					n--
				}
			}
			synctest.Wait()
		}
		expect := func(starts, ends int, last string) {
			t.Helper()
			synctest.Wait()
			text := log.String()
			if strings.Count(text, `than "limit"`) != starts || strings.Count(text, "exported again") != ends || !strings.HasSuffix(text, last+"\n") {
				t.Fatalf("want %d starts, %d ends and finally %q in\n%s", starts, ends, last, text)
			}
		}
		drop(2)
		<-time.After(quietPeriod / 2)
		drop(3)
		<-time.After(quietPeriod)
		expect(1, 0, "allows")
		<-time.After(quietPeriod)
		expect(1, 1, "5 over the limit, 0 because the queue was full")
		drop(1)
		<-time.After(3 * quietPeriod)
		expect(2, 2, ": 1 over the limit, 0 because the queue was full")
	})
}
