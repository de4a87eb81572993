package render

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/trace"
)

func TestCutTraceIsMarked(t *testing.T) {
	m := message("N1", "C", "", in(0, trace.Client, 1, "app"), client(1, 2, "sub", "s", ""))
	m.OmittedEvents = 12
	var text, chart strings.Builder
	if err := Text(&text, tree(t, m), Options{}); err != nil || !strings.Contains(text.String(), `Warning: "N1" left out 12 events`) {
		t.Errorf("%v:\n%s", err, &text)
	}
	if err := Mermaid(&chart, tree(t, m)); err != nil || !strings.Contains(chart.String(), "12 events left out") {
		t.Errorf("%v:\n%s", err, &chart)
	}
}
