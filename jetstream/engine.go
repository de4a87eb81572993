package jetstream

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/backup"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/migrate"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// Engine is one server's JetStream.
type Engine struct {
	// Immutable after construction.
	broker *core.Broker
	system *core.Account
	opts   Options
	log    core.Logger
	calls  *rpc.Queue[*request]
	reads  *rpc.Queue[*stream.DirectGet]

	takeover *migrate.Startup // of what a nats-server has stored

	capacity atomic.Pointer[Capacity] // in place of the same fields of opts

	// Used by all tenants together, by storage type, in bytes.
	memory, disk atomic.Int64
	// Held by all restores together while they read their archives.
	restoreMemory backup.Pool
	// Calls of the API, over all accounts.
	apiTotal, apiErrors atomic.Uint64
	batches             stream.OpenBatches
	questions           atomic.Int64 // read-only calls that are queued or running

	files   layout.Disk // what opts.FS points to
	reserve *Reserve
	folders sync.Map // lower-case folder name to the account that claimed it first

	shared  atomic.Pointer[sharing] // nil for a server that shares streams with no other; set by Start
	standby *Standby
	life    sync.Mutex // held by Start and Stop
	// enabling is held while an account gains or loses JetStream, and while files of one without it are removed.
	enabling sync.Mutex

	interest consumer.Interest // of push consumers

	mu      sync.RWMutex // guards the fields below
	tenants map[string]*tenant
	subs    []handled
	unlock  func() error
	started bool
	stop    chan struct{}
	workers group.Group
}

// handled is an internal subscription and its account.
type handled struct {
	account *core.Account
	sub     *core.Subscription
}

// apiWorkers is how many API calls are worked on at once: they wait for disks.
const apiWorkers = 16

// readers is the number of goroutines that answer direct gets.
const readers = 4

// readQueue is how many direct gets may wait.
const readQueue = 10_000

// New makes an engine that serves its API in the system account. It opens
// nothing.
func New(b *core.Broker, system *core.Account, opts Options) *Engine {
	opts.complete()
	e := &Engine{
		broker: b, system: system, opts: opts, log: b.Log(), calls: rpc.NewQueue[*request](opts.MaxCalls),
		reads:   rpc.NewQueue[*stream.DirectGet](readQueue),
		tenants: make(map[string]*tenant), stop: make(chan struct{}),
		takeover: migrate.NewStartup(b, migrate.Options{
			FS: opts.FS, Dir: opts.Dir, Originals: opts.Originals, Free: opts.Free, Cipher: opts.Cipher, Key: opts.Key, PreviousKey: opts.PreviousKey,
		}),
	}
	e.SetCapacity(Capacity{MaxMemory: opts.MaxMemory, MaxStore: opts.MaxStore, Tags: opts.Tags})
	e.reserve = e.newReserve()
	e.opts.FS, e.files.FS = &e.files, e.reserve.FS()
	e.standby = e.newStandby()
	return e
}

// newStandby creates the Standby, which decides whether this server serves streams.
func (e *Engine) newStandby() *Standby {
	o := &e.opts
	opt := StandbyOptions{Server: o.ServerName, FS: o.FS, Dir: o.Dir, Log: e.log, Claimed: o.Claimed}
	if e.sharesStreams() {
		opt.SharedBefore = cluster.HasList(o.FS, path.Join(o.Dir, "cluster"))
		opt.InUse = func() bool {
			sh := e.shared.Load()
			return sh != nil && sh.site.State().Usable
		}
	}
	return NewStandby(opt)
}

// Standby returns the component that decides whether this server serves streams.
func (e *Engine) Standby() *Standby { return e.standby }

// TakeOver imports what a nats-server has stored in the engine's folder. Call it before Start. It
// returns false if stop was closed meanwhile.
func (e *Engine) TakeOver(stop <-chan struct{}) bool {
	return e.takeover.Run(stop, e.standby.Replaced())
}

// TakingOver returns the progress of TakeOver, "" if none is running.
func (e *Engine) TakingOver() string { return e.takeover.Progress() }

// Start opens the folder of streams, recovers those of the accounts that have
// been added, and serves the API, unless another server leads. The error says
// which folder and why.
func (e *Engine) Start() error {
	e.life.Lock()
	defer e.life.Unlock()
	if e.standby.StandsBy() {
		return nil
	}
	if err := e.opts.FS.MkdirAll(e.opts.Dir); err != nil {
		return fmt.Errorf("jetstream store_dir %q: %w", e.opts.Dir, err)
	}
	unlock, err := e.opts.FS.Lock(e.opts.Dir)
	if err != nil {
		if errors.Is(err, fs.ErrPermission) { // typically a root-owned volume in a container
			err = fmt.Errorf("%w: midge's user has to be allowed to write there", err)
		}
		return fmt.Errorf("jetstream store_dir %q: %w", e.opts.Dir, err)
	}
	missing := e.reserve.IsMissing()
	if !missing {
		e.reserve.Hold() // first, since the disk may be full
	}
	if err := layout.SyncAfterKill(e.opts.FS, e.opts.Dir); err != nil {
		e.log.Warnf("JetStream store_dir %q: %v", e.opts.Dir, err)
	}
	if err := e.startSharing(); err != nil {
		return errors.Join(fmt.Errorf("jetstream store_dir %q: %w", e.opts.Dir, err), unlock())
	}
	if missing {
		e.workers.Go("jetstream reserve", e.reserve.Hold) // clients need not wait until it is written
	}
	e.mu.Lock()
	e.unlock, e.started = unlock, true
	tenants := e.tenantListLocked()
	e.mu.Unlock()
	for _, t := range tenants {
		t.change.Lock()
		t.recover()
		t.change.Unlock()
	}
	for range apiWorkers {
		e.workers.Go("jetstream api", e.serveCalls)
	}
	for range readers {
		e.workers.Go("jetstream read", e.serveReads)
	}
	e.broker.Go("jetstream upkeep", e.upkeep)
	if err := e.subscribe(); err != nil {
		return err
	}
	for _, t := range tenants {
		t.resumeOrigins()
	}
	if e.shared.Load() != nil {
		sh := e.shared.Load()
		sh.startUpkeep()
		sh.copies.Urgent = func() bool { return sh.site.State().HasFullDisk() }
		e.broker.Go("jetstream copies", func() { sh.copies.SaveAll(sh.stop) })
		e.broker.Go("jetstream regroup", func() { sh.regroup.Run(sh.stop) })
	}
	return nil
}

// isStarted reports whether the engine serves.
func (e *Engine) isStarted() bool {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.started
}

// Stop ends all streams and closes their stores. What was acknowledged is
// durable then whatever the sync interval.
func (e *Engine) Stop() {
	e.life.Lock()
	defer e.life.Unlock()
	if !e.isStarted() {
		return
	}
	if sh := e.shared.Load(); sh != nil {
		sh.copies.HandOver() // calls are still answered meanwhile
	}
	e.mu.Lock()
	e.started = false
	subs, tenants, unlock := e.subs, e.tenantListLocked(), e.unlock
	e.subs = nil
	e.mu.Unlock()
	for _, h := range subs {
		h.account.Unhandle(h.sub)
	}
	e.reads.Close() // nothing is pushed any more: started is false
	e.calls.Close()
	e.workers.Wait()
	if e.shared.Load() != nil {
		e.shared.Load().leaveServers()
	}
	close(e.stop)
	for _, t := range tenants {
		t.stop()
	}
	e.enabling.Lock() // discardStored may be under way
	e.files.NoteStopped(e.opts.Dir)
	e.enabling.Unlock()
	if err := unlock(); err != nil {
		e.log.Warnf("JetStream release %s: %v", e.opts.Dir, err)
	}
}

func (e *Engine) tenantListLocked() []*tenant {
	return slices.Collect(maps.Values(e.tenants))
}

// Enable enables JetStream for an account or changes its limits. If there are tiers, they replace
// limits.
func (e *Engine) Enable(acc *core.Account, limits api.AccountLimits, tiers Tiers) error {
	e.enabling.Lock()
	defer e.enabling.Unlock()
	e.mu.Lock()
	t := e.tenants[acc.Name()]
	fresh, started := t == nil, e.started
	if fresh {
		t = newTenant(e, acc)
		e.tenants[acc.Name()] = t
		if started { // no stream is created before recovery is done
			t.change.Lock()
		}
	}
	e.mu.Unlock()
	t.setLimits(limits, tiers)
	if fresh && started {
		func() {
			defer t.change.Unlock()
			t.recover()
		}()
		t.resumeOrigins()
		e.reconcileAccount(t.name)
	}
	return nil
}

// Enabled returns the accounts that have JetStream, in no order.
func (e *Engine) Enabled() []string {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return slices.Collect(maps.Keys(e.tenants))
}

// EnableAll enables the accounts of the engine that this one replaces.
func (e *Engine) EnableAll(old *Engine) {
	for _, t := range old.tenantList() {
		t.mu.RLock()
		limits, tiers := t.limits, t.tiers
		t.mu.RUnlock()
		_ = e.Enable(t.account, limits, tiers)
	}
}

// Disable takes JetStream away from an account. Its streams stay on disk.
func (e *Engine) Disable(name string) {
	e.enabling.Lock()
	defer e.enabling.Unlock()
	e.mu.Lock()
	t := e.tenants[name]
	delete(e.tenants, name)
	e.mu.Unlock()
	if t != nil {
		t.stop()
		time.AfterFunc(disabledDelay, func() { e.reconcileAccount(name) })
	}
}

// disabledDelay is how long the reconciler leaves an account alone that has lost JetStream. If it was
// deleted, a lookup must not fetch its token from a server that is about to delete it too.
const disabledDelay = 5 * time.Second

// tenant returns an account's tenant, nil if it has no JetStream.
func (e *Engine) tenant(name string) *tenant {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.tenants[name]
}

// tenantList lists the tenants.
func (e *Engine) tenantList() []*tenant {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.tenantListLocked()
}

// isFull reports whether the server has no room for size bytes more.
func (e *Engine) isFull(s api.Storage, size int64) bool {
	c := e.capacity.Load()
	if s == api.MemoryStorage {
		return c.MaxMemory > 0 && e.memory.Load()+size > c.MaxMemory
	}
	return c.MaxStore > 0 && e.disk.Load()+size > c.MaxStore || e.reserve.IsFull()
}

// dir returns where the accounts' folders are.
func (e *Engine) dir() string { return path.Join(e.opts.Dir, "jetstream") }

// upkeep runs the streams' background work: periodic syncs, checkpoints and compaction.
func (e *Engine) upkeep() {
	sync := func() { e.eachStream((*stream.Stream).Sync) } // even with SyncAlways, a stream may be async
	Run(e.stop, e.opts.SyncInterval, e.maintainStreams, sync)
}

func (e *Engine) maintainStreams(tick int) {
	e.reserve.Update()
	budget := stream.ScrubBytes
	e.eachStream(func(s *stream.Stream) { budget -= s.Upkeep(tick, budget) })
	for _, t := range e.tenantList() {
		t.streamEnv.Readers.DeleteUnused()
	}
}

// eachStream calls fn for every stream that is not stopping, in no order.
func (e *Engine) eachStream(fn func(*stream.Stream)) {
	for _, t := range e.tenantList() {
		for _, s := range t.listUnsorted() {
			fn(s)
		}
	}
}

// SubscriptionChanged implements core.SubscriptionObserver: push consumers recheck the interest in
// their deliver subjects.
func (e *Engine) SubscriptionChanged(s *core.Subscription, _ int32) {
	e.interest.SubscriptionChanged(s)
}

// FarInterestChanged is called when another cluster gains or loses interest in a subject of an
// account. An empty subj stands for any subject.
func (e *Engine) FarInterestChanged(account, subj string) {
	e.interest.FarInterestChanged(account, subj)
}
