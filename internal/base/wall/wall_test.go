package wall

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// [K-3]
func TestTimerFollowsTheWallClock(t *testing.T) {
	for name, c := range map[string]struct {
		step      time.Duration
		isNoticed bool
		want      time.Duration
	}{
		"no step":            {want: 3 * time.Hour},
		"forward":            {step: 170 * time.Minute, isNoticed: true, want: 10 * time.Minute},
		"past the time":      {step: 1000 * time.Hour, isNoticed: true},
		"back":               {step: -time.Hour, isNoticed: true, want: 4 * time.Hour},
		"back, unnoticed":    {step: -time.Minute, want: 181 * time.Minute},
		"forward, unnoticed": {step: time.Minute, want: 179 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var step atomic.Int64
				s := Timers{now: func() time.Time { return time.Now().Add(time.Duration(step.Load())) }}
				start, fired := time.Now(), make(chan time.Duration, 2)
				s.At(start.Add(3*time.Hour), func() { fired <- time.Since(start) })
				s.At(start.Add(time.Minute), func() { t.Error("a stopped timer has fired") }).Stop()
				step.Store(int64(c.step))
				if c.isNoticed {
					s.Reschedule()
				}
				if got := <-fired; got != c.want {
					t.Errorf("fired after %v, want %v", got, c.want)
				}
				s.Reschedule()
				time.Sleep(2 * maxWait)
				if len(fired) > 0 {
					t.Error("fired twice")
				}
			})
		})
	}
}

// [K-2]
func TestJumps(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		byWall, byMonotonic time.Duration
		want                Jump
	}{
		{s + 50*time.Millisecond, s, Jump{}},
		{10 * s, 10 * s, Jump{}},
		{61 * s, s, Jump{Step: time.Minute}},
		{0, s, Jump{Step: -s}},
		{61 * s, 61 * s, Jump{Pause: time.Minute}},
	} {
		if got := newJump(c.byWall, c.byMonotonic); got != c.want {
			t.Errorf("%v by the wall clock in %v: got %+v, want %+v", c.byWall, c.byMonotonic, got, c.want)
		}
	}
}
