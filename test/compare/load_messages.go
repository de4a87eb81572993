package main

// Workloads of core NATS that move as many messages as they can.

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
)

// Header blocks.
const (
	appHeader   = "NATS/1.0\r\nX-App: perf\r\nX-Request-Id: 0123456789abcdef0123456789abcdef0123456789abcd\r\n\r\n"
	otelHeader  = "NATS/1.0\r\nX-App: perf\r\ntraceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01\r\n\r\n"
	traceHeader = "NATS/1.0\r\nX-App: perf\r\nNats-Trace-Dest: perf.trace\r\n\r\n"
)

// publishOnlyWorkload publishes messages that nobody subscribes to.
func publishOnlyWorkload(size int) workloadFunc {
	return func(e *benchEnv, n int) (metricValues, error) {
		pub, err := e.dial(e.entryServer)
		if err != nil {
			return nil, err
		}
		return e.measureTasks(n, func() error {
			if err := pub.writeRepeated(pubLine("perf.a", size), n); err != nil {
				return err
			}
			return pub.send("")
		})
	}
}

// pubSubWorkload returns a workload in which each publisher has its own subject and subscribers. Its rate counts
// deliveries rather than publishes.
func pubSubWorkload(publishers, subscribers, size int) workloadFunc {
	return deliveryWorkload(publishers, subscribers, func(subject string) string { return pubLine(subject, size) })
}

// headerPubSubWorkload publishes messages with a header block to one subscriber.
func headerPubSubWorkload(header string) workloadFunc {
	return deliveryWorkload(1, 1, func(subject string) string { return hpubLine(subject, header) })
}

func hpubLine(subject, header string) string {
	return fmt.Sprintf("HPUB %s %d %d\r\n%s%s\r\n", subject, len(header), len(header)+len(payload), header, payload)
}

func deliveryWorkload(publishers, subscribers int, operation func(subject string) string) workloadFunc {
	return func(e *benchEnv, n int) (metricValues, error) {
		each := max(1, n/(publishers*subscribers))
		var tasks []func() error
		for i := range publishers {
			subject := fmt.Sprint("perf.s", i)
			line := operation(subject)
			for range subscribers {
				sub, err := e.dial(e.exitServer, subject)
				if err != nil {
					return nil, err
				}
				tasks = append(tasks, func() error { return sub.discardBytes(newExpectedBytesCounter(line, each)) })
			}
			pub, err := e.dial(e.entryServer)
			if err != nil {
				return nil, err
			}
			tasks = append(tasks, func() error { return pub.writeRepeated(line, each) })
		}
		if err := e.awaitInterest(e.entryServer, e.exitServer); err != nil {
			return nil, err
		}
		return e.measureTasks(each*publishers*subscribers, tasks...)
	}
}

// measureTracedPubSub publishes traced messages to one subscriber, and also waits for all their trace messages.
func measureTracedPubSub(e *benchEnv, n int) (metricValues, error) {
	sub, err := e.dial(e.exitServer, "perf.h")
	if err != nil {
		return nil, err
	}
	traces, err := e.dial(e.exitServer, "perf.trace")
	if err != nil {
		return nil, err
	}
	pub, err := e.dial(e.entryServer)
	if err != nil {
		return nil, err
	}
	if err := e.awaitInterest(e.entryServer, e.exitServer); err != nil {
		return nil, err
	}
	return e.measureTasks(n,
		func() error { return sub.skipMessages(n) },
		func() error { return traces.skipMessages(n * len(e.servers)) },
		func() error { return pub.writeRepeated(hpubLine("perf.h", traceHeader), n) })
}

// queueGroupWorkload publishes to a queue group.
func queueGroupWorkload(size int) workloadFunc {
	return func(e *benchEnv, n int) (metricValues, error) {
		members := make([]*conn, size)
		if err := repeat(size, func(i int) (err error) {
			members[i], err = e.dial(e.exitServer, "perf.q", "workers")
			return err
		}); err != nil {
			return nil, err
		}
		pub, err := e.dial(e.entryServer)
		if err != nil {
			return nil, err
		}
		line := pubLine("perf.q", len(payload))
		left, ended := newExpectedBytesCounter(line, n), make(chan error, size)
		for _, member := range members {
			go func() { ended <- member.discardBytes(left) }()
		}
		// Wait only for the queue member that reads the last byte. The others return when their connections close.
		return e.measureTasks(n, func() error { return <-ended }, func() error { return pub.writeRepeated(line, n) })
	}
}

// manySubjectsWorkload measures subject matching. It publishes to random subjects that match the wildcard subscriptions
// of one connection.
func manySubjectsWorkload(limit int) workloadFunc {
	const (
		chunks   = 64
		perChunk = 1024    // messages
		firstSID = 100_000 // gives all sids six digits, and so all deliveries the same size
	)
	return func(e *benchEnv, n int) (metricValues, error) {
		subjects := min(limit, n)
		prefix := func(i int) string { return fmt.Sprintf("perf.%d.%06d", i%64, i) }
		sub, err := e.dial(e.exitServer)
		if err != nil {
			return nil, err
		}
		var lines strings.Builder
		for i := range subjects {
			fmt.Fprintf(&lines, "SUB %s.* %d\r\n", prefix(i), firstSID+i)
		}
		if err := sub.send(lines.String()); err != nil {
			return nil, err
		}
		pub, err := e.dial(e.entryServer)
		if err != nil {
			return nil, err
		}
		random, writes := rand.New(rand.NewPCG(1, 1)), max(1, n/perChunk)
		prepared, left := make([][]byte, min(chunks, writes)), new(atomic.Int64)
		for i := range writes {
			chunk := &prepared[i%chunks]
			for j := 0; i < chunks && j < perChunk; j++ {
				*chunk = append(*chunk, pubLine(prefix(random.IntN(subjects))+".x", 16)...)
			}
			left.Add(int64(len(*chunk) + perChunk*len(" 100000")))
		}
		return e.measureTasks(writes*perChunk,
			func() error { return sub.discardBytes(left) },
			func() error { return repeat(writes, func(i int) error { return pub.write(prepared[i%chunks]) }) })
	}
}
