package tracing_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A device's publish has one span below the device's own, and none for the copies in the $MQTT_ streams.
func TestMQTTPublishExportsSpan(t *testing.T) {
	t.Parallel()
	c := newCollector(t)
	srv := harness.StartBinary(t, fmt.Sprintf(`server_name: S, jetstream { store_dir: %q }, trace { otlp { url: %q } }
		mqtt { listen: "127.0.0.1:-1", js_api_timeout: "15s" }`, t.TempDir(), c.URL))
	connect := func(id string, expirySeconds uint32) *harness.Device {
		expiry := harness.SessionExpiry.EncodeInt(expirySeconds)
		return harness.ConnectDevice(t, srv, harness.MQTTOptions{ID: id, Version: 5, Properties: expiry})
	}
	type publish struct {
		trace, parent string
		qos           byte
	}
	var publishes []publish
	sub := connect("sub", 60).Subscribe("a/+", 2)
	for _, pub := range []*harness.Device{connect("clean", 0), connect("persistent", 60)} {
		for qos := range byte(3) {
			trace, parent, header := newContext()
			publishes = append(publishes, publish{trace, parent, qos})
			pub.PublishRetained("a/b.c", "x", qos, harness.UserProperty.EncodeStrings("traceparent", header))
			got := sub.Next().PropertyValues(harness.UserProperty)
			if !slices.Equal(got, []string{"traceparent=" + header}) {
				t.Errorf("QoS %d: the subscriber got the User Properties %q", qos, got)
			}
		}
	}
	connect("late", 0).Subscribe("a/+", 1).Next()
	harness.WaitUntil(t, "each publish has a span", func() bool { return len(c.traces()) >= len(publishes) })
	srv.Stop(t) // sends any further spans
	for _, p := range publishes {
		list := c.trace(p.trace)
		if len(list) != 1 || list[0].Name != "route S" || list[0].parent != p.parent || len(list[0].Events) != 1 {
			t.Fatalf("QoS %d: want one span with one delivery below %s, got %v", p.qos, p.parent, list)
		}
		want := map[string]string{"version": "5", "topic": "a/b.c", "qos": fmt.Sprint(p.qos)}
		checkMQTTAttributes(t, texts(list[0].Events[0].Attributes), want)
		want["retain"] = "true"
		want["retained"] = "true"
		want["stored"] = ""
		if p.qos > 0 {
			want["stored"] = "true"
		}
		checkMQTTAttributes(t, list[0].attributes, want)
	}
}

func checkMQTTAttributes(t *testing.T, got, want map[string]string) {
	t.Helper()
	for name, value := range want {
		if got["messaging.nats.mqtt."+name] != value {
			t.Errorf("want the MQTT attribute %s = %q in %v", name, value, got)
		}
	}
}
