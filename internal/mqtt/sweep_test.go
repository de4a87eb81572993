package mqtt

import (
	"fmt"
	"math"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// The test counts the allocations of the whole process, so it must not be parallel.
func TestSweepsPassOverAccountsWithoutSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const accounts = 2000
		goroutines := new(group.Group)
		broker := core.New(goroutines, new(testutil.Log))
		server := NewServer(Deps{Broker: broker}, &Settings{Persistence: true, Domain: func(string) string { return "" }})
		broker.AddSubscriptionObserver(server)
		defer goroutines.Wait()
		defer server.Stop()
		for i := range accounts {
			server.EnableJetStream(broker.Account(fmt.Sprint("IDLE", i)))
		}
		server.Start()

		least := uint64(math.MaxUint64)
		var before, after runtime.MemStats
		for range 5 {
			runtime.ReadMemStats(&before)
			<-time.After(time.Second)
			synctest.Wait()
			runtime.ReadMemStats(&after)
			least = min(least, after.TotalAlloc-before.TotalAlloc)
		}
		// A list of the accounts alone takes a pointer for each.
		if least > 4*accounts {
			t.Errorf("an idle second allocates %d bytes with %d accounts", least, accounts)
		}
	})
}
