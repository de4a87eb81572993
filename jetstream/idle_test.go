package jetstream

import (
	"fmt"
	"math"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Periodic work passes over the accounts that have no streams. The test counts the allocations of the whole process, so
// it must not be parallel.
func TestAccountsWithoutStreamsCostNothingWhileIdle(t *testing.T) {
	const accounts = 2000
	bytesPerIdleSecond := func() uint64 {
		least := uint64(math.MaxUint64)
		var before, after runtime.MemStats
		for range 5 {
			runtime.ReadMemStats(&before)
			<-time.After(time.Second)
			synctest.Wait()
			runtime.ReadMemStats(&after)
			least = min(least, after.TotalAlloc-before.TotalAlloc)
		}
		return least
	}
	for name, start := range map[string]func(t *testing.T) *bench{
		"standalone": func(t *testing.T) *bench { return startBench(t, vfs.NewMem(), nil) },
		"clustered":  func(t *testing.T) *bench { return startMetaLeader(t, vfs.NewMem()) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := start(t)
				must(t, b.createStream(streamConfig{"name": "S"}))
				without := bytesPerIdleSecond()
				for i := range accounts {
					must(t, b.engine.EnableAccount(b.broker.Account(fmt.Sprint("IDLE", i)), api.Unlimited, nil))
				}
				// A list of the accounts alone takes a pointer for each.
				if with := bytesPerIdleSecond(); with > without+4*accounts {
					t.Errorf("an idle second allocates %d bytes with %d further accounts, and %d without", with, accounts, without)
				}
			})
		})
	}
}
