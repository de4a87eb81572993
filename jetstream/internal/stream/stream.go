package stream

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/queue"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/trace"
)

// Stream is one stream. Its turns run in loop, or in Work on a client's goroutine.
type Stream struct {
	// Immutable after construction.
	Env        *Env
	Name       string
	quoted     []byte // the name as JSON
	Dir        string // of a file stream; "" for a memory stream
	Created    time.Time
	Replicated bool // the stream is replicated, or about to be
	// Identity is given to a new store, and is the same on all replicas; 0 generates one.
	Identity uint64
	inbox    *inbox
	quit     chan struct{} // closed to end the loop
	done     chan struct{} // closed when it has ended
	Messages store.Stream
	log      entryLog // immutable once the store is open
	// events are callbacks from the stream's Raft group, nil if it has none. The field is immutable
	// once the goroutine runs.
	events   *queue.Queue[func()]
	stepDown func(error) // makes a replicated stream step down

	config         atomic.Pointer[api.StreamConfig] // immutable once stored
	failed         atomic.Pointer[error]            // why the stream is read only, nil if it is not
	used           atomic.Int64                     // bytes that count for the account
	numVisible     atomic.Int64                     // consumers that users see
	committedIndex atomic.Uint64                    // index of the last turn that is committed, if the stream is replicated
	unopened       atomic.Pointer[[]string]         // the keys of offline, for health checks; nil for none
	key            atomic.Uint64                    // the name in a core.Position; 0 until it is needed
	snapshots      atomic.Uint32                    // see Snapshots
	stopping       atomic.Bool
	sourceCount    atomic.Int64
	savedIDs       atomic.Uint64 // the last sequence whose message id was saved
	drain          drain         // lets maintenance stop a leader briefly
	maintenance    maintenance

	busy sync.Mutex // held by whoever runs a turn, and so owns all below

	// Group names the stream's Raft group as saved with the configuration: "" until that is on disk.
	// It may be set before the goroutine runs.
	Group string

	publisher *core.Publisher
	clock     clock.Clock
	work      work // of this turn
	timer     *time.Timer
	armed     int64        // when timer fires, Unix nanoseconds; 0 for never
	scratch   store.Record // for loading
	ack       []byte       // scratch for publish acknowledgements

	changed   bool   // something is staged in the store
	index     uint64 // of the last turn that has changed anything
	committed uint64 // of the last turn that is committed
	dedupe    msgIDs // message ids, those of messages that are gone too

	broken error    // why this replica has failed; see unlessBroken
	halted error    // set by a panic, see guard
	divert Diverter // nil except around a change of leader

	subsMu    sync.Mutex           // guards subs if the stream is replicated
	subs      []*core.Subscription // of the stream's subjects
	transform *subject.Transform   // of incoming subjects, nil for none
	republish *republishRule       // nil for none
	// committedConfig is the configuration that all replicas have or will have.
	committedConfig *api.StreamConfig
	orphaned        bool         // a restart lost consumers that may have retained messages
	ending          bool         // the stream is being deleted
	consumerEnv     consumer.Env // of the consumers; immutable once the store is open
	sourceEnv       source.Env   // of the mirror or sources; immutable once the store is open

	leading
}

// Config returns the configuration in force.
func (s *Stream) Config() *api.StreamConfig { return s.config.Load() }

// loop runs until quit is closed.
func (s *Stream) loop() {
	defer close(s.done)
	defer s.timer.Stop()
	s.busy.Lock()
	if !s.guard(s.runTurns) || s.halted != nil {
		s.halt()
	}
}

// runTurns is the body of loop. It begins and ends with busy held.
func (s *Stream) runTurns() {
	if s.halted != nil {
		return
	}
	s.endTurn()
	for s.awaitWork() && s.halted == nil {
		s.runEvents()
		if s.isStuck() {
			s.waitForGroup()
			continue
		}
		s.work = s.inbox.take(s.freeWork(), s.turnBytes())
		s.runTurn()
		s.deliver(deliveryBudget)
		s.commitDeliveries()
		s.endTurn()
	}
	if s.halted != nil {
		return
	}
	s.work = s.inbox.takeAll(s.freeWork()) // what was pushed before the inbox closed
	s.runTurn()
	if s.commit() {
		s.finishEffects()
	}
	s.publisher.EndBatch()
	if !s.ending {
		s.saveDedupe()
	}
	s.closeBatches()
}

// awaitWork waits for work and locks busy. It returns false when the stream is to stop; busy then
// stays locked for good.
func (s *Stream) awaitWork() bool {
	select {
	case <-s.inbox.ready:
		s.busy.Lock()
	case <-s.timer.C:
		s.busy.Lock()
		s.armed = 0
	case <-s.quit:
		s.busy.Lock()
		return false
	}
	return true
}

// freeWork returns the part of the previous turn's memory that no effect still points to.
func (s *Stream) freeWork() work {
	if len(s.effects) > 0 && s.isReplicated() {
		return work{}
	}
	if n := len(s.waiting); n > 0 { // the chunks are returned once it is committed
		s.waiting[n-1].chunks = append(s.waiting[n-1].chunks, s.work.chunks...)
		return work{items: s.work.items}
	}
	return s.work
}

// endTurn flushes what the turn has sent, arranges the next wake-up and unlocks busy.
func (s *Stream) endTurn() {
	s.maintenance.pace.noteActive()
	s.publisher.EndBatch()
	if len(s.runnable) > 0 {
		s.inbox.signal()
	}
	if at := s.clock.Next(); at != 0 && (s.armed == 0 || at < s.armed) {
		s.armed = at
		s.timer.Reset(time.Duration(at - s.clock.Read()))
	}
	s.busy.Unlock()
}

// Work implements core.Worker: it runs a turn on the goroutine of a client that has published a few
// messages to an idle stream, which is faster than waking the stream's own. A turn that would make
// the client wait for the disk or for other work is left to the stream's goroutine.
func (s *Stream) Work() {
	if !s.busy.TryLock() {
		s.inbox.signal()
		return
	}
	if s.halted != nil || !s.guard(s.runQuickTurn) {
		s.busy.Unlock()
		s.inbox.signal() // the stream's goroutine halts
	}
}

// runQuickTurn is the body of Work. It unlocks busy.
func (s *Stream) runQuickTurn() {
	if !s.Messages.Quick() || !s.runQuietEvents() {
		s.busy.Unlock()
		s.inbox.signal()
		return
	}
	var ok bool
	if s.work, ok = s.inbox.takeFew(s.freeWork()); !ok {
		s.endTurn()
		s.inbox.signal()
		return
	}
	s.runTurn()
	if len(s.runnable) <= fewConsumers {
		s.deliver(fewDeliveries)
		s.commitDeliveries()
	}
	s.endTurn()
}

// runEvents runs the callbacks queued by the stream's Raft group. They come before the inbox.
func (s *Stream) runEvents() {
	if s.events == nil {
		return
	}
	for _, do := range s.events.PopAll(nil) {
		do()
	}
}

// runQuietEvents is runEvents for Work. It reports whether Work may go on to run a turn.
func (s *Stream) runQuietEvents() bool {
	if s.events == nil {
		return true
	}
	events, ok := s.events.PopQuiet(nil)
	for _, do := range events {
		do()
	}
	return ok && !s.mustCommit && !s.pause.isActive() && !s.drain.isRequested() // otherwise isStuck must decide
}

// isStuck reports whether a replicated stream must not begin a turn: the previous one could not be
// proposed yet, or a follower waiting for a snapshot, the store's maintenance or its next segment needs all
// turns to be committed. Meanwhile the inbox is not read, so it fills and publishers are refused.
func (s *Stream) isStuck() bool {
	if s.events == nil {
		return false
	}
	draining := s.drain.isRequested()
	if s.mustCommit = s.mustCommit || draining && s.changed; s.mustCommit || s.pause.isActive() {
		s.commitTurn()
	}
	if draining && !s.hasUncommitted() {
		s.drain.signalDone()
	}
	return s.mustCommit || draining || s.pause.isActive() || s.committed < s.index && s.FileStore().IsSegmentFull()
}

// waitForGroup unlocks busy for a stream that is stuck. Its timers and consumers wait too: the next event of
// the group wakes it.
func (s *Stream) waitForGroup() {
	s.publisher.EndBatch()
	s.armed = 0
	s.timer.Reset(lazyCommit)
	s.busy.Unlock()
}

// turnBytes returns how much of the inbox a turn takes, at least one item.
func (s *Stream) turnBytes() int {
	if s.events == nil {
		return math.MaxInt
	}
	return maxTurnBytes
}

// Limits on the deliveries that Work makes on a client's goroutine.
const (
	fewConsumers  = 4
	fewDeliveries = 16
)

// runTurn handles the items taken from the inbox, commits the result and sends the replies.
func (s *Stream) runTurn() {
	s.clock.Advance()
	size := 0
	for i := range s.work.items {
		it := &s.work.items[i]
		if size += len(it.header) + len(it.payload); size > commitBytes {
			s.commitTurn()
			s.publisher.EndBatch()
			size = 0
		}
		s.handle(it)
	}
	s.clock.Run()
	s.storeWaitingSourced()
	s.commitTurn()
}

// commitBytes roughly bounds one commit. Behind a slow disk, the inbox can hold more than should be
// in memory twice.
const commitBytes = 8 << 20

// commitTurn makes durable what was done so far, and sends the responses.
func (s *Stream) commitTurn() {
	s.appendAccepted()
	if s.mustCommit && !s.commit() {
		return
	}
	s.finishEffects()
	clear(s.recs)
	s.recs, s.owners, s.appended = s.recs[:0], s.owners[:0], 0
}

// handle dispatches one item by its kind.
func (s *Stream) handle(it *item) {
	switch it.kind {
	case itemPublish:
		if s.divert != nil && s.isDiverted(it) || !s.isLeading() { // it is stored later, or the client retries
			s.finishTraced(&publication{item: it}, trace.Outcome{Error: ErrNotLeader.Error()})
			return
		}
		s.publish(it)
		return
	case itemSource:
		it.source.Handle(&source.Message{Attempt: it.attempt, Response: it.response, Subject: it.subject, Reply: it.reply, Header: it.header, Payload: it.payload})
		return
	}
	s.appendAccepted() // the item must see earlier publishes
	switch it.kind {
	case itemConsumer:
		it.consumer.Handle(consumer.Message{Kind: it.message, Subject: it.subject, Reply: it.reply, Header: it.header, Payload: it.payload})
	case itemCall:
		it.call()
	}
}

// deliver lets each runnable consumer deliver up to budget messages.
func (s *Stream) deliver(budget int) {
	list := s.runnable
	s.runnable = s.spareRunnable[:0]
	for _, c := range list {
		c.Runnable = false
		if c.Deliver(budget) {
			s.Wake(c)
		}
	}
	clear(list)
	s.spareRunnable = list
}

// commitDeliveries commits again if consumers of a replicated stream have queued deliveries.
func (s *Stream) commitDeliveries() {
	if len(s.effects) > 0 && s.isReplicated() {
		s.mustCommit = true
		s.commitTurn()
	}
}

// deliveryBudget is how many messages one consumer delivers before the others
// and the inbox have their turn.
const deliveryBudget = 256

// Wake implements consumer.Stream: it schedules a consumer to deliver in this turn or the next.
func (s *Stream) Wake(c *consumer.Consumer) {
	if !c.Runnable && !c.Closed() {
		c.Runnable = true
		s.runnable = append(s.runnable, c)
	}
}

// shrink frees the memory left over from a burst.
func (s *Stream) shrink() {
	if !s.busy.TryLock() {
		return
	}
	defer s.busy.Unlock()
	if s.halted != nil {
		return
	}
	var quiet bool
	if s.work, quiet = s.inbox.shrink(s.freeWork()); quiet && len(s.effects) == 0 {
		s.recs, s.owners, s.effects, s.spare, s.scratch = nil, nil, nil, nil, store.Record{}
		s.publisher.Release()
	}
}

// countUsage reports the change in stored bytes to the account.
func (s *Stream) countUsage() {
	s.uncounted = 0
	n := int64(s.Messages.State().Bytes)
	if by := n - s.used.Swap(n); by != 0 {
		s.Env.Host.AddUsage(s.Config(), by)
	}
}

// Call runs fn on the stream's goroutine and returns when its changes are durable. It returns
// ErrNotLeader on a follower, ErrStreamGone if the stream stops first, or the commit's error.
func (s *Stream) Call(fn func()) error {
	return s.Read(func() {
		s.mustCommit = true
		fn()
	})
}

// Read runs fn on the leader's goroutine, and returns once the group has confirmed that this replica
// was still the leader, so that fn has read nothing stale.
func (s *Stream) Read(fn func()) error {
	err := ErrNotLeader
	if failed := s.RunThen(func() {
		if s.isLeading() {
			s.hasRead, err = true, nil
			fn()
		}
	}, nil); failed != nil {
		return failed
	}
	return err
}

// Inspect is like Call for an fn that changes nothing. It also works on a read-only stream.
func (s *Stream) Inspect(fn func()) error {
	if err := s.RunThen(fn, nil); errors.Is(err, ErrStreamGone) {
		return err
	}
	return nil
}

// RunThen runs fn on the stream's goroutine and returns the turn's error. On success it first calls
// then, if not nil, on that goroutine before the stream does anything else.
func (s *Stream) RunThen(fn, then func()) error {
	finished := make(chan error, 1)
	ok := s.inbox.push(item{kind: itemCall, call: func() {
		fn()
		s.effects = append(s.effects, effect{fn: func(err error) {
			if err == nil && then != nil {
				then()
			}
			finished <- err
		}})
	}})
	if !ok {
		return ErrStreamGone
	}
	select {
	case err := <-finished:
		return err
	case <-s.done:
		select {
		case err := <-finished:
			return err
		default:
			return ErrStreamGone
		}
	}
}

// Now returns the time of this turn, in Unix nanoseconds.
func (s *Stream) Now() int64 { return s.clock.Now() }

// Quit returns a channel that is closed when the stream is to end.
func (s *Stream) Quit() <-chan struct{} { return s.quit }

// ReturnQuota subtracts the stream's bytes from the account's usage.
func (s *Stream) ReturnQuota() { s.Env.Host.AddUsage(s.Config(), -s.used.Swap(0)) }

// FileStore returns Messages as a file store, or nil if the stream is in memory.
func (s *Stream) FileStore() *file.Store {
	f, _ := s.Messages.(*file.Store)
	return f
}
