package longlock

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestFakeTimePassesWhileOthersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Mutex
		var holders sync.WaitGroup
		began := time.Now()
		for range 3 {
			holders.Go(func() {
				m.Lock()
				defer m.Unlock()
				time.Sleep(time.Second)
			})
		}
		holders.Wait()
		if got := time.Since(began); got != 3*time.Second {
			t.Errorf("three holders of a second each took %v", got)
		}
	})
}

func TestOnceMakesOthersWaitForTheFirstCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var once Once
		var callers sync.WaitGroup
		began, calls := time.Now(), 0
		for range 3 {
			callers.Go(func() {
				once.Do(func() {
					calls++
					time.Sleep(time.Second)
				})
				if waited := time.Since(began); waited != time.Second || calls != 1 {
					t.Errorf("Do returns after %v and %d calls, want 1s and 1", waited, calls)
				}
			})
		}
		callers.Wait()
	})
}
