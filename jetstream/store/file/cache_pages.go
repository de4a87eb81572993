package file

import (
	"sync"

	"github.com/midge-nats/midge/jetstream/store/file/format"
)

// pageCache keeps index pages, the recently used ones: a second chance clock
// over a fixed number of slots. Pages are immutable, so a reader may go on using
// one that has been evicted.
type pageCache struct {
	mu    sync.Mutex
	limit int // of slots, which are made when they are needed: most stores of a server are idle
	slots []pageSlot
	where map[pageKey]int
	hand  int
	// wanted is set when a page is requested, and cleared by Tidy.
	wanted bool
}

// pageKey names a page.
type pageKey struct {
	Index uint64 // unique, also after the index was rebuilt
	Page  uint32
}

type pageSlot struct {
	key  pageKey
	data []byte
	used bool
}

// newPageCache returns a cache for about so many bytes.
func newPageCache(bytes int) *pageCache {
	return &pageCache{limit: max(16, bytes/format.PageBytes), where: map[pageKey]int{}}
}

// Get returns a page, nil if it is not there.
func (c *pageCache) Get(k pageKey) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wanted = true
	i, ok := c.where[k]
	if !ok {
		return nil
	}
	c.slots[i].used = true
	return c.slots[i].data
}

// Put caches a page, which must not be modified afterwards.
func (c *pageCache) Put(k pageKey, data []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.where[k]; ok {
		return
	}
	if len(c.slots) < c.limit {
		c.where[k] = len(c.slots)
		c.slots = append(c.slots, pageSlot{key: k, data: data})
		return
	}
	for c.slots[c.hand].used {
		c.slots[c.hand].used = false
		c.hand = (c.hand + 1) % len(c.slots)
	}
	delete(c.where, c.slots[c.hand].key)
	c.slots[c.hand] = pageSlot{key: k, data: data}
	c.where[k] = c.hand
	c.hand = (c.hand + 1) % len(c.slots)
}

// Drop releases all pages.
func (c *pageCache) Drop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.where)
	c.slots, c.hand = nil, 0
}

// Tidy drops all pages if none was requested since the last call.
func (c *pageCache) Tidy() {
	c.mu.Lock()
	wanted := c.wanted
	c.wanted = false
	c.mu.Unlock()
	if !wanted {
		c.Drop()
	}
}
