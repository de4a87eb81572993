package jetstream

import (
	"fmt"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// Capacity is the part of Options that a reload may change.
type Capacity struct {
	// MaxMemory and MaxStore limit the bytes that all accounts together may reserve and use, in memory and on disk. A
	// MaxMemory of 0 sets no limit. A MaxStore of 0 selects the default, which follows the free space.
	MaxMemory, MaxStore int64
	// NoMemoryStore and NoFileStore refuse new streams of that kind. The limits above hold for the streams that exist.
	// [J-130]
	NoMemoryStore, NoFileStore bool
	// Tags are the server's tags, which stream placement matches against.
	Tags []string
}

// SetCapacity replaces the limits and tags. The other servers learn the new values from this server's next
// announcement.
func (e *Engine) SetCapacity(c Capacity) { e.capacity.Store(&c) }

// UnusedStoreBytes returns how much of max_file_store the streams leave. It may be negative.
func (e *Engine) UnusedStoreBytes() int64 {
	return e.storageLimit(api.FileStorage) - e.diskBytes.Load()
}

// measureAvailableBytes returns api.Jsz.AvailableBytes.
func (e *Engine) measureAvailableBytes() map[api.Storage]int64 {
	available := make(map[api.Storage]int64)
	if e.opts.FreeBytes != nil {
		available[api.FileStorage] = e.reserve.usableBytes(e.opts.FreeBytes(e.stateDir))
	}
	if n := memlimit.Headroom(); n != memlimit.None {
		available[api.MemoryStorage] = max(n, 0)
	}
	return available
}

// storageLimit returns the server's limit on the messages in a kind of storage in bytes, or 0 if there is none.
func (e *Engine) storageLimit(kind api.Storage) int64 {
	switch c := e.capacity.Load(); {
	case kind == api.MemoryStorage:
		return c.MaxMemory
	case c.MaxStore > 0:
		return c.MaxStore
	}
	return e.peakDefaultMaxStore.Load()
}

// reservationLimit is like storageLimit, for the max_bytes of streams. Unlike that, its default falls when other
// programs take disk space. The streams that exist then go on until the disk is full, because they may not be growing
// at all.
func (e *Engine) reservationLimit(kind api.Storage) int64 {
	if kind != api.MemoryStorage && e.capacity.Load().MaxStore == 0 {
		return e.defaultMaxStore.Load()
	}
	return e.storageLimit(kind)
}

// warnOfExcessLimits warns if the limits of the accounts have changed, and add up to more than a standalone server has.
// It runs in the background, so that it sums many new accounts once, and sees a reload as a whole. [J-132]
func (e *Engine) warnOfExcessLimits() {
	isChanged := e.hasNewLimits.Swap(false)
	if !isChanged || e.cluster.Load() != nil {
		return
	}
	var memory, file float64 // the sums of int64 could overflow
	for _, acc := range e.accountList() {
		acc.mu.RLock()
		memory += float64(max(acc.limits.MaxMemory, 0))
		file += float64(max(acc.limits.MaxStore, 0))
		acc.mu.RUnlock()
	}
	warn := func(kind api.Storage, sum float64) {
		if size := e.storageLimit(kind); size > 0 && sum > float64(size) {
			e.log.Warnf("JetStream's accounts may store %.0f bytes together, but %s is %d, so one account can take the space of another: "+
				"lower their limits, or raise that size", sum, meta.SizeOption(kind), size)
		}
	}
	warn(api.MemoryStorage, memory)
	warn(api.FileStorage, file)
}

// UnknownFreeBytes is the free space that is assumed for a disk that does not report any.
const UnknownFreeBytes = 1 << 40

// defaultMaxStoreSteps keeps the default of max_file_store steady, until it is off by one part in this many.
const defaultMaxStoreSteps = 32

// updateDefaultMaxStore sets the default of max_file_store to 75 % of the free disk space and the bytes in file
// streams. [J-131]
func (e *Engine) updateDefaultMaxStore() {
	// The bytes of a deleted stream pass through these three states, so reading them in this order misses none.
	used := e.diskBytes.Load()
	isFreeing := e.catalogs.IsFreeingSpace()
	free := int64(UnknownFreeBytes)
	if e.opts.FreeBytes != nil {
		free = e.opts.FreeBytes(e.stateDir)
	}
	limit, old := max((free+used)/4*3, 1), e.defaultMaxStore.Load()
	if isFreeing {
		limit = max(limit, old)
	}
	if max(limit-old, old-limit) > old/defaultMaxStoreSteps {
		e.defaultMaxStore.Store(limit)
	}
	e.peakDefaultMaxStore.Store(max(e.peakDefaultMaxStore.Load(), e.defaultMaxStore.Load()))
}

// wouldExceedCapacity reports whether the server lacks the space for another size bytes of a stream.
func (e *Engine) wouldExceedCapacity(c *api.StreamConfig, size int64) bool {
	limit := e.storageLimit(c.Storage)
	size += e.claimedBytes(c.Storage).Load()
	if c.Storage == api.MemoryStorage {
		return limit > 0 && e.memoryBytes.Load()+size > limit
	}
	// The default limits of a replicated stream's servers count by majority; see assessServers.
	isOutvoted := c.Replicas > 1 && e.capacity.Load().MaxStore == 0
	return (limit > 0 && e.diskBytes.Load()+size > limit && !isOutvoted) || e.reserve.isFull()
}

// refusesStorage reports whether the server's size for a kind of storage is 0.
func (e *Engine) refusesStorage(kind api.Storage) bool {
	c := e.capacity.Load()
	if kind == api.MemoryStorage {
		return c.NoMemoryStore
	}
	return c.NoFileStore
}

// checkStorageEnabled returns an error if the server takes no new streams of a kind of storage. [J-130]
func (e *Engine) checkStorageEnabled(kind api.Storage) *api.Error {
	if !e.refusesStorage(kind) {
		return nil
	}
	err := *errNoSpace(kind)
	err.Description += fmt.Sprintf(": the server's %s is 0; raise it, or use another kind of storage", meta.SizeOption(kind))
	return &err
}

// handleStreamOpened implements catalog.Options.OnOpened.
func (e *Engine) handleStreamOpened(s *stream.Stream) {
	e.standby.policy.onStreamOpened()
	// The stream's bytes count against the default limit from now on, so they must also count for it.
	e.updateDefaultMaxStore()
	if f := s.FileStore(); f != nil && isOnDisk(s.Config()) {
		e.reserve.protectScratchBytes(f.ScratchBytes())
	}
	if kind := s.Config().Storage; e.refusesStorage(kind) {
		e.log.Warnf("JetStream stream '%s > %s' keeps working although %s is 0, but cannot be created again: raise that size",
			s.Env.Account.Name(), s.Name, meta.SizeOption(kind))
	}
}
