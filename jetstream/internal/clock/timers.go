package clock

import "container/heap"

// Timer runs a function on a stream's goroutine at a set time. A new Timer is stopped, and needs only its Fire field to
// be set.
type Timer struct {
	// Fire is called on the stream's goroutine. Its argument is the value of Clock.Now.
	Fire func(now int64)

	at      int64 // Unix nanoseconds
	heapPos int   // index in the heap + 1; 0 while the timer is stopped
}

// SetTimer makes t fire at the given time, whether or not t was already set.
func (c *Clock) SetTimer(t *Timer, at int64) {
	t.at = at
	if t.heapPos > 0 {
		heap.Fix(&c.timers, t.heapPos-1)
		return
	}
	heap.Push(&c.timers, t)
}

// SetTimerIfEarlier makes t fire at the given time, unless it is set to fire earlier.
func (c *Clock) SetTimerIfEarlier(t *Timer, at int64) {
	if t.heapPos == 0 || t.at > at {
		c.SetTimer(t, at)
	}
}

// Stop stops t.
func (c *Clock) Stop(t *Timer) {
	if t.heapPos > 0 {
		heap.Remove(&c.timers, t.heapPos-1)
	}
}

// StopAllTimers stops all timers.
func (c *Clock) StopAllTimers() {
	for _, t := range c.timers {
		t.heapPos = 0
	}
	c.timers = nil
}

// NextDeadline returns when the earliest timer fires, or 0 if no timer is set.
func (c *Clock) NextDeadline() int64 {
	if len(c.timers) == 0 {
		return 0
	}
	return c.timers[0].at
}

// FireDueTimers fires the timers that are due.
func (c *Clock) FireDueTimers() {
	for len(c.timers) > 0 && c.timers[0].at <= c.now {
		t := c.timers[0]
		heap.Pop(&c.timers)
		t.Fire(c.now)
	}
}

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
