package jetstream

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/notice"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catalog"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// account is an account with JetStream enabled.
type account struct {
	// Immutable after construction.
	engine    *Engine
	core      *core.Account
	name      string
	quit      chan struct{}    // closed when JetStream stops for the account
	catalog   *catalog.Catalog // owns the streams
	streamEnv *stream.Env      // shared by all streams of the account

	stopOnce sync.Once // runs stopStreams

	storedBytes         rpc.UsageMeter
	claimedBytes        rpc.UsageMeter // bytes of accepted messages that are not in storedBytes yet
	pendingReplicaBytes rpc.UsageMeter // bytes that running restores will need for their replicas on other servers
	allowance           allowance
	permits             permits
	apiTotal, apiErrors atomic.Uint64 // number of API requests, and of those that failed

	restoreWorkers group.Group
	numRestores    atomic.Int32 // number of running restores

	mu     sync.RWMutex // guards the fields below
	limits api.AccountLimits
	tiers  Tiers                // limits by replica count, or nil; if set, the limits field is a copy of the R1 tier
	subs   []*core.Subscription // subscriptions made by subscribeAPI
}

func newAccount(e *Engine, ca *core.Account) *account {
	acc := &account{
		engine: e, core: ca, name: ca.Name(), limits: api.Unlimited, quit: make(chan struct{}),
	}
	o := &e.opts
	acc.streamEnv = &stream.Env{
		Options: stream.Options{
			FS: o.FS, Wall: o.WallClock, ClockOffset: o.ClockOffset, SyncAlways: o.SyncAlways, Cipher: o.Cipher,
			Key: o.Key, PreviousKey: o.PreviousKey, Domain: o.Domain,
			Started:   e.startedAt,
			Clustered: e.isClusterConfigured(), FullAckSubjects: &e.hasFullAckSubjects, TraceLifecycle: o.TraceLifecycle,
			MaxPayload: o.MaxPayload, MaxBufferedMsgs: o.MaxBufferedMsgs, MaxBufferedBytes: o.MaxBufferedBytes,
			Limits: e.limits.Load, MayStoreMarks: e.mayStoreMarks,
		},
		Account: ca, Broker: e.broker, Log: e.log, Interest: &e.interest, Batches: &e.batches, Host: acc,
		Redo:                e.redo,
		MayStoreRepublished: acc.mayStoreRepublished,
		NumFollowed:         new(atomic.Int64),
		ConsumerCleaner: source.NewConsumerCleaner(ca, e.broker,
			layout.ConsumerDeletionsFile{FS: o.FS, StoreDir: o.Dir, AccountDir: func() string { return acc.catalog.Dir() }}),
	}
	notice.SetHandler(ca, func(n *notice.Notice) { e.receiveNotice(ca.Name(), n) })
	acc.catalog = e.catalogs.NewCatalog(acc.streamEnv, acc.publishStreamElected, acc.markInUse)
	return acc
}

// AddUsage adds to the bytes that the account and the server have stored. It implements stream.Host.
func (acc *account) AddUsage(c *api.StreamConfig, by int64) {
	acc.storedBytes.Add(c, by)
	if c.Storage == api.MemoryStorage {
		acc.engine.memoryBytes.Add(by)
	} else {
		acc.engine.diskBytes.Add(by)
	}
}

// CheckStorageLimits returns an error if storing size more bytes would exceed a limit of the server or the account.
// With tiered limits, a message counts only once, regardless of the number of replicas. It implements stream.Host.
// [J-25] [JC-65]
func (acc *account) CheckStorageLimits(c *api.StreamConfig, size int64) *api.Error {
	if err := acc.checkStorageWithRemoteUsage(c, size, func(tier int) int64 { return acc.remoteStoredBytes(tier, c.Storage) }); err != nil {
		return err
	}
	return acc.checkCensus(c, size)
}

// ClaimStorage implements stream.claimingHost. It claims before it checks, so that of two streams that compete for the
// same space, at least one sees the claim of the other.
func (acc *account) ClaimStorage(c *api.StreamConfig, size, spare int64) *api.Error {
	// Check a large claim beforehand too, or it could briefly keep smaller messages out although it is refused.
	const largeClaimBytes = 4096
	if size > largeClaimBytes {
		if err := acc.CheckStorageLimits(c, size+spare); err != nil {
			return err
		}
	}
	acc.addClaim(c, size)
	err := acc.CheckStorageLimits(c, spare)
	if err != nil {
		acc.addClaim(c, -size)
	}
	return err
}

// ReleaseClaim implements stream.claimingHost.
func (acc *account) ReleaseClaim(c *api.StreamConfig, size int64) { acc.addClaim(c, -size) }

func (acc *account) addClaim(c *api.StreamConfig, by int64) {
	acc.claimedBytes.Add(c, by)
	acc.engine.claimedBytes(c.Storage).Add(by)
}

// checkStorageWithRemoteUsage returns an error if storing size more bytes would exceed a limit of the server or the
// account. The elsewhere callback returns how many bytes the account has stored in a tier on other servers.
func (acc *account) checkStorageWithRemoteUsage(c *api.StreamConfig, size int64, elsewhere func(tier int) int64) *api.Error {
	if acc.engine.wouldExceedCapacity(c, size) {
		return api.ErrInsufficientResources
	}
	l, tier := acc.limitsOf(c.Replicas)
	if l.Bytes(c.Storage) < 0 {
		return nil
	}
	// Read the claims first: a stream adds to the stored bytes before it releases its claim.
	size += acc.claimedBytes.BytesInTier(tier).ForStorage(c.Storage)
	if acc.usedBytes(tier, c.Storage, elsewhere(tier))+size > l.Bytes(c.Storage) {
		return api.ErrAccountResourcesExceeded
	}
	return nil
}

// usedBytes returns the stored bytes that count against the limit of a tier, given those on other servers.
func (acc *account) usedBytes(tier int, kind api.Storage, elsewhere int64) int64 {
	return (acc.storedBytes.BytesInTier(tier).ForStorage(kind) + elsewhere) / int64(max(tier, 1))
}

// DescribeStorageLimit implements stream.limitNamingHost. It leaves out the server's usage, which is also that of other
// accounts. [I-3]
func (acc *account) DescribeStorageLimit(c *api.StreamConfig, size int64, err *api.Error) (string, drops.ErrorKind) {
	e := acc.engine
	ofAccount, kind := "max_store", drops.AccountStoreFull
	ofServer := "max_file_store"
	serverLimit := e.storageLimit(api.FileStorage)
	if !isOnDisk(c) {
		ofAccount, kind = "max_memory", drops.LimitReached
		ofServer = "max_memory_store"
		serverLimit = e.storageLimit(api.MemoryStorage)
	}
	switch l, tier := acc.limitsOf(c.Replicas); {
	case err == api.ErrAccountResourcesExceeded && l.Bytes(c.Storage) >= 0:
		if tier > 0 {
			ofAccount += " in tier " + api.TierName(tier)
		}
		// Either count refuses a message; see CheckStorageLimits.
		used := max(acc.usedBytes(tier, c.Storage, acc.remoteStoredBytes(tier, c.Storage)), acc.allowance.usedBytes(tier, c.Storage))
		copies := 1
		if tier == 0 {
			copies = replicasOf(c)
		}
		return fmt.Sprintf("the account's %s is %s", ofAccount, describeQuota(l.Bytes(c.Storage), used, size, copies)), kind
	case err == api.ErrAccountResourcesExceeded:
		return "", ""
	case acc.LacksMemory(c):
		return "the memory of the server's container is nearly full", drops.MemoryFull
	case isOnDisk(c) && acc.IsDiskFull():
		return "the server's disk is full", drops.DiskFull
	case isOnDisk(c) && acc.replicasLackSpace(c):
		return "the disks of too many replicas are full", drops.DiskFull
	case e.wouldExceedCapacity(c, size):
		return fmt.Sprintf("the server's %s of %d bytes is used up", ofServer, serverLimit), drops.LimitReached
	}
	return "", ""
}

// describeQuota describes a limit that has refused copies of size bytes. It leaves out a usage by which they would fit:
// claims have then caused the refusal, or space was freed since. [I-1]
func describeQuota(limit, used, size int64, copies int) string {
	usage := fmt.Sprintf("of which %d are used", used)
	if used+size*int64(copies) <= limit {
		usage = "and stored and pending messages left too little of it"
	}
	text := fmt.Sprintf("%d bytes, %s; the message takes %d", limit, usage, size)
	if copies > 1 {
		text += fmt.Sprintf(" on each of %d replicas", copies)
	}
	return text
}

// stop stops the account's streams and closes their stores. Engine.Stop and Engine.DisableAccount may both call it;
// every call returns only after the streams have stopped.
func (acc *account) stop() { acc.stopOnce.Do(acc.stopStreams) }

func (acc *account) stopStreams() {
	close(acc.quit)
	acc.restoreWorkers.Wait()
	acc.mu.Lock()
	subs := acc.subs
	acc.subs = nil
	acc.mu.Unlock()
	for _, sub := range subs {
		acc.core.RemoveHandler(sub)
	}
	acc.catalog.Stop()
}

// localUsage returns the account's usage of the given tier on this server. Tier 0 means all tiers together.
func (acc *account) localUsage(tier int) api.Usage {
	stored, coming := acc.storedBytes.BytesInTier(tier), acc.pendingReplicaBytes.BytesInTier(tier)
	for i := range stored {
		stored[i] += coming[i]
	}
	u := api.Usage{Memory: uint64(max(stored.ForStorage(api.MemoryStorage), 0)), Storage: uint64(max(stored.ForStorage(api.FileStorage), 0))}
	for _, s := range acc.catalog.Streams() {
		if u.AddStream(s.Config(), tier) {
			u.Consumers += s.NumVisibleConsumers()
		}
	}
	return u
}

// RecordRefusedWrite records why a message was not stored, for the log. It implements stream.Host.
func (acc *account) RecordRefusedWrite(why error) { acc.engine.reserve.recordRefusedWrite(why) }
