package main

// Workloads of core NATS that measure what a server, a connection and a subscription cost.

import (
	"fmt"
	"strings"
	"time"
)

// startup measures a server that has only just started.
func startup(e *benchEnv, _ int) (metricValues, error) {
	f := metricValues{startTime: milliseconds(e.entryServer.startupDuration)}
	e.addMemory(f, memory, resourceUsage{}, 1<<20)
	return f, nil
}

// idleConnections opens n connections with one subscription each.
func idleConnections(e *benchEnv, n int) (metricValues, error) {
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
	e.addMemory(f, memoryPerItem, before, float64(n)*1024)
	return f, err
}

// subscriptions subscribes one connection to n subjects.
func subscriptions(e *benchEnv, n int) (metricValues, error) {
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
		e.addMemory(f, memoryPerItem, before, float64(n)*1024)
	}
	return f, err
}
