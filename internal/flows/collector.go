package flows

import (
	"sync"
	"sync/atomic"
	"time"
)

// maxCollectedMarks limits the marks between two calls of Collector.Take.
const maxCollectedMarks = 1000

// Source has counted something.
type Source interface {
	// TakeSamples returns what it has counted since its last call.
	TakeSamples() []Sample
}

// Collector gathers what a server's streams have to report. It knows only the sources that have counted something, so
// the others cost nothing. It is safe for concurrent use, and its lock is a leaf. The zero value is off.
type Collector struct {
	// Facts are counted also while the Collector is off.
	Facts FactTable

	wake atomic.Pointer[func()] // nil while it is off

	mu      sync.Mutex
	sources []Source
	marks   []Mark
}

// Switch turns the Collector on, or off if wake is nil. wake is called when there is something to take.
func (c *Collector) Switch(wake func()) {
	if wake == nil {
		c.wake.Store(nil)
		return
	}
	c.wake.Store(&wake)
}

// IsOn reports whether flows are counted.
func (c *Collector) IsOn() bool { return c.wake.Load() != nil }

// Enlist makes the next Take call s.
func (c *Collector) Enlist(s Source) {
	c.mu.Lock()
	c.sources = append(c.sources, s)
	c.mu.Unlock()
	c.Wake()
}

// Mark notes that something has just happened.
func (c *Collector) Mark(m Mark) {
	m.Time = time.Now()
	c.mu.Lock()
	if c.IsOn() && len(c.marks) < maxCollectedMarks {
		c.marks = append(c.marks, m)
	}
	c.mu.Unlock()
	c.Wake()
}

// Wake says that there is something to take, here or from the clients.
func (c *Collector) Wake() {
	if wake := c.wake.Load(); wake != nil {
		(*wake)()
	}
}

// Take returns what has happened since its last call.
func (c *Collector) Take() (samples []Sample, marks []Mark) {
	c.mu.Lock()
	sources, marks := c.sources, c.marks
	c.sources, c.marks = nil, nil
	c.mu.Unlock()
	for _, s := range sources {
		samples = append(samples, s.TakeSamples()...)
	}
	return samples, marks
}
