package tracing_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// traced returns the header of the trace with the number n.
func traced(n int) []string {
	return []string{"traceparent", fmt.Sprintf("00-%032x-00f067aa0ba902b7-00", n)}
}

// indexOf returns the place of the named server in s.servers.
func (s *system) indexOf(t *testing.T, name string) int {
	t.Helper()
	return slices.IndexFunc(s.servers, func(server harness.Server) bool {
		return harness.Connect(t, server, nats.UserInfo("app", "app")).ConnectedServerName() == name
	})
}

// Only the stored shipment tells that nobody has acknowledged it. [I-20]
func TestRemovedShipmentWithImpliedAck(t *testing.T) {
	for _, policy := range []jetstream.AckPolicy{jetstream.AckAllPolicy, jetstream.AckNonePolicy} {
		t.Run(policy.String(), func(t *testing.T) {
			onOneAndThree(t, func(t *testing.T, s *system) {
				s.createStream(t, jetstream.StreamConfig{Name: "O"})
				shipments := s.createStream(t, jetstream.StreamConfig{Name: "SH"})
				c := createConsumer(t, shipments, jetstream.ConsumerConfig{Durable: "c", AckPolicy: policy})
				s.publish(t, "O.a", "order", traced(1)...)
				s.publish(t, "O.a", "other", traced(2)...)
				s.publish(t, "SH.a", "", traced(1)...)
				s.publish(t, "SH.a", "")
				next(t, c)
				last := next(t, c)
				if policy == jetstream.AckAllPolicy {
					check(t, last.DoubleAck(t.Context()))
				}
				s.run(t, 0, "other")
				check(t, shipments.Purge(t.Context()))
				s.replaceLeader(t, "SH")
				s.awaitText(t, "only implied", "order")
				s.publish(t, "O.a", "later", traced(3)...)
				s.run(t, 0, "later")
			})
		})
	}
}

// [I-20] [I-31]
func TestShipmentAmongUnlistedDrops(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	nc := s.js.Conn()
	s.createStream(t, jetstream.StreamConfig{Name: "O"})
	s.publish(t, "O.a", "order", traced(1)...)
	s.publish(t, "O.a", "untraced")
	flood := func(header nats.Header) {
		for range 20_000 {
			check(t, nc.PublishMsg(&nats.Msg{Subject: "ship", Header: header}))
		}
		check(t, nc.Flush())
	}
	flood(nil)
	s.run(t, 0, "order")
	flood(nats.Header{"Other": {"x"}})
	expectText(t, s.run(t, notDone, "order").Stdout(), "too many messages with headers")
	s.replaceLeader(t, "O")
	s.run(t, notDone, "order")
	s.run(t, 0, "untraced")
}

// A history that has forgotten a deleted consumer does not get its work done, and casts no doubt on other work. [I-25]
func TestDeletedConsumerFromBeforeHistory(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		s := startSystem(t, size, "trace { history { memory_only: true } }")
		stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
		c := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "c", FilterSubject: "S.a"})
		for _, m := range [][2]string{{"S.a", "handled"}, {"S.a", "left"}, {"S.b", "filtered"}, {"S.a", "last"}} {
			s.publish(t, m[0], m[1])
		}
		check(t, next(t, c).DoubleAck(t.Context()))
		check(t, stream.DeleteConsumer(t.Context(), "c"))
		s.publish(t, "S.a", "later")
		s.cluster.RestartInTurn()
		s.js = s.connect(t, "app")
		harness.WaitUpTo(t, timeout, "the message counts as abandoned", func() bool { // the leaders may be changing
			a := s.find(t, notDone, "left")
			return len(a.Messages) == 1 && a.Messages[0].Abandoned
		})
		s.run(t, notDone, "--stream", "S", "--seq", "4")
		for _, id := range []string{"handled", "filtered", "later"} {
			s.run(t, 0, id)
		}
		c = must[jetstream.Consumer](t)(s.js.CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "c"}))
		for range 2 {
			check(t, next(t, c).DoubleAck(t.Context()))
		}
		s.run(t, 0, "left")
	}
}

// [I-20]
func TestSequenceOfRemovedOrder(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	orders := s.createStream(t, jetstream.StreamConfig{Name: "O", Retention: jetstream.WorkQueuePolicy, Duplicates: 10 * timeout})
	worker := createConsumer(t, orders, jetstream.ConsumerConfig{Durable: "c"})
	shipper := createConsumer(t, s.createStream(t, jetstream.StreamConfig{Name: "SH"}), jetstream.ConsumerConfig{Durable: "c"})
	s.publish(t, "O.a", "order", traced(1)...)
	s.publish(t, "O.a", "", traced(1)...)
	s.publish(t, "O.a", "other", traced(2)...)
	s.publish(t, "O.a", "")
	s.publish(t, "SH.a", "", traced(1)...)
	harness.Request(t, s.js.Conn(), next(t, shipper).Reply(), "+TERM")
	expect := func(statuses ...int) {
		t.Helper()
		for i, status := range statuses {
			s.run(t, status, "--stream", "O", "--seq", fmt.Sprint(i+1))
		}
	}
	expect(1, 1, notDone, notDone)
	for range 4 {
		check(t, next(t, worker).DoubleAck(t.Context()))
	}
	awaitMessages(t, orders, 0)
	expect(1, 0, 0, 0) // without an id, a removed message has no trace id either
	s.replaceLeader(t, "O")
	expect(1, 0, 0, 0)
}

// [I-20]
func TestShipmentOfVanishedMemoryStream(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	s.shipOrders(t, jetstream.StreamConfig{Storage: jetstream.MemoryStorage})
	s.run(t, 0, "handled")
	s.replaceLeader(t, "O")
	expectText(t, s.run(t, notDone, "order").Stdout(), "stream SH was in memory")
	s.publish(t, "O.a", "later", traced(3)...)
	s.run(t, 0, "later")
}

// No consumer is running that could tell what it has yet to handle. [I-20]
func TestShipmentOfStreamDeletedWithoutLeader(t *testing.T) {
	t.Parallel()
	s := startSystemWith(t, harness.JetStreamOptions{Size: 3, Starter: harness.StartBinary, Config: findAccounts})
	info := must[*jetstream.StreamInfo](t)(s.shipOrders(t, jetstream.StreamConfig{Replicas: 2}).Info(t.Context()))
	away := s.indexOf(t, info.Cluster.Leader)
	harness.Kill(t, s.servers[away])
	js := must[jetstream.JetStream](t)(jetstream.New(harness.Connect(t, s.servers[(away+1)%3], nats.UserInfo("app", "app"))))
	harness.WaitUpTo(t, timeout, "the deletion", func() bool {
		return errors.Is(js.DeleteStream(t.Context(), "SH"), jetstream.ErrStreamNotFound)
	})
	s.cluster.Start(away)
	harness.AwaitHealthy(t, s.servers...)
	s.awaitText(t, "stream SH has since lost", "order")
}

// A purge casts no doubt on an order if none of its messages has a trace id. [I-20]
func TestLargePurgeWithoutTraceIDs(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		s.createStream(t, jetstream.StreamConfig{Name: "O"})
		createConsumer(t, s.createStream(t, jetstream.StreamConfig{Name: "LOG"}), jetstream.ConsumerConfig{Durable: "c"})
		s.publish(t, "O.a", "order", traced(1)...)
		for range 2000 {
			check(t, s.js.Conn().Publish("LOG.a", nil))
		}
		s.publish(t, "LOG.a", "")
		s.replaceLeader(t, "LOG")
		check(t, must[jetstream.Stream](t)(s.js.Stream(t.Context(), "LOG")).Purge(t.Context()))
		s.run(t, 0, "order")
	})
}

// A consumer that no longer wants the shipment has not handled it. [I-20]
func TestShipmentPassedOverByItsConsumer(t *testing.T) {
	for name, c := range map[string]struct {
		retention        jetstream.RetentionPolicy
		subject, request string
	}{
		"filter": {
			jetstream.InterestPolicy, "CREATE.SH.c",
			`{"stream_name":"SH","config":{"durable_name":"c","ack_policy":"explicit","filter_subject":"SH.b"}}`,
		},
		"reset": {jetstream.LimitsPolicy, "RESET.SH.c", `{"seq":3}`},
	} {
		t.Run(name, func(t *testing.T) {
			onOneAndThree(t, func(t *testing.T, s *system) {
				shipments := s.shipOrders(t, jetstream.StreamConfig{Retention: c.retention})
				harness.Request(t, s.js.Conn(), "$JS.API.CONSUMER."+c.subject, c.request)
				check(t, shipments.Purge(t.Context()))
				s.replaceLeader(t, "SH")
				s.awaitText(t, "stream SH has since lost", "order")
			})
		})
	}
}

// The work of a retried shipment is that of its original. [I-20]
func TestShipmentThatRepeatsTerminatedOne(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	s.createStream(t, jetstream.StreamConfig{Name: "O"})
	c := createConsumer(t, s.createStream(t, jetstream.StreamConfig{Name: "SH", Duplicates: 10 * timeout}), jetstream.ConsumerConfig{Durable: "c"})
	s.publish(t, "SH.a", "shipment", traced(2)...)
	harness.Request(t, s.js.Conn(), next(t, c).Reply(), "+TERM")
	s.publish(t, "O.a", "order", traced(1)...)
	s.publish(t, "SH.a", "shipment", traced(1)...)
	s.run(t, 1, "order")
	s.run(t, 1, "--trace-id", fmt.Sprintf("%032x", 1))
}

// A restart loses the trace id of the acknowledged retry, but not the record of the first attempt. [I-26]
func TestRetriedShipmentIsNoLoss(t *testing.T) {
	for _, retention := range []jetstream.RetentionPolicy{jetstream.WorkQueuePolicy, jetstream.InterestPolicy} {
		t.Run(retention.String(), func(t *testing.T) {
			t.Parallel()
			s := startSystem(t, 1, "")
			s.createStream(t, jetstream.StreamConfig{Name: "O"})
			publishInVain := func(id string, n int, options ...jetstream.PublishOpt) {
				m := &nats.Msg{Subject: "SH.a", Header: nats.Header{"traceparent": traced(n)[1:], jetstream.MsgIDHeader: {id}}}
				if _, err := s.js.PublishMsg(t.Context(), m, append(options, jetstream.WithRetryAttempts(0))...); err == nil {
					t.Fatalf("%s is stored", id)
				}
			}
			for n := 1; n <= 3; n++ {
				s.publish(t, "O.a", fmt.Sprint("order", n), traced(n)...)
			}
			publishInVain("early", 1)
			publishInVain("lost", 3)
			shipments := s.createStream(t, jetstream.StreamConfig{Name: "SH", Retention: retention, Duplicates: 10 * timeout})
			c := createConsumer(t, shipments, jetstream.ConsumerConfig{Durable: "c"})
			publishInVain("conflict", 2, jetstream.WithExpectLastSequence(7))
			for i, id := range []string{"early", "conflict"} {
				s.publish(t, "SH.a", id, traced(i+1)...)
				check(t, next(t, c).DoubleAck(t.Context()))
			}
			s.replaceLeader(t, "SH")
			s.run(t, 0, "order1")
			s.run(t, 0, "order2")
			s.run(t, 1, "order3")
		})
	}
}

// A republished message has another subject and sequence. [I-20]
func TestRepublishedCopyIsNotPassedOver(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	s.createStream(t, jetstream.StreamConfig{Name: "O", RePublish: &jetstream.RePublish{Source: "O.*", Destination: "SH.{{wildcard(1)}}"}})
	s.publish(t, "O.a", "unwanted")
	s.run(t, 0, "--stream", "O", "--seq", "1")
	createConsumer(t, s.createStream(t, jetstream.StreamConfig{Name: "SH"}), jetstream.ConsumerConfig{Durable: "c"})
	s.publish(t, "O.a", "order")
	expectText(t, s.run(t, notDone, "--stream", "O", "--seq", "2").Stdout(), "republished by stream O")
	s.run(t, notDone, "--subject", "O.a")
	s.run(t, 0, "unwanted")
}
