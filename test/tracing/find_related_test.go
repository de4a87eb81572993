package tracing_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// An order is not done if its shipment was purged. [I-20]
func TestTraceIDFindsPurgedMessage(t *testing.T) {
	t.Parallel()
	for _, retention := range []jetstream.RetentionPolicy{jetstream.WorkQueuePolicy, jetstream.LimitsPolicy} {
		s := startSystem(t, 1, "")
		header := []string{"traceparent", "00-" + traceID + "-00f067aa0ba902b7-00"}
		s.createStream(t, jetstream.StreamConfig{Name: "O"})
		shipments := s.createStream(t, jetstream.StreamConfig{Name: "SH", Retention: retention, Duplicates: 10 * timeout})
		createConsumer(t, shipments, jetstream.ConsumerConfig{Durable: "c"})
		s.publish(t, "O.a", "order", header...)
		s.publish(t, "SH.a", "ship", header...)
		s.publish(t, "SH.a", "unrelated")
		check(t, shipments.Purge(t.Context()))
		expectText(t, s.run(t, 1, "order").Stdout(), "With the same trace id", "SH 1  SH.a  id ship", "lost")
		s.find(t, 1, "--trace-id", traceID).expect(t, "SH:1 O:1")
	}
}

// The steps of a search list stored and removed messages once each, in order. [I-20]
func TestTraceIDOfManyRemovedMessages(t *testing.T) {
	t.Parallel()
	const count = 600
	s := startSystem(t, 1, "")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S", Storage: jetstream.MemoryStorage, Duplicates: 10 * timeout})
	for i := range count {
		s.publish(t, fmt.Sprint("S.", i%3), fmt.Sprint(i), "traceparent", "00-"+traceID+"-00f067aa0ba902b7-00")
	}
	check(t, stream.Purge(t.Context(), jetstream.WithPurgeSubject("S.1")))
	for _, limit := range []int{0, 70} {
		want := uint64(count)
		for before := want + 1; before != 0; {
			resp := askWithPermit(t, s.js.Conn(), "S", fmt.Sprintf(`{"trace_id":%q,"before":%d,"limit":%d}`, traceID, before, limit))
			for _, m := range resp.Messages {
				if m.Seq != want {
					t.Fatalf("limit %d: got the sequence %d, want %d", limit, m.Seq, want)
				}
				want--
			}
			before = resp.Next
		}
		if want != 0 {
			t.Errorf("limit %d: %d messages are missing", limit, want)
		}
	}
}

// An order is not done if its shipment may be among losses that were too many for a record each. [I-20]
func TestShipmentAmongUnlistedLosses(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(*testing.T, *system, jetstream.Stream){
		"purge": func(t *testing.T, _ *system, stream jetstream.Stream) { check(t, stream.Purge(t.Context())) },
		"consumer": func(t *testing.T, _ *system, stream jetstream.Stream) {
			check(t, stream.DeleteConsumer(t.Context(), "c"))
		},
		"filter": func(t *testing.T, _ *system, stream jetstream.Stream) {
			must[jetstream.Consumer](t)(stream.UpdateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "c", FilterSubject: "SH.b"}))
		},
		"limit": func(t *testing.T, s *system, stream jetstream.Stream) {
			config := stream.CachedInfo().Config
			config.MaxMsgs = 1
			must[jetstream.Stream](t)(s.js.UpdateStream(t.Context(), config))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSystem(t, 1, "")
			header := []string{"traceparent", "00-" + traceID + "-00f067aa0ba902b7-00"}
			s.createStream(t, jetstream.StreamConfig{Name: "O"})
			shipments := s.createStream(t, jetstream.StreamConfig{Name: "SH", Retention: jetstream.InterestPolicy})
			createConsumer(t, shipments, jetstream.ConsumerConfig{Durable: "c"})
			s.publish(t, "O.a", "order", header...)
			s.publish(t, "O.a", "untraced")
			for range 10_000 {
				check(t, s.js.Conn().Publish("SH.a", nil))
			}
			s.publish(t, "SH.a", "", header...)
			s.publish(t, "SH.a", "")
			remove(t, s, shipments)
			// A limit's record of the shipment depends on the rate.
			if c := s.run(t, anyVerdict, "order"); name != "limit" || !strings.Contains(c.Stdout(), "SH 10001") {
				if status := c.Wait(t); status != notDone {
					t.Errorf("exit status %d, want %d", status, notDone)
				}
				expectText(t, c.Stdout(), "stream SH has since lost unhandled messages")
			}
			s.run(t, 0, "untraced")
		})
	}
}

// That the history does not reach back to an order is no doubt, but the output says so. [I-20]
func TestOrderFromBeforeHistory(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "trace { history { memory_only: true } }")
	s.createStream(t, jetstream.StreamConfig{Name: "O"})
	s.publish(t, "O.a", "order", "traceparent", "00-"+traceID+"-00f067aa0ba902b7-00")
	s.run(t, 0, "order")
	s.replaceLeader(t, "O")
	expectText(t, s.run(t, 0, "order").Stdout(), "Searched the drops back to")
}

// A work queue keeps the trace id of an acknowledged order, also for its next leader. [I-20]
func TestRemovedOrderAfterChangeOfLeader(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		header := []string{"traceparent", "00-" + traceID + "-00f067aa0ba902b7-00"}
		orders := s.createStream(t, jetstream.StreamConfig{Name: "O", Retention: jetstream.WorkQueuePolicy, Duplicates: 10 * timeout})
		worker := createConsumer(t, orders, jetstream.ConsumerConfig{Durable: "c"})
		createConsumer(t, s.createStream(t, jetstream.StreamConfig{Name: "SH"}), jetstream.ConsumerConfig{Durable: "c"})
		s.publish(t, "O.a", "order", header...)
		s.publish(t, "SH.a", "ship", header...)
		check(t, next(t, worker).DoubleAck(t.Context()))
		awaitMessages(t, orders, 0)
		s.find(t, notDone, "order").expectRelated(t, "SH:1")
		s.replaceLeader(t, "O")
		s.find(t, notDone, "order").expectRelated(t, "SH:1")

		s.publish(t, "O.a", "untraced")
		check(t, next(t, must[jetstream.Consumer](t)(s.js.Consumer(t.Context(), "O", "c"))).DoubleAck(t.Context()))
		s.run(t, 0, "untraced")
	})
}

// An order is not done if its shipment may be among refusals that were too many for a record each. [I-20]
func TestShipmentAmongUnlistedRefusals(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	traceparent := "00-" + traceID + "-00f067aa0ba902b7-00"
	s.createStream(t, jetstream.StreamConfig{Name: "O"})
	s.createStream(t, jetstream.StreamConfig{Name: "SH", MaxMsgs: 1, Discard: jetstream.DiscardNew})
	s.publish(t, "SH.a", "")
	s.publish(t, "O.a", "order", "traceparent", traceparent)
	for range 10_000 {
		check(t, s.js.Conn().PublishMsg(&nats.Msg{Subject: "SH.a", Header: nats.Header{"Other": {"x"}}}))
	}
	check(t, s.js.Conn().PublishMsg(&nats.Msg{Subject: "SH.a", Header: nats.Header{"traceparent": {traceparent}}}))
	s.publishRefused(t, "SH.a", "last", 1)
	if verdict := s.find(t, anyVerdict, "order").Verdict; verdict == "done" {
		t.Errorf("the order is %s", verdict)
	}
}
