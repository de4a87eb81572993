package main_test

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// BenchmarkRetainedMessages measures how long a new MQTT subscriber takes to receive all retained messages that match
// its filter. The time per message should not grow with their number:
//
//	go test -run - -bench RetainedMessages -benchtime 3x ./test/compare
func BenchmarkRetainedMessages(b *testing.B) {
	for _, count := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint("retained=", count), func(b *testing.B) {
			config := fmt.Sprintf("jetstream { store_dir: %q }\nmqtt { listen: \"127.0.0.1:-1\" }", b.TempDir())
			srv := harness.Start(b, config)
			pub := harness.ConnectDevice(b, srv, harness.MQTTOptions{})
			for i := range count {
				topic := fmt.Sprintf("site/%d/device/%d", i%10, i)
				pub.MustSend(harness.MQTTPacket{Type: harness.MQTTPublish, Topic: topic, Payload: "online", Retain: true})
			}
			pub.Publish("done", "", 1) // acknowledged after the earlier messages have been stored
			b.Run("everything", func(b *testing.B) { measureRetained(b, srv, "#", count) })
			b.Run("all-sites", func(b *testing.B) { measureRetained(b, srv, "site/+/device/+", count) })
			b.Run("one-site", func(b *testing.B) { measureRetained(b, srv, "site/3/#", count/10) })
			b.Run("one-device", func(b *testing.B) { measureRetained(b, srv, "site/+/device/5000", 1) })
		})
	}
}

// measureRetained subscribes to filter and receives count retained messages, once per iteration.
func measureRetained(b *testing.B, srv harness.Server, filter string, count int) {
	for b.Loop() {
		d := harness.ConnectDevice(b, srv, harness.MQTTOptions{}).Subscribe(filter, 0)
		for range count {
			if _, err := d.Expect(harness.MQTTPublish); err != nil {
				b.Fatal(err)
			}
		}
		d.Disconnect()
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*count), "ns/msg")
}
