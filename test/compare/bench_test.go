package main_test

// The bench_* files measure a whole server through sockets and the public client library, for what the workloads of
// test/compare do not cover. Compare runs with benchstat; the numbers of one run say little.
//
//	go test -run - -bench . -count 10 ./test/compare
//	MIDGE_TEST_ONLY=binary MIDGE_TEST_BIN=/path/to/server go test -run - -bench . ./test/compare
//
// The first measures the embedded server, in one process with its clients; the
// second any server in a process of its own.

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// window returns how many messages of the given size a publisher sends before it waits for the subscribers. Without a
// window, a benchmark would measure how fast the server closes a slow consumer. With too large a window, it would
// measure how the server stalls publishers.
func window(sizeBytes int) int64 { return int64(max(64, min(4096, (4<<20)/max(sizeBytes, 1)))) }

// wakeEvery is the number of messages that a counter receives between two wakeups of the goroutine that waits for it.
const wakeEvery = 16

// counter counts the messages on a subject and signals when a number is reached.
type counter struct {
	n    atomic.Int64
	more chan struct{}
}

func subscribeCounter(b *testing.B, nc *nats.Conn, subject, queue string) *counter {
	b.Helper()
	c := &counter{more: make(chan struct{}, 1)}
	c.addSubscription(b, nc, subject, queue)
	return c
}

// addSubscription subscribes nc to the subject, and adds the messages of that subscription to the count.
func (c *counter) addSubscription(b *testing.B, nc *nats.Conn, subject, queue string) {
	b.Helper()
	sub, err := nc.QueueSubscribe(subject, queue, func(*nats.Msg) {
		if c.n.Add(1)%wakeEvery == 0 {
			c.wake()
		}
	})
	if err != nil {
		b.Fatal(err)
	}
	if err := sub.SetPendingLimits(-1, -1); err != nil {
		b.Fatal(err)
	}
	harness.Flush(b, nc)
}

func (c *counter) wake() {
	select {
	case c.more <- struct{}{}:
	default:
	}
}

// awaitCount waits until n messages have been received. The counter signals only every wakeEvery messages, so for the
// last few reach polls instead, flushing nc between checks.
func (c *counter) awaitCount(b *testing.B, nc *nats.Conn, n int64) {
	for c.n.Load() < n {
		if n-c.n.Load() >= wakeEvery {
			<-c.more
			continue
		}
		if err := nc.Flush(); err != nil {
			b.Fatal(err)
		}
	}
}

// publish sends m total times, staying at most two windows ahead of the subscribers; see window. The copies argument is
// the number of subscribers that receive each message.
func publish(b *testing.B, nc *nats.Conn, m *nats.Msg, c *counter, total, copies int64) {
	b.Helper()
	publishEach(b, nc, []*nats.Msg{m}, c, total, copies)
}

// publishEach is publish for several messages, which it sends in rotation.
func publishEach(b *testing.B, nc *nats.Conn, messages []*nats.Msg, c *counter, total, copies int64) {
	b.Helper()
	window := window(len(messages[0].Data))
	for i := range total {
		if err := nc.PublishMsg(messages[i%int64(len(messages))]); err != nil {
			b.Fatal(err)
		}
		if (i+1)%window == 0 {
			c.awaitCount(b, nc, (i+1-window)*copies)
		}
	}
	harness.Flush(b, nc)
	c.awaitCount(b, nc, total*copies)
}

// reportMessageRate reports the throughput in messages per second, since one benchmark iteration may deliver several
// messages.
func reportMessageRate(b *testing.B, messages int64) {
	b.ReportMetric(float64(messages)/b.Elapsed().Seconds(), "msgs/s")
}

func message(size int) *nats.Msg {
	m := nats.NewMsg("bench.subject")
	m.Header = nil
	m.Data = make([]byte, size)
	return m
}

// BenchmarkFanIn measures many publishers that send to one queue group, which has either one member or several.
func BenchmarkFanIn(b *testing.B) {
	for _, members := range []int{1, 4} {
		b.Run(fmt.Sprintf("members=%d", members), func(b *testing.B) {
			const publishers = 8
			srv := harness.Start(b, "")
			c := subscribeCounter(b, harness.Connect(b, srv), "bench.subject", "q")
			for range members - 1 {
				c.addSubscription(b, harness.Connect(b, srv), "bench.subject", "q")
			}
			var conns []*nats.Conn
			for range publishers {
				conns = append(conns, harness.Connect(b, srv))
			}
			// Each publisher flushes its connection whenever it has sent its share of the window.
			each := int64(b.N)/publishers + 1
			b.ResetTimer()
			harness.Parallel(b, publishers, publishers, func(i int) error {
				m := message(128)
				for j := range each {
					if err := conns[i].PublishMsg(m); err != nil {
						return err
					}
					if (j+1)%(window(len(m.Data))/publishers) == 0 {
						if err := conns[i].Flush(); err != nil {
							return err
						}
					}
				}
				return conns[i].Flush()
			})
			c.awaitCount(b, conns[0], each*publishers)
			reportMessageRate(b, each*publishers)
		})
	}
}

// A client connects, subscribes and disconnects.
func BenchmarkConnect(b *testing.B) {
	srv := harness.Start(b, "")
	for b.Loop() {
		nc, err := harness.Dial(srv)
		if err != nil {
			b.Fatal(err)
		}
		if _, err := nc.SubscribeSync("bench.connect"); err != nil {
			b.Fatal(err)
		}
		harness.Flush(b, nc)
		nc.Close()
	}
}
