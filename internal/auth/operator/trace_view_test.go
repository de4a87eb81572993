package operator

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/trace"
)

// The strictest tag counts, and a misspelled one hides everything. [D-3]
func TestTraceViewTags(t *testing.T) {
	for _, c := range []struct {
		tags     string
		view     trace.View
		problems int
	}{
		{"team:a,trace-viewer:bob,trace,", trace.ViewFull, 0},
		{"Trace-View: Opaque,trace-view:full", trace.ViewOpaque, 0},
		{"trace-view:none,trace-view:opaque", trace.ViewNone, 0},
		{"trace-view:opak,trace-view:opaque", trace.ViewNone, 1},
		{"trace_view=opaque,traceview:none,trace-view", trace.ViewNone, 3},
	} {
		if view, problems := traceViewOf(strings.Split(c.tags, ",")); view != c.view || len(problems) != c.problems {
			t.Errorf("%s: got %v, %v", c.tags, view, problems)
		}
	}
}
