package clock

import (
	"container/heap"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

// Timer runs a function on a stream's goroutine at a set time. A new Timer is stopped, and needs only its Fire field to
// be set.
type Timer struct {
	// Fire is called on the stream's goroutine. Its argument is the value of Timeline.Now.
	Fire func(now int64)

	at       int64     // Unix nanoseconds
	timeline *Timeline // the timeline on which the timer was last set
	heapPos  int       // index in the heap + 1; 0 while the timer is stopped
}

// IsSet reports whether t is waiting to fire.
func (t *Timer) IsSet() bool { return t.heapPos > 0 }

// Deadline returns when the timer fires, or 0 if it is not set.
func (t *Timer) Deadline() int64 {
	if !t.IsSet() {
		return 0
	}
	return t.at
}

// Timeline holds a current time, and the timers whose deadlines are compared with that time. A Timer must always be set
// on the same Timeline.
type Timeline struct {
	now    int64 // Unix nanoseconds
	timers timerHeap
}

// Now returns the time of the last call to Clock.UpdateTimelines, in Unix nanoseconds.
func (l *Timeline) Now() int64 { return l.now }

// SetTimer makes t fire at the given time, whether or not t was already set.
func (l *Timeline) SetTimer(t *Timer, at int64) {
	t.at, t.timeline = at, l
	if t.heapPos > 0 {
		heap.Fix(&l.timers, t.heapPos-1)
		return
	}
	heap.Push(&l.timers, t)
}

// SetTimerIfEarlier makes t fire at the given time, unless it is set to fire earlier.
func (l *Timeline) SetTimerIfEarlier(t *Timer, at int64) {
	if t.heapPos == 0 || t.at > at {
		l.SetTimer(t, at)
	}
}

// StopTimer stops t, whichever timeline it is on.
func (*Clock) StopTimer(t *Timer) {
	if t.heapPos > 0 {
		heap.Remove(&t.timeline.timers, t.heapPos-1)
	}
}

// shiftTimers adds d to all deadlines, which keeps their order.
func (l *Timeline) shiftTimers(d time.Duration) {
	for _, t := range l.timers {
		t.at = max(store.Later(t.at, d), 1)
	}
}

// stopAll stops all timers.
func (l *Timeline) stopAll() {
	for _, t := range l.timers {
		t.heapPos = 0
	}
	l.timers = nil
}

// NextDeadline returns when the earliest timer fires, or 0 if no timer is set.
func (l *Timeline) NextDeadline() int64 {
	if len(l.timers) == 0 {
		return 0
	}
	return l.timers[0].at
}

// isDue reports whether the earliest timer is due.
func (l *Timeline) isDue() bool { return len(l.timers) > 0 && l.timers[0].at <= l.now }

// fireNext fires the earliest timer.
func (l *Timeline) fireNext() { heap.Pop(&l.timers).(*Timer).Fire(l.now) }

// timerHeap holds a stream's timers, the earliest first. With the heap, a stream needs only one runtime timer for any
// number of consumers.
type timerHeap []*Timer

// Len implements heap.Interface.
func (h timerHeap) Len() int { return len(h) }

// Less implements heap.Interface.
func (h timerHeap) Less(i, j int) bool { return h[i].at < h[j].at }

// Swap implements heap.Interface.
func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapPos, h[j].heapPos = i+1, j+1
}

// Push implements heap.Interface.
func (h *timerHeap) Push(x any) {
	t := x.(*Timer)
	*h = append(*h, t)
	t.heapPos = len(*h)
}

// Pop implements heap.Interface.
func (h *timerHeap) Pop() any {
	old := *h
	t := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	t.heapPos = 0
	return t
}
