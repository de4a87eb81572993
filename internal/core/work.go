package core

// This file is on the hot path of message handling.

import "slices"

// DeferredWorker has queued input, and a goroutine of its own to process it. Waking that goroutine costs more than a
// small job does, so a publisher may process the input itself at the end of its batch. The workers of one batch then
// also share their socket writes.
type DeferredWorker interface {
	// Work processes the input on the goroutine that owns p, and must not block. It may defer more work to p, and leave
	// its output for p to flush; see Publisher.DelegateFlush.
	Work(p *Publisher)
	// Notify wakes the worker's own goroutine instead.
	Notify()
}

const (
	// maxDeferredWork is the maximum number of workers that one batch may defer. The workers may defer as many again.
	maxDeferredWork = 256
	// workersPerFlush is the number of workers that share a flush. It bounds how long the first one's output waits.
	workersPerFlush = 64
)

// deferredWork lists the workers of a publisher's current batch.
type deferredWork struct {
	inline     []DeferredWorker // run on the publisher's goroutine
	numStarted int              // number of leading elements of inline that have run or are running
	background []DeferredWorker // run together on another goroutine
}

func (d *deferredWork) isPending() bool { return len(d.inline)+len(d.background) > 0 }

// DeferWork schedules one call of w.Work at the end of the batch, and reports whether the call was scheduled. The work
// delays a connection's next read, so it must finish quickly. An internal publisher accepts work only during
// RunWorkers, because its owner may hold locks when it ends a batch.
func (p *Publisher) DeferWork(w DeferredWorker) bool {
	if p.publishState == nil {
		return false
	}
	switch d := &p.work; {
	case d.numStarted > 0:
		return slices.Contains(d.inline[d.numStarted:], w) || addWorker(&d.inline, w, 2*maxDeferredWork)
	case p.conn != nil:
		return slices.Contains(d.inline, w) || addWorker(&d.inline, w, maxDeferredWork)
	}
	return false
}

// DeferWorkForClient is like DeferWork, for work on behalf of one client. A link carries the messages of many clients,
// which must not wait for one another, so it passes such work to another goroutine at the end of its batch.
func (p *Publisher) DeferWorkForClient(w DeferredWorker) bool {
	if p.conn != nil && p.kind.IsLink() {
		d := &p.work
		return slices.Contains(d.background, w) || addWorker(&d.background, w, maxDeferredWork)
	}
	return p.kind.IsClient() && p.DeferWork(w)
}

func addWorker(list *[]DeferredWorker, w DeferredWorker, limit int) bool {
	if len(*list) >= limit {
		return false
	}
	*list = append(*list, w)
	return true
}

// HasMoreWork reports whether other workers will run after the one that is running.
func (p *Publisher) HasMoreWork() bool { return p.work.numStarted < len(p.work.inline) }

// DelegateFlush makes p leave the flushing of its output to the publisher flusher, until it is called with nil. The
// calling goroutine must own both publishers.
func (p *Publisher) DelegateFlush(flusher *Publisher) { p.flusher = flusher }

// SourceConn returns the connection whose read loop is running p, or nil. Unlike Conn, it follows DelegateFlush, so it
// also finds the connection if an internal publisher passes on what has arrived there.
func (p *Publisher) SourceConn() *Conn {
	for p.conn == nil && p.flusher != nil {
		p = p.flusher
	}
	return p.conn
}

// RunWorkers runs workers as one batch of the internal publisher p.
func (p *Publisher) RunWorkers(workers []DeferredWorker) {
	if p.publishState == nil {
		p.initPublishState()
	}
	p.work.inline = append(p.work.inline, workers...)
	p.EndBatch()
}

// runDeferredWork runs the workers of this batch, and flushes their output.
func (p *Publisher) runDeferredWork() {
	d := &p.work
	p.startBackgroundWork()
	for d.numStarted < len(d.inline) {
		d.numStarted++
		d.inline[d.numStarted-1].Work(p)
		if d.numStarted%workersPerFlush == 0 {
			p.flush()
		}
	}
	clear(d.inline)
	d.inline, d.numStarted = d.inline[:0], 0
	p.flush()
}

// startBackgroundWork starts one goroutine for the workers that must not run on p's goroutine. A single worker has
// nobody to share its writes with, and runs on its own goroutine.
func (p *Publisher) startBackgroundWork() {
	d := &p.work
	switch len(d.background) {
	case 0:
		return
	case 1:
		d.background[0].Notify()
	default:
		workers := slices.Clone(d.background)
		p.broker.Go("deferred work", func() {
			runner := p.broker.BorrowPublisher()
			runner.RunWorkers(workers)
			p.broker.ReturnPublisher(runner)
		})
	}
	clear(d.background)
	d.background = d.background[:0]
}
