package cluster

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/queue"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// maxEvents limits the queue of events for the Raft groups. When the queue is this long, Raft messages from other
	// servers are dropped. Local events are never dropped, because a caller waits for each of them.
	maxEvents = 64 << 10
	// diskFullRetryDelay is the pause before a write to a full disk is retried.
	diskFullRetryDelay = time.Second
	// maintainInterval is how often the journal frees disk space.
	maintainInterval = time.Second
	// maxInlineFrameBytes is the largest frame (batch of Raft messages) that is processed directly on the goroutine
	// that received it.
	maxInlineFrameBytes = 64 << 10
	// maxInlineWrites limits how many journal batches in a row are written directly by the goroutine that runs the
	// groups. Only quick batches are written this way. All others go to the journal's goroutine.
	maxInlineWrites = 4
)

// errStopped means that the groups of this server have stopped.
var errStopped = errors.New("the Raft groups of this server have stopped")

// raftDriverOptions configure a driver.
type raftDriverOptions struct {
	server  string
	journal *journal.Journal
	broker  *core.Broker
	// boot identifies the current boot of the operating system, or is 0 if that is unknown.
	boot uint64
	// unsynced allows entries to be acknowledged before they are synced.
	unsynced bool
	// join returns the state machine for a group that has added this server, or nil to refuse to join.
	join func(group string) raft.StateMachine
	// send is Options.Send.
	send func(p *core.Publisher, server string, message []byte)
	// onServerSilent is called when nothing has arrived from another server for a while. It may be nil.
	onServerSilent func(server string)
	// onUnannouncedServer is called on the groups' goroutine for the first Raft message of a server that has not
	// announced itself.
	onUnannouncedServer func()
	// tick is called on the groups' goroutine after each Raft tick.
	tick func()
	// afterWork is called on the groups' goroutine after each round of work, when the state of the groups may have
	// changed.
	afterWork func()
	logf      func(format string, v ...any) // logs a warning
}

// raftDriver runs the Raft groups of a server, and writes their journal on a separate goroutine. A goroutine that has
// work for the groups runs them itself, unless another goroutine is already running them. This is faster than a
// handoff: waking a goroutine takes longer than the work, and a replicated publish would wait for ten such wake-ups.
// "The groups' goroutine" therefore means whichever goroutine holds runMu.
//
// All streams share runMu, so the time under it limits how many processors a server can use. Frames are decoded before
// it is taken, and sockets and the journal are written after it has been released.
type raftDriver struct {
	opt   raftDriverOptions
	runID uint64 // random ID of this run of the server
	host  *raft.Host

	events       *queue.Queue[func()]
	writes       chan *raft.Batch           // passes a batch to the journal's goroutine; only one is in flight
	syncs        chan struct{}              // asks syncJournal for a sync
	helperJobs   chan []core.DeferredWorker // unbuffered; see helpers.go
	inlineWrites sync.WaitGroup             // counts the batch that another goroutine than the journal's is writing
	ticker       *time.Ticker
	stop         chan struct{}
	workers      group.Group
	stalledSince atomic.Pointer[time.Time] // when the journal began to wait for disk space; nil if it is not waiting
	ticksPaused  atomic.Bool               // see Node.PauseTicks

	// sendMu is held while an outbox is drained. It is taken before runMu is released, which keeps the frames in order.
	sendMu sync.Mutex

	runMu sync.Mutex // held by the goroutine that runs the groups; guards all below

	flows          map[string]*flowControl // flow control state, by server name
	outbox         *outbox                 // nil if there is nothing to send
	batch          []func()                // reusable buffer for the events taken from the queue
	toWake         []core.DeferredWorker   // state machines to wake when the current round of work ends
	ticksPerWakeup int                     // the number of Raft ticks to run each time the ticker fires
	stopped        bool
}

// newRaftDriver creates a driver and opens its raft.Host. Call start to run it.
func newRaftDriver(opt raftDriverOptions) (*raftDriver, error) {
	d := &raftDriver{
		opt: opt, runID: rand.Uint64(), events: queue.New[func()](math.MaxInt), writes: make(chan *raft.Batch, 1),
		stop: make(chan struct{}), flows: make(map[string]*flowControl), ticker: time.NewTicker(raft.TickInterval), ticksPerWakeup: 1,
		syncs: make(chan struct{}, 1), helperJobs: make(chan []core.DeferredWorker),
	}
	var err error
	d.host, err = raft.Open(raft.Options{
		Server: opt.server, Journal: opt.journal, Transport: d, Join: opt.join, Boot: opt.boot, Unsynced: opt.unsynced,
		OnServerSilent: opt.onServerSilent, StartSync: d.startSync,
		KeepsLog: func(group string) bool { return !isMetaGroup(group) }, // see Node.leaveMeta
	})
	return d, err
}

func (d *raftDriver) start() {
	d.workers.Go("groups", d.loop)
	d.workers.Go("groups' journal", d.writeBatches)
	d.workers.Go("groups' maintenance", d.maintainJournal)
	if d.opt.unsynced {
		d.workers.Go("groups' sync", d.syncJournal)
	}
	for range countHelpers() {
		d.workers.Go("groups' helper", d.runHelper)
	}
}

// startSync is raft.Options.StartSync.
func (d *raftDriver) startSync() {
	select {
	case d.syncs <- struct{}{}:
	default:
	}
}

// syncJournal syncs the journal after each call of startSync, until the driver stops.
func (d *raftDriver) syncJournal() {
	for {
		select {
		case <-d.stop:
			return
		case <-d.syncs:
			// After a full disk the host asks again. Any other error fails the next write, which reports it.
			_ = d.opt.journal.Sync()
		}
	}
}

// maintainJournal frees the disk space of compacted log entries and removes erased ones, until the driver stops.
func (d *raftDriver) maintainJournal() {
	ticker := time.NewTicker(maintainInterval)
	defer ticker.Stop()
	for failing := false; ; {
		select {
		case <-d.stop:
			return
		case <-d.opt.journal.SweepRequested():
			_ = d.opt.journal.SweepEarly() // Maintain repeats a failed sweep, and reports its error
		case <-ticker.C:
			err := d.opt.journal.Maintain()
			// Do not log a full disk here, because writeBatch reports it.
			if err != nil && !failing && !errors.Is(err, store.ErrFull) {
				d.opt.logf("JetStream cluster: free space in the journal: %v", err)
			}
			failing = err != nil
		}
	}
}

// close stops the groups on this server. Everything that they have acknowledged is already on disk.
func (d *raftDriver) close() {
	close(d.stop)
	d.events.Close()
	d.runMu.Lock()
	d.stopped = true
	close(d.writes)
	d.runMu.Unlock()
	d.inlineWrites.Wait()
	d.workers.Wait()
}

// Send implements raft.Transport.
func (d *raftDriver) Send(server string, frame []byte) {
	flow := d.flowControlFor(server)
	if flow.admission == admissionRefused || !flow.hasRoomFor(frame) {
		return
	}
	if d.outbox == nil {
		d.outbox = idleOutboxes.Get().(*outbox)
	}
	o := d.outbox
	o.text = flow.wrapFrame(o.text, d.opt.server, d.runID, frame)
	o.messages = append(o.messages, outboxMessage{server: server, end: len(o.text)})
}

// SendBulk implements raft.Pacer.
func (d *raftDriver) SendBulk(server string, frame []byte) {
	d.Send(server, frame)
	flow := d.flowControlFor(server)
	flow.window.add(flow.sentBytes, len(frame), time.Now())
}

// Window implements raft.Pacer.
func (d *raftDriver) Window(server string) raft.Window {
	flow := d.flowControlFor(server)
	size := flow.window.size()
	return raft.Window{
		Bytes: size, Free: size - flow.window.inFlightBytes, IsLong: flow.window.idleRoundTrip >= longRoundTrip,
	}
}

func (d *raftDriver) flowControlFor(server string) *flowControl {
	w := d.flows[server]
	if w == nil {
		w = new(flowControl)
		d.flows[server] = w
	}
	return w
}

// receive queues a message from another server, and takes ownership of the slice. By setting deferProcessing, the
// caller promises to process the queue soon by calling Work. That saves waking another goroutine.
func (d *raftDriver) receive(message []byte, deferProcessing bool) error {
	h, frame, err := parseMessage(message)
	if err != nil || d.isEventQueueFull() {
		return err
	}
	add := d.events.Push
	if deferProcessing && len(frame) <= maxInlineFrameBytes {
		add = d.events.PushWithoutSignal
	}
	decoded := raft.DecodeFrame(frame)
	add(func() {
		flow := d.flowControlFor(h.server)
		flow.applyHeader(&h, d.runID)
		if !d.checkAdmission(flow) {
			return
		}
		if err := d.host.ReceiveDecoded(h.server, decoded); err != nil {
			d.opt.logf("JetStream cluster: %v", err)
		}
	})
	return nil
}

// isEventQueueFull reports whether the event queue is too long to accept Raft messages from other servers. Dropping
// those messages is safe, because the senders retransmit them.
func (d *raftDriver) isEventQueueFull() bool { return d.events.Len() >= maxEvents }

// call runs f on the calling goroutine, with exclusive access to the Raft groups. f must not block.
func (d *raftDriver) call(f func()) error { return d.callInBatch(nil, f) }

// callInBatch is like call, but can postpone the Raft messages and journal writes that f causes. If p is not nil, they
// wait until p.EndBatch is called. The proposals of many streams then share one network message per server, and one
// write to the journal.
func (d *raftDriver) callInBatch(p *core.Publisher, f func()) error {
	defer exitOnPanic()
	d.runMu.Lock()
	if d.stopped {
		d.runMu.Unlock()
		return errStopped
	}
	// Run the queued events first, so that f keeps its place in the order of events.
	d.runEvents()
	f()
	if p != nil && p.DeferWork(d) {
		d.unlockAndWakeWorkers(p)
	} else {
		d.processAndUnlock(nil)
	}
	return nil
}

// Work implements core.DeferredWorker. It processes the queued Raft messages on the calling goroutine, unless another
// goroutine is running the groups.
func (d *raftDriver) Work(p *core.Publisher) {
	if !d.runMu.TryLock() {
		// Another goroutine is running the groups, and will process the new messages too.
		return
	}
	if d.stopped {
		d.runMu.Unlock()
		return
	}
	d.processAndUnlock(p)
}

// Notify implements core.DeferredWorker.
func (d *raftDriver) Notify() { d.events.Push(func() {}) }

// loop runs on a background goroutine. It drives the groups' clock, and processes any queued events that no other
// goroutine has processed.
func (d *raftDriver) loop() {
	defer d.ticker.Stop()
	for {
		ticks := false
		select {
		case <-d.events.Ready():
		case <-d.ticker.C:
			ticks = !d.ticksPaused.Load()
		case <-d.stop:
			return
		}
		d.runMu.Lock()
		if d.stopped {
			d.runMu.Unlock()
			return
		}
		if ticks {
			d.tickGroups()
		}
		d.processAndUnlock(nil)
	}
}

// tickGroups advances the groups' clock. It slows the ticker when all groups are quiesced, because timer wake-ups are
// most of an idle server's work.
func (d *raftDriver) tickGroups() {
	for range d.ticksPerWakeup {
		d.host.Tick()
		d.opt.tick()
		if !d.host.Quiesced() {
			// A slowed-down ticker delivers several ticks at once, which is safe only while all groups are idle. A
			// group is active now, so skip the remaining ticks.
			return
		}
	}
	d.setTicksPerWakeup(raft.QuiescedTicks)
}

func (d *raftDriver) setTicksPerWakeup(ticks int) {
	if d.ticksPerWakeup != ticks {
		d.ticksPerWakeup = ticks
		d.ticker.Reset(time.Duration(ticks) * raft.TickInterval)
	}
}

func (d *raftDriver) runEvents() {
	d.batch = d.events.PopAll(d.batch)
	for _, f := range d.batch {
		f()
	}
}

// processAndUnlock lets the Raft groups process everything that is pending, and then calls unlockAndWakeWorkers.
func (d *raftDriver) processAndUnlock(p *core.Publisher) {
	b := d.processReadyGroups()
	for n := 0; n < maxInlineWrites && b != nil && b.CanWriteInline(); n++ {
		if !d.writeInline(p, b) {
			// The disk is full. Leave the batch to the journal's goroutine, which can afford to wait for space.
			break
		}
		if d.stopped {
			d.unlockAndWakeWorkers(p)
			return
		}
		b = d.processReadyGroups()
	}
	if b != nil {
		d.writes <- b
	}
	d.unlockAndWakeWorkers(p)
}

// writeInline writes a batch on the calling goroutine, and releases runMu meanwhile. It reports whether the batch is
// finished.
func (d *raftDriver) writeInline(p *core.Publisher, b *raft.Batch) bool {
	d.inlineWrites.Add(1)
	defer d.inlineWrites.Done()
	d.unlockAndWakeWorkers(p)
	err := b.Write()
	d.runMu.Lock()
	if errors.Is(err, store.ErrFull) && !d.stopped {
		return false
	}
	d.host.FinishWrite(b, err)
	return true
}

// processReadyGroups runs the queued events and the groups' pending work. It returns the next batch to write, or nil if
// there is nothing to write or another batch is still being written.
func (d *raftDriver) processReadyGroups() *raft.Batch {
	d.runEvents()
	b := d.host.ProcessReadyGroups()
	d.opt.afterWork()
	if !d.host.Quiesced() {
		d.setTicksPerWakeup(1)
	}
	return b
}

// unlockAndWakeWorkers releases runMu, and wakes the state machines that were passed to scheduleWake. If p is not nil,
// they run as deferred work in p.EndBatch, or on helpers. Otherwise they run on their own goroutines.
func (d *raftDriver) unlockAndWakeWorkers(p *core.Publisher) {
	workers := d.unlockAndSend()
	if p != nil {
		workers = d.passToHelpers(workers)
	}
	for _, w := range workers {
		if p == nil || !p.DeferWork(w) {
			w.Notify()
		}
	}
}

// unlockAndSend releases runMu and sends the outbox. It returns the state machines that the caller must wake.
func (d *raftDriver) unlockAndSend() []core.DeferredWorker {
	toWake, outbox := d.toWake, d.outbox
	d.toWake, d.outbox = nil, nil
	if outbox == nil {
		d.runMu.Unlock()
		// Wake the goroutine in raftDriver.loop, in case events were queued while runMu was held.
		d.events.Signal()
		return toWake
	}
	d.sendMu.Lock()
	d.runMu.Unlock()
	d.events.Signal()
	p := d.opt.broker.BorrowPublisher()
	outbox.drain(p, d.opt.send)
	d.sendMu.Unlock()
	d.opt.broker.ReturnPublisher(p) // writes to the sockets
	return toWake
}

// scheduleWake schedules a state machine to be woken when the groups finish their current round of work.
func (d *raftDriver) scheduleWake(l core.DeferredWorker) {
	if n := len(d.toWake); n == 0 || d.toWake[n-1] != l {
		d.toWake = append(d.toWake, l)
	}
}

// writeBatches is the journal's goroutine. It writes each batch that it receives on d.writes. After each write it runs
// the groups, and also writes their next batch if they have one.
func (d *raftDriver) writeBatches() {
	for b := range d.writes {
		for b != nil {
			err := d.writeBatch(b)
			d.runMu.Lock()
			d.host.FinishWrite(b, err)
			if d.stopped {
				d.runMu.Unlock()
				return
			}
			b = d.processReadyGroups()
			if b != nil {
				// This goroutine has another batch to write, so it has no time to run the state machines itself.
				d.unlockAndWakeWorkers(nil)
			} else if streams := d.passToHelpers(d.unlockAndSend()); len(streams) > 0 {
				d.runWorkers(streams)
			}
		}
	}
}

// writeBatch writes a batch. If the disk is full, it retries until there is space or the driver stops; the groups
// wait meanwhile.
func (d *raftDriver) writeBatch(b *raft.Batch) error {
	err := b.Write()
	if errors.Is(err, store.ErrFull) {
		// Retry once immediately. After a failure the store allocates only the space that it needs, so the retry may
		// succeed.
		err = b.Write()
	}
	defer d.stalledSince.Store(nil)
	for ; errors.Is(err, store.ErrFull); err = b.Write() {
		if d.stalledSince.CompareAndSwap(nil, new(time.Now())) {
			d.opt.logf("JetStream cluster: this server's replicas wait until you free space on its disk, or restart it: %v", err)
		}
		select {
		case <-time.After(diskFullRetryDelay):
		case <-d.stop:
			return err
		}
	}
	if err != nil {
		err = fmt.Errorf("write the journal: %w", err)
	}
	return err
}
