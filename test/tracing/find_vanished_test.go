package tracing_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// shipOrders publishes the orders "handled" and "order" to O, and for each a shipment without an id to SH. The
// consumer of SH acknowledges the first.
func (s *system) shipOrders(t *testing.T, config jetstream.StreamConfig) jetstream.Stream {
	t.Helper()
	s.createStream(t, jetstream.StreamConfig{Name: "O"})
	config.Name = "SH"
	shipments := s.createStream(t, config)
	c := createConsumer(t, shipments, jetstream.ConsumerConfig{Durable: "c"})
	for i, id := range []string{"handled", "order"} {
		header := []string{"traceparent", fmt.Sprintf("00-%032x-00f067aa0ba902b7-00", i+1)}
		s.publish(t, "O.a", id, header...)
		s.publish(t, "SH.a", "", header...)
	}
	check(t, next(t, c).DoubleAck(t.Context()))
	return shipments
}

// awaitText runs midge find until its output has text, because the leaders may be changing.
func (s *system) awaitText(t *testing.T, text string, args ...string) {
	t.Helper()
	harness.WaitUpTo(t, timeout, text, func() bool { return strings.Contains(s.run(t, notDone, args...).Stdout(), text) })
}

// [I-20] [I-25]
func TestShipmentOfDeletedStream(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		s.shipOrders(t, jetstream.StreamConfig{})
		check(t, s.js.DeleteStream(t.Context(), "SH"))
		expectText(t, s.run(t, 1, "order").Stdout(), "SH.a", "its stream was deleted")
		s.createStream(t, jetstream.StreamConfig{Name: "SH"})
		s.run(t, 1, "order")
		s.run(t, 0, "handled")
	})
}

// The next tenant of a purged account learns nothing of its streams. [I-35]
func TestPurgedAccountLeavesNoRecords(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		s.createStream(t, jetstream.StreamConfig{Name: "Q", Retention: jetstream.WorkQueuePolicy})
		s.publish(t, "Q.a", "job")
		admin := harness.Connect(t, s.servers[0], nats.UserInfo("sys", "sys"))
		expectText(t, string(harness.Request(t, admin, "$JS.API.ACCOUNT.PURGE.SHOP", "").Data), `"initiated":true`)
		s.createStream(t, jetstream.StreamConfig{Name: "Q"}) // each server has then deleted the old one
		s.publish(t, "Q.a", "later")
		if list := findRecords(t, s.js.Conn(), "job"); len(list) > 0 {
			t.Errorf("the records are %+v", list)
		}
	})
}

// The shipment's own record is only in memory. [I-20] [J-76]
func TestShipmentOfDeletedMemoryStream(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	s.shipOrders(t, jetstream.StreamConfig{Storage: jetstream.MemoryStorage})
	check(t, s.js.DeleteStream(t.Context(), "SH"))
	s.run(t, 1, "order")
	s.replaceLeader(t, "O")
	expectText(t, s.run(t, notDone, "order").Stdout(), "stream SH has since lost unhandled messages")
}

// [I-20] [I-25]
func TestRolledUpShipment(t *testing.T) {
	t.Parallel()
	for _, storage := range []jetstream.StorageType{jetstream.FileStorage, jetstream.MemoryStorage} {
		for _, rollup := range []string{"sub", "all"} {
			for retention, status := range map[jetstream.RetentionPolicy]int{jetstream.LimitsPolicy: notDone, jetstream.WorkQueuePolicy: 1} {
				t.Run(fmt.Sprint(storage, " ", rollup, " ", retention), func(t *testing.T) {
					s := startSystem(t, 1, "")
					s.shipOrders(t, jetstream.StreamConfig{Storage: storage, Retention: retention, AllowRollup: true})
					s.publish(t, "SH.a", "", "Nats-Rollup", rollup)
					if cause := s.find(t, status, "order").expectRelated(t, "SH:2").RemovedBy; cause != "rollup" {
						t.Errorf("the shipment was removed by %q", cause)
					}
					s.run(t, 0, "handled")
				})
			}
		}
	}
}

// The store does not list the messages of a large rollup. [I-20]
func TestShipmentInLargeRollup(t *testing.T) {
	t.Parallel()
	for _, rollup := range []string{"sub", "all"} {
		s := startSystem(t, 1, "")
		s.shipOrders(t, jetstream.StreamConfig{AllowRollup: true})
		for range 10_000 {
			check(t, s.js.Conn().Publish("SH.a", nil))
		}
		s.publish(t, "SH.a", "")
		s.publish(t, "SH.a", "", "Nats-Rollup", rollup)
		s.run(t, notDone, "order")
	}
}

// A restart of all servers takes the messages of a memory stream. One after the other, it takes the records. [I-20]
func TestShipmentInRestartedMemoryStream(t *testing.T) {
	t.Parallel()
	const doubt = "stream SH was in memory"
	config := jetstream.StreamConfig{Storage: jetstream.MemoryStorage}
	t.Run("at once", func(t *testing.T) {
		s := startSystem(t, 3, "")
		s.shipOrders(t, config)
		for _, server := range s.servers {
			server.Stop(t)
		}
		for i := range s.servers {
			s.cluster.Start(i)
		}
		harness.AwaitHealthy(t, s.servers...)
		s.awaitText(t, doubt, "order")
	})
	t.Run("in turn", func(t *testing.T) {
		s := startSystem(t, 3, "")
		shipments := s.shipOrders(t, config)
		check(t, shipments.DeleteMsg(t.Context(), 2))
		s.cluster.RestartInTurn()
		s.awaitText(t, doubt, "order")
	})
	t.Run("created again", func(t *testing.T) {
		s := startSystem(t, 1, "")
		s.shipOrders(t, config)
		s.replaceLeader(t, "O")
		s.createStream(t, jetstream.StreamConfig{Name: "SH", Storage: jetstream.MemoryStorage})
		s.awaitText(t, doubt, "order")
	})
}
