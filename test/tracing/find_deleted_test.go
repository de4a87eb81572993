package tracing_test

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

// Deleting a consumer does not get its work done. [I-25]
func TestStoredMessageOfDeletedConsumer(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
		config := jetstream.ConsumerConfig{Durable: "c", FilterSubject: "S.a"}
		c := createConsumer(t, stream, config)
		s.publish(t, "S.a", "acknowledged")
		s.publish(t, "S.a", "delivered")
		s.publish(t, "S.b", "filtered")
		s.publish(t, "S.a", "waiting")
		check(t, next(t, c).DoubleAck(t.Context()))
		next(t, c)
		check(t, stream.DeleteConsumer(t.Context(), "c"))
		s.publish(t, "S.a", "later")
		for id, status := range map[string]int{"acknowledged": 0, "delivered": notDone, "filtered": 0, "waiting": notDone, "later": 0} {
			s.run(t, status, id)
		}
		createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "c", DeliverPolicy: jetstream.DeliverNewPolicy})
		expectText(t, s.run(t, notDone, "delivered").Stdout(), "has since been deleted")

		check(t, stream.DeleteConsumer(t.Context(), "c"))
		c = createConsumer(t, stream, config)
		for range 2 {
			check(t, next(t, c).DoubleAck(t.Context()))
		}
		s.run(t, 0, "delivered")
	})
}

// A purged message stays undone, whatever becomes of its consumer. [I-25]
func TestPurgedMessageOfDeletedConsumer(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	config := jetstream.ConsumerConfig{Durable: "c"}
	first := s.createStream(t, jetstream.StreamConfig{Name: "PURGED"})
	createConsumer(t, first, config)
	s.publish(t, "PURGED.a", "")
	check(t, first.Purge(t.Context()))
	check(t, first.DeleteConsumer(t.Context(), "c"))
	s.run(t, 1, "--stream", "PURGED", "--seq", "1")
	createConsumer(t, first, config)
	expectText(t, s.run(t, 1, "--stream", "PURGED", "--seq", "1").Stdout(), "lost: ", "created again")

	second := s.createStream(t, jetstream.StreamConfig{Name: "DELETED"})
	createConsumer(t, second, config)
	s.publish(t, "DELETED.a", "")
	check(t, second.DeleteConsumer(t.Context(), "c"))
	check(t, second.Purge(t.Context()))
	s.run(t, notDone, "--stream", "DELETED", "--seq", "1")
}

// Beyond the messages that get a record each, the history has the range and the filter. [I-25]
func TestLargeBacklogOfDeletedConsumer(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
	createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "c", FilterSubject: "S.a"})
	for range 300 {
		s.publish(t, "S.a", "")
	}
	s.publish(t, "S.b", "filtered")
	s.publish(t, "S.a", "waiting")
	check(t, stream.DeleteConsumer(t.Context(), "c"))
	s.publish(t, "S.a", "later")
	for id, status := range map[string]int{"filtered": 0, "waiting": notDone, "later": 0} {
		s.run(t, status, id)
	}
}
