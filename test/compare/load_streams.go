package main

// Workloads that write or read one stream.

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// streamPublishWorkload publishes to a stream over a raw connection.
func streamPublishWorkload(storage jetstream.StorageType, outstanding, size int) workloadFunc {
	return func(e *benchEnv, n int) (metricValues, error) {
		if _, err := e.createFilledStream(storage, 0); err != nil {
			return nil, err
		}
		c, err := e.dialPublisher()
		if err != nil {
			return nil, err
		}
		latencies := make([]time.Duration, n)
		f, err := e.measureTasks(n, func() error { return c.publishToStream(n, outstanding, size, latencies) })
		if err == nil {
			f.addLatencies(latencies)
		}
		return f, err
	}
}

// measureStreamFetch reads a stream in batches, and acknowledges each message.
func measureStreamFetch(e *benchEnv, n int) (metricValues, error) {
	const batch = 500
	s, err := e.createFilledStream(jetstream.FileStorage, n)
	if err != nil {
		return nil, err
	}
	c, err := s.CreateConsumer(e.ctx, jetstream.ConsumerConfig{Durable: "D", MaxAckPending: 10_000})
	if err != nil {
		return nil, err
	}
	return e.measureTasks(n, func() error {
		for left := n; left > 0; left -= batch {
			if err := fetch(c, min(batch, left), jetstream.Msg.Ack); err != nil {
				return err
			}
		}
		return nil
	})
}

// fetch passes exactly n messages of a consumer to handle.
func fetch(c jetstream.Consumer, n int, handle func(jetstream.Msg) error) error {
	batch, err := c.Fetch(n, jetstream.FetchMaxWait(stallTimeout))
	if err != nil {
		return err
	}
	got := 0
	for m := range batch.Messages() {
		if err := handle(m); err != nil {
			return err
		}
		got++
	}
	if got < n {
		return errors.Join(fmt.Errorf("fetched %d of %d messages", got, n), batch.Error())
	}
	return nil
}

// measureStreamReplay reads a whole stream with an ordered consumer.
func measureStreamReplay(e *benchEnv, n int) (metricValues, error) {
	s, err := e.createFilledStream(jetstream.FileStorage, n)
	if err != nil {
		return nil, err
	}
	c, err := s.OrderedConsumer(e.ctx, jetstream.OrderedConsumerConfig{})
	if err != nil {
		return nil, err
	}
	return e.measureTasks(n, func() error {
		var got atomic.Int64
		reader, err := c.Consume(func(jetstream.Msg) { got.Add(1) }, jetstream.PullMaxMessages(5000))
		if err != nil {
			return err
		}
		defer reader.Stop()
		return e.awaitCount(&got, n)
	})
}

// measureFilteredReads reads single subjects of a stream. A server that scans the whole stream for them is
// slower by orders of magnitude.
func measureFilteredReads(e *benchEnv, n int) (metricValues, error) {
	const consumers = 20
	each := max(1, n/streamSubjects)
	s, err := e.createFilledStream(jetstream.FileStorage, each*streamSubjects)
	if err != nil {
		return nil, err
	}
	return e.measureOperationsOf(each, 1, consumers, func(_, i int) error {
		filter := fmt.Sprint(streamPrefix, i*streamSubjects/consumers)
		c, err := s.OrderedConsumer(e.ctx, jetstream.OrderedConsumerConfig{FilterSubjects: []string{filter}})
		if err != nil {
			return err
		}
		return fetch(c, each, func(jetstream.Msg) error { return nil })
	})
}

// measureMessageIDs publishes n messages with random ids, all within the duplicate window.
func measureMessageIDs(e *benchEnv, n int) (metricValues, error) {
	js, err := e.jetStream()
	if err != nil {
		return nil, err
	}
	if _, err := e.createStream(js, jetstream.StreamConfig{Name: streamName, Subjects: []string{streamPrefix + ">"}, Duplicates: time.Hour}); err != nil {
		return nil, err
	}
	c, err := e.dialPublisher()
	if err != nil {
		return nil, err
	}
	return e.measureTasks(n, func() error {
		return c.publishWithAcks(n, 256, nil, func(int) {
			header := fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: %016x-%019x\r\n\r\n", rand.Uint64(), rand.Uint64())
			fmt.Fprintf(&c.queued, "HPUB "+streamPrefix+"0 "+ackInbox+" %d %[1]d\r\n%s\r\n", len(header), header)
		})
	})
}

// measureStreamRestart measures the time from stopping a server until the restarted server serves the stream's last
// message.
func measureStreamRestart(e *benchEnv, n int) (metricValues, error) {
	if _, err := e.createFilledStream(jetstream.FileStorage, n); err != nil {
		return nil, err
	}
	began := time.Now()
	e.entryServer.stop()
	if err := e.entryServer.start(e.ctx); err != nil {
		return nil, err
	}
	js, err := e.jetStream()
	if err != nil {
		return nil, err
	}
	err = retry(e.ctx, time.Millisecond, func() error {
		s, err := js.Stream(e.ctx, streamName)
		if err != nil {
			return err
		}
		if got := s.CachedInfo().State.Msgs; got != uint64(n) {
			return fmt.Errorf("%d of %d messages after the restart", got, n)
		}
		_, err = s.GetMsg(e.ctx, uint64(n))
		return err
	})
	f := metricValues{startTime: milliseconds(time.Since(began))}
	e.recordMemory(f, resourceUsage{})
	return f, err
}
