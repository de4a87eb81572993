package tracing_test

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The record of a dropped delivery belongs to its stream. It is a loss until another delivery is acknowledged. [I-3]
// [I-23] [I-30]
func TestDroppedDelivery(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		deaf := s.connect(t, "deaf").Conn()
		dropDelivery := func(name string, policy jetstream.AckPolicy) (jetstream.Stream, jetstream.Consumer) {
			stream := s.createStream(t, jetstream.StreamConfig{Name: name, Subjects: []string{"push.denied." + name}, FirstSeq: 7})
			s.publish(t, "push.denied."+name, "id-"+name)
			c := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "c", AckPolicy: policy, AckWait: 200 * time.Millisecond})
			inbox := harness.Subscribe(t, deaf, "push.>")
			check(t, deaf.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+name+".c", "push.inbox", []byte("1")))
			harness.WaitUpTo(t, timeout, "the drop", func() bool { return len(findRecords(t, s.js.Conn(), "id-"+name)) > 0 })
			check(t, inbox.Unsubscribe())
			harness.Flush(t, deaf)
			return stream, c
		}
		stream, c := dropDelivery("SECRET", jetstream.AckExplicitPolicy)
		if d := s.find(t, 1, "--id", "id-SECRET").Drops[0]; d.Stream != "SECRET" || d.Consumer != "c" || d.Seq != 7 {
			t.Errorf("%+v", d)
		}
		if text := s.run(t, 2, as("blind", "--subject", ">", "--json")...); strings.Contains(text.Stdout(), "id-SECRET") {
			t.Errorf("the output reveals the id:\n%s", text.Stdout())
		}
		check(t, next(t, c).DoubleAck(t.Context()))
		expectText(t, s.run(t, 0, "--id", "id-SECRET").Stdout(), "another delivery was acknowledged")
		check(t, stream.Purge(t.Context()))
		if m := s.find(t, 0, "--id", "id-SECRET").expect(t, "SECRET:7"); m.Subject != "" {
			t.Errorf("the removed message has the subject %q", m.Subject)
		}

		dropDelivery("UNACKED", jetstream.AckNonePolicy)
		a := s.find(t, 1, "--id", "id-UNACKED")
		a.expect(t, "UNACKED:7")
		if len(a.Drops) == 0 {
			t.Error("the dropped delivery is not listed")
		}
	})
}

// A delivery that is dropped on the way to an ordered consumer is no loss, because its client asks again. [I-23]
func TestDroppedDeliveryOfOrderedConsumer(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S", Subjects: []string{"push.denied.a"}})
	s.publish(t, "push.denied.a", "m")
	name := must[jetstream.Consumer](t)(stream.OrderedConsumer(t.Context(), jetstream.OrderedConsumerConfig{})).CachedInfo().Name
	deaf := s.connect(t, "deaf").Conn()
	harness.Subscribe(t, deaf, "push.>")
	check(t, deaf.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S."+name, "push.inbox", []byte("1")))
	harness.WaitUpTo(t, timeout, "the drop", func() bool { return len(findRecords(t, s.js.Conn(), "m")) > 0 })
	expectText(t, s.run(t, notDone, "m").Stdout(), "asks for it again")
	check(t, stream.DeleteConsumer(t.Context(), name))
	expectText(t, s.run(t, notDone, "m").Stdout(), "that consumer is gone")
}
