package file

import (
	"sync"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/store/format"
)

// pageCache caches recently used index pages in a limited number of slots, using the second-chance (clock) eviction
// algorithm. Pages are immutable, so a reader may keep using a page after it has been evicted.
type pageCache struct {
	mu sync.Mutex
	// maxSlots is the maximum number of slots. Slots are allocated on demand, because most of a server's stores are
	// idle, and only as far as memory is free.
	maxSlots  int
	slots     []pageSlot
	slotByKey map[pageKey]int
	clockHand int // the next slot to consider for eviction
	// usedSinceIdleCheck is set when a page is requested, and cleared by ClearIfIdle.
	usedSinceIdleCheck bool
}

// pageKey identifies a page in the cache.
type pageKey struct {
	Index uint64 // ID of the index; a rebuilt index gets a new ID
	Page  uint32 // number of the page in the index file
}

type pageSlot struct {
	key          pageKey
	data         []byte
	recentlyUsed bool
}

// newPageCache returns a cache with a capacity of about the given number of bytes.
func newPageCache(bytes int) *pageCache {
	return &pageCache{maxSlots: max(16, bytes/format.PageBytes), slotByKey: map[pageKey]int{}}
}

// Get returns a cached page, or nil if the page is not in the cache.
func (c *pageCache) Get(k pageKey) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.usedSinceIdleCheck = true
	i, ok := c.slotByKey[k]
	if !ok {
		return nil
	}
	c.slots[i].recentlyUsed = true
	return c.slots[i].data
}

// Put caches a page, which must not be modified afterwards.
func (c *pageCache) Put(k pageKey, data []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.slotByKey[k]; ok {
		return
	}
	if len(c.slots) < c.maxSlots && !memlimit.ExceedsSlack(int64(len(c.slots))*format.PageBytes/8, memlimit.None) {
		c.slotByKey[k] = len(c.slots)
		c.slots = append(c.slots, pageSlot{key: k, data: data})
		return
	}
	for c.slots[c.clockHand].recentlyUsed {
		c.slots[c.clockHand].recentlyUsed = false
		c.clockHand = (c.clockHand + 1) % len(c.slots)
	}
	delete(c.slotByKey, c.slots[c.clockHand].key)
	c.slots[c.clockHand] = pageSlot{key: k, data: data}
	c.slotByKey[k] = c.clockHand
	c.clockHand = (c.clockHand + 1) % len(c.slots)
}

// Clear releases all pages.
func (c *pageCache) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.slotByKey)
	c.slots, c.clockHand = nil, 0
}

// ClearIfIdle drops all pages if no page has been requested since the previous call.
func (c *pageCache) ClearIfIdle() {
	c.mu.Lock()
	wanted := c.usedSinceIdleCheck
	c.usedSinceIdleCheck = false
	c.mu.Unlock()
	if !wanted {
		c.Clear()
	}
}
