package tracing_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// One server of the system is a nats-server, which exports no spans. With "midge trace export" running beside it, the
// spans of each message still form one tree, whether the message enters at the nats-server, upstream of it or
// downstream of it. When the nats-server is EAST-1, it also handles the copies of messages that the other cluster sends
// for the service's account.
func TestNATSServerInSystem(t *testing.T) {
	for _, real := range []string{"EAST-1", "EAST-2"} {
		t.Run(real, func(t *testing.T) {
			s := startExportingSystem(t, real)
			stop := startExport(t, s.urls[real], s.collector, "trace.shop")
			publishers := make(map[string]string)
			for _, from := range names {
				nc := s.publisherAt(from)
				for _, copies := range []int{1, 4} {
					trace, span := publishOrders(t, nc, copies)
					publishers[trace] = span
					s.waitForTree(trace, span, copies)
				}
			}
			stop()
			for _, srv := range s.servers {
				srv.Shutdown() // flushes the pending spans
			}
			for trace, publisher := range publishers {
				if text := checkTree(s.collector.trace(trace), publisher); text != "" {
					t.Errorf("trace %s:\n%s", trace, text)
				}
			}
		})
	}
}

// waitForTree waits until the spans of a trace form one tree, and include the spans of the servers and the stream for
// each of the identical messages. copies is the number of those messages.
func (s *exportingSystem) waitForTree(trace, publisher string, copies int) {
	s.t.Helper()
	wrong := "nothing came"
	defer func() {
		if wrong != "" {
			s.t.Log(wrong)
		}
	}()
	harness.WaitUntil(s.t, "all spans of a trace in one tree", func() bool {
		list := s.collector.trace(trace)
		wrong = checkTree(list, publisher)
		for _, name := range serversOnEveryPath {
			if n := count(list, "route "+name); n < copies {
				wrong += fmt.Sprintf("%d spans of %s, want %d\n", n, name, copies)
			}
		}
		if n := count(list, "store INVOICES"); n != copies {
			wrong += fmt.Sprintf("%d spans of the stream, want %d\n", n, copies)
		}
		return wrong == ""
	})
}

// A consumer in the other cluster sends a nak for an order, lets its ack wait expire, and finally acknowledges it. All
// those spans are in the order's tree, although the stream is behind a service of another account. The servers that the
// deliveries pass through export no spans for them. [O-3]
func TestStoredMessageInSystem(t *testing.T) {
	s := startExportingSystem(t, "")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	js, err := jetstream.New(s.connect("WEST-3", "billing"))
	if err != nil {
		t.Fatal(err)
	}
	var traces []string
	for _, from := range []string{"EAST-1", "EDGE"} {
		nc := s.publisherAt(from)
		consumer, err := js.CreateConsumer(ctx, "INVOICES", jetstream.ConsumerConfig{
			Name: "billing", BackOff: secondTimesOut, DeliverPolicy: jetstream.DeliverNewPolicy,
		})
		if err != nil {
			t.Fatal(err)
		}
		trace, span := publishOrders(t, nc, 1)
		traces = append(traces, trace)
		nakTimeOutAndAck(ctx, t, consumer, "00-"+trace+"-"+span+"-01")
		harness.WaitUntil(t, "the spans of three deliveries", func() bool { return count(s.collector.trace(trace), "deliver billing") == 3 })
		s.waitForTree(trace, span, 1)
		checkSettled(t, s.collector.trace(trace), "INVOICES")
		if err := js.DeleteConsumer(ctx, "INVOICES", "billing"); err != nil {
			t.Fatal(err)
		}
	}
	for _, srv := range s.servers {
		srv.Shutdown() // flushes the pending spans
	}
	for _, trace := range traces {
		if n := count(s.collector.trace(trace), "route WEST-3"); n != 1 {
			t.Errorf("%d spans of the server with the consumer, want that of the order alone", n)
		}
	}
}

// secondTimesOut has the ack waits for nakTimeOutAndAck. The other deliveries must not time out on a busy machine.
var secondTimesOut = []time.Duration{time.Hour, 200 * time.Millisecond, time.Hour}

// nakTimeOutAndAck has a message delivered three times. The first delivery gets a nak, the second times out, and the
// third is acknowledged.
func nakTimeOutAndAck(ctx context.Context, t *testing.T, consumer jetstream.Consumer, traceparent string) {
	t.Helper()
	for _, respond := range []func(m jetstream.Msg) error{
		func(m jetstream.Msg) error { return m.Nak() },
		func(jetstream.Msg) error { return nil }, // until the ack wait is over
		func(m jetstream.Msg) error { return m.DoubleAck(ctx) },
	} {
		m := nextOnceKnown(t, consumer)
		if h := m.Headers(); h.Get("traceparent") != traceparent || h.Get("Midge-Trace-Parent") != "" {
			t.Errorf("delivered with the headers %v", h)
		}
		if err := respond(m); err != nil {
			t.Fatal(err)
		}
	}
}

// nextOnceKnown returns the next message of a consumer. It retries while the client's cluster does not know the
// consumer yet. It skips the probe messages of publisherAt, which may have reached the stream after the consumer was
// created.
func nextOnceKnown(t *testing.T, consumer jetstream.Consumer) (m jetstream.Msg) {
	t.Helper()
	harness.WaitUntil(t, "the consumer is known", func() bool {
		var err error
		m, err = consumer.Next(jetstream.FetchMaxWait(20 * time.Second))
		if err != nil && !errors.Is(err, nats.ErrNoResponders) {
			t.Fatal(err)
		}
		if err != nil || len(m.Headers()) > 0 {
			return err == nil
		}
		if err := m.Ack(); err != nil {
			t.Fatal(err)
		}
		return false
	})
	return m
}
