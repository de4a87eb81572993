package tracing_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A stored message makes up for a refusal only if it may be a retry. [I-26]
func TestRefusalAndMessageWithSameID(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	for name, transform := range map[string]*jetstream.SubjectTransformConfig{"F": nil, "T": {Source: "T.>", Destination: "stored.>"}} {
		config := jetstream.StreamConfig{Name: name, MaxMsgSize: 100, SubjectTransform: transform}
		stream := s.createStream(t, config)
		s.publish(t, name+".small", name+"-subject")
		s.publishRefused(t, name+".big", name+"-subject", 200)
		s.publishRefused(t, name+".other", name+"-earlier", 1, "Nats-Expected-Stream", "X")
		s.publish(t, name+".a", name+"-earlier")
		s.publish(t, name+".a", name+"-size")
		s.publishRefused(t, name+".a", name+"-size", 200)
		for _, id := range []string{"-subject", "-earlier", "-size"} {
			expectText(t, s.run(t, 1, name+id).Stdout(), "Remedy: ")
		}
		check(t, stream.DeleteMsg(t.Context(), 1))
		expectText(t, s.run(t, notDone, name+"-subject").Stdout(), "whether that is the same message is unknown")

		s.publishRefused(t, name+".a", name+"-retry", 200)
		config = stream.CachedInfo().Config
		config.MaxMsgSize = 1000
		must[jetstream.Stream](t)(s.js.UpdateStream(t.Context(), config))
		must[*jetstream.PubAck](t)(s.js.Publish(t.Context(), name+".a", make([]byte, 200), jetstream.WithMsgID(name+"-retry")))
		expectText(t, s.run(t, 0, name+"-retry").Stdout(), "no loss, because it was stored as "+name+" 4")

		s.publishRefused(t, name+".a", name+"-shortened", 2000)
		s.publish(t, name+".a", name+"-shortened")
		s.run(t, notDone, name+"-shortened")

		c := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "c", DeliverPolicy: jetstream.DeliverNewPolicy})
		s.publishRefused(t, name+".other", name+"-removed", 1, "Nats-Expected-Stream", "X")
		s.publish(t, name+".a", name+"-removed")
		check(t, next(t, c).DoubleAck(t.Context()))
		check(t, stream.Purge(t.Context()))
		s.run(t, notDone, name+"-removed")
	}
}

// The history knows the retry of a refused job for as long as it knows the refusal. [I-26]
func TestRetryOfRefusedJobIsDone(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		s.createStream(t, jetstream.StreamConfig{Name: "O"})
		config := jetstream.StreamConfig{Name: "SH", Retention: jetstream.WorkQueuePolicy, MaxMsgs: 1, Discard: jetstream.DiscardNew}
		shipments := s.createStream(t, config)
		worker := createConsumer(t, shipments, jetstream.ConsumerConfig{Durable: "c"})
		s.publish(t, "O.a", "order", traced(1)...)
		s.publish(t, "SH.a", "")
		s.publishRefused(t, "SH.a", "ship", 1, traced(1)...)
		s.publishRefused(t, "SH.b", "namesake", 1)
		for _, publish := range []func(){
			func() {}, func() { s.publish(t, "SH.a", "ship", traced(1)...) }, func() { s.publish(t, "SH.a", "namesake") },
		} {
			publish()
			check(t, next(t, worker).DoubleAck(t.Context()))
			awaitMessages(t, shipments, 0)
		}
		expect := func() {
			t.Helper()
			expectText(t, s.run(t, 0, "ship").Stdout(), "no loss, because it was stored as SH 2")
			s.run(t, 0, "order")
		}
		expect()
		s.run(t, 1, "namesake")
		s.forgetID(t, shipments, "ship")
		expect()
	})
}

// Publishing a job again does it twice if its retry was acknowledged. [I-26]
func TestRetryThatTheStreamHasForgotten(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	header := []string{"traceparent", "00-" + traceID + "-00f067aa0ba902b7-00"}
	s.createStream(t, jetstream.StreamConfig{Name: "O"})
	config := jetstream.StreamConfig{
		Name: "SH", Retention: jetstream.WorkQueuePolicy, MaxMsgs: 1, Discard: jetstream.DiscardNew, Duplicates: 10 * timeout,
	}
	shipments := s.createStream(t, config)
	createConsumer(t, shipments, jetstream.ConsumerConfig{Durable: "c"})
	s.publish(t, "O.a", "order", header...)
	s.publish(t, "SH.a", "")
	s.publishRefused(t, "SH.a", "ship", 1, header...)
	s.run(t, 1, "order")
	s.replaceLeader(t, "SH") // which forgets the refusal
	worker := must[jetstream.Consumer](t)(s.js.Consumer(t.Context(), "SH", "c"))
	shipments = must[jetstream.Stream](t)(s.js.Stream(t.Context(), "SH"))
	check(t, next(t, worker).DoubleAck(t.Context()))
	awaitMessages(t, shipments, 0)
	s.publish(t, "SH.a", "ship", header...)
	check(t, next(t, worker).DoubleAck(t.Context()))
	s.replaceLeader(t, "SH")
	expectText(t, s.run(t, notDone, "order").Stdout(), "whether that is the same message is unknown")

	s.forgetID(t, shipments, "ship")
	expectText(t, s.run(t, notDone, "order").Stdout(), "a retry may have been stored and acknowledged")
}

// forgetID makes a stream forget the id of a removed message.
func (s *system) forgetID(t *testing.T, stream jetstream.Stream, id string) {
	t.Helper()
	config := stream.CachedInfo().Config
	config.Duplicates = 100 * time.Millisecond
	harness.WaitUntil(t, "the stream forgets the id", func() bool {
		config.Duplicates++ // a longer window drops the ids that have left the shorter one
		must[jetstream.Stream](t)(s.js.UpdateStream(t.Context(), config))
		return len(askWithPermit(t, s.js.Conn(), config.Name, `{"id":"`+id+`"}`).Messages) == 0
	})
}
