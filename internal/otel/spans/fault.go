package spans

import (
	"strings"

	"github.com/midge-nats/midge/trace"
)

// fault is the classification of a trace event's error text.
type fault struct {
	kind        string // value of the error.type attribute; empty if the text describes no error
	text        string // the original error text
	isFailure   bool   // the span gets status ERROR; false for intended effects, such as no echo
	isDuplicate bool   // the stream had the message already
}

// faultRule classifies the error texts of one event type. A rule matches if the error text contains any of its substrings,
// and the first matching rule wins. [O-27]
type faultRule struct {
	event      trace.EventType
	substrings []string
	fault      fault
}

var faultRules = []faultRule{
	{trace.InType, []string{"Permissions Violation for Publish"}, fault{kind: "publish_denied", isFailure: true}},
	{trace.InType, []string{trace.MaxPayload}, fault{kind: "max_payload", isFailure: true}},
	{trace.EgressType, []string{"fast producer not stalled"}, fault{kind: slowConsumer}},
	{trace.EgressType, []string{"no echo"}, fault{kind: "no_echo"}},
	{trace.EgressType, []string{"publish denied"}, fault{kind: "publish_denied"}},
	{trace.EgressType, []string{"subscription denies"}, fault{kind: "subscription_denied"}},
	{trace.EgressType, []string{"subscription is closed"}, fault{kind: "subscription_closed"}},
	{trace.EgressType, []string{"client is closed"}, fault{kind: "client_closed"}},
	{trace.EgressType, []string{"auto-unsubscribe exceeded"}, fault{kind: "unsubscribed"}},
	{trace.EgressType, []string{trace.NotDeliveredNoSupport, trace.NotDeliveredWouldExecute}, fault{kind: "no_trace_support"}},
	{trace.EgressType, []string{"Message delivered but remote does not", trace.DeliveredUntraced}, fault{}},
	{trace.EgressType, []string{trace.NotDeliveredTooLarge, trace.NotDeliveredControlLine}, fault{kind: "limit_exceeded"}},
	{trace.EgressType, []string{trace.NotDeliveredMQTTTopic}, fault{kind: "mqtt_topic"}},
	{trace.EgressType, []string{trace.NotDeliveredMQTTPacketSize}, fault{kind: "mqtt_packet_size"}},
	{trace.JetStreamType, []string{"duplicate"}, fault{isDuplicate: true}},
	{trace.JetStreamType, []string{"mismatch", "expected"}, fault{kind: "expectation_failed", isFailure: true}},
	{trace.JetStreamType, []string{"exceed", "maximum", "insufficient"}, fault{kind: "limit_exceeded", isFailure: true}},
	{trace.JetStreamType, []string{""}, fault{kind: "_OTHER", isFailure: true}},
}

// slowConsumer is the error.type of a message that was dropped because its receiver is too slow. Unlike other delivery
// errors, it also marks the server's span as failed.
const slowConsumer = "slow_consumer"

// findFault classifies the error text of e. It returns the zero fault if e has no error.
func findFault(e *trace.Event) fault {
	if e.Error == "" || trace.IsWarning(e.Error) {
		return fault{}
	}
	for _, r := range faultRules {
		if r.event != e.Type {
			continue
		}
		for _, w := range r.substrings {
			if strings.Contains(e.Error, w) {
				f := r.fault
				f.text = e.Error
				return f
			}
		}
	}
	return fault{kind: "_OTHER", text: e.Error}
}

// serverFault returns the fault to report on the server's span. It returns the zero fault unless the server refused the
// message or dropped it for a slow consumer.
func serverFault(m *trace.Message) fault {
	if f := findFault(m.Ingress()); f.kind != "" {
		return f
	}
	for i := range m.Events {
		if f := findFault(&m.Events[i]); f.kind == slowConsumer {
			f.isFailure = true
			return f
		}
	}
	if r := m.Response; r != nil && !r.Received && !r.Ends && len(r.Drops) > 0 && countEgresses(m).forwards == 0 { // [I-42]
		return fault{kind: r.Drops[0], text: "the response was dropped", isFailure: true}
	}
	return fault{}
}
