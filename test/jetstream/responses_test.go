package jetstream_test

import (
	"encoding/json"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// A step-down of an R1 stream or consumer succeeds whatever its body is, and the stream stays where it is. [JC-40]
// [JC-42]
func TestStepDownOfOneReplicaDoesNothing(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.create(jetstream.StreamConfig{Name: "ONE"}, 0)
		st := s.create(jetstream.StreamConfig{Name: "THREE", Replicas: 3}, 0)
		for _, c := range []jetstream.ConsumerConfig{{Durable: "ONE", Replicas: 1}, {Durable: "THREE"}} {
			must[jetstream.Consumer](t)(st.CreateConsumer(t.Context(), c))
		}
		const nobody = `{"placement":{"preferred":"N9"}}`
		s.expectCode(s.conns[0], "STREAM.LEADER.STEPDOWN.ONE", `{"unknown":1}`, 0)
		s.expectCode(s.conns[0], "STREAM.LEADER.STEPDOWN.THREE", `{"unknown":1}`, 10025)
		s.expectCode(s.conns[0], "CONSUMER.LEADER.STEPDOWN.THREE.ONE", nobody, 0)
		s.expectCode(s.conns[0], "CONSUMER.LEADER.STEPDOWN.THREE.THREE", nobody, 10005)
		s.expectCode(s.conns[0], "CONSUMER.LEADER.STEPDOWN.THREE.NONE", nobody, 10014)
	})
}

// In a cluster, CONSUMER.LIST of an unknown stream returns an empty list, while CONSUMER.NAMES fails. [JC-21]
func TestConsumersOfAnUnknownStream(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 2, 0)
		s.expectCode(s.conns[0], "CONSUMER.NAMES.NONE", "", 10059)
		s.expectCode(s.conns[0], "CONSUMER.LIST.NONE", "", 0)
		var page struct {
			Limit     int
			Consumers json.RawMessage
		}
		harness.RequestJSON(t, s.conns[0], api.Prefix+"CONSUMER.LIST.NONE", "", &page)
		if page.Limit != api.ListPage || string(page.Consumers) != "[]" {
			t.Errorf("the list has %s, with the limit %d", page.Consumers, page.Limit)
		}
	})
}

// Consumer info refuses a request body before it looks up the consumer. [jetstream-api.md 1]
func TestConsumerInfoWithABody(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		nc := harness.Connect(t, harness.StartEmbedded(t, withStreams(t)))
		for body, want := range map[string]int{`{"offset":1}`: 10038, "{}": 10059} {
			var a apiResponse
			harness.RequestJSON(t, nc, api.Prefix+"CONSUMER.INFO.S.C", body, &a)
			if a.code() != want {
				t.Errorf("with %s: error %v, want %d", body, a.Error, want)
			}
		}
	})
}
