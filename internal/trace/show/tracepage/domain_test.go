package tracepage

import (
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/trace"
)

// An opaque domain is one box with the time spent in it, and a silent one is a gap. [D-15]
func TestPrivateDomains(t *testing.T) {
	id := "NB" + strings.Repeat("X7Q", 18)
	first := message("S1", "", 0, ingressEvent(trace.Client), routeEgressEvent("HUB-1", "1", ""))
	hub := message("HUB-1", "1", 2*time.Millisecond, ingressEvent(trace.Route), clientEgressEvent("acme", ""), routeEgressEvent(id, "1.482019374", ""))
	hub.Server = trace.ServerInfo{Name: "HUB-1", Cluster: "acme"}
	last := message(id, "1.482019374", 6*time.Millisecond, ingressEvent(trace.Route), clientEgressEvent("billing", ""))
	for _, c := range []struct {
		report                *Report
		class, spent, verdict string
	}{
		{report(t, first, hub, last), "card opaque", "2ms inside", "Delivered to 1 client and receivers inside acme."},
		{report(t, first, last), "card gap", "5ms across", "Delivered to at least 1 client."},
	} {
		var svg strings.Builder
		if err := SVG(&svg, c.report); err != nil {
			t.Fatal(err)
		}
		if got := svg.String(); strings.Count(got, c.class) != 1 || !strings.Contains(got, c.spent) {
			t.Errorf("not one %q with %q in\n%s", c.class, c.spent, got)
		}
		page, text := renderPage(t, c.report)
		for _, want := range []string{"(" + c.spent + ")", c.verdict, "NBX7QX7Q…", "After 0s 2ms 4ms 6ms 8ms"} {
			if !strings.Contains(text, want) {
				t.Errorf("no %q in\n%s", want, text)
			}
		}
		if strings.Contains(page, id) || strings.Contains(page, "No trace came") {
			t.Errorf("a whole id or a missing server in\n%s", text)
		}
	}
}

// Neither a request to the JetStream API nor a warning is shown as a failure.
func TestEndingsThatAreNoFailures(t *testing.T) {
	for want, event := range map[string]trace.Event{
		"Delivered to the JetStream API.": {Type: trace.ServiceImportType, Account: "$SYS", To: "$JS.API.INFO"},
		"no receiver in account \"B\"":    {Type: trace.ServiceImportType, Account: "B", To: "price"},
		trace.DeliveredUntraced:           routeEgressEvent("S2", "1", trace.DeliveredUntraced),
	} {
		r := report(t, message("S1", "", 0, ingressEvent(trace.Client), event))
		if _, text := renderPage(t, r); !strings.Contains(text, want) || len(Summarize(r).Errors) > 0 {
			t.Errorf("want %q and no error in\n%s", want, text)
		}
	}
}
