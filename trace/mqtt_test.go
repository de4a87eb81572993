package trace

import (
	"strings"
	"testing"
	"time"
)

// recordMQTT returns the trace of a stored message between two devices. Both client IDs and the topic are name.
func recordMQTT(t *testing.T, name string) *Recorder {
	t.Helper()
	r := record(t, Ingress{Kind: Client, Name: name, Account: "A", Subject: "s"})
	r.SetIngressMQTT(&MQTT{Version: 5, Topic: name, QoS: 1, Retain: true, Retained: true, Stored: true})
	r.Egress(Egress{Kind: Client, Name: name, MQTT: &MQTT{Version: 4, Topic: name}})
	return r
}

// [T-59]
func TestCutShortensMQTTNames(t *testing.T) {
	const limit = 3000
	long, short := strings.Repeat("€", 20_000), strings.Repeat("€", 85)+"…"
	r := recordMQTT(t, long)
	r.SetFault("f")
	text, ok := r.AppendCut(nil, &Server{Name: "S"}, 1, time.Now(), limit)
	m, err := Parse(text, "")
	if !ok || err != nil || len(text) > limit || len(m.Events) != 2 {
		t.Fatalf("%v, %v: %s", ok, err, text)
	}
	want := MQTT{Version: 5, Topic: short, QoS: 1, Retain: true, Retained: true, Stored: true}
	if in := m.Ingress(); *in.MQTT != want || in.Name != short || in.Fault != "f" || m.Events[1].MQTT.Topic != short {
		t.Errorf("got %s", text)
	}
	if whole := r.Message(new(Server)); whole.Memory() < 4*len(long) || r.Memory() < 2*len(long) {
		t.Errorf("the topics are not counted: %d and %d bytes", whole.Memory(), r.Memory())
	}
}

// [D-6]
func TestOpaqueTraceHidesMQTT(t *testing.T) {
	r := recordMQTT(t, "secret").Opaque()
	r.AddOpaqueEgress(Egress{Kind: Client, Name: "hub", MQTT: &MQTT{Topic: "secret"}}, time.Now())
	if text := string(r.Append(nil, new(Server).Opaque("hub"), 0, time.Now())); strings.Contains(text, "secret") || strings.Contains(text, "mqtt") {
		t.Errorf("got %s", text)
	}
}

// The MQTT stores count as receivers, and the wait for them counts toward the duration.
func TestSummaryIncludesMQTTStores(t *testing.T) {
	r, end := recordMQTT(t, "lamp"), time.Now().Add(time.Hour)
	r.IngressMQTT().End = end
	if s := r.Summarize(); s.Receivers != 3 || !s.End.Equal(end) {
		t.Errorf("got %+v", s)
	}
}
