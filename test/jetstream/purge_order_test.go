package jetstream_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// expectPublishFollowsPurge purges the stream S without waiting, and checks that the next publish stays.
func expectPublishFollowsPurge(t *testing.T, nc *nats.Conn) {
	t.Helper()
	js := must[jetstream.JetStream](t)(jetstream.New(nc))
	stream := must[jetstream.Stream](t)(js.Stream(t.Context(), "S"))
	for i := range 20 {
		body := []string{"", `{"filter":"s.*"}`}[i%2]
		check(t, nc.Publish("$JS.API.STREAM.PURGE.S", []byte(body)))
		ack := must[*jetstream.PubAck](t)(js.Publish(t.Context(), "s.a", nil))
		state := must[*jetstream.StreamInfo](t)(stream.Info(t.Context())).State
		if state.Msgs != 1 || state.FirstSeq != ack.Sequence {
			t.Fatalf("the stream has %d messages from %d, want only %d", state.Msgs, state.FirstSeq, ack.Sequence)
		}
	}
}

// A publish does not overtake a purge on the same connection. [J-14]
func TestPublishFollowsPurge(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		ctx, js := open(t, harness.StartEmbedded(t, withStreams(t)))
		must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}}))
		expectPublishFollowsPurge(t, js.Conn())
	})
}

// The same holds on each server of a cluster, whether it has the stream's leader, a follower or no replica. [J-14]
func TestPublishFollowsPurgeInCluster(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint("R", replicas), func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				s := startCluster(t, 3, 0)
				config := jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}, Replicas: replicas}
				must[jetstream.Stream](t)(s.clients[0].CreateStream(t.Context(), config))
				s.leaderOf("S", replicas)
				for _, nc := range s.conns {
					expectPublishFollowsPurge(t, nc)
				}
			})
		})
	}
}

// Account info counts the requests that any server has executed. [J-59]
func TestAccountInfoCountsRequestsOfAllServers(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		before := must[*jetstream.AccountInfo](t)(s.clients[0].AccountInfo(t.Context())).API
		for i := range 6 {
			config := jetstream.StreamConfig{Name: fmt.Sprint("S", i)}
			stream := must[jetstream.Stream](t)(s.clients[0].CreateStream(t.Context(), config))
			if _, err := stream.GetMsg(t.Context(), 1); err == nil {
				t.Fatal("the new stream has a message")
			}
		}
		after := must[*jetstream.AccountInfo](t)(s.clients[0].AccountInfo(t.Context())).API
		if after.Errors != before.Errors+6 || after.Total < before.Total+12 {
			t.Errorf("the figures went from %+v to %+v", before, after)
		}
	})
}
