package tracepage

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/trace"
)

func TestCutTraceIsMarked(t *testing.T) {
	m := message("N1", "", 0, came(trace.Client), client("sub", ""))
	m.OmittedEvents = 12
	if page, _ := pageOf(t, report(t, m)); !strings.Contains(page, "N1 left out 12 events") || !strings.Contains(page, "at least 1 client") {
		t.Errorf("the page does not say what is left out:\n%s", page)
	}
}
