package stream

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/queue"
	"github.com/midge-nats/midge/internal/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/clock"
	"github.com/midge-nats/midge/jetstream/consumer"
	"github.com/midge-nats/midge/jetstream/dedupe"
	"github.com/midge-nats/midge/jetstream/entry"
	"github.com/midge-nats/midge/jetstream/origin"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/trace"
)

// Stream is one stream. Its goroutine runs loop; see Work for who else does.
type Stream struct {
	// Immutable after construction.
	Env     *Env
	Name    string
	quoted  []byte // the name as JSON
	Dir     string // of a file stream; "" for a memory stream
	Created time.Time
	Copied  bool // there are other copies, or shall be
	// Identity is that of a new store, which the copies of a stream have in common; 0 makes one.
	Identity uint64
	inbox    *inbox
	quit     chan struct{} // closed to end the loop
	done     chan struct{} // closed when it has ended
	Messages store.Stream
	log      entry.Log // immutable once the store is open
	// events are what the group of a stream with copies tells, nil for one without; immutable
	// once the goroutine runs.
	events *queue.Queue[func()]
	giveUp func(error) // of a stream with copies: it cannot go on leading

	config      atomic.Pointer[api.StreamConfig] // immutable once stored
	failed      atomic.Pointer[error]            // why the stream is read only, nil if it is not
	used        atomic.Int64                     // bytes that count for the account
	shown       atomic.Int64                     // consumers that users see
	agreedIndex atomic.Uint64                    // index of the last turn that is agreed on, where there are copies
	stopping    atomic.Bool
	originCount atomic.Int64
	savedIDs    atomic.Uint64 // the last sequence whose message id was saved
	drain       entry.Drain   // by which upkeep stops a leader for a moment
	scrubbing   scrub         // owned by upkeep

	busy sync.Mutex // held by whoever runs a turn, and so owns all below

	// Group is the group of the copies, as it is saved with the configuration: "" until that is on
	// disk. It may be set before the goroutine runs.
	Group string

	publisher *core.Publisher
	clock     clock.Clock
	work      work // of this turn
	timer     *time.Timer
	armed     int64        // when timer fires, Unix nanoseconds; 0 for never
	scratch   store.Record // for loading
	ack       []byte       // scratch for answers

	changed bool       // something is staged in the store
	index   uint64     // of the last turn that has changed anything
	agreed  uint64     // of the last turn that is agreed on
	dedupe  dedupe.IDs // message ids, those of messages that are gone too

	subsMu    sync.Mutex           // guards subs where the stream has copies
	subs      []*core.Subscription // of the stream's subjects
	transform *subject.Transform   // of incoming subjects, nil for none
	republish *republish           // nil for none
	// agreedConfig is the configuration that all copies have, or are to have.
	agreedConfig *api.StreamConfig
	offline      map[string]string // file names of consumers that cannot be opened, and why; immutable
	orphaned     bool              // consumers have ended with the server before, which may have kept messages
	ending       bool              // the stream is being deleted
	consumerEnv  consumer.Env      // of the consumers; immutable once the store is open
	originEnv    origin.Env        // of the origins; immutable once the store is open

	leading
}

// Config returns the configuration in force.
func (s *Stream) Config() *api.StreamConfig { return s.config.Load() }

// loop runs until quit is closed.
func (s *Stream) loop() {
	defer close(s.done)
	defer s.timer.Stop()
	s.busy.Lock()
	s.endTurn()
	for s.awaitWork() {
		s.runEvents()
		if s.isStuck() {
			s.waitForGroup()
			continue
		}
		s.work = s.inbox.take(s.freeWork(), s.turnBytes())
		s.turn()
		s.deliver(deliveryBudget)
		s.commitDeliveries()
		s.endTurn()
	}
	s.work = s.inbox.takeAll(s.freeWork()) // what was pushed before the inbox closed
	s.turn()
	s.commit()
	s.finishEffects()
	s.publisher.EndBatch()
	if !s.ending {
		s.saveDedupe()
	}
	s.closeBatches()
}

// awaitWork returns with busy held when there is something to do, and false when the
// stream ends: nobody gets busy any more then.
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

// endTurn ends a turn: what it has to say leaves, busy is free, and the goroutine
// will look again when there is more to do.
func (s *Stream) endTurn() {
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

// Work implements core.Worker: a client that has brought few messages, to a
// stream that has nothing else to do, has them stored on its own goroutine.
// Waking another one takes longer than all of the rest. What would make the
// client wait for a disk, or for others, is left to the stream's goroutine.
func (s *Stream) Work() {
	if !s.busy.TryLock() {
		s.inbox.signal()
		return
	}
	if !s.Messages.Quick() || !s.runLeftEvents() {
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
	s.turn()
	if len(s.runnable) <= fewConsumers {
		s.deliver(fewDeliveries)
		s.commitDeliveries()
	}
	s.endTurn()
}

// runEvents does what the group of a stream with copies has told, which goes before all that
// clients want.
func (s *Stream) runEvents() {
	if s.events == nil {
		return
	}
	for _, do := range s.events.PopAll(nil) {
		do()
	}
}

// runLeftEvents is runEvents for Work. It reports whether there is nothing that is the goroutine's.
func (s *Stream) runLeftEvents() bool {
	if s.events == nil {
		return true
	}
	events, ok := s.events.PopQuiet(nil)
	for _, do := range events {
		do()
	}
	return ok && !s.must && !s.pause.Active() && !s.drain.IsWanted() // else isStuck has to decide
}

// isStuck reports whether a stream with copies must not begin a turn: the one before could not be proposed
// yet, or something needs a moment in which all is agreed on. That is a copy that waits for the state,
// the store's upkeep, or its next segment. Meanwhile the inbox fills, and publishers hear of it.
func (s *Stream) isStuck() bool {
	if s.events == nil {
		return false
	}
	draining := s.drain.IsWanted()
	if s.must = s.must || draining && s.changed; s.must || s.pause.Active() {
		s.commitTurn()
	}
	if draining && !s.isAhead() {
		s.drain.NoteDone()
	}
	return s.must || draining || s.pause.Active() || s.agreed < s.index && s.Messages.(*file.Store).IsSegmentFull()
}

// waitForGroup frees busy for a stream that is stuck. Its timers and consumers wait too: the next event of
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
	return entry.TurnBytes
}

// What a client's goroutine delivers at most of what it has brought.
const (
	fewConsumers  = 4
	fewDeliveries = 16
)

// turn handles the items that were taken, makes the result durable and sends the
// answers.
func (s *Stream) turn() {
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
	s.copyWaiting()
	s.commitTurn()
}

// commitBytes is how much one commit takes, about: behind a slow disk more may
// wait than should be in memory twice.
const commitBytes = 8 << 20

// commitTurn makes durable what was done so far, and sends the answers.
func (s *Stream) commitTurn() {
	s.append()
	if s.must && !s.commit() {
		return
	}
	s.finishEffects()
	clear(s.recs)
	s.recs, s.owners, s.appended = s.recs[:0], s.owners[:0], 0
}

// handle sorts one item to whoever knows what to do with it.
func (s *Stream) handle(it *item) {
	switch it.kind {
	case itemPublish:
		if !s.isLeading() { // it came before, and whoever sent it tries again
			s.finishTraced(&publication{item: it}, trace.Outcome{Error: ErrNotLeader.Error()})
			return
		}
		s.publish(it)
		return
	case itemOrigin:
		it.origin.Handle(&origin.Message{Attempt: it.attempt, Answer: it.answer, Subject: it.subject, Reply: it.reply, Header: it.header, Payload: it.payload})
		return
	}
	s.append() // what came before has happened before
	switch it.kind {
	case itemConsumer:
		it.consumer.Handle(consumer.Message{Kind: it.message, Subject: it.subject, Reply: it.reply, Header: it.header, Payload: it.payload})
	case itemCall:
		it.call()
	}
}

// deliver has each consumer that may have something to deliver send up to budget
// messages.
func (s *Stream) deliver(budget int) {
	list := s.runnable
	s.runnable = s.resting[:0]
	for _, c := range list {
		c.Runnable = false
		if c.Deliver(budget) {
			s.Wake(c)
		}
	}
	clear(list)
	s.resting = list
}

// deliveryBudget is how many messages one consumer delivers before the others
// and the inbox have their turn.
const deliveryBudget = 256

// Wake implements consumer.Stream: it has a consumer deliver at the end of this turn or the next.
func (s *Stream) Wake(c *consumer.Consumer) {
	if !c.Runnable && !c.Closed() {
		c.Runnable = true
		s.runnable = append(s.runnable, c)
	}
}

// tidy frees the memory of a burst that is over.
func (s *Stream) tidy() {
	if !s.busy.TryLock() {
		return
	}
	defer s.busy.Unlock()
	var quiet bool
	if s.work, quiet = s.inbox.tidy(s.freeWork()); quiet && len(s.effects) == 0 {
		s.recs, s.owners, s.effects, s.spare, s.scratch = nil, nil, nil, nil, store.Record{}
		s.publisher.Release()
	}
}

// countUsage counts for the account how much is stored.
func (s *Stream) countUsage() {
	s.uncounted = 0
	n := int64(s.Messages.State().Bytes)
	if by := n - s.used.Swap(n); by != 0 {
		s.Env.Host.AddUsage(s.Config().Storage, by)
	}
}

// Call runs fn on the stream's goroutine and returns when what it changed is
// durable. Errors: errStreamGone when the stream ends first; the commit's.
func (s *Stream) Call(fn func()) error {
	return s.Read(func() {
		s.must = true
		fn()
	})
}

// Read runs fn on the goroutine of a stream that leads, and returns when it is sure that no other copy
// had taken over by then: what fn has read was not out of date.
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

// Inspect is call for what changes nothing: it works on a stream that is read only.
func (s *Stream) Inspect(fn func()) error {
	if err := s.RunThen(fn, nil); errors.Is(err, ErrStreamGone) {
		return err
	}
	return nil
}

// RunThen runs fn on the stream's goroutine and returns the error of the turn. Without
// one it calls tell there before anything else happens on the stream.
func (s *Stream) RunThen(fn, tell func()) error {
	finished := make(chan error, 1)
	ok := s.inbox.push(item{kind: itemCall, call: func() {
		fn()
		s.effects = append(s.effects, effect{fn: func(err error) {
			if err == nil && tell != nil {
				tell()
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

// ReturnQuota subtracts from the account what the stream has counted.
func (s *Stream) ReturnQuota() { s.Env.Host.AddUsage(s.Config().Storage, -s.used.Swap(0)) }
