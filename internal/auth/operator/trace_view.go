package operator

import (
	"fmt"
	"strings"

	"github.com/midge-nats/midge/trace"
)

// traceViewTag is the prefix of the account tags that set how much of a trace the account's users see. [D-3]
const traceViewTag = "trace-view:"

// traceViewOf returns the strictest trace view that an account's tags ask for. A misspelled tag, such as
// "trace_view=opaque" or "trace-view:opak", is reported as a problem. It selects the strictest possible view, because
// its author evidently wanted to hide something.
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

// resemblesTraceViewTag reports whether the lower-case tag begins with the words "trace" and "view", with any
// punctuation.
func resemblesTraceViewTag(tag string) bool {
	words := strings.FieldsFunc(tag, func(r rune) bool { return r < 'a' || r > 'z' })
	return (len(words) > 0 && words[0] == "traceview") || (len(words) > 1 && words[0] == "trace" && words[1] == "view")
}
