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
	broker   *core.Broker
	system   *core.Account
	opts     Options
	log      core.Logger
	requests *rpc.Queue[*request]
	reads    *rpc.Queue[*stream.DirectGet]

	migration *migrate.Startup // migrates what a nats-server has stored

	capacity atomic.Pointer[Capacity] // in place of the same fields of opts

	// Used by all accounts together, by storage type, in bytes.
	memory, disk atomic.Int64
	// Held by all restores together while they read their archives.
	restoreMemory backup.Pool
	// API requests, over all accounts.
	apiTotal, apiErrors atomic.Uint64
	batches             stream.OpenBatches
	infoRequests        atomic.Int64 // read-only requests that are queued or running

	files   layout.Disk // what opts.FS points to
	reserve *reserve
	dirs    sync.Map // lower-case directory name to the account that claimed it first

	cluster atomic.Pointer[clusterEngine] // nil on a standalone server; set by Start
	standby *Standby
	life    sync.Mutex // held by Start and Stop
	// enabling is held while an account gains or loses JetStream, and while files of one without it are removed.
	enabling sync.Mutex

	interest consumer.Interest // of push consumers

	mu       sync.RWMutex // guards the fields below
	accounts map[string]*account
	subs     []internalSub
	unlock   func() error
	started  bool
	stop     chan struct{}
	workers  group.Group
}

// internalSub is an internal subscription and its account.
type internalSub struct {
	account *core.Account
	sub     *core.Subscription
}

// apiWorkers is how many API requests are handled concurrently: they may wait for the disk.
const apiWorkers = 16

// readers is the number of goroutines that serve direct gets.
const readers = 4

// readQueue is how many direct gets may wait.
const readQueue = 10_000

// New returns an engine that serves its API in the system account. It opens nothing.
func New(b *core.Broker, system *core.Account, opts Options) *Engine {
	opts.complete()
	e := &Engine{
		broker: b, system: system, opts: opts, log: b.Log(), requests: rpc.NewQueue[*request](opts.MaxRequests),
		reads:    rpc.NewQueue[*stream.DirectGet](readQueue),
		accounts: make(map[string]*account), stop: make(chan struct{}),
		migration: migrate.NewStartup(b, migrate.Options{
			FS: opts.FS, Dir: opts.Dir, Originals: opts.Originals, Free: opts.Free, Cipher: opts.Cipher, Key: opts.Key, PreviousKey: opts.PreviousKey,
		}),
	}
	e.SetCapacity(Capacity{MaxMemory: opts.MaxMemory, MaxStore: opts.MaxStore, Tags: opts.Tags})
	e.reserve = e.newReserve()
	e.opts.FS, e.files.FS = &e.files, e.reserve.wrapFS()
	e.standby = e.newStandby()
	return e
}

// newStandby creates the Standby, which decides whether this server serves streams.
func (e *Engine) newStandby() *Standby {
	o := &e.opts
	opt := standbyOptions{Server: o.ServerName, FS: o.FS, Dir: o.Dir, Log: e.log, Claimed: o.Claimed}
	if e.isClusterConfigured() {
		return newClusteredStandby(opt, cluster.HasMeta(o.FS, path.Join(o.Dir, "cluster")), e.isMetaUsable)
	}
	return newSingleStandby(opt)
}

// Standby returns the component that decides whether this server serves streams.
func (e *Engine) Standby() *Standby { return e.standby }

// Migrate imports what a nats-server has stored in the store directory. Call it before Start. It returns false
// if stop was closed meanwhile.
func (e *Engine) Migrate(stop <-chan struct{}) bool {
	return e.migration.Run(stop, e.standby.Replaced())
}

// Migrating returns the progress of Migrate, "" if none is running.
func (e *Engine) Migrating() string { return e.migration.Progress() }

// Start opens the store directory, recovers those of the accounts that have been added, and serves the API,
// unless another server leads. The error says which directory and why.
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
	missing := e.reserve.isMissing()
	if !missing {
		e.reserve.fill() // first, since the disk may be full
	}
	if err := layout.SyncAfterKill(e.opts.FS, e.opts.Dir); err != nil {
		e.log.Warnf("JetStream store_dir %q: %v", e.opts.Dir, err)
	}
	if err := e.startCluster(); err != nil {
		return errors.Join(fmt.Errorf("jetstream store_dir %q: %w", e.opts.Dir, err), unlock())
	}
	if missing {
		e.workers.Go("jetstream reserve", e.reserve.fill) // clients need not wait until it is written
	}
	e.mu.Lock()
	e.unlock, e.started = unlock, true
	accounts := e.accountListLocked()
	e.mu.Unlock()
	for _, acc := range accounts {
		acc.change.Lock()
		acc.recover()
		acc.change.Unlock()
	}
	for range apiWorkers {
		e.workers.Go("jetstream api", e.serveRequests)
	}
	for range readers {
		e.workers.Go("jetstream read", e.serveReads)
	}
	e.broker.Go("jetstream maintenance", e.maintain)
	if err := e.subscribe(); err != nil {
		return err
	}
	for _, acc := range accounts {
		acc.resumeSources()
	}
	e.startClusterWork()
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
	e.transferStreams() // requests are still served meanwhile
	e.mu.Lock()
	e.started = false
	subs, accounts, unlock := e.subs, e.accountListLocked(), e.unlock
	e.subs = nil
	e.mu.Unlock()
	for _, h := range subs {
		h.account.Unhandle(h.sub)
	}
	e.reads.Close() // nothing is pushed any more: started is false
	e.requests.Close()
	e.workers.Wait()
	e.leaveCluster()
	close(e.stop)
	for _, acc := range accounts {
		acc.stop()
	}
	e.enabling.Lock() // discardStored may be under way
	e.files.NoteStopped(e.opts.Dir)
	e.enabling.Unlock()
	if err := unlock(); err != nil {
		e.log.Warnf("JetStream release %s: %v", e.opts.Dir, err)
	}
}

func (e *Engine) accountListLocked() []*account {
	return slices.Collect(maps.Values(e.accounts))
}

// Enable enables JetStream for an account or changes its limits. If there are tiers, they replace
// limits.
func (e *Engine) Enable(ca *core.Account, limits api.AccountLimits, tiers Tiers) error {
	e.enabling.Lock()
	defer e.enabling.Unlock()
	e.mu.Lock()
	acc := e.accounts[ca.Name()]
	fresh, started := acc == nil, e.started
	if fresh {
		acc = newAccount(e, ca)
		e.accounts[ca.Name()] = acc
		if started { // no stream is created before recovery is done
			acc.change.Lock()
		}
	}
	e.mu.Unlock()
	acc.setLimits(limits, tiers)
	if fresh && started {
		func() {
			defer acc.change.Unlock()
			acc.recover()
		}()
		acc.resumeSources()
		e.reconcileAccount(acc.name)
	}
	return nil
}

// EnabledAccounts returns the accounts that have JetStream, in no order.
func (e *Engine) EnabledAccounts() []string {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return slices.Collect(maps.Keys(e.accounts))
}

// EnableAll enables the accounts of the engine that this one replaces.
func (e *Engine) EnableAll(old *Engine) {
	for _, acc := range old.accountList() {
		acc.mu.RLock()
		limits, tiers := acc.limits, acc.tiers
		acc.mu.RUnlock()
		_ = e.Enable(acc.core, limits, tiers)
	}
}

// Disable takes JetStream away from an account. Its streams stay on disk.
func (e *Engine) Disable(name string) {
	e.enabling.Lock()
	defer e.enabling.Unlock()
	e.mu.Lock()
	acc := e.accounts[name]
	delete(e.accounts, name)
	e.mu.Unlock()
	if acc != nil {
		acc.stop()
		time.AfterFunc(disabledDelay, func() { e.reconcileAccount(name) })
	}
}

// disabledDelay is how long the reconciler leaves an account alone that has lost JetStream. If it was
// deleted, a lookup must not fetch its token from a server that is about to delete it too.
const disabledDelay = 5 * time.Second

// account returns the JetStream state of an account, or nil if it has no JetStream.
func (e *Engine) account(name string) *account {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.accounts[name]
}

// accountList returns the accounts that have JetStream, in no order.
func (e *Engine) accountList() []*account {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.accountListLocked()
}

// isFull reports whether the server has no space for size bytes more.
func (e *Engine) isFull(s api.Storage, size int64) bool {
	c := e.capacity.Load()
	if s == api.MemoryStorage {
		return c.MaxMemory > 0 && e.memory.Load()+size > c.MaxMemory
	}
	return c.MaxStore > 0 && e.disk.Load()+size > c.MaxStore || e.reserve.isFull()
}

// dir returns the parent of the accounts' directories.
func (e *Engine) dir() string { return path.Join(e.opts.Dir, "jetstream") }

// maintain runs the streams' background work: periodic syncs, checkpoints and compaction.
func (e *Engine) maintain() {
	sync := func() { e.eachStream((*stream.Stream).Sync) } // even with SyncAlways, a stream may be async
	runMaintenance(e.stop, e.opts.SyncInterval, e.maintainStreams, sync)
}

func (e *Engine) maintainStreams(tick int) {
	e.reserve.update()
	budget := stream.ScrubBytes
	e.eachStream(func(s *stream.Stream) { budget -= s.RunMaintenance(tick, budget) })
	for _, acc := range e.accountList() {
		acc.streamEnv.Readers.DeleteUnused()
	}
}

// eachStream calls fn for every stream that is not stopping, in no order.
func (e *Engine) eachStream(fn func(*stream.Stream)) {
	for _, acc := range e.accountList() {
		for _, s := range acc.listUnsorted() {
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
