package tracepage

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/trace"
)

// A stream counts as a receiver only if it stores the message. [T-42]
func TestVerdictCountsOnlyStreamsThatStore(t *testing.T) {
	for want, e := range map[string]trace.Event{
		"Delivered to 1 stream.":                           {StoredSubject: "a"},
		"Not delivered: no consumer of stream S wants it.": {StoredSubject: "a", NoInterest: true},
		"Stream S had not decided yet.":                    {},
	} {
		e.Type, e.Stream = trace.JetStreamType, "S"
		if _, text := renderPage(t, report(t, message("N1", "", 0, ingressEvent(trace.Client), e))); !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}
