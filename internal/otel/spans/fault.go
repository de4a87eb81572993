package spans

import (
	"strings"

	"github.com/midge-nats/midge/trace"
)

// fault is what an error text of an event means.
type fault struct {
	kind      string // error.type, empty if the message went on
	text      string // the error itself
	failure   bool   // the span has the status ERROR, since nobody configured this
	duplicate bool   // the stream had the message already
}

// rule maps error texts of a type of event to a kind of fault. The first matching rule
// counts. Its words may be anywhere in the text. [O-27]
type rule struct {
	event trace.EventType
	words []string
	fault fault
}

var rules = []rule{
	{trace.InType, []string{"Permissions Violation for Publish"}, fault{kind: "publish_denied", failure: true}},
	{trace.InType, []string{trace.MaxPayload}, fault{kind: "max_payload", failure: true}},
	{trace.EgressType, []string{"fast producer not stalled"}, fault{kind: slowConsumer}},
	{trace.EgressType, []string{"no echo"}, fault{kind: "no_echo"}},
	{trace.EgressType, []string{"publish denied"}, fault{kind: "publish_denied"}},
	{trace.EgressType, []string{"subscription denies"}, fault{kind: "subscription_denied"}},
	{trace.EgressType, []string{"subscription is closed"}, fault{kind: "subscription_closed"}},
	{trace.EgressType, []string{"client is closed"}, fault{kind: "client_closed"}},
	{trace.EgressType, []string{"auto-unsubscribe exceeded"}, fault{kind: "unsubscribed"}},
	{trace.EgressType, []string{trace.NotDeliveredNoSupport}, fault{kind: "no_trace_support"}},
	{trace.EgressType, []string{"Message delivered but remote does not", trace.DeliveredUntraced}, fault{}},
	{trace.EgressType, []string{trace.NotDeliveredTooLarge, trace.NotDeliveredControlLine}, fault{kind: "limit_exceeded"}},
	{trace.JetStreamType, []string{"duplicate"}, fault{duplicate: true}},
	{trace.JetStreamType, []string{"mismatch", "expected"}, fault{kind: "expectation_failed", failure: true}},
	{trace.JetStreamType, []string{"exceed", "maximum", "insufficient"}, fault{kind: "limit_exceeded", failure: true}},
	{trace.JetStreamType, []string{""}, fault{kind: "_OTHER", failure: true}},
}

// slowConsumer is the only fault of a delivery that the server's span also has.
const slowConsumer = "slow_consumer"

// findFault returns the fault that an event's error text means, the zero fault if it has none.
func findFault(e *trace.Event) fault {
	if e.Error == "" {
		return fault{}
	}
	for _, r := range rules {
		if r.event != e.Type {
			continue
		}
		for _, w := range r.words {
			if strings.Contains(e.Error, w) {
				f := r.fault
				f.text = e.Error
				return f
			}
		}
	}
	return fault{kind: "_OTHER", text: e.Error}
}

// serverFault returns the fault of the server's span: the message was refused, or dropped for
// a slow consumer.
func serverFault(m *trace.Message) fault {
	if f := findFault(m.Ingress()); f.kind != "" {
		return f
	}
	for i := range m.Events {
		if f := findFault(&m.Events[i]); f.kind == slowConsumer {
			f.failure = true
			return f
		}
	}
	return fault{}
}
