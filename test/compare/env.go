package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
)

// stallTimeout is how long a workload waits for anything before it fails.
const stallTimeout = time.Minute

// benchEnv holds the servers and connections of one benchmark round on one binary.
type benchEnv struct {
	ctx    context.Context
	binary serverBinary
	dir    string // for configurations, logs and stores

	pace int // messages per second, in a paced workload

	servers                 []*server
	entryServer, exitServer *server // the servers of the publishers and of the subscribers
	webSocketAddr           string
	leafnodeAddr            string
	libraryConns            []*nats.Conn
	devices                 sync.Map // has the net.Conn of each MQTT connection
	closers                 []func()
	probeCount              int // number of probe messages that awaitInterest has used
}

// runWorkload starts a workload's servers, runs it with n messages, and removes everything again.
func runWorkload(ctx context.Context, w workload, n int, b serverBinary) (metricValues, error) {
	return runInNewEnv(ctx, func(e *benchEnv) (metricValues, error) {
		e.binary = b
		if err := w.topology(e); err != nil {
			return nil, err
		}
		return w.load(e, n)
	})
}

// runLimit measures a limit for about the given time.
func runLimit(ctx context.Context, limit limitFunc, d time.Duration) (metricValues, error) {
	ctx, cancel := context.WithTimeout(ctx, d+stallTimeout) // kills the relays, which closes their sockets
	defer cancel()
	return runInNewEnv(ctx, func(e *benchEnv) (metricValues, error) { return limit(e, d) })
}

// runInNewEnv calls measure, and then removes the processes, connections and files that it has left.
func runInNewEnv(ctx context.Context, measure func(*benchEnv) (metricValues, error)) (metricValues, error) {
	dir, err := os.MkdirTemp("", "midge-compare")
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	e := &benchEnv{ctx: ctx, dir: dir}
	f, err := measure(e)
	for _, s := range e.servers {
		if err != nil {
			err = fmt.Errorf("%w\nthe log of server %s ends with:\n%s", err, s.name, s.logTail())
		}
	}
	for _, closer := range slices.Backward(e.closers) {
		closer()
	}
	for _, s := range e.servers {
		if s.process != nil {
			_ = s.process.Kill() // a clean shutdown can take seconds; an error means that it has ended already
		}
	}
	cancel()
	for _, s := range e.servers {
		s.stop()
	}
	return f, errors.Join(err, os.RemoveAll(dir))
}

// usage returns the total CPU time and memory of all servers.
func (e *benchEnv) usage() (sum resourceUsage) {
	for _, s := range e.servers {
		r := readUsage(s.process.Pid)
		sum = resourceUsage{sum.cpu + r.cpu, sum.kernelCPU + r.kernelCPU, sum.memoryBytes + r.memoryBytes, sum.anonymousBytes + r.anonymousBytes}
	}
	return sum
}

// measureTasks runs tasks that together move n messages, and measures the rate and the servers' resource usage. If the
// tasks use nats.go, it also measures the load generator's CPU time.
func (e *benchEnv) measureTasks(n int, tasks ...func() error) (metricValues, error) {
	// The kernel reports system time in steps of 10 ms, so below this CPU time its share would be off by more than 10%.
	const minForKernelShare = 100 * time.Millisecond
	ownBefore, libraryMessages := readUsage(os.Getpid()), e.countLibraryMessages()
	before, began := e.usage(), time.Now()
	if err := runConcurrently(tasks...); err != nil {
		return nil, err
	}
	f := metricValues{rate: float64(n) / time.Since(began).Seconds()}
	if used := readUsage(os.Getpid()).cpu - ownBefore.cpu; used > 0 && e.countLibraryMessages() > libraryMessages {
		f[clientCPU] = microseconds(used) / float64(n)
	}
	after := e.usage()
	if used := after.cpu - before.cpu; used > 0 {
		f[cpu] = microseconds(used) / float64(n)
		if used >= minForKernelShare {
			f[kernelShare] = 100 * float64(after.kernelCPU-before.kernelCPU) / float64(used)
		}
	}
	e.recordMemory(f, resourceUsage{})
	return f, nil
}

// measureOperations is like measureTasks for the tasks of newWorkerTasks. It also measures the latency of each call of
// work.
func (e *benchEnv) measureOperations(workers, times int, work func(worker, i int) error) (metricValues, error) {
	return e.measureOperationsOf(1, workers, times, work)
}

// measureOperationsOf is like measureOperations, for calls that each move the given number of messages.
func (e *benchEnv) measureOperationsOf(messages, workers, times int, work func(worker, i int) error) (metricValues, error) {
	latencies := make([]time.Duration, workers*times)
	f, err := e.measureTasks(messages*workers*times, newWorkerTasks(workers, times, func(worker, i int) error {
		began := time.Now()
		err := work(worker, i)
		latencies[worker*times+i] = time.Since(began)
		return err
	})...)
	if err == nil {
		f.addLatencies(latencies)
	}
	return f, err
}

// idle leaves the servers idle for a while.
func (e *benchEnv) idle(d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-e.ctx.Done():
		return e.ctx.Err()
	}
}

// awaitCount waits until count is at least want.
func (e *benchEnv) awaitCount(count *atomic.Int64, want int) error {
	return retry(e.ctx, 200*time.Microsecond, func() error {
		if got := count.Load(); got < int64(want) {
			return fmt.Errorf("stalled at %d of %d", got, want)
		}
		return nil
	})
}

// retry calls try at an interval until it succeeds. After stallTimeout it returns the last error.
func retry(ctx context.Context, interval time.Duration, try func() error) error {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for began := time.Now(); ; {
		err := try()
		if err == nil || time.Since(began) > stallTimeout {
			return err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// runConcurrently runs tasks concurrently until all have ended or one fails. After a failure, the remaining tasks end
// when their connections are closed.
func runConcurrently(tasks ...func() error) error {
	errs := make(chan error, len(tasks))
	for _, task := range tasks {
		go func() { errs <- task() }()
	}
	for range tasks {
		if err := <-errs; err != nil {
			return err
		}
	}
	return nil
}

// newWorkerTasks returns n tasks. Each calls work the given number of times, with the task's index and the iteration's
// index.
func newWorkerTasks(n, times int, work func(worker, i int) error) (tasks []func() error) {
	for worker := range n {
		tasks = append(tasks, func() error {
			return repeat(times, func(i int) error { return work(worker, i) })
		})
	}
	return tasks
}

// repeat calls f with 0 to times-1, until it fails.
func repeat(times int, f func(i int) error) error {
	for i := range times {
		if err := f(i); err != nil {
			return err
		}
	}
	return nil
}
