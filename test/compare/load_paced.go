package main

// Paced workloads put the same steady rate on each binary, so that their latencies can be compared.

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// pacedPrefix and the name of another workload make the name of a paced one. It runs at half of the rate that the
// reference achieves in that other workload.
const pacedPrefix = "paced-"

// maxPacedOutstanding is how many acknowledgements a paced publisher may await. It keeps a pause from overflowing a
// server's queue, which would refuse messages. The latency of a publish that has to wait still counts from its
// scheduled time.
const maxPacedOutstanding = 8192

// pacedLoads has the loads by the name of the workload that sets their rate and topology.
var pacedLoads = map[string]workloadFunc{
	"js-sync-file":        pacedStreamWorkload(jetstream.FileStorage, 128),
	"js-async-file":       pacedStreamWorkload(jetstream.FileStorage, 128),
	"js-async-mem":        pacedStreamWorkload(jetstream.MemoryStorage, 128),
	"js-async-1k":         pacedStreamWorkload(jetstream.FileStorage, 1024),
	"js-durable-1":        pacedStreamWorkload(jetstream.FileStorage, 128),
	"js-durable-256":      pacedStreamWorkload(jetstream.FileStorage, 128),
	"js-r3-1":             pacedStreamWorkload(jetstream.FileStorage, 128),
	"js-r3-256":           pacedStreamWorkload(jetstream.FileStorage, 128),
	"js-r3-durable-1":     pacedStreamWorkload(jetstream.FileStorage, 128),
	"js-r3-durable-256":   pacedStreamWorkload(jetstream.FileStorage, 128),
	"streams-200":         pacedStreamsWorkload(200),
	"streams-200-durable": pacedStreamsWorkload(200),
	"streams-r3-50":       pacedStreamsWorkload(50),
}

// derivePacedWorkloads returns the paced workloads for those of bases that have one.
func derivePacedWorkloads(bases []workload) (paced []workload) {
	for _, w := range bases {
		if load := pacedLoads[w.name]; load != nil {
			paced = append(paced, workload{pacedPrefix + w.name, "as " + w.name + ", at half of the reference's rate", w.count, w.topology, load})
		}
	}
	return paced
}

func (w *workload) isPaced() bool { return strings.HasPrefix(w.name, pacedPrefix) }

// setPace measures the reference's rate, and returns a workload that runs at half of it for c.pacedDuration.
func (c *command) setPace(ctx context.Context, w workload, n int) (workload, error) {
	base, _ := findWorkload(strings.TrimPrefix(w.name, pacedPrefix))
	rates := make([]float64, min(c.rounds, 3))
	for i := range rates {
		f, err := c.runRound(ctx, base, n, c.binaries[len(c.binaries)-1])
		if err != nil {
			return w, err
		}
		rates[i] = f[rate]
	}
	load, perSecond := w.load, max(1, int(median(rates)/2))
	w.load = func(e *benchEnv, _ int) (metricValues, error) {
		e.pace = perSecond
		return load(e, max(1, int(float64(perSecond)*c.pacedDuration.Seconds())))
	}
	return w, nil
}

// pacedStreamWorkload publishes to one stream. It connects to the stream's leader, because an extra hop for only one of
// the binaries would be unfair.
func pacedStreamWorkload(storage jetstream.StorageType, size int) workloadFunc {
	return func(e *benchEnv, n int) (metricValues, error) {
		s, err := e.createFilledStream(storage, 0)
		if err == nil && len(e.servers) > 1 {
			e.entryServer, _, err = e.leaderAndFollowers(s)
		}
		if err != nil {
			return nil, err
		}
		subjects := make([]string, streamSubjects)
		for i := range subjects {
			subjects[i] = fmt.Sprint(streamPrefix, i)
		}
		return e.measurePacedPublishes(n, subjects, 1, size)
	}
}

// pacedStreamsWorkload publishes to many streams in turn; the argument caps their number. Each stream has a message
// beforehand, because one server creates a stream's first file with the stream, and the other with its first message.
func pacedStreamsWorkload(most int) workloadFunc {
	return func(e *benchEnv, n int) (metricValues, error) {
		subjects := make([]string, min(most, n))
		for i := range subjects {
			subjects[i] = nameStream(i)
		}
		js, err := e.jetStream()
		if err != nil {
			return nil, err
		}
		if _, err := e.createStreams(len(subjects)); err != nil {
			return nil, err
		}
		if err := e.awaitInterestEverywhere(); err != nil {
			return nil, err
		}
		for _, subject := range subjects {
			if _, err := js.Publish(e.ctx, subject, payload); err != nil {
				return nil, err
			}
		}
		return e.measurePacedPublishes(n, subjects, len(subjects), len(payload))
	}
}

// measurePacedPublishes publishes n messages at e.pace, to the subjects in turn, without waiting for acknowledgements.
// Message i must belong to stream i%streams. A stream acknowledges in order, so one inbox for each tells which message
// is meant.
func (e *benchEnv) measurePacedPublishes(n int, subjects []string, streams, size int) (metricValues, error) {
	const inbox = ackInbox + "."
	c, err := e.dial(e.entryServer, inbox+"*")
	if err != nil {
		return nil, err
	}
	if err := e.awaitInterestEverywhere(); err != nil {
		return nil, err
	}
	lines := make([]string, len(subjects))
	for i, subject := range subjects {
		lines[i] = fmt.Sprintf("PUB %s %s%d %d\r\n%s\r\n", subject, inbox, i%streams, size, strings.Repeat("x", size))
	}
	latencies, acked := make([]time.Duration, 0, n), make([]int, streams)
	outstanding, plan := make(chan struct{}, maxPacedOutstanding), newSchedule(e.pace)
	var unsent bytes.Buffer // c.queued belongs to the receiver
	send := func(i int) error {
		plan.await(i)
		select {
		case outstanding <- struct{}{}:
		case <-e.ctx.Done():
			return e.ctx.Err()
		}
		unsent.WriteString(lines[i%len(lines)])
		// Overdue messages share a write, as in a client library.
		if i+1 < n && time.Until(plan.due(i+1)) <= 0 && unsent.Len() < writeBytes && len(outstanding) < cap(outstanding) {
			return nil
		}
		return c.write(unsent.Next(unsent.Len()))
	}
	receive := func(int) error {
		m, err := c.next()
		if err != nil {
			return err
		}
		stream, err := strconv.Atoi(string(m.subject[len(inbox):]))
		if err != nil || !isPubAck(&nats.Msg{Data: m.data}) {
			return fmt.Errorf("a publish was refused: %q on %s", m.data, m.subject)
		}
		latencies = append(latencies, time.Since(plan.due(acked[stream]*streams+stream)))
		acked[stream]++
		<-outstanding
		return nil
	}
	f, err := e.measureTasks(n, func() error { return repeat(n, send) }, func() error { return repeat(n, receive) })
	if err != nil {
		return nil, err
	}
	delete(f, rate)
	f.addLatencies(latencies)
	f[pacedRate] = float64(e.pace)
	f[pacedSeconds] = float64(n) / float64(e.pace)
	f[maxLatency] = microseconds(slices.Max(latencies))
	return f, nil
}
