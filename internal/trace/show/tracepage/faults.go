package tracepage

import (
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/trace"
)

// deliveryFailure describes why a message was not delivered, forwarded or stored. It uses the same terms as midge
// explain.
type deliveryFailure struct {
	Rule  explain.Rule // the kind of rule responsible, or "" if no rule was the cause
	Short string       // short label for the drawing
	Text  string       // full explanation
}

// deliveryFailureOf returns the failure that corresponds to an event's error, or nil if there is none. It also returns
// nil if the error only says that the next server is too old to support tracing.
func deliveryFailureOf(e *trace.Event) *deliveryFailure {
	if !outcome.HasFailed(e) {
		return nil
	}
	c := outcome.FindCause(e)
	return &deliveryFailure{explain.RuleOf(e, c.Reason), c.Label, SanitizeText(c.Text)}
}

// describeDeadEnd returns the failure of a server that has found no receiver.
func describeDeadEnd(end *outcome.End) *deliveryFailure {
	rule, text := explain.RuleOf(nil, end.Cause.Reason), end.DescribeFailure()
	if hiding := end.FindHidingRule(); hiding != "" {
		text += "; " + hiding
	}
	return &deliveryFailure{rule, string(rule), SanitizeText(text)}
}
