package core

import (
	"testing"
	"unsafe"
)

// A Subscription must not grow, because servers hold hundreds of thousands of them. One more byte would move it to the
// allocator's next size class, which costs 16 bytes more for each.
func TestSubscriptionIsSmall(t *testing.T) {
	const step = 176
	if size := unsafe.Sizeof(Subscription{}); size > step {
		t.Errorf("a subscription takes %d bytes, want at most %d", size, step)
	}
}
