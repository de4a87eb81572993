package reconcile

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// The delay before an account's out-of-sync streams are retried doubles from minDelay to maxDelay.
const (
	minDelay = 50 * time.Millisecond
	maxDelay = 10 * time.Second
)

// State indicates whether a stream matches its assignment and, if it does not, why.
type State uint8

// The states.
const (
	InSync   State = iota
	Starting       // the server is starting, and cannot tell yet whether the stream matches
	Waiting        // the stream is waiting for another server, an account or an operator
	Failed         // a step has failed on this server
)

// Result is the outcome of reconciling a stream once.
type Result struct {
	State  State
	Reason string // the reason why the stream is not in sync
	// Missing is set if the stream is not open on this server. NoAccount is set if the reason is that its account is
	// not loaded or has no JetStream.
	Missing, NoAccount bool
	// RetryAt is when the next step is due, or zero if that is not known. The Loop then retries no later.
	RetryAt time.Time
}

// Status is the last result of a stream that is out of sync.
type Status struct {
	meta.Key
	Result
	Since time.Time // when the stream entered its current State
}

// Loop reconciles streams until they match their assignments. Each account with queued streams has its own goroutine,
// so an account that blocks does not delay the others. The methods of Loop never block, and are safe for concurrent
// use.
type Loop struct {
	// Go runs f on a new goroutine. Go and Reconcile are both required, and must not change after construction.
	Go func(name string, f func())
	// Reconcile takes all steps that are currently possible for the given streams, and returns a result for each
	// stream.
	Reconcile func(account string, streams []string) []Result

	mu       sync.Mutex // guards the fields below, and the fields of each account
	running  bool
	accounts map[string]*accountReconcileState // the accounts with queued or out-of-sync streams, by name
}

// accountReconcileState is the reconciliation state of one account's streams.
type accountReconcileState struct {
	queue             []string        // the names of the streams to reconcile next
	queued            map[string]bool // the names in queue, as a set
	changeQueued      bool            // the queue contains a stream that was queued by Add rather than Retry
	hasGoroutine      bool            // a goroutine is running for the account
	reconcilingChange bool            // the goroutine is reconciling a stream that was queued by Add
	outOfSync         map[string]Status
	delay             time.Duration // the current retry delay
	timer             *time.Timer   // the retry timer; nil if no retry is scheduled
}

// Start starts reconciling. Until it is called, streams are only queued.
func (l *Loop) Start() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running = true
	for name, a := range l.accounts {
		l.startWorkerIfNeededLocked(name, a)
	}
}

// Stop stops reconciling and cancels the scheduled retries. It does not wait for a running call of Reconcile.
func (l *Loop) Stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running = false
	for _, a := range l.accounts {
		a.stopTimer()
	}
}

// Add queues a stream whose assignment or local state has changed.
func (l *Loop) Add(k meta.Key) { l.enqueue(k, true) }

// Retry queues a stream that is not known to have changed. Unlike Add, it does not affect the result of IsCaughtUp.
func (l *Loop) Retry(k meta.Key) { l.enqueue(k, false) }

func (l *Loop) enqueue(k meta.Key, changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.accounts[k.Account]
	if a == nil {
		if l.accounts == nil {
			l.accounts = make(map[string]*accountReconcileState)
		}
		a = &accountReconcileState{queued: make(map[string]bool), outOfSync: make(map[string]Status)}
		l.accounts[k.Account] = a
	}
	a.push(k.Stream)
	a.changeQueued = a.changeQueued || changed
	l.startWorkerIfNeededLocked(k.Account, a)
}

func (a *accountReconcileState) push(stream string) {
	if !a.queued[stream] {
		a.queued[stream], a.queue = true, append(a.queue, stream)
	}
}

func (a *accountReconcileState) stopTimer() {
	if a.timer != nil {
		a.timer.Stop()
		a.timer = nil
	}
}

func (l *Loop) startWorkerIfNeededLocked(name string, a *accountReconcileState) {
	if l.running && !a.hasGoroutine && len(a.queue) > 0 {
		a.hasGoroutine = true
		l.Go("jetstream reconcile", func() { l.reconcileQueued(name, a) })
	}
}

// reconcileQueued reconciles an account's queued streams until there are none.
func (l *Loop) reconcileQueued(name string, a *accountReconcileState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.running && len(a.queue) > 0 {
		streams := a.queue
		a.queue = nil
		a.queued = make(map[string]bool)
		a.reconcilingChange = a.changeQueued
		a.changeQueued = false
		l.mu.Unlock()
		results := l.Reconcile(name, streams)
		l.mu.Lock()
		a.reconcilingChange = false
		for i, stream := range streams {
			a.recordResult(meta.Key{Account: name, Stream: stream}, results[i])
		}
		l.scheduleRetryLocked(name, a)
	}
	a.hasGoroutine = false
	if len(a.outOfSync)+len(a.queue) == 0 {
		delete(l.accounts, name)
	}
}

// recordResult stores the result of reconciling a stream. If the stream is out of sync and its State has changed,
// recordResult resets the retry delay, so that the stream is retried soon.
func (a *accountReconcileState) recordResult(k meta.Key, r Result) {
	old, known := a.outOfSync[k.Stream]
	switch {
	case r.State == InSync:
		delete(a.outOfSync, k.Stream)
	case known && old.State == r.State:
		a.outOfSync[k.Stream] = Status{k, r, old.Since}
	default:
		a.outOfSync[k.Stream] = Status{k, r, time.Now()}
		a.stopTimer()
		a.delay = 0
	}
}

// scheduleRetryLocked starts the retry timer for an account's out-of-sync streams, unless the timer is already running.
func (l *Loop) scheduleRetryLocked(name string, a *accountReconcileState) {
	if len(a.outOfSync) == 0 {
		a.stopTimer()
	}
	if len(a.outOfSync) == 0 || a.timer != nil || !l.running {
		return
	}
	a.delay = min(max(2*a.delay, minDelay), maxDelay)
	delay := a.delay
	for _, s := range a.outOfSync {
		if left := time.Until(s.RetryAt); left > 0 {
			delay = min(delay, left)
		}
	}
	var timer *time.Timer
	timer = time.AfterFunc(delay, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if a.timer != timer {
			return // the timer was stopped after it had already fired
		}
		a.timer = nil
		for stream := range a.outOfSync {
			a.push(stream)
		}
		l.startWorkerIfNeededLocked(name, a)
	})
	a.timer = timer
}

// IsCaughtUp reports whether every stream queued by Add has been reconciled at least once, and no stream is in the
// state Starting.
func (l *Loop) IsCaughtUp() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range l.accounts {
		if a.changeQueued || a.reconcilingChange {
			return false
		}
		for _, s := range a.outOfSync {
			if s.State == Starting {
				return false
			}
		}
	}
	return true
}

// Status returns the last result of a stream that is out of sync. For any other stream it returns a Status whose State
// is InSync.
func (l *Loop) Status(k meta.Key) Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.accounts[k.Account]; a != nil {
		return a.outOfSync[k.Stream]
	}
	return Status{}
}

// OutOfSync returns the streams that are out of sync, sorted by account and name.
func (l *Loop) OutOfSync() (list []Status) {
	l.mu.Lock()
	for _, a := range l.accounts {
		for _, s := range a.outOfSync {
			list = append(list, s)
		}
	}
	l.mu.Unlock()
	slices.SortFunc(list, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Stream, b.Stream))
	})
	return list
}
