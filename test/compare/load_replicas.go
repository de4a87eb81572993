package main

// Workloads in which a cluster creates streams, is idle or gets a server back.

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// measureStreamCreation creates n replicated streams, one at a time.
func measureStreamCreation(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	f, err := e.measureOperations(1, n, func(_, i int) error {
		_, err := js.CreateStream(e.ctx, jetstream.StreamConfig{Name: fmt.Sprint("R", i), Replicas: len(e.servers)})
		return err
	})
	if err == nil {
		f[creationTime] = 1000 / f[rate]
		delete(f, rate)
	}
	return f, err
}

// measureIdleStreams creates n replicated streams and measures what they cost while nobody uses them.
func measureIdleStreams(e *benchEnv, n int) (metricValues, error) {
	window := time.Duration(n) * 10 * time.Millisecond
	js, err := e.jetStream()
	if err != nil {
		return nil, err
	}
	empty := e.usage()
	for i := range n {
		if _, err := e.createStream(js, jetstream.StreamConfig{Name: fmt.Sprint("R", i)}); err != nil {
			return nil, err
		}
	}
	if err := e.idle(window / 2); err != nil {
		return nil, err
	}
	before, began := e.usage(), time.Now()
	err = e.idle(window)
	f := metricValues{}
	if before.cpu > 0 {
		f[idleCoreShare] = 100 * float64(e.usage().cpu-before.cpu) / float64(time.Since(began))
	}
	e.recordMemory(f, empty)
	return f, err
}

// leaderAndFollowers returns the server that leads a stream, and the others.
func (e *benchEnv) leaderAndFollowers(s jetstream.Stream) (leader *server, followers []*server, err error) {
	info, err := s.Info(e.ctx)
	if err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(e.servers, func(s *server) bool { return info.Cluster != nil && s.name == info.Cluster.Leader })
	if i < 0 {
		return nil, nil, fmt.Errorf("stream %s has no leader", info.Config.Name)
	}
	return e.servers[i], slices.Concat(e.servers[:i], e.servers[i+1:]), nil
}

// publishUntilAcknowledged repeats a publish that is refused or lost, as happens during an election.
func (e *benchEnv) publishUntilAcknowledged(js jetstream.JetStream, data []byte) error {
	return retry(e.ctx, 5*time.Millisecond, func() error {
		ctx, cancel := context.WithTimeout(e.ctx, 500*time.Millisecond)
		defer cancel()
		_, err := js.Publish(ctx, streamPrefix+"a", data, jetstream.WithRetryAttempts(0))
		return err
	})
}

// The message size and rate of the workload measureCatchUp.
const (
	catchUpBytes = 16 << 10 // size of one message
	catchUpRate  = 500      // messages per second
)

// measureCatchUp lets a follower miss n messages, and measures the latency of a steady publisher before the
// follower returns and while it catches up.
func measureCatchUp(e *benchEnv, n int) (metricValues, error) {
	s, err := e.createFilledStream(jetstream.FileStorage, 0)
	if err != nil {
		return nil, err
	}
	leader, followers, err := e.leaderAndFollowers(s)
	if err != nil {
		return nil, err
	}
	e.entryServer = leader
	c, err := e.dialPublisher()
	if err != nil {
		return nil, err
	}
	js, err := e.jetStream()
	if err != nil {
		return nil, err
	}
	followers[0].stop()
	if err := c.publishToStream(n, 64, catchUpBytes, nil); err != nil {
		return nil, err
	}
	usual, err := e.publishSteadily(js, func(sent int) bool { return sent < min(n, 5*catchUpRate) })
	if err != nil {
		return nil, err
	}
	var current atomic.Bool
	var during []time.Duration
	began := time.Now()
	if err := runConcurrently(func() (err error) {
		during, err = e.publishSteadily(js, func(int) bool { return !current.Load() })
		return err
	}, func() error {
		defer current.Store(true)
		return e.restartAndAwaitCatchUp(followers[0], n)
	}); err != nil {
		return nil, err
	}
	f := metricValues{catchUpTime: milliseconds(time.Since(began)), baselineLatency: percentile(usual, 99)}
	f.addLatencies(during)
	return f, nil
}

// restartAndAwaitCatchUp starts a server and waits until its replica has n messages. It times out only if the replica
// stops growing.
func (e *benchEnv) restartAndAwaitCatchUp(s *server, n int) error {
	if err := s.start(e.ctx); err != nil {
		return err
	}
	for stored := 0; stored < n; {
		if err := retry(e.ctx, 50*time.Millisecond, func() error {
			now, err := s.storedMessages()
			if err == nil && now <= stored {
				err = fmt.Errorf("the replica on %s stays at %d of %d messages", s.name, stored, n)
			}
			stored = max(stored, now)
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// storedMessages asks a server's monitoring how many messages its replicas have.
func (s *server) storedMessages() (int, error) {
	var jsz struct {
		Messages int `json:"messages"`
	}
	err := s.queryMonitor("/jsz", &jsz)
	return jsz.Messages, err
}

// queryMonitor decodes the response of a monitoring endpoint into result.
func (s *server) queryMonitor(path string, result any) error {
	client := http.Client{Timeout: stallTimeout}
	response, err := client.Get("http://" + s.monitorAddr + path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s on %s: %s", path, s.name, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(result)
}

// publishSteadily publishes at a fixed rate, at least once and until more returns false. It returns each message's
// latency from its scheduled time to its acknowledgement.
func (e *benchEnv) publishSteadily(js jetstream.JetStream, more func(sent int) bool) (latencies []time.Duration, err error) {
	data, plan := make([]byte, catchUpBytes), newSchedule(catchUpRate)
	for i := 0; i == 0 || more(i); i++ {
		plan.await(i)
		if err := e.publishUntilAcknowledged(js, data); err != nil {
			return nil, err
		}
		latencies = append(latencies, time.Since(plan.due(i)))
	}
	return latencies, nil
}
