package spans

import (
	"cmp"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
)

// fault is the classification of a trace event's error text.
type fault struct {
	kind        string // value of the error.type attribute; empty if the text describes no error
	text        string // the error text, without the values of headers
	isFailure   bool   // the span gets status ERROR; false for intended effects, such as no echo
	isDuplicate bool   // the stream had the message already
}

// errorKinds has the error.type of each reason for which a message is refused, or a receiver misses one. [O-27]
var errorKinds = map[trace.EventType]map[drops.Reason]string{
	trace.InType:        {drops.PublishDenied: "publish_denied", drops.MaxPayload: "max_payload"},
	trace.JetStreamType: {drops.StreamLimits: "limit_exceeded"},
	trace.EgressType: {
		drops.SlowConsumer: "slow_consumer", drops.NoEcho: "no_echo", drops.PublishDenied: "publish_denied",
		drops.SubscriptionDenied: "subscription_denied", drops.SubscriptionClosed: "subscription_closed", drops.ClientClosed: "client_closed",
		drops.AutoUnsubscribe: "unsubscribed", drops.NoTraceSupport: "no_trace_support", drops.LinkLimit: "limit_exceeded",
		drops.MQTTTopic: "mqtt_topic", drops.MQTTPacketSize: "mqtt_packet_size",
	},
}

// otherKind is the error.type of an error that has none of its own.
const otherKind = "_OTHER"

// findFault classifies the error text of e. It returns the zero fault if e has no error.
func findFault(e *trace.Event) fault {
	if e.Error == "" || trace.IsWarning(e.Error) {
		return fault{}
	}
	cause := drops.Classify(e.Type, e.Error)
	f := fault{
		kind: cmp.Or(errorKinds[e.Type][cause.Reason], otherKind), text: drops.RedactError(e.Error, func(string) bool { return true }),
		isFailure: outcome.IsServerError(e.Type, cause),
	}
	if cause.Reason == drops.Duplicate {
		f.kind, f.isDuplicate = "", true
	} else if cause.IsExpectation {
		f.kind = "expectation_failed"
	}
	return f
}

// serverFault returns the fault to report on the server's span. It returns the zero fault unless the server refused the
// message or dropped it for a slow consumer, or the message is a response that has failed.
func serverFault(m *trace.Message) fault {
	if f := findFault(m.Ingress()); f.kind != "" {
		return f
	}
	for i := range m.Events {
		if f := findFault(&m.Events[i]); f.isFailure && m.Events[i].Type == trace.EgressType {
			return f
		}
	}
	if m.Response == nil {
		return fault{}
	}
	switch f := (outcome.Finding{Code: outcome.JudgeResponseAt(m.Response, countEgresses(m).forwards > 0)}); f.Code {
	case outcome.ServiceError:
		return fault{kind: "service_error", text: f.Describe() + ", with the code " + m.Response.ServiceError, isFailure: true}
	case outcome.NoResponse:
		return fault{kind: m.Response.Drops[0], text: "the response was dropped", isFailure: true}
	}
	return fault{}
}
