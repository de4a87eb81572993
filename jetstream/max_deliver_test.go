package jetstream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// A lowered max_deliver applies to a message that was delivered before, whatever it is waiting for. [J-45]
func TestLoweredMaxDeliver(t *testing.T) {
	for _, c := range []struct {
		name, lastResponse string
		wait               time.Duration
		restart            bool
	}{
		{name: "queued by a nak", lastResponse: "-NAK"},
		{name: "queued by the ack wait", wait: time.Minute},
		{name: "queued at a restart", wait: time.Minute, restart: true},
		{name: "delayed", lastResponse: `-NAK {"delay":5000000000}`},
		{name: "within the ack wait"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := vfs.NewMem()
				b := startBench(t, disk, nil)
				configure := func(limit int) {
					must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit", "max_deliver": limit}))
				}
				must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
				configure(-1)
				fill(t, b, "a")
				for _, response := range []string{"-NAK", "-NAK", c.lastResponse} {
					got, err := b.fetch("S", "C", 1)
					must(t, err)
					if response != "" {
						b.send(got[0].reply, "", "", []byte(response))
					}
				}
				<-time.After(c.wait)
				if c.restart {
					b.stop()
					b = startBench(t, disk, nil)
				}
				advisories := b.listen("$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.>")
				configure(3)
				configure(2)
				<-time.After(time.Minute)
				if got, err := b.fetch("S", "C", 1); err != nil || len(got) > 0 {
					t.Errorf("delivered again: %+v, %v", got, err)
				}
				if m, _ := advisories.poll(); !strings.Contains(m.payload, `"deliveries":3`) {
					t.Errorf("the advisory: %q", m.payload)
				}
				expectSilence(t, advisories, "after one advisory")
			})
		})
	}
}
