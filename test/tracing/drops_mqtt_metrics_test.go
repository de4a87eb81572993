package tracing_test

import (
	"regexp"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

//
func TestMetricsCountMQTTConnections(t *testing.T) {
	t.Parallel()
	srv := harness.StartBinary(t, "mqtt { listen: 127.0.0.1:-1, persistence: false }")
	harness.Connect(t, srv)
	for _, version := range []byte{4, 5, 5} {
		harness.ConnectMQTT(t, srv, harness.MQTTOptions{Version: version})
	}
	_, page := harness.Get(t, srv, "/metrics")
	for _, want := range []string{`"3.1"} 0`, `"3.1.1"} 1`, `"5"} 2`} {
		if !regexp.MustCompile(`midge_mqtt_connections\{server_id="\w+",version=` + regexp.QuoteMeta(want) + "\n").Match(page) {
			t.Errorf("no version %s in\n%s", want, page)
		}
	}
}
