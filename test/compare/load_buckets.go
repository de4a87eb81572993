package main

// Workloads on a key-value bucket that has grown. Each device has the keys dev.N.a and dev.N.b.

import (
	"fmt"
	"math/rand/v2"

	"github.com/nats-io/nats.go/jetstream"
)

// keyStride is a prime by which the workloads step through keys, to visit them out of order.
const keyStride = 7919

// maxLookups is the number of lookups in a store that has just been filled. They must take long enough that the result
// does not depend on the point in the cycle of garbage collection at which the fill ended.
const maxLookups = 5000

// grownBucket is a bucket with one value for each key, and a gap for each value that was replaced.
type grownBucket struct {
	jetstream.KeyValue
	js            jetstream.JetStream
	devices, keys int
}

// keySubject returns the subject of the bucket's ith key.
func keySubject(i int) string { return fmt.Sprintf("$KV.B.dev.%d.%c", i/2, 'a'+i%2) }

// withGrownBucket returns a workload that runs on a bucket with about n keys.
func withGrownBucket(run func(e *benchEnv, b grownBucket) (metricValues, error)) workloadFunc {
	return withJetStream(func(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
		kv, err := js.CreateKeyValue(e.ctx, jetstream.KeyValueConfig{Bucket: "B"})
		if err != nil {
			return nil, err
		}
		devices := max(1, n/2)
		b := grownBucket{KeyValue: kv, js: js, devices: devices, keys: 2 * devices}
		for _, stride := range []int{1, keyStride} {
			if err := e.fillStream(b.keys, func(i int) string { return keySubject(i * stride % b.keys) }); err != nil {
				return nil, err
			}
		}
		return run(e, b)
	})
}

// readCurrentValues watches a filter until its current values have arrived, and checks their number.
func (b grownBucket) readCurrentValues(e *benchEnv, filter string, want int, options ...jetstream.WatchOpt) error {
	w, err := b.Watch(e.ctx, filter, options...)
	if err != nil {
		return err
	}
	got := 0
	for entry := range w.Updates() {
		if entry == nil {
			break
		}
		got++
	}
	if got != want {
		return fmt.Errorf("%s: %d values, want %d", filter, got, want)
	}
	return w.Stop()
}

// watchAllWorkload reads every key of a bucket. With jetstream.MetaOnly, that is how clients list the keys.
func watchAllWorkload(options ...jetstream.WatchOpt) workloadFunc {
	return withGrownBucket(func(e *benchEnv, b grownBucket) (metricValues, error) {
		return e.measureTasks(b.keys, func() error { return b.readCurrentValues(e, ">", b.keys, options...) })
	})
}

// measureDeviceWatches reads the keys of one device at a time, by wildcard.
func measureDeviceWatches(e *benchEnv, b grownBucket) (metricValues, error) {
	watches := min(maxLookups, b.devices)
	return e.measureOperations(1, watches, func(_, i int) error {
		return b.readCurrentValues(e, fmt.Sprintf("dev.%d.*", i*keyStride%b.devices), 2)
	})
}

// measureKeyPurges purges keys out of order.
func measureKeyPurges(e *benchEnv, b grownBucket) (metricValues, error) {
	each := max(1, min(8000, b.devices)/clientCount)
	return e.measureOperations(clientCount, each, func(client, i int) error {
		return b.Purge(e.ctx, fmt.Sprintf("dev.%d.a", (i*clientCount+client)*keyStride%b.devices))
	})
}

// measureKeyOverwrites replaces the values of random keys, with 256 acknowledgements outstanding.
func measureKeyOverwrites(e *benchEnv, b grownBucket) (metricValues, error) {
	random, puts := rand.New(rand.NewPCG(1, 2)), b.keys/2 // every server gets the same keys
	return e.measureTasks(puts, func() error {
		return e.publishAsync(b.js, puts, func(int) string { return keySubject(random.IntN(b.keys)) })
	})
}
