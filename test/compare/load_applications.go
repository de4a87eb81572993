package main

// These workloads use nats.go, as applications do. The client takes much of the machine, so the server's CPU time is
// more telling than the rate. Streams and buckets have a replica on each server.

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// clientCount is the number of client goroutines in a concurrent workload.
const clientCount = 8

func connectOverTLS(e *benchEnv) (*nats.Conn, error) {
	return e.connect("tls://"+e.entryServer.addr, nats.RootCAs(e.certificateFile()))
}

func connectOverWebSocket(e *benchEnv) (*nats.Conn, error) {
	return e.connect("ws://" + e.webSocketAddr)
}

// clientLibraryWorkload returns a workload that uses nats.go to publish to the given number of subscribers. Its rate
// counts deliveries rather than publishes.
func clientLibraryWorkload(connect func(*benchEnv) (*nats.Conn, error), subscribers int) workloadFunc {
	const maxAhead = 20_000 // how many messages the publisher may be ahead; nats.go drops messages for slow subscribers
	return func(e *benchEnv, n int) (metricValues, error) {
		var got atomic.Int64
		for range subscribers {
			nc, err := connect(e)
			if err != nil {
				return nil, err
			}
			_, err = nc.Subscribe("perf", func(*nats.Msg) { got.Add(1) })
			if err := errors.Join(err, nc.FlushTimeout(stallTimeout)); err != nil {
				return nil, err
			}
		}
		nc, err := connect(e)
		if err != nil {
			return nil, err
		}
		each := max(1, n/subscribers)
		return e.measureTasks(each*subscribers, func() error {
			for i := range each {
				err := nc.Publish("perf", payload)
				if err == nil && i%(maxAhead/10) == 0 {
					err = e.awaitCount(&got, (i-maxAhead)*subscribers)
				}
				if err != nil {
					return err
				}
			}
			return e.awaitCount(&got, each*subscribers)
		})
	}
}

// withJetStream returns a workload function that first connects a JetStream client.
func withJetStream(run func(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error)) workloadFunc {
	return func(e *benchEnv, n int) (metricValues, error) {
		js, err := e.jetStream()
		if err != nil {
			return nil, err
		}
		return run(e, js, n)
	}
}

// manyStreamsWorkload returns a workload that publishes to many streams; the argument caps their number. Each stream
// has one publisher, which waits for every acknowledgement.
func manyStreamsWorkload(most int) workloadFunc {
	return withJetStream(func(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
		names := make([]string, min(most, n))
		for i := range names {
			names[i] = nameStream(i)
		}
		if _, err := e.createStreams(len(names)); err != nil {
			return nil, err
		}
		each := n / len(names)
		return e.measureOperations(len(names), each, func(stream, _ int) error {
			_, err := js.Publish(e.ctx, names[stream], payload)
			return err
		})
	})
}

// consume passes a consumer's messages to handle until the round ends.
func (e *benchEnv) consume(s jetstream.Stream, config jetstream.ConsumerConfig, handle jetstream.MessageHandler, options ...jetstream.PullConsumeOpt) error {
	c, err := s.CreateOrUpdateConsumer(e.ctx, config)
	if err != nil {
		return err
	}
	reader, err := c.Consume(handle, options...)
	if err == nil {
		e.closers = append(e.closers, reader.Stop)
	}
	return err
}

// measureWorkQueue measures the consumption of a work queue stream. The workers wait for the server to confirm each
// acknowledgement.
func measureWorkQueue(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	s, err := e.createStream(js, jetstream.StreamConfig{Name: "JOBS", Retention: jetstream.WorkQueuePolicy})
	if err != nil {
		return nil, err
	}
	var done atomic.Int64
	work := func(m jetstream.Msg) {
		if m.DoubleAck(e.ctx) == nil {
			done.Add(1)
		}
	}
	for range clientCount {
		if err := e.consume(s, jetstream.ConsumerConfig{Durable: "W"}, work, jetstream.PullMaxMessages(50)); err != nil {
			return nil, err
		}
	}
	return e.measureDelivery(js, n, func(int) string { return "JOBS" }, &done)
}

// measureDelivery publishes n messages and waits until consumers have counted them.
func (e *benchEnv) measureDelivery(js jetstream.JetStream, n int, subject func(i int) string, count *atomic.Int64) (metricValues, error) {
	return e.measureTasks(n, func() error {
		if err := e.publishAsync(js, n, subject); err != nil {
			return err
		}
		return e.awaitCount(count, n)
	})
}

// manyConsumersWorkload returns a workload with many consumers on one stream; the argument caps their number. Each
// consumer filters on a different subject.
func manyConsumersWorkload(most int) workloadFunc {
	return withJetStream(func(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
		s, err := e.createStream(js, jetstream.StreamConfig{Name: "USERS", Subjects: []string{"user.*"}})
		if err != nil {
			return nil, err
		}
		consumers := min(most, n)
		subject := func(i int) string { return fmt.Sprint("user.", i%consumers) }
		var got atomic.Int64
		read := func(m jetstream.Msg) {
			if m.Ack() == nil {
				got.Add(1)
			}
		}
		for i := range consumers {
			if err := e.consume(s, jetstream.ConsumerConfig{Durable: fmt.Sprint("U", i), FilterSubject: subject(i)}, read); err != nil {
				return nil, err
			}
		}
		return e.measureDelivery(js, n, subject, &got)
	})
}

// measureConsumerChurn creates a consumer, fetches one message and deletes the consumer, n times.
func measureConsumerChurn(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	s, err := e.createStream(js, jetstream.StreamConfig{Name: "LOG"})
	if err != nil {
		return nil, err
	}
	if err := e.publishAsync(js, min(n, 1000), func(int) string { return "LOG" }); err != nil {
		return nil, err
	}
	each := max(1, n/clientCount)
	return e.measureOperations(clientCount, each, func(_, _ int) error {
		c, err := s.CreateConsumer(e.ctx, jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy, InactiveThreshold: stallTimeout})
		if err != nil {
			return err
		}
		// In a cluster, the first pull request may get "no responders" because the new consumer's subscription has not
		// propagated yet.
		if _, err := c.Next(); err != nil && !errors.Is(err, nats.ErrNoResponders) {
			return err
		}
		return s.DeleteConsumer(e.ctx, c.CachedInfo().Name)
	})
}

// measureKeyValuePut measures synchronous puts to a key-value bucket.
func measureKeyValuePut(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	const keys = 10_000
	kv, err := js.CreateKeyValue(e.ctx, jetstream.KeyValueConfig{Bucket: "B", History: 5})
	if err != nil {
		return nil, err
	}
	return e.measureOperations(1, n, func(_, i int) error {
		_, err := kv.Put(e.ctx, fmt.Sprint("key.", i%keys), payload)
		return err
	})
}

// measureKeyValueGet reads the keys of a bucket out of order.
func measureKeyValueGet(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	keys, each := min(20_000, n), max(1, n/clientCount)
	kv, err := js.CreateKeyValue(e.ctx, jetstream.KeyValueConfig{Bucket: "B"})
	if err != nil {
		return nil, err
	}
	if err := e.publishAsync(js, keys, func(i int) string { return fmt.Sprint("$KV.B.k", i) }); err != nil {
		return nil, err
	}
	return e.measureOperations(clientCount, each, func(reader, i int) error {
		_, err := kv.Get(e.ctx, fmt.Sprint("k", (i%keys*keyStride+reader*keys/clientCount)%keys))
		return err
	})
}

// measureObjectPutGet measures writing objects to an object store and reading them back. Its rate counts megabytes.
func measureObjectPutGet(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	store, err := js.CreateObjectStore(e.ctx, jetstream.ObjectStoreConfig{Bucket: "O", Replicas: len(e.servers)})
	if err != nil {
		return nil, err
	}
	megabytes := min(8, n)
	data := make([]byte, megabytes<<20)
	rand.Read(data)
	return e.measureOperationsOf(megabytes, 1, n/megabytes, func(_, i int) error {
		name := fmt.Sprint("o", i)
		if _, err := store.PutBytes(e.ctx, name, data); err != nil {
			return err
		}
		var back []byte
		var getErr error
		err := retry(e.ctx, 10*time.Millisecond, func() error {
			back, getErr = store.GetBytes(e.ctx, name)
			if errors.Is(getErr, jetstream.ErrObjectNotFound) {
				return getErr // a replica that is a moment behind may not know the object yet
			}
			return nil
		})
		err = cmp.Or(err, getErr)
		if err == nil && !bytes.Equal(back, data) {
			err = errors.New("an object came back changed")
		}
		return err
	})
}
