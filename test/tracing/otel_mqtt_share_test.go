package tracing_test

import (
	"net"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestDeviceCannotCrowdOutAnotherAccount(t *testing.T) {
	t.Parallel()
	c := newCollector(t)
	srv := startWith(t, c, `interval: "2s", limit: 0, queue: 400`, `mqtt { listen: "127.0.0.1:-1", persistence: false, authorization { timeout: 15 } }`)
	nc, err := net.Dial("tcp", strings.TrimPrefix(srv.MQTTURL(), "mqtt://"))
	if err != nil {
		t.Fatal(err)
	}
	a, b := harness.NewDevice(t, nc, harness.MQTTOptions{Version: 5, User: "a", Password: "x"}), connectToURL(t, srv.ClientURL(), "b")
	_, _, ofA := newContext()
	id, _, ofB := newContext()
	const messages = 20
	for range messages {
		for range 50 {
			a.Publish("a", "", 0, harness.UserProperty.EncodeStrings("traceparent", ofA))
		}
		harness.PublishMsg(t, b, sampled("b", ofB))
	}
	harness.WaitUntil(t, "all of B's spans arrive", func() bool { return len(c.trace(id)) == messages })
}
