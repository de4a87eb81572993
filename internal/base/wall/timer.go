package wall

import (
	"sync"
	"time"
)

// maxWait is the longest time for which a Timer does not look at the wall clock. The clocks may drift apart without a
// step.
const maxWait = time.Hour

// Timers is a set of timers that fire at a time of the wall clock. Those of package time fire after a duration instead,
// so a step makes them early or late. The zero value is an empty set.
type Timers struct {
	now func() time.Time // nil for time.Now; set by tests

	mu      sync.Mutex
	pending map[*Timer]struct{} // guarded by mu
}

// Timer is a call that waits for its time.
type Timer struct {
	set   *Timers
	at    time.Time // without a monotonic reading
	call  func()
	timer *time.Timer // guarded by set.mu
}

// At calls f on its own goroutine once the wall clock has reached the given time.
func (s *Timers) At(at time.Time, f func()) *Timer {
	t := &Timer{set: s, at: at.Round(0), call: f}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending == nil {
		s.pending = make(map[*Timer]struct{})
	}
	s.pending[t] = struct{}{}
	t.timer = time.AfterFunc(t.nextWait(), t.fireIfDue)
	return t
}

// Reschedule adjusts the timers to a step of the wall clock. Without it, they may be late, but never early.
func (s *Timers) Reschedule() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for t := range s.pending {
		t.timer.Reset(t.nextWait())
	}
}

// Stop prevents the call, unless that is already under way. It does nothing if t is nil.
func (t *Timer) Stop() {
	if t == nil {
		return
	}
	t.set.mu.Lock()
	defer t.set.mu.Unlock()
	delete(t.set.pending, t)
	t.timer.Stop()
}

func (t *Timer) nextWait() time.Duration {
	now := time.Now
	if t.set.now != nil {
		now = t.set.now
	}
	return min(t.at.Sub(now()), maxWait)
}

func (t *Timer) fireIfDue() {
	if t.takeIfDue() {
		t.call()
	}
}

// takeIfDue removes t from its set if its time has come, and reports whether it did. Otherwise t goes on waiting.
func (t *Timer) takeIfDue() bool {
	t.set.mu.Lock()
	defer t.set.mu.Unlock()
	if _, isPending := t.set.pending[t]; !isPending {
		return false
	}
	if wait := t.nextWait(); wait > 0 {
		t.timer.Reset(wait)
		return false
	}
	delete(t.set.pending, t)
	return true
}
