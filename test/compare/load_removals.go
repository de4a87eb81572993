package main

// Workloads in which messages are removed, or in which a consumer has many unacknowledged messages.

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// publishWithHeader publishes n small messages with the same header, 256 at a time.
func (e *benchEnv) publishWithHeader(n int, header string, subject func(i int) string) error {
	block := "NATS/1.0\r\n" + header + "\r\n\r\n"
	return e.publishRaw(n, 256, func(c *conn, i int) {
		fmt.Fprintf(&c.queued, "HPUB %s "+ackInbox+" %d %d\r\n%s%s\r\n", subject(i), len(block), len(block)+len(payload), block, payload)
	})
}

// fillStream publishes n small messages as fast as the server takes them, to prepare a measurement.
func (e *benchEnv) fillStream(n int, subject func(i int) string) error {
	return e.publishRaw(n, 4096, func(c *conn, i int) {
		fmt.Fprintf(&c.queued, "PUB %s "+ackInbox+" %d\r\n%s\r\n", subject(i), len(payload), payload)
	})
}

// publishRaw sends the n messages that queue writes, with a limited number of acknowledgements outstanding.
func (e *benchEnv) publishRaw(n, outstanding int, queue func(c *conn, i int)) error {
	c, err := e.dialPublisher()
	if err != nil {
		return err
	}
	sent := 0
	for acked := range n {
		for ; sent < min(n, acked+outstanding); sent++ {
			queue(c, sent)
		}
		if err := c.readAck(); err != nil {
			return fmt.Errorf("after %d of %d acknowledgements: %w", acked, n, err)
		}
	}
	return nil
}

func numberedSubject(i int) string { return fmt.Sprint("k.", i) }

// awaitStream waits until a stream's state is as wanted.
func (e *benchEnv) awaitStream(s jetstream.Stream, isWanted func(jetstream.StreamState) bool) error {
	return retry(e.ctx, 50*time.Millisecond, func() error {
		info, err := s.Info(e.ctx)
		if err == nil && !isWanted(info.State) {
			err = fmt.Errorf("stalled with %d messages up to sequence %d", info.State.Msgs, info.State.LastSeq)
		}
		return err
	})
}

// measureExpiryWithMarkers stores keys with a short TTL, and waits until each has expired and left a delete marker.
func measureExpiryWithMarkers(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	s, err := e.createStream(js, jetstream.StreamConfig{
		Name: "KEYS", Subjects: []string{"k.*"}, MaxMsgsPerSubject: 1, AllowRollup: true, AllowMsgTTL: true, SubjectDeleteMarkerTTL: time.Hour,
	})
	if err != nil {
		return nil, err
	}
	return e.measureTasks(n, func() error {
		if err := e.publishWithHeader(n, "Nats-TTL: 1", numberedSubject); err != nil {
			return err
		}
		return e.awaitStream(s, func(st jetstream.StreamState) bool { return st.LastSeq == uint64(2*n) })
	})
}

// measureSchedules stores schedules that do not fire during the round.
func measureSchedules(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	if _, err := e.createStream(js, jetstream.StreamConfig{Name: "LATER", Subjects: []string{"k.*", "due"}, AllowMsgSchedules: true}); err != nil {
		return nil, err
	}
	header := "Nats-Schedule: @at " + time.Now().Add(time.Hour).UTC().Format(time.RFC3339) + "\r\nNats-Schedule-Target: due"
	return e.measureTasks(n, func() error { return e.publishWithHeader(n, header, numberedSubject) })
}

// createStreamWithPending creates a stream with n messages, which the consumer "C" has delivered and nobody
// acknowledges.
func (e *benchEnv) createStreamWithPending(js jetstream.JetStream, n int) error {
	s, err := e.createStream(js, jetstream.StreamConfig{Name: streamName, Subjects: []string{"job", "k.*"}, AllowRollup: true})
	if err != nil {
		return err
	}
	if err := e.publishAsync(js, n, func(int) string { return "job" }); err != nil {
		return err
	}
	c, err := s.CreateConsumer(e.ctx, jetstream.ConsumerConfig{Durable: "C", FilterSubject: "job", MaxAckPending: n, AckWait: time.Hour})
	if err != nil {
		return err
	}
	var got atomic.Int64
	reader, err := c.Consume(func(jetstream.Msg) { got.Add(1) })
	if err != nil {
		return err
	}
	defer reader.Stop()
	return e.awaitCount(&got, n)
}

// measureRollupsBesidePending publishes rollups while a consumer waits for the acknowledgements of other messages.
func measureRollupsBesidePending(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	if err := e.createStreamWithPending(js, min(n, 1000)); err != nil {
		return nil, err
	}
	return e.measureTasks(n, func() error {
		return e.publishWithHeader(n, "Nats-Rollup: sub", func(i int) string { return numberedSubject(i % 100) })
	})
}

// measureRestartWithPending restarts a server until its consumer reports all unacknowledged messages.
func measureRestartWithPending(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	if err := e.createStreamWithPending(js, n); err != nil {
		return nil, err
	}
	js.Conn().Close()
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
		c, err := js.Consumer(e.ctx, streamName, "C")
		if err == nil && c.CachedInfo().NumAckPending != n {
			err = fmt.Errorf("%d of %d messages are pending after the restart", c.CachedInfo().NumAckPending, n)
		}
		return err
	})
	f := metricValues{startTime: milliseconds(time.Since(began))}
	if used := e.usage().cpu; used > 0 {
		f[cpu] = microseconds(used) / float64(n)
	}
	return f, err
}

// measureLargePurge purges every other message of a stream by filter, and measures the latency of a publisher
// meanwhile.
func measureLargePurge(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	s, err := e.createStream(js, jetstream.StreamConfig{Name: streamName, Subjects: []string{"k.*.*"}})
	if err != nil {
		return nil, err
	}
	if err := e.publishWithHeader(n, "A: b", func(i int) string { return fmt.Sprintf("k.%d.%d", i%2, i%streamSubjects) }); err != nil {
		return nil, err
	}
	publisher, err := e.connect("nats://" + e.entryServer.addr)
	if err != nil {
		return nil, err
	}
	var done atomic.Bool
	var latencies []time.Duration
	f, err := e.measureTasks(n, func() error {
		defer done.Store(true)
		return s.Purge(e.ctx, jetstream.WithPurgeSubject("k.0.*"))
	}, func() (err error) {
		for err == nil && (len(latencies) == 0 || !done.Load()) {
			var ack *nats.Msg
			began := time.Now()
			ack, err = publisher.Request("k.1.0", payload, stallTimeout)
			if err == nil && !isPubAck(ack) {
				err = errors.New("a publish was refused")
			}
			latencies = append(latencies, time.Since(began))
			err = errors.Join(err, e.idle(5*time.Millisecond))
		}
		return err
	})
	if err == nil {
		f.addLatencies(latencies)
	}
	return f, err
}

// measureLimitBesideConsumers lowers max_msgs so that half of 2n messages are removed, each of which up to 10,000
// consumers have yet to deliver.
func measureLimitBesideConsumers(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	consumers := min(10_000, n)
	s, err := e.createStream(js, jetstream.StreamConfig{Name: streamName, Subjects: []string{"k.*.*"}, MaxConsumers: consumers})
	if err != nil {
		return nil, err
	}
	if err := e.fillStream(2*n, func(i int) string { return fmt.Sprint("k.0.", i%streamSubjects) }); err != nil {
		return nil, err
	}
	workers := min(25, consumers)
	if err := runConcurrently(newWorkerTasks(workers, consumers/workers, func(worker, i int) error {
		_, err := s.CreateConsumer(e.ctx, jetstream.ConsumerConfig{Durable: fmt.Sprint("C", i*workers+worker), FilterSubject: "k.0.*"})
		return err
	})...); err != nil {
		return nil, err
	}
	config := s.CachedInfo().Config
	config.MaxMsgs = int64(n)
	return e.measureTasks(n, func() error {
		if _, err := js.UpdateStream(e.ctx, config); err != nil {
			return err
		}
		return retry(e.ctx, time.Millisecond, func() error {
			c, err := s.Consumer(e.ctx, "C0")
			if err == nil && c.CachedInfo().NumPending != uint64(n) {
				err = fmt.Errorf("%d messages are pending, want %d", c.CachedInfo().NumPending, n)
			}
			return err
		})
	})
}
