package operator

import (
	"fmt"
	"strings"

	"github.com/midge-nats/midge/trace"
)

// traceViewTag begins the account tags that set the account's view of traces. [D-3]
const traceViewTag = "trace-view:"

// traceViewOf returns the strictest view that an account's tags ask for. A tag that is recognizably about the view but
// is misspelled, such as "trace_view=opaque" or "trace-view:opak", counts as the strictest view and is reported as a
// problem: its author wanted to hide something.
func traceViewOf(tags []string) (view trace.View, problems []error) {
	for _, tag := range tags {
		tag = strings.ToLower(strings.TrimSpace(tag))
		name, hasPrefix := strings.CutPrefix(tag, traceViewTag)
		if v, ok := trace.ParseView(strings.TrimSpace(name)); ok && hasPrefix {
			view = max(view, v)
		} else if resemblesTraceViewTag(tag) {
			view = trace.ViewNone
			problems = append(problems, fmt.Errorf("tag %.64q should be trace-view:opaque or trace-view:none; using the view none", tag))
		}
	}
	return view, problems
}

// resemblesTraceViewTag reports whether the lower-case tag begins with the words "trace" and "view", with any punctuation.
func resemblesTraceViewTag(tag string) bool {
	words := strings.FieldsFunc(tag, func(r rune) bool { return r < 'a' || r > 'z' })
	return len(words) > 0 && words[0] == "traceview" || len(words) > 1 && words[0] == "trace" && words[1] == "view"
}
