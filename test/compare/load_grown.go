package main

// Workloads on a stream that has grown for a year: many small messages, ten on each subject.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// With -scale 10, the stream of the first workload has 50 million messages and takes 10 GB.
var grownWorkloads = []workload{
	{"grown", "fill a stream, consume a sixteenth from a time, purge a sixteenth, halve max_msgs: a publisher's longest waits",
		5_000_000, oneJetStreamServer(syncPeriodically), withJetStream(measureGrownStream)},
	{"grown-r3", "as grown with three replicas", 2_000_000, jetStreamCluster(syncPeriodically), withJetStream(measureGrownStream)},
}

// grownTimeout is how long the operations on a grown stream may take together.
const grownTimeout = 30 * time.Minute

// measureGrownStream has two figures for each operation: its time, and the longest wait of a publisher meanwhile.
func measureGrownStream(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	s, err := e.createStream(js, jetstream.StreamConfig{Name: streamName, Subjects: []string{"orders.>"}})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(e.ctx, grownTimeout)
	defer cancel()
	g := &grownStream{e: e, js: js, stream: s, n: n}
	f := metricValues{}
	for _, op := range []struct {
		name metric
		run  func(context.Context) error
	}{{"fill", g.fill}, {"seek", g.consumeFromMiddle}, {"purge", g.purge}, {"limit", g.halveLimit}} {
		took, waited, err := g.runBesidePublisher(ctx, op.run)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", op.name, err)
		}
		f[op.name+"-ms"], f[op.name+"-wait-ms"] = milliseconds(took), milliseconds(waited)
	}
	if used := e.usage().cpu; used > 0 {
		f[cpu] = microseconds(used) / float64(n)
	}
	e.recordMemory(f, resourceUsage{})
	return f, nil
}

// grownStream is a stream that is filled with n messages.
type grownStream struct {
	e      *benchEnv
	js     jetstream.JetStream
	stream jetstream.Stream
	n      int
	middle time.Time // when half of them had been sent
}

// runBesidePublisher returns the time of an operation, and the longest wait of another client's publishes meanwhile.
func (g *grownStream) runBesidePublisher(ctx context.Context, run func(context.Context) error) (took, waited time.Duration, err error) {
	publisher, err := g.e.connect("nats://" + g.e.entryServer.addr)
	if err != nil {
		return 0, 0, err
	}
	var done atomic.Bool
	result := make(chan error, 1)
	go func() {
		defer done.Store(true)
		began := time.Now()
		err := run(ctx)
		took = time.Since(began)
		result <- err
	}()
	for isLast := false; err == nil && !isLast; isLast = done.Load() {
		began := time.Now()
		ack, failed := publisher.Request("orders.live.1", payload, stallTimeout)
		waited = max(waited, time.Since(began))
		if failed == nil && !isPubAck(ack) {
			failed = errors.New("a publish was refused")
		}
		err = cmp.Or(failed, g.e.idle(5*time.Millisecond))
	}
	err = errors.Join(err, <-result)
	return took, waited, err
}

func (g *grownStream) fill(context.Context) error {
	return g.e.fillStream(g.n, func(i int) string {
		if i == g.n/2 {
			g.middle = time.Now()
		}
		i %= max(1, g.n/10)
		return fmt.Sprintf("orders.r%d.%08d", i%16, i)
	})
}

func (g *grownStream) consumeFromMiddle(ctx context.Context) error {
	c, err := g.stream.CreateConsumer(ctx, jetstream.ConsumerConfig{
		Durable: "C", FilterSubject: "orders.r0.*", DeliverPolicy: jetstream.DeliverByStartTimePolicy, OptStartTime: &g.middle,
	})
	if err != nil {
		return err
	}
	if _, err := c.Next(jetstream.FetchMaxWait(stallTimeout)); err != nil {
		return err
	}
	return g.stream.DeleteConsumer(ctx, "C")
}

func (g *grownStream) purge(ctx context.Context) error {
	return g.stream.Purge(ctx, jetstream.WithPurgeSubject("orders.r5.*"))
}

func (g *grownStream) halveLimit(ctx context.Context) error {
	config := g.stream.CachedInfo().Config
	config.MaxMsgs = int64(max(1, g.n/2))
	if _, err := g.js.UpdateStream(ctx, config); err != nil {
		return err
	}
	return g.e.awaitStream(g.stream, func(st jetstream.StreamState) bool { return st.Msgs == uint64(config.MaxMsgs) })
}
