package reconcile

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// newLoop returns a loop that gives all streams of an account the same result.
func newLoop(t *testing.T, result func(account string) Result) *Loop {
	workers := new(group.Group)
	l := &Loop{Go: workers.Go, Reconcile: func(account string, streams []string) []Result {
		return slices.Repeat([]Result{result(account)}, len(streams))
	}}
	t.Cleanup(func() { l.Stop(); workers.Wait() })
	return l
}

// A stream is retried with backoff, is reported as pending meanwhile, and is left alone once it is in sync.
func TestLoopBacksOffUntilInSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tries atomic.Int32
		var inSync atomic.Bool
		l := newLoop(t, func(string) Result {
			tries.Add(1)
			if inSync.Load() {
				return Result{}
			}
			return Result{State: Failed, Reason: "disk full"}
		})
		k, began := meta.Key{Account: "A", Stream: "S"}, time.Now()
		l.Add(k)
		synctest.Wait()
		if tries.Load() != 0 || l.IsCaughtUp() {
			t.Fatal("it works before Start")
		}
		l.Start()
		<-time.After(time.Minute)
		if n := tries.Load(); n != 13 { // the first attempt, 8 retries with a doubling delay, then one every 10 s
			t.Errorf("%d tries in a minute", n)
		}
		if p := l.OutOfSync(); len(p) != 1 || p[0].Key != k || p[0].Reason != "disk full" || !p[0].Since.Equal(began) || !l.IsCaughtUp() {
			t.Errorf("pending: %+v", p)
		}
		inSync.Store(true)
		<-time.After(time.Hour)
		if n := tries.Load(); n != 14 || l.Status(k).State != InSync || len(l.OutOfSync()) != 0 {
			t.Errorf("%d tries, pending: %+v", n, l.OutOfSync())
		}
	})
}

// An account whose reconciliation blocks does not delay other accounts, and a change that is queued meanwhile is not
// lost.
func TestBlockedAccountDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow, quick atomic.Int32
		release := make(chan struct{})
		l := newLoop(t, func(account string) Result {
			if account == "SLOW" {
				slow.Add(1)
				<-release
			} else {
				quick.Add(1)
			}
			return Result{}
		})
		l.Start()
		l.Add(meta.Key{Account: "SLOW", Stream: "S"})
		synctest.Wait()
		l.Add(meta.Key{Account: "SLOW", Stream: "S"})
		l.Add(meta.Key{Account: "QUICK", Stream: "S"})
		synctest.Wait()
		if slow.Load() != 1 || quick.Load() != 1 || l.IsCaughtUp() {
			t.Errorf("while one waits: %d and %d passes", slow.Load(), quick.Load())
		}
		close(release)
		synctest.Wait()
		if slow.Load() != 2 || !l.IsCaughtUp() {
			t.Errorf("afterwards: %d passes", slow.Load())
		}
	})
}
