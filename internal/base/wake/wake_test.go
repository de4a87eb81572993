package wake

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestNotifyWakesAllWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Signal
		var level atomic.Int64
		var waiters sync.WaitGroup
		began := time.Now()
		for _, want := range []int64{0, 1, 1, 3} {
			waiters.Go(func() {
				done := s.Await(time.Hour, nil, func() bool { return level.Load() >= want })
				if took := time.Since(began); !done || took != time.Duration(want)*time.Second {
					t.Errorf("the wait for %d returns %v after %v", want, done, took)
				}
			})
		}
		for range 3 {
			time.Sleep(time.Second)
			level.Add(1)
			s.Notify()
		}
		waiters.Wait()
	})
}

func TestAwaitGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Signal
		never := func() bool { return false }
		began := time.Now()
		stop := make(chan struct{})
		if s.Await(time.Second, stop, never) || time.Since(began) != time.Second {
			t.Errorf("the timeout came after %v", time.Since(began))
		}
		close(stop)
		if s.Await(time.Hour, stop, never) || time.Since(began) != time.Second {
			t.Errorf("the stop came after %v", time.Since(began))
		}
	})
}
