package jetstream_test

import (
	"fmt"
	"maps"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// Every replica reports the same num_pending in /jsz, by which an autoscaler sizes its workers. [JC-101]
func TestJszHasNumPendingOnFollowers(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		st := s.create(jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}, Replicas: 3}, 0)
		publish := func(subjects ...string) {
			for _, subject := range subjects {
				must[*jetstream.PubAck](t)(s.clients[0].Publish(t.Context(), subject, nil))
			}
		}
		expect := func(want map[string]uint64) {
			t.Helper()
			for _, srv := range s.servers {
				s.await("num_pending in /jsz", func() error {
					got := make(map[string]uint64)
					var page api.Jsz
					harness.GetJSON(t, srv, "/jsz?acc=A&consumers=true&config=true", &page)
					for _, c := range page.Details[0].Streams[0].Consumers {
						got[c.Name] = c.NumPending
					}
					if !maps.Equal(got, want) {
						return fmt.Errorf("it is %v, want %v", got, want)
					}
					return nil
				})
			}
		}
		publish("s.a", "s.b", "s.a", "s.c", "s.a")
		var consumers []jetstream.Consumer
		for _, config := range []jetstream.ConsumerConfig{
			{Durable: "all"},
			{Durable: "unacknowledged", AckPolicy: jetstream.AckNonePolicy, MemoryStorage: true, Replicas: 1},
			{Durable: "filtered", FilterSubjects: []string{"s.a", "s.c"}},
			{Durable: "new", DeliverPolicy: jetstream.DeliverNewPolicy},
			{Durable: "last", DeliverPolicy: jetstream.DeliverLastPerSubjectPolicy, FilterSubject: "s.*"},
		} {
			consumers = append(consumers, must[jetstream.Consumer](t)(st.CreateConsumer(t.Context(), config)))
		}
		expect(map[string]uint64{"all": 5, "unacknowledged": 5, "filtered": 4, "new": 0, "last": 3})

		publish("s.b", "s.d")
		for _, c := range consumers {
			fetch(t, c, 1)
		}
		expect(map[string]uint64{"all": 6, "unacknowledged": 6, "filtered": 3, "new": 1, "last": 4})

		check(t, st.Purge(t.Context(), jetstream.WithPurgeSubject("s.c")))
		expect(map[string]uint64{"all": 5, "unacknowledged": 5, "filtered": 2, "new": 1, "last": 3})
	})
}
