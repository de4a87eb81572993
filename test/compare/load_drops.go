package main

import (
	"fmt"
	"strings"
)

// dropWorkloads publish to nobody in the ways that cost the history of drops the most. [I-31]
var dropWorkloads = []workload{
	{"pub-ids", "nobody listens, each message has its own Nats-Msg-Id", 8_000_000, oneServer, floodWorkload(100_000, func(i int) string {
		return hpubLine("perf.a", fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: order-%06d\r\n\r\n", i))
	})},
	{"pub-subjects-100", "nobody listens, 100 subjects in turn", 8_000_000, oneServer, floodWorkload(10_000, func(i int) string {
		return pubLine(fmt.Sprint("perf.", i%100), 16)
	})},
	{"pub-subjects-1m", "nobody listens, a million subjects in turn", 5_000_000, oneServer, floodWorkload(1_000_000, func(i int) string {
		return pubLine(fmt.Sprint("perf.", i), 16)
	})},
	{"pub-inboxes", "nobody listens, a million inboxes in turn", 5_000_000, oneServer, floodWorkload(1_000_000, func(i int) string {
		return pubLine(fmt.Sprint("_INBOX.hTQ3Zb0kXw9LmN2pRs7VyA.", i), 16)
	})},
}

// floodWorkload returns a workload that publishes a cycle of at most the given number of operations, again and again.
func floodWorkload(cycle int, operation func(i int) string) workloadFunc {
	return func(e *benchEnv, n int) (metricValues, error) {
		pub, err := e.dial(e.entryServer)
		if err != nil {
			return nil, err
		}
		var text strings.Builder
		length := min(cycle, n)
		for i := range length {
			text.WriteString(operation(i))
		}
		chunk := []byte(text.String())
		return e.measureTasks(n/length*length, func() error {
			for range n / length {
				if err := pub.write(chunk); err != nil {
					return err
				}
			}
			return pub.send("")
		})
	}
}
