package jetstream

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/redo"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/backup"
	"github.com/midge-nats/midge/jetstream/internal/catalog"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/migrate"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// Engine is one server's JetStream.
type Engine struct {
	// Immutable after construction.
	broker    *core.Broker
	system    *core.Account
	opts      Options
	stateDir  string
	log       core.Logger
	startedAt time.Time
	requests  *rpc.Queue[*request]
	reads     *rpc.Queue[*stream.DirectGet]

	migration *migrate.StartupMigrator // migrates the streams that a nats-server has stored

	limits             atomic.Pointer[api.AssetLimits] // replaces opts.Limits
	hasFullAckSubjects atomic.Bool                     // replaces opts.FullAckSubjects

	capacity atomic.Pointer[Capacity] // the storage limits and placement tags in force; a reload updates this field and leaves opts unchanged
	// defaultMaxStore is the default of max_file_store in bytes, and peakDefaultMaxStore its highest value since the
	// start.
	defaultMaxStore, peakDefaultMaxStore atomic.Int64

	hasNewLimits atomic.Bool // an account's limits were set since warnOfExcessLimits has last looked

	// The bytes that all accounts together have stored, by storage type.
	memoryBytes, diskBytes atomic.Int64
	// claimedMemoryBytes and claimedDiskBytes count the accepted messages that are not in memoryBytes or diskBytes yet.
	claimedMemoryBytes, claimedDiskBytes atomic.Int64
	// allowance tracks the growth of the replicated streams that this server leads, in all accounts.
	allowance allowance
	// restoreMemory accounts for the memory that all running restores together use to read their archives.
	restoreMemory backup.MemoryPool
	// The number of API requests and of API errors, summed over all accounts.
	apiTotal, apiErrors atomic.Uint64
	batches             stream.OpenBatches // counts the publish batches in progress
	numInfoRequests     atomic.Int64       // read-only requests that are queued or running
	// numContinuedSearches counts the running steps of searches that are not their first.
	numContinuedSearches atomic.Int32

	files    layout.SyncTrackingFS // the file system; opts.FS wraps this field
	reserve  *diskReserve          // disk space that is set aside for when the disk is full
	redo     *redo.Log             // lets streams share syncs
	catalogs *catalog.Server       // what the catalogs of all accounts share

	cluster     atomic.Pointer[clusterEngine] // nil on a standalone server; set by Start
	standby     *Standby
	lifecycleMu sync.Mutex // held by Start and Stop
	// enableMu is held while JetStream is enabled or disabled for an account, and while the files of an account
	// without JetStream are removed.
	enableMu sync.Mutex
	// reservationMu is held while a change reserves max_bytes for a stream on this server.
	reservationMu sync.Mutex

	interest consumer.InterestNotifier // tracks interest in the deliver subjects of push consumers

	mu        sync.RWMutex // guards the fields below
	accounts  map[string]*account
	inUse     map[string]*account // see accountsInUse
	subs      []internalSub
	unlockDir func() error
	started   bool
	stop      chan struct{}
	workers   group.Group
}

// internalSub is an internal subscription and its account.
type internalSub struct {
	account *core.Account
	sub     *core.Subscription
}

// apiWorkers is the number of API requests that are handled concurrently. There are several workers because a request
// may wait for the disk.
const apiWorkers = 16

// directGetWorkers is the number of goroutines that serve direct gets.
const directGetWorkers = 4

// maxQueuedDirectGets is the maximum number of queued direct gets.
const maxQueuedDirectGets = 10_000

// New returns an engine that serves its API in the system account. No files are opened until the engine is started.
func New(b *core.Broker, system *core.Account, opts Options) *Engine {
	opts.setDefaults()
	e := &Engine{
		broker: b, system: system, opts: opts, log: b.Log(), requests: rpc.NewQueue(opts.MaxRequests, (*request).size),
		reads:    rpc.NewQueue(maxQueuedDirectGets, directGetSize),
		accounts: make(map[string]*account), inUse: make(map[string]*account), stop: make(chan struct{}), startedAt: time.Now().UTC(),
		migration: migrate.NewStartupMigrator(b, migrate.Options{
			FS: opts.FS, Dir: opts.Dir, Originals: opts.MigrationSource, Free: opts.FreeBytes, Cipher: opts.Cipher,
			Key: opts.Key, PreviousKey: opts.PreviousKey,
		}),
	}
	e.stateDir = e.findStateDir()
	e.SetCapacity(opts.Capacity)
	e.SetLimits(opts.Limits)
	e.SetFullAckSubjects(opts.FullAckSubjects)
	e.reserve = e.newDiskReserve()
	e.files.FS = e.reserve.wrapFS()
	e.opts.FS = layout.KeyedFS{FS: &e.files, Cipher: opts.Cipher, Key: opts.Key, PreviousKey: opts.PreviousKey}
	e.redo = redo.New(e.opts.FS, opts.Dir, e.stateDir, e.logRedoProblem)
	e.standby = e.newStandby()
	e.catalogs = e.newCatalogServer()
	e.updateDefaultMaxStore()
	return e
}

// newStandby creates the Standby, which decides whether this server serves streams.
func (e *Engine) newStandby() *Standby {
	o := &e.opts
	opt := standbyModeOptions{Server: o.ServerName, FS: o.FS, Dir: o.Dir, Log: e.log, OnClaimChange: o.OnClaimChange}
	if e.isClusterConfigured() {
		return newClusteredStandby(opt, e.hadMetaGroup(), e.isMetaBootstrapped)
	}
	return newSingleLeaderStandby(opt)
}

// Standby returns the component that decides whether this server serves streams.
func (e *Engine) Standby() *Standby { return e.standby }

// MigrateFromNATSServer imports the streams that a nats-server has stored in the store directory. Call it before Start.
// It returns false if the stop channel was closed during the migration.
func (e *Engine) MigrateFromNATSServer(stop <-chan struct{}) bool {
	return e.migration.Run(stop, e.standby.Demoted())
}

// MigrationProgress describes the progress of MigrateFromNATSServer. It returns "" if no migration is running.
func (e *Engine) MigrationProgress() string { return e.migration.Progress() }

// Start opens the store directory, recovers the streams of the accounts enabled so far, and begins to serve the API.
// It does nothing if this server is a standby for another server. An error names the directory that could not be
// used, and the reason.
func (e *Engine) Start() error {
	e.lifecycleMu.Lock()
	defer e.lifecycleMu.Unlock()
	if e.standby.IsStandingBy() {
		return nil
	}
	unlock, err := layout.CreateAndLock(e.opts.FS, e.opts.Dir, e.statePlace())
	if err != nil {
		if errors.Is(err, fs.ErrPermission) { // typically a root-owned volume in a container
			err = fmt.Errorf("%w: midge's user has to be allowed to write there", err)
		}
		return fmt.Errorf("jetstream store_dir %q: %w", e.opts.Dir, err)
	}
	missing := e.reserve.isReserveFileMissing()
	if !missing {
		// The disk may be full, so the reserve must be ready before anything else is written.
		e.reserve.fillReserveFile()
	}
	if err := layout.SyncDirsIfUncleanShutdown(e.opts.FS, e.opts.Dir); err != nil {
		e.log.Warnf("JetStream store_dir %q: %v", e.opts.Dir, err)
	}
	err = e.recoverRedoLog()
	if err == nil {
		err = e.startCluster()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("jetstream store_dir %q: %w", e.opts.Dir, err), e.redo.Close(), unlock())
	}
	if missing {
		// Write a new reserve file in the background, so that clients need not wait for it.
		e.workers.Go("jetstream reserve", e.reserve.fillReserveFile)
	}
	e.mu.Lock()
	e.unlockDir, e.started = unlock, true
	accounts := e.accountListLocked()
	for _, acc := range accounts {
		acc.catalog.ExpectLoad()
	}
	e.mu.Unlock()
	for _, acc := range accounts {
		acc.load()
	}
	for range apiWorkers {
		e.workers.Go("jetstream api", e.serveRequests)
	}
	for range directGetWorkers {
		e.workers.Go("jetstream read", e.serveDirectGets)
	}
	e.broker.Go("jetstream maintenance", e.maintain)
	if err := e.subscribeAPI(); err != nil {
		return err
	}
	for _, acc := range accounts {
		acc.catalog.ResumeSources()
	}
	e.catalogs.Reconciler.Start()
	e.startClusterGoroutines()
	return nil
}

// isStarted reports whether the engine has been started and not yet stopped.
func (e *Engine) isStarted() bool {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.started
}

// Stop stops all streams and closes their stores. When it returns, every acknowledged message is durable, regardless
// of the sync interval.
func (e *Engine) Stop() {
	e.lifecycleMu.Lock()
	defer e.lifecycleMu.Unlock()
	if !e.isStarted() {
		return
	}
	// Transfer the leadership of the streams first, while requests are still being served.
	e.prepareReplicasForStop()
	e.mu.Lock()
	e.started = false
	subs := e.subs
	accounts := e.accountListLocked()
	unlock := e.unlockDir
	e.subs = nil
	e.mu.Unlock()
	for _, h := range subs {
		h.account.RemoveHandler(h.sub)
	}
	// The queues can be closed safely: nothing is pushed to them once started is false.
	e.reads.Close()
	e.requests.Close()
	e.workers.Wait()
	e.catalogs.Reconciler.Stop()
	e.leaveCluster()
	close(e.stop)
	group.ForEach("stop account", accounts, maxParallelAccountStops, (*account).stop)
	if err := e.redo.Close(); err != nil {
		e.log.Warnf("JetStream redo log is kept for the next start: %v", err)
	}
	// Take the lock to wait for a call of runWhileDisabled that may still be removing files.
	e.enableMu.Lock()
	e.catalogs.InterruptClearing()
	e.files.MarkCleanShutdown(e.opts.Dir)
	e.enableMu.Unlock()
	if err := unlock(); err != nil {
		e.log.Warnf("JetStream release %s: %v", e.opts.Dir, err)
	}
}

// maxParallelAccountStops is how many accounts close their streams at once, each of which waits for the disk.
const maxParallelAccountStops = 8

func (e *Engine) accountListLocked() []*account {
	return slices.Collect(maps.Values(e.accounts))
}

// EnableAccount enables JetStream for an account, or changes the limits of an account that is already enabled. If the
// tiers argument is not nil, the limits argument is ignored.
func (e *Engine) EnableAccount(ca *core.Account, limits api.AccountLimits, tiers Tiers) error {
	e.enableMu.Lock()
	defer e.enableMu.Unlock()
	e.mu.Lock()
	acc := e.accounts[ca.Name()]
	fresh, started := acc == nil, e.started
	if fresh {
		acc = newAccount(e, ca)
		e.accounts[ca.Name()] = acc
		if started {
			acc.catalog.ExpectLoad()
		}
	}
	e.mu.Unlock()
	acc.setLimits(limits, tiers)
	e.hasNewLimits.Store(true)
	if fresh && started {
		acc.load()
		acc.catalog.ResumeSources()
		e.catalogs.ReconcileAccount(acc.name)
	}
	return nil
}

// EnabledAccounts returns the names of the accounts that have JetStream enabled, in no particular order.
func (e *Engine) EnabledAccounts() []string {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return slices.Collect(maps.Keys(e.accounts))
}

// EnableSameAccountsAs enables JetStream for every account that is enabled in the old engine, with the same limits. It
// is used when e replaces the old engine.
func (e *Engine) EnableSameAccountsAs(old *Engine) {
	for _, acc := range old.accountList() {
		acc.mu.RLock()
		limits, tiers := acc.limits, acc.tiers
		acc.mu.RUnlock()
		_ = e.EnableAccount(acc.core, limits, tiers)
	}
}

// DisableAccount disables JetStream for an account. The account's streams stay on disk.
func (e *Engine) DisableAccount(name string) {
	e.enableMu.Lock()
	defer e.enableMu.Unlock()
	e.mu.Lock()
	acc := e.accounts[name]
	delete(e.accounts, name)
	delete(e.inUse, name)
	e.mu.Unlock()
	if acc != nil {
		acc.stop()
		time.AfterFunc(disabledAccountDelay, func() { e.catalogs.ReconcileAccount(name) })
	}
}

// disabledAccountDelay is how long the reconciler ignores an account after its JetStream was disabled. The account may
// have been deleted, and other servers may not know that yet. An immediate lookup could fetch the account's JWT from
// one of them again.
const disabledAccountDelay = 5 * time.Second

// account returns the JetStream state of an account, or nil if it has no JetStream.
func (e *Engine) account(name string) *account {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.accounts[name]
}

// HasAccount reports whether an account has JetStream enabled.
func (e *Engine) HasAccount(name string) bool { return e.account(name) != nil }

func (e *Engine) countAccounts() int {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return len(e.accounts)
}

// accountList returns the accounts that have JetStream enabled, in no particular order.
func (e *Engine) accountList() []*account {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.accountListLocked()
}

// accountsInUse is like accountList, but leaves out the accounts that have had no stream on any server, and no consumer
// to delete at an origin, since they were enabled. Periodic work visits only these accounts, so that the others cost no
// CPU time.
func (e *Engine) accountsInUse() []*account {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return slices.Collect(maps.Values(e.inUse))
}

// markInUse adds the account to accountsInUse, unless it has been disabled.
func (acc *account) markInUse() {
	e := acc.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.accounts[acc.name] == acc {
		e.inUse[acc.name] = acc
	}
}

// claimedBytes returns the counter of the bytes that streams have claimed in one kind of storage.
func (e *Engine) claimedBytes(s api.Storage) *atomic.Int64 {
	if s == api.MemoryStorage {
		return &e.claimedMemoryBytes
	}
	return &e.claimedDiskBytes
}

// maintain runs the streams' background work: periodic syncs, checkpoints and compaction.
func (e *Engine) maintain() {
	// Sync periodically even with SyncAlways, because a stream may be configured to persist asynchronously.
	sync := func() { e.eachStream((*stream.Stream).Sync) }
	// An idle stream would notice a step of the wall clock only when its next timer fires. [J-170]
	wall := clock.New(e.opts.WallClock)
	wall.OnStep(func(time.Duration) { e.eachStream((*stream.Stream).Notify) })
	runMaintenance(e.stop, e.opts.syncPeriod(), func(tick int) {
		wall.UpdateTimelines()
		e.maintainStreams(tick)
		e.warnOfExcessLimits()
	}, sync)
}

func (e *Engine) maintainStreams(tick int) {
	e.reserve.maintain()
	e.updateDefaultMaxStore()
	budget := stream.ScrubBytes
	var scratchBytes int64
	e.eachStream(func(s *stream.Stream) {
		budget -= s.RunMaintenance(tick, budget)
		scratchBytes = max(scratchBytes, s.ScratchBytes()) // the streams are maintained one at a time
	})
	e.reserve.setScratchBytes(scratchBytes)
	e.reclaimSpace(nil)
	for _, acc := range e.accountsInUse() {
		acc.streamEnv.ConsumerCleaner.DeleteUnused()
	}
}

// eachStream calls fn for every stream that is not stopping, in no particular order.
func (e *Engine) eachStream(fn func(*stream.Stream)) {
	for _, acc := range e.accountsInUse() {
		for _, s := range acc.catalog.Streams() {
			fn(s)
		}
	}
}

// SubscriptionChanged implements core.SubscriptionObserver: push consumers recheck the interest in
// their deliver subjects.
func (e *Engine) SubscriptionChanged(s *core.Subscription, _ int32) {
	e.interest.SubscriptionChanged(s)
}

// RemoteInterestChanged is called when another cluster gains or loses interest in a subject of an
// account. An empty subj stands for any subject.
func (e *Engine) RemoteInterestChanged(account, subj string) {
	e.interest.RemoteInterestChanged(account, subj)
}
