package spans

import (
	"testing"

	"github.com/midge-nats/midge/trace"
)

// [O-27]
func TestErrorTypes(t *testing.T) {
	for where, kinds := range map[trace.EventType]map[string]string{
		trace.InType: {
			trace.PublishDenied("a"): "publish_denied", trace.ReplyDenied("a"): "publish_denied", trace.MaxPayload: "max_payload",
			trace.NotDeliveredInjectedFault: "_OTHER",
		},
		trace.EgressType: {
			trace.NotDeliveredFastProducer: "slow_consumer", trace.NotDeliveredNoEcho: "no_echo", trace.NotDeliveredPublishDenied: "publish_denied",
			trace.NotDeliveredSubscriptionDenied: "subscription_denied", trace.NotDeliveredSubscriptionClosed: "subscription_closed",
			trace.NotDeliveredClientClosed: "client_closed", trace.NotDeliveredAutoUnsubscribe: "unsubscribed",
			trace.NotDeliveredNoSupport: "no_trace_support", trace.NotDeliveredWouldExecute: "no_trace_support",
			trace.NotDeliveredTooLarge: "limit_exceeded", trace.NotDeliveredControlLine: "limit_exceeded",
			trace.NotDeliveredMQTTTopic: "mqtt_topic", trace.NotDeliveredMQTTPacketSize: "mqtt_packet_size",
			trace.DeliveredNoSupport: "", trace.DeliveredUntraced: "", trace.NotDeliveredInjectedFault: "_OTHER",
		},
		trace.JetStreamType: {
			"msgid is duplicate": "", "last sequence mismatch: 1 vs 2": "expectation_failed", "maximum bytes exceeded": "limit_exceeded",
			"insufficient resources": "limit_exceeded", "invalid operation on sealed stream": "_OTHER",

			// As nats-server 2.15 sends them, with one replica or three.
			`expected stream does not match`:                                  "expectation_failed",
			`last sequence by subject mismatch`:                               "expectation_failed",
			`last msgid mismatch: "99" vs "1"`:                                "expectation_failed",
			`missing sequence for expected last sequence per subject (10193)`: "expectation_failed",
			`JetStream header size exceeds limits for 'A > a'`:                "limit_exceeded",
			`JetStream message size exceeds limits for 'A > b'`:               "limit_exceeded",
			`resource limits exceeded for account (10002)`:                    "limit_exceeded",
			`maximum payload exceeded`:                                        "limit_exceeded",

			// A word within the text decides nothing. The publisher may have chosen it.
			`last msgid mismatch: "duplicate" vs "1"`:                    "expectation_failed",
			`rollup value invalid: "maximum"`:                            "_OTHER",
			`unexpected EOF`:                                             "_OTHER",
			`atomic publish batch contains duplicate message id (10201)`: "_OTHER",
		},
	} {
		for text, kind := range kinds {
			isFailure := (where == trace.InType && kind != "_OTHER") || (where == trace.JetStreamType && kind != "") || kind == "slow_consumer"
			if f := findFault(&trace.Event{Type: where, Error: text}); f.kind != kind || f.isFailure != isFailure {
				t.Errorf("%s, %q: got %+v, want %q", where, text, f, kind)
			}
		}
	}
}
