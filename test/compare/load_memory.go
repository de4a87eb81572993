package main

// Workloads that measure what a server, a connection and a subscription cost.

import (
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// recordMemory records how much the servers' allocated memory and resident size have grown since an earlier
// measurement. It records nothing if the system does not report them.
func (e *benchEnv) recordMemory(f metricValues, before resourceUsage) {
	if now := e.usage(); now.memoryBytes > 0 {
		f[anonymousMemory] = float64(now.anonymousBytes-before.anonymousBytes) / (1 << 20)
		f[memory] = float64(now.memoryBytes-before.memoryBytes) / (1 << 20)
	}
}

// recordMemoryPerItem records the memory that the servers have allocated for each of n items since an earlier
// measurement.
func (e *benchEnv) recordMemoryPerItem(f metricValues, before resourceUsage, n int) {
	if now := e.usage(); now.memoryBytes > 0 {
		f[memoryPerItem] = float64(now.anonymousBytes-before.anonymousBytes) / float64(n) / 1024
	}
}

// measureStartup measures a server that has only just started.
func measureStartup(e *benchEnv, _ int) (metricValues, error) {
	f := metricValues{startTime: milliseconds(e.entryServer.startupDuration)}
	e.recordMemory(f, resourceUsage{})
	return f, nil
}

// measureMemoryAtRest measures a server's memory after n milliseconds without load.
func measureMemoryAtRest(e *benchEnv, n int) (metricValues, error) {
	f := metricValues{}
	err := e.idle(time.Duration(n) * time.Millisecond)
	e.recordMemory(f, resourceUsage{})
	return f, err
}

// measureMemoryWithStream is like measureMemoryAtRest, but first stores n messages in a stream.
func measureMemoryWithStream(e *benchEnv, n int) (metricValues, error) {
	if _, err := e.createFilledStream(jetstream.FileStorage, n); err != nil {
		return nil, err
	}
	return measureMemoryAtRest(e, n)
}

// measureIdleConnections opens n connections with one subscription each.
func measureIdleConnections(e *benchEnv, n int) (metricValues, error) {
	const restEach = 500 * time.Microsecond // wait per connection, for the server to free its handshake buffers
	before := e.usage()
	f, err := e.measureTasks(n, func() error {
		return repeat(n, func(i int) error {
			_, err := e.dial(e.entryServer, fmt.Sprint("perf.idle.", i))
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	err = e.idle(time.Duration(n) * restEach)
	e.recordMemoryPerItem(f, before, n)
	return f, err
}

// measureSubscriptions subscribes one connection to n subjects.
func measureSubscriptions(e *benchEnv, n int) (metricValues, error) {
	c, err := e.dial(e.entryServer)
	if err != nil {
		return nil, err
	}
	var lines strings.Builder
	for i := range n {
		fmt.Fprintf(&lines, "SUB perf.subs.%d.%d %d\r\n", i%1000, i, i)
	}
	before := e.usage()
	f, err := e.measureTasks(n, func() error { return c.send(lines.String()) })
	if err == nil {
		e.recordMemoryPerItem(f, before, n)
	}
	return f, err
}
