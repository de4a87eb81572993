package clock

import (
	"testing"
	"testing/synctest"
	"time"
)

// If the process pauses after it has read the wall clock, that reading is older than the monotonic one.
func TestPauseBetweenTheClocksIsNoStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pause time.Duration
		c := New(func(now time.Time) int64 {
			now, pause = now.Add(-pause), 0
			return now.UnixNano()
		})
		c.OnStep(func(step time.Duration) { t.Errorf("a step of %v", step) })
		pause = time.Minute
		c.UpdateTimelines()
		c.UpdateTimelines()
	})
}
