package file

import (
	"testing"

	"github.com/midge-nats/midge/internal/store/format"
)

// The cache of pages has the size that it is given.
func TestPageCacheIsBounded(t *testing.T) {
	c := newPageCache(32 * format.PageBytes)
	for i := range 1000 {
		k := pageKey{Index: uint64(i % 7), Page: uint32(i)}
		c.Put(k, make([]byte, format.PageBytes))
		if len(c.slots) > 32 || len(c.slotByKey) > 32 {
			t.Fatalf("%d pages after %d", len(c.slots), i+1)
		}
		if c.Get(k) == nil {
			t.Fatalf("page %d is not there right after it was put", i)
		}
	}
}
