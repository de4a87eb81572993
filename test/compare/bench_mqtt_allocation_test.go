//go:build !race

package main_test

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// From socket to socket, a message of QoS 0 allocates nothing, with and without properties.
func TestQoS0DoesNotAllocate(t *testing.T) {
	srv := harness.StartEmbedded(t, `mqtt { listen: "127.0.0.1:-1", persistence: false }`)
	for version, props := range map[byte]string{4: "", 5: "\x0b\x26\x00\x01k\x00\x01v\x03\x00\x01t"} {
		c := harness.ConnectMQTT(t, srv, harness.MQTTOptions{Version: version, ID: "c"})
		if err := c.Exchange(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: "a/+"}, harness.MQTTSuback); err != nil {
			t.Fatal(err)
		}
		body := "\x00\x05a/b.c" + props + strings.Repeat("x", 64)
		sent := bytes.Repeat(append([]byte{0x30, byte(len(body))}, body...), 4)
		got := make([]byte, len(sent))
		n := testing.AllocsPerRun(1000, func() {
			_, err := c.Write(sent)
			if err == nil {
				_, err = io.ReadFull(c, got)
			}
			if err != nil || !bytes.Equal(got, sent) {
				t.Fatalf("got %q, %v", got, err)
			}
		})
		if n > 0 {
			t.Errorf("MQTT level %d: %v allocations for four messages", version, n)
		}
	}
}

// A message of QoS 1 allocates the state of its PUBACK. Its delivery reuses that of an acknowledged message.
func TestQoS1ReusesDeliveries(t *testing.T) {
	srv := harness.StartEmbedded(t, `mqtt { listen: "127.0.0.1:-1", persistence: false }`)
	c := harness.ConnectMQTT(t, srv, harness.MQTTOptions{Version: 4, ID: "c"})
	if err := c.Exchange(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: "a", QoS: 1}, harness.MQTTSuback); err != nil {
		t.Fatal(err)
	}
	const idAt, payloadAt = 5, 7
	publish, puback := []byte("\x32\x06\x00\x01a\x00\x01x"), []byte("\x40\x02\x00\x00")
	got := make([]byte, len(publish)+len(puback))
	n := testing.AllocsPerRun(1000, func() {
		publish[payloadAt]++
		_, err := c.Write(publish)
		if err == nil {
			_, err = io.ReadFull(c, got)
		}
		copy(puback[2:], got[idAt:])
		if err == nil {
			_, err = c.Write(puback)
		}
		if err != nil || !bytes.Equal(got[:idAt], publish[:idAt]) || got[payloadAt] != publish[payloadAt] {
			t.Fatalf("got %q, %v", got, err)
		}
	})
	if n > 1 {
		t.Errorf("%v allocations for a message", n)
	}
}
