package main

// The limit of a workload is what the machine achieves when relays take the place of the servers. Limits are measured
// like any other figure, and vary as much.

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	limitName     = "limit"                // stands in the results where a binary's name would
	limitDuration = 250 * time.Millisecond // how long a limit is measured in each round, at scale 1
)

// Approximate sizes on the wire, control line included.
const (
	messageBytes = 160 // a message with the default payload and a reply subject
	ackBytes     = 50  // an acknowledgement, or a request without a payload
)

// limitFunc measures a limit for about the given time.
type limitFunc func(e *benchEnv, d time.Duration) (metricValues, error)

// limits holds the limits by workload name. Not every workload has one.
var limits = map[string]limitFunc{
	"pub-128":     deliveryLimit(1, 0, pubLine("perf.a", 128)),
	"p1s1-128":    deliveryLimit(1, 1, pubLine("perf.s0", 128)),
	"p1s1-16k":    deliveryLimit(1, 1, pubLine("perf.s0", 16384)),
	"fan10-128":   deliveryLimit(1, 10, pubLine("perf.s0", 128)),
	"fan100-4k":   deliveryLimit(1, 100, pubLine("perf.s0", 4096)),
	"fan8-16k":    deliveryLimit(1, 8, pubLine("perf.s0", 16384)),
	"headers":     deliveryLimit(1, 1, hpubLine("perf.s0", appHeader)),
	"route-128":   deliveryLimit(2, 1, pubLine("perf.s0", 128)),
	"gateway-128": deliveryLimit(2, 1, pubLine("perf.s0", 128)),
	"leaf-128":    deliveryLimit(2, 1, pubLine("perf.s0", 128)),
	"req-1":       requestReplyLimit(1),
	"route-req-1": requestReplyLimit(2),
	"rate-20k":    fixedRateLimit(20_000),

	"js-sync-file":      publishLimit(1, 1),
	"js-async-file":     publishLimit(1, 256),
	"kv-put":            publishLimit(1, 1),
	"streams-200":       publishLimit(1, 200),
	"js-r3-mem-1":       publishLimit(3, 1),
	"js-r3-mem-256":     publishLimit(3, 256),
	"js-r3-1":           publishLimit(3, 1),
	"js-r3-256":         publishLimit(3, 256),
	"streams-r3-50":     publishLimit(3, 50),
	"kv-get":            streamLimit(1, clientCount, ackBytes, messageBytes),
	"object-mb-r3":      streamLimit(3, 1, 1<<20, 1<<20),
	"consumer-churn":    consumerChurnLimit(1),
	"consumer-churn-r3": consumerChurnLimit(3),

	"js-durable-1":        durablePublishLimit(1, 1),
	"js-durable-256":      durablePublishLimit(1, 256),
	"streams-200-durable": durablePublishLimit(1, 200),
	"js-r3-durable-1":     durablePublishLimit(3, 1),
	"js-r3-durable-256":   durablePublishLimit(3, 256),
	"js-r3-create":        measureStreamCreationLimit,
}

// deliveryLimit sends as many bytes as it can through a chain of relays. Its rate counts deliveries of the operation.
// Which block size is fastest depends on the receivers and the CPU's caches, so it returns the best of several.
func deliveryLimit(hops, receivers int, operation string) limitFunc {
	return func(e *benchEnv, d time.Duration) (metricValues, error) {
		best := 0.0
		for _, blockBytes := range []int{120 << 10, 250 << 10, 1000 << 10} {
			bytesPerSecond, err := e.measureRelayThroughput(hops, receivers, blockBytes, d/3)
			if err != nil {
				return nil, err
			}
			best = max(best, bytesPerSecond)
		}
		return metricValues{rate: best * float64(max(1, receivers)) / float64(len(operation))}, nil
	}
}

// measureRelayThroughput returns how many bytes per second a chain of relays passes to each receiver.
func (e *benchEnv) measureRelayThroughput(hops, receivers, blockBytes int, d time.Duration) (float64, error) {
	sender, ends, err := e.startRelayChain(relay{BlockBytes: blockBytes}, hops, receivers)
	if err != nil {
		return 0, err
	}
	block := bytes.Repeat([]byte("x"), blockBytes)
	sent := 0
	began := time.Now()
	tasks := []func() error{func() error {
		for ; sent == 0 || time.Since(began) < d; sent++ {
			if _, err := sender.Write(block); err != nil {
				return err
			}
		}
		return sender.CloseWrite()
	}}
	// Each socket ends when its relay has passed everything on.
	for _, socket := range append(ends, sender) {
		tasks = append(tasks, func() error { return relay{}.forward(socket) })
	}
	if err := runConcurrently(tasks...); err != nil {
		return 0, err
	}
	return float64(sent) * float64(blockBytes) / time.Since(began).Seconds(), nil
}

// fixedRateLimit sends messages through one relay on a schedule.
func fixedRateLimit(perSecond int) limitFunc {
	return func(e *benchEnv, d time.Duration) (metricValues, error) {
		sender, ends, err := e.startRelayChain(relay{}, 1, 1)
		if err != nil {
			return nil, err
		}
		delivery := "MSG perf.rate 1" + strings.TrimPrefix(pubLine("", len(payload)), "PUB ")
		return e.measureFixedRate(newConn(sender), newConn(ends[0]), delivery, perSecond, 1+int(d.Seconds()*float64(perSecond)))
	}
}

// requestReplyLimit sends one request at a time through a chain of relays to a responder in the load generator.
func requestReplyLimit(hops int) limitFunc {
	return func(e *benchEnv, d time.Duration) (metricValues, error) {
		r := relay{RequestBytes: messageBytes, AwaitedBytes: messageBytes, ReplyBytes: messageBytes}
		requester, ends, err := e.startRelayChain(r, hops, 1)
		if err != nil {
			return nil, err
		}
		// One goroutine plays both parts, which saves the wake-ups of a second.
		block, responder := make([]byte, messageBytes), ends[0]
		steps := []func([]byte) (int, error){requester.Write, responder.Read, responder.Write, requester.Read}
		perSecond, err := measurePeakCallRate(d, func() error {
			return repeat(len(steps), func(i int) error { return transferBytes(steps[i], block, messageBytes) })
		})
		return metricValues{rate: perSecond}, err
	}
}

// streamLimit makes round trips to a relay that stands in for the leader of a stream with one or three replicas. The
// leader sends every request to both followers. Only one of them acknowledges, since that makes a majority.
func streamLimit(replicas, outstanding, requestBytes, replyBytes int) limitFunc {
	return func(e *benchEnv, d time.Duration) (metricValues, error) {
		var followers []*net.TCPConn
		for _, r := range []relay{{RequestBytes: requestBytes, ReplyBytes: 1}, {}}[:replicas-1] {
			follower, err := e.startRelay(r)
			if err != nil {
				return nil, err
			}
			followers = append(followers, follower)
		}
		leader := relay{RequestBytes: requestBytes, AwaitedBytes: 1, ReplyBytes: replyBytes}
		client, err := e.startRelay(leader, followers...)
		if err != nil {
			return nil, err
		}
		return measureRoundTrips(client, leader, outstanding, d)
	}
}

func publishLimit(replicas, outstanding int) limitFunc {
	return streamLimit(replicas, outstanding, messageBytes, ackBytes)
}

// durablePublishLimit assumes that each sync covers all outstanding messages, and that replicas sync at the same time
// without slowing each other down. The relays cap the result.
func durablePublishLimit(replicas, outstanding int) limitFunc {
	return func(e *benchEnv, d time.Duration) (metricValues, error) {
		f, err := publishLimit(replicas, outstanding)(e, d/2)
		if err != nil {
			return nil, err
		}
		syncsPerSecond, err := measureSyncRate(e.dir, d)
		return metricValues{rate: min(f[rate], syncsPerSecond*float64(outstanding)), syncTime: 1e6 / syncsPerSecond}, err
	}
}

func consumerChurnLimit(replicas int) limitFunc {
	const roundTrips = 3 // create, fetch and delete
	return func(e *benchEnv, d time.Duration) (metricValues, error) {
		f, err := publishLimit(replicas, clientCount)(e, d)
		return metricValues{rate: f[rate] / roundTrips}, err
	}
}

// measureStreamCreationLimit counts the creation of a stream as one durable, replicated write.
func measureStreamCreationLimit(e *benchEnv, d time.Duration) (metricValues, error) {
	f, err := durablePublishLimit(3, 1)(e, d)
	return metricValues{creationTime: 1000 / f[rate], syncTime: f[syncTime]}, err
}

// measureRoundTrips sends requests to a relay in batches, and reads all replies to a batch before it sends the next.
func measureRoundTrips(socket io.ReadWriter, r relay, batch int, d time.Duration) (metricValues, error) {
	block := make([]byte, relayBlockBytes)
	batchesPerSecond, err := measurePeakCallRate(d, func() error {
		if err := transferBytes(socket.Write, block, batch*r.RequestBytes); err != nil {
			return err
		}
		return transferBytes(socket.Read, block, batch*r.ReplyBytes)
	})
	return metricValues{rate: batchesPerSecond * float64(batch)}, err
}

// measureSyncRate measures the cheapest durable write: it overwrites one block, so that no metadata has to be synced.
func measureSyncRate(dir string, d time.Duration) (perSecond float64, err error) {
	file, err := os.Create(filepath.Join(dir, "syncs"))
	if err != nil {
		return 0, err
	}
	overwrite := func() error {
		_, err := file.WriteAt(payload, 0)
		return errors.Join(err, syncData(file))
	}
	err = overwrite()
	if err == nil { // allocates the block
		perSecond, err = measureCallRate(d, overwrite)
	}
	return perSecond, errors.Join(err, file.Close())
}

// measurePeakCallRate divides d into periods, and returns the rate of the fastest. The time of a round trip depends on
// which cores the kernel happens to give the processes, and a server may be luckier in that than a relay is on average.
func measurePeakCallRate(d time.Duration, f func() error) (perSecond float64, err error) {
	const periods = 10
	err = repeat(periods, func(int) error {
		current, err := measureCallRate(d/periods, f)
		perSecond = max(perSecond, current)
		return err
	})
	return perSecond, err
}

// measureCallRate calls f at least once, and until d has passed.
func measureCallRate(d time.Duration, f func() error) (perSecond float64, err error) {
	for calls, began := 1, time.Now(); ; calls++ {
		if err := f(); err != nil {
			return 0, err
		}
		if elapsed := time.Since(began); elapsed > d {
			return float64(calls) / elapsed.Seconds(), nil
		}
	}
}
