package cluster

import (
	"runtime"

	"github.com/midge-nats/midge/internal/core"
)

// The goroutine that has run the groups, often a route's read loop, also runs the streams that have got work. If those
// are many, the route's next frames would wait for them, so idle helper goroutines take them over.
const (
	// maxInlineStreams is the number of streams that take no longer to run than a helper takes to wake.
	maxInlineStreams = 3
	// maxStreamsPerJob is the number of streams that a helper runs as one batch, whose socket writes they share.
	maxStreamsPerJob = 16
	maxHelpers       = 16
)

// countHelpers returns the number of helpers. It leaves two processors to the connections, so a small machine has no
// helper, and does not pay for waking one.
func countHelpers() int { return min(max(runtime.GOMAXPROCS(0)-2, 0), maxHelpers) }

// passToHelpers gives state machines to idle helpers, and returns those that the caller must run.
func (d *raftDriver) passToHelpers(workers []core.DeferredWorker) []core.DeferredWorker {
	for len(workers) > maxInlineStreams {
		n := min(len(workers), maxStreamsPerJob)
		select {
		case d.helperJobs <- workers[:n]:
			workers = workers[n:]
		default:
			return workers
		}
	}
	return workers
}

// runHelper is the body of a helper goroutine.
func (d *raftDriver) runHelper() {
	for {
		select {
		case workers := <-d.helperJobs:
			d.runWorkers(workers)
		case <-d.stop:
			return
		}
	}
}

// runWorkers runs state machines as one batch.
func (d *raftDriver) runWorkers(workers []core.DeferredWorker) {
	p := d.opt.broker.BorrowPublisher()
	p.RunWorkers(workers)
	d.opt.broker.ReturnPublisher(p)
}
