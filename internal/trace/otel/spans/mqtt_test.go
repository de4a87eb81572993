package spans

import (
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/trace"
)

// [Q-61] [Q-62] [O-39]
func TestMQTTAttributes(t *testing.T) {
	egress := func(failure string) trace.Event {
		return trace.Event{Type: trace.EgressType, Error: failure, MQTT: &trace.MQTT{Version: 4, Topic: "a/secret"}}
	}
	m := &trace.Message{Events: []trace.Event{{Type: trace.InType, MQTT: &trace.MQTT{Version: 5, Topic: "a/secret", QoS: 1, Stored: true}}}}
	got := attributeStrings(new(Maker).serverSpan(m, new(IDs)).Attributes)
	if got[mqttVersionKey] != "5" || got[mqttTopicKey] != "a/secret" || got[mqttQoSKey] != "1" || got[mqttStoredKey] != "true" || got[noInterestKey] != "" {
		t.Errorf("the span has %v", got)
	}
	m.Events = append(m.Events, egress(trace.NotDeliveredMQTTTopic), egress(trace.NotDeliveredMQTTPacketSize))
	span := (&Maker{RedactSubjects: true}).serverSpan(m, new(IDs))
	for i, want := range []string{"mqtt_topic", "mqtt_packet_size"} {
		if got := attributeStrings(span.Events[i].Attributes); got[errorKey] != want || got[mqttVersionKey] != "3.1.1" {
			t.Errorf("event %d has %v", i, got)
		}
	}
	if text := fmt.Sprint(span); strings.Contains(text, "secret") {
		t.Errorf("a redacted span has the topic: %s", text)
	}
}
