package test

import (
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/base/netx"
)

// Synctest runs f in a bubble with a fake clock, like [synctest.Test], and makes that safe for nats.go clients. Inside
// the bubble, start servers with DontListen and connect with nats.InProcessServer. [NewServer] and [NewCluster] need
// sockets, and fail there.
//
// nats.go keeps the timers of Request, NextMsg and Flush in one pool for the whole process. A timer that is created
// inside a bubble and reused outside it, or the reverse, hangs or crashes the test binary. Synctest empties the pool
// before and after the bubble. No other nats.go client may be active meanwhile, so Synctest panics in a parallel test.
// Other tests of the package may be parallel.
//
// In-process connections buffer all that a client writes, because a client that waits in a write can stop the clock.
func Synctest(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	t.Setenv("MIDGE_SYNCTEST", "1") // Setenv is the testing package's way to exclude t.Parallel
	netx.HasFakeClock.Store(true)
	defer netx.HasFakeClock.Store(false)
	clearSyncPools()
	defer clearSyncPools()
	synctest.Test(t, f)
}

// clearSyncPools empties every sync.Pool. An idle item survives one garbage collection, but not two.
func clearSyncPools() {
	runtime.GC()
	runtime.GC()
}
