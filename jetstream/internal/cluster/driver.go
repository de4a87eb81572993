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
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// maxEvents is how many events may wait for the groups' goroutine before frames from other servers
	// are dropped. This server's own events are never dropped: a caller waits for each.
	maxEvents = 64 << 10
	// fullPause is the pause before a write to a full disk is retried.
	fullPause = time.Second
	// maintainInterval is how often the journal frees disk space.
	maintainInterval = time.Second
	// inlineBytes is the size up to which a frame is processed on the goroutine that received it.
	inlineBytes = 64 << 10
	// maxInlineWrites is how many batches the goroutine that runs the groups writes itself, if they are quick.
	maxInlineWrites = 4
)

// errStopped means that the groups of this server have stopped.
var errStopped = errors.New("the groups of this server have ended")

// driverOptions configure a driver.
type driverOptions struct {
	server  string
	journal *journal.Journal
	// boot, unsynced and allCurrent are those of raft.Options.
	boot       uint64
	unsynced   bool
	allCurrent func() bool
	join       func(group string) raft.StateMachine
	// send sends a message to another server without waiting, and borrows it for the call.
	send func(server string, message []byte)
	// tick is called with each tick on the groups' goroutine.
	tick func()
	// after is called when something may have changed, on the same goroutine.
	after func()
	logf  func(format string, v ...any) // logs a warning
}

// driver runs the groups of a server, and writes their journal on a goroutine of its own. A goroutine
// that brings work for the groups runs them itself, unless another one is doing so: waking a
// goroutine takes longer than the work, and a replicated publish would wait for ten such wake-ups.
type driver struct {
	opt  driverOptions
	run  uint64 // random ID of this run of the server
	host *raft.Host

	events  *queue.Queue[func()]
	writes  chan *raft.Batch // buffers the single batch in flight
	clock   *time.Ticker
	stop    chan struct{}
	workers group.Group
	stalled atomic.Pointer[time.Time] // since when the journal waits for space, nil if it does not
	failing bool                      // the last maintainJournal failed; owned by its goroutine

	busy sync.Mutex // held by the goroutine that runs the groups; guards all below

	wires    map[string]*wire // by server
	message  []byte           // buffer for the next message
	batch    []func()         // buffer for events
	notified []raft.Listener  // state machines that got work from their groups in this turn
	stride   int              // Raft ticks for each tick of clock
	stopped  bool
}

// newDriver opens the groups' host; start starts it.
func newDriver(opt driverOptions) (*driver, error) {
	d := &driver{
		opt: opt, run: rand.Uint64(), events: queue.New[func()](math.MaxInt), writes: make(chan *raft.Batch, 1),
		stop: make(chan struct{}), wires: make(map[string]*wire), clock: time.NewTicker(raft.TickInterval), stride: 1,
	}
	var err error
	d.host, err = raft.Open(raft.Options{
		Server: opt.server, Journal: opt.journal, Transport: d, Join: opt.join, Boot: opt.boot, Unsynced: opt.unsynced, PeersUpToDate: opt.allCurrent,
	})
	return d, err
}

func (d *driver) start() {
	d.workers.Go("groups", d.loop)
	d.workers.Go("groups' journal", d.writeBatches)
	d.workers.Go("groups' maintenance", func() { group.Every(maintainInterval, d.stop, d.maintainJournal) })
}

// maintainJournal frees the disk space of compacted log entries.
func (d *driver) maintainJournal() {
	err := d.opt.journal.Maintain()
	if err != nil && !d.failing && !errors.Is(err, store.ErrFull) { // writeBatch reports a full disk
		d.opt.logf("JetStream cluster: free space in the journal: %v", err)
	}
	d.failing = err != nil
}

// close stops the groups on this server. Everything they have acknowledged is on disk.
func (d *driver) close() {
	close(d.stop)
	d.events.Close()
	d.busy.Lock()
	d.stopped = true
	close(d.writes)
	d.busy.Unlock()
	d.workers.Wait()
}

// Send implements raft.Transport.
func (d *driver) Send(server string, frame []byte) {
	m := d.findWire(server).wrapFrame(d.message[:0], d.opt.server, d.run, frame)
	if m == nil {
		return
	}
	if d.opt.send(server, m); cap(m) <= raft.KeptFrameBytes {
		d.message = m
	}
}

func (d *driver) findWire(server string) *wire {
	w := d.wires[server]
	if w == nil {
		w = new(wire)
		d.wires[server] = w
	}
	return w
}

// receive queues a message from another server, and keeps the slice. If later is set, the caller
// calls Work soon.
func (d *driver) receive(message []byte, later bool) error {
	h, frame, err := parseMessage(message)
	if err != nil || d.isOverrun() {
		return err
	}
	add := d.events.Push
	if later && len(frame) <= inlineBytes {
		add = d.events.PushQuietly
	}
	add(func() {
		d.findWire(h.server).noteHeader(&h, d.run)
		if err := d.host.Receive(h.server, frame); err != nil {
			d.opt.logf("JetStream cluster: %v", err)
		}
	})
	return nil
}

// isOverrun reports whether the event queue is too long to accept frames from other servers, which will resend
// them.
func (d *driver) isOverrun() bool { return d.events.Len() >= maxEvents }

// call runs f on the goroutine of the groups and waits for it. f itself must not wait for anything.
func (d *driver) call(f func()) error {
	defer exitOnPanic()
	d.busy.Lock()
	if d.stopped {
		d.busy.Unlock()
		return errStopped
	}
	d.runEvents() // earlier events come first
	f()
	d.endTurn(raft.Listener.Notify)
	return nil
}

// Work implements core.Worker: the goroutine that received frames processes them.
func (d *driver) Work() {
	if !d.busy.TryLock() {
		return // whoever runs the groups sees the new frames, too
	}
	if d.stopped {
		d.busy.Unlock()
		return
	}
	d.endTurn(raft.Listener.Work)
}

// loop is the groups' own goroutine: it drives their clock, and does the work that other goroutines
// leave.
func (d *driver) loop() {
	defer d.clock.Stop()
	for {
		ticks := false
		select {
		case <-d.events.Ready():
		case <-d.clock.C:
			ticks = true
		case <-d.stop:
			return
		}
		d.busy.Lock()
		if d.stopped {
			d.busy.Unlock()
			return
		}
		if ticks {
			d.tickGroups()
		}
		d.endTurn(raft.Listener.Notify)
	}
}

// tickGroups advances the groups' clock, and slows the ticker when all of them are quiesced: waking up is most
// of what an idle server does.
func (d *driver) tickGroups() {
	for range d.stride {
		d.host.Tick()
		d.opt.tick()
		if !d.host.Quiesced() {
			return // a group that has just woken gets its ticks one by one
		}
	}
	d.setStride(raft.QuiescedTicks)
}

func (d *driver) setStride(ticks int) {
	if d.stride != ticks {
		d.stride = ticks
		d.clock.Reset(time.Duration(ticks) * raft.TickInterval)
	}
}

func (d *driver) runEvents() {
	d.batch = d.events.PopAll(d.batch)
	for _, f := range d.batch {
		f()
	}
}

// endTurn does all pending work of the groups, unlocks them, and calls wake for each state machine that has
// work.
func (d *driver) endTurn(wake func(raft.Listener)) {
	b := d.workOnGroups()
	for n := 0; n < maxInlineWrites && b != nil && b.IsQuick(); n++ {
		err := b.Write()
		if errors.Is(err, store.ErrFull) {
			break // writeBatches waits for space, on its own goroutine
		}
		d.host.Written(b, err)
		b = d.workOnGroups()
	}
	if b != nil {
		d.writes <- b
	}
	d.unlockAndNotify(wake)
}

// workOnGroups runs the groups and returns the batch to write, nil if there is none or one is being
// written.
func (d *driver) workOnGroups() *raft.Batch {
	d.runEvents()
	b := d.host.Work()
	d.opt.after()
	if !d.host.Quiesced() {
		d.setStride(1)
	}
	return b
}

func (d *driver) unlockAndNotify(wake func(raft.Listener)) {
	listeners := d.notified
	d.notified = nil
	d.busy.Unlock()
	d.events.Signal() // for events of callers that have found the groups busy
	for _, l := range listeners {
		wake(l)
	}
}

// notify schedules a state machine to be woken at the end of this turn.
func (d *driver) notify(l raft.Listener) {
	if n := len(d.notified); n == 0 || d.notified[n-1] != l {
		d.notified = append(d.notified, l)
	}
}

// writeBatches writes the journal.
func (d *driver) writeBatches() {
	for b := range d.writes {
		for b != nil {
			err := d.writeBatch(b)
			d.busy.Lock()
			d.host.Written(b, err)
			if d.stopped {
				d.busy.Unlock()
				return
			}
			wake := raft.Listener.Work
			if b = d.workOnGroups(); b != nil {
				wake = raft.Listener.Notify // others wait for the disk
			}
			d.unlockAndNotify(wake)
		}
	}
}

// writeBatch writes a batch. On a full disk the groups wait here until there is space.
func (d *driver) writeBatch(b *raft.Batch) error {
	err := b.Write()
	if errors.Is(err, store.ErrFull) {
		err = b.Write() // on a retry the store allocates no more space than it needs
	}
	defer d.stalled.Store(nil)
	for ; errors.Is(err, store.ErrFull); err = b.Write() {
		if d.stalled.CompareAndSwap(nil, new(time.Now())) {
			d.opt.logf("JetStream cluster: this server's replicas wait until you free space on its disk, or restart it: %v", err)
		}
		select {
		case <-time.After(fullPause):
		case <-d.stop:
			return err
		}
	}
	if err != nil {
		err = fmt.Errorf("write the journal: %w", err)
	}
	return err
}
