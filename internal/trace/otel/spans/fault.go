package spans

import (
	"cmp"

	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/trace"
)

// fault is the classification of a trace event's error text.
type fault struct {
	kind        string // value of the error.type attribute; empty if the text describes no error
	text        string // the original error text
	isFailure   bool   // the span gets status ERROR; false for intended effects, such as no echo
	isDuplicate bool   // the stream had the message already
}

// The error.type of each reason for which a server refuses a message, and for which a receiver does not get one. [O-27]
var (
	ingressKinds = map[drops.Reason]string{drops.PublishDenied: "publish_denied", drops.MaxPayload: "max_payload"}
	egressKinds  = map[drops.Reason]string{
		drops.SlowConsumer: slowConsumer, drops.NoEcho: "no_echo", drops.PublishDenied: "publish_denied",
		drops.SubscriptionDenied: "subscription_denied", drops.SubscriptionClosed: "subscription_closed", drops.ClientClosed: "client_closed",
		drops.AutoUnsubscribe: "unsubscribed", drops.NoTraceSupport: "no_trace_support", drops.LinkLimit: "limit_exceeded",
		drops.MQTTTopic: "mqtt_topic", drops.MQTTPacketSize: "mqtt_packet_size",
	}
)

// otherKind is the error.type of an error that has none of its own.
const otherKind = "_OTHER"

// slowConsumer is the error.type of a message that was dropped because its receiver is too slow. Unlike other delivery
// errors, it also marks the server's span as failed.
const slowConsumer = "slow_consumer"

// findFault classifies the error text of e. It returns the zero fault if e has no error.
func findFault(e *trace.Event) fault {
	if e.Error == "" || trace.IsWarning(e.Error) {
		return fault{}
	}
	var kind string
	switch e.Type {
	case trace.InType:
		kind = ingressKinds[drops.Classify(e.Type, e.Error).Reason]
	case trace.EgressType:
		kind = egressKinds[drops.Classify(e.Type, e.Error).Reason]
	case trace.JetStreamType:
		return findStreamFault(e.Error)
	}
	return fault{kind: cmp.Or(kind, otherKind), text: e.Error, isFailure: kind != "" && e.Type == trace.InType}
}

// findStreamFault classifies the error of a stream. [O-27]
func findStreamFault(text string) fault {
	kind := otherKind
	switch cause := drops.Classify(trace.JetStreamType, text); {
	case cause.Reason == drops.Duplicate:
		return fault{text: text, isDuplicate: true}
	case cause.IsExpectation:
		kind = "expectation_failed"
	case cause.Reason == drops.StreamLimits:
		kind = "limit_exceeded"
	}
	return fault{kind: kind, text: text, isFailure: true}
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
