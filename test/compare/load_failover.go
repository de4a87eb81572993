package main

// Workloads that kill the leader of a stream.

import (
	"bytes"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// measureFailover kills the leader of a stream with n messages, and measures until a publish on another
// server is acknowledged.
func measureFailover(e *benchEnv, n int) (metricValues, error) {
	s, err := e.createFilledStream(jetstream.FileStorage, n)
	if err != nil {
		return nil, err
	}
	leader, js, err := e.connectToFollower(s)
	if err != nil {
		return nil, err
	}
	if err := leader.process.Kill(); err != nil {
		return nil, err
	}
	began := time.Now()
	err = e.requestUntilAccepted(js.Conn(), streamPrefix+"a", "", isPubAck)
	return metricValues{failoverTime: milliseconds(time.Since(began))}, err
}

// measureFailoverWithConsumers kills the leader of a stream with n durable consumers, each on a subject of its own.
// Creating them is slow, so it kills several leaders in turn, and returns the medians.
func measureFailoverWithConsumers(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	kills := min(5, n)
	config := jetstream.StreamConfig{Name: streamName, Subjects: []string{streamPrefix + ">"}, MaxConsumers: n}
	s, err := e.createStream(js, config)
	if err != nil {
		return nil, err
	}
	workers := min(25, n)
	names := make([]string, n/workers*workers)
	if err := runConcurrently(newWorkerTasks(workers, n/workers, func(worker, i int) error {
		name := fmt.Sprint("C", i*workers+worker)
		names[i*workers+worker] = name
		_, err := s.CreateConsumer(e.ctx, jetstream.ConsumerConfig{Durable: name, FilterSubject: streamPrefix + name})
		return err
	})...); err != nil {
		return nil, err
	}
	var acks, deliveries []float64
	// Each kill uses other consumers, so that no message of an earlier kill is waiting.
	for consumers := range slices.Chunk(names, len(names)/kills) {
		leader, js, err := e.connectToFollower(s)
		if err != nil {
			return nil, err
		}
		s, err = js.Stream(e.ctx, streamName)
		if err != nil {
			return nil, err
		}
		ack, delivery, err := e.killAndAwaitDelivery(leader, js.Conn(), e.findConsumerLedBy(leader, s, consumers))
		if err != nil {
			return nil, err
		}
		acks, deliveries = append(acks, milliseconds(ack)), append(deliveries, milliseconds(delivery))
		if err := e.restartAndAwaitHealth(leader, s); err != nil {
			return nil, err
		}
	}
	return metricValues{failoverTime: median(acks), deliveryTime: median(deliveries), worstDelivery: slices.Max(deliveries)}, nil
}

// connectToFollower returns a stream's leader, and a client that will survive the leader's death.
func (e *benchEnv) connectToFollower(s jetstream.Stream) (leader *server, js jetstream.JetStream, err error) {
	leader, followers, err := e.leaderAndFollowers(s)
	if err != nil {
		return nil, nil, err
	}
	e.entryServer = followers[0]
	js, err = e.jetStream()
	return leader, js, err
}

// findConsumerLedBy returns one of the named consumers that a server leads, or else the first. On nats-server, each
// consumer has its own leader, and one that is led elsewhere does not have to fail over.
func (e *benchEnv) findConsumerLedBy(leader *server, s jetstream.Stream, names []string) string {
	return names[max(0, slices.IndexFunc(names, func(name string) bool {
		c, err := s.Consumer(e.ctx, name)
		return err == nil && c.CachedInfo().Cluster != nil && c.CachedInfo().Cluster.Leader == leader.name
	}))]
}

// killAndAwaitDelivery returns the times from the kill until a publish is acknowledged, and until the consumer delivers
// it.
func (e *benchEnv) killAndAwaitDelivery(leader *server, nc *nats.Conn, consumer string) (ack, delivery time.Duration, err error) {
	if err := leader.process.Kill(); err != nil {
		return 0, 0, err
	}
	began, subject := time.Now(), streamPrefix+consumer
	if err := e.requestUntilAccepted(nc, subject, "", isPubAck); err != nil {
		return 0, 0, err
	}
	ack = time.Since(began)
	err = e.requestUntilAccepted(nc, "$JS.API.CONSUMER.MSG.NEXT."+streamName+"."+consumer, `{"batch":1,"no_wait":true}`,
		func(m *nats.Msg) bool { return m.Subject == subject })
	return ack, time.Since(began), err
}

// requestUntilAccepted repeats a request until a response is accepted. It does not wait for responses in between,
// because the timeout of a lost request would count as the server's time.
func (e *benchEnv) requestUntilAccepted(nc *nats.Conn, subject, body string, accept func(*nats.Msg) bool) error {
	var answered atomic.Bool
	inbox := nc.NewInbox()
	if _, err := nc.Subscribe(inbox, func(m *nats.Msg) { answered.CompareAndSwap(false, accept(m)) }); err != nil {
		return err
	}
	var lastSent time.Time
	return retry(e.ctx, time.Millisecond, func() error {
		if answered.Load() {
			return nil
		}
		if time.Since(lastSent) >= 5*time.Millisecond {
			lastSent = time.Now()
			if err := nc.PublishRequest(subject, inbox, []byte(body)); err != nil {
				return err
			}
		}
		return fmt.Errorf("no request on %s succeeds", subject)
	})
}

func isPubAck(m *nats.Msg) bool {
	return bytes.Contains(m.Data, []byte(`"seq"`)) && !bytes.Contains(m.Data, []byte(`"error"`))
}

// restartAndAwaitHealth starts a killed server, and waits until it is healthy and its replica of the stream is current.
func (e *benchEnv) restartAndAwaitHealth(killed *server, s jetstream.Stream) error {
	killed.stop()
	if err := killed.start(e.ctx); err != nil {
		return err
	}
	return retry(e.ctx, 100*time.Millisecond, func() error {
		if err := killed.queryMonitor("/healthz", new(any)); err != nil {
			return err
		}
		return e.checkReplicas(s)
	})
}
