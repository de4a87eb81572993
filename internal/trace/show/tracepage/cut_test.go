package tracepage

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/trace"
)

func TestTruncatedTraceIsMarked(t *testing.T) {
	m := message("N1", "", 0, ingressEvent(trace.Client), clientEgressEvent("sub", ""))
	m.OmittedEvents = 12
	if page, _ := renderPage(t, report(t, m)); !strings.Contains(page, "N1 left out 12 events") || !strings.Contains(page, "at least 1 client") {
		t.Errorf("the page does not say what is left out:\n%s", page)
	}
}
