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
