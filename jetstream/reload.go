package jetstream

// Capacity is the part of Options that a reload may change.
type Capacity struct {
	MaxMemory, MaxStore int64    // bytes
	Tags                []string // the server's tags, which stream placement matches against
}

// Capacity returns the limits and tags that are in force.
func (e *Engine) Capacity() Capacity { return *e.capacity.Load() }

// SetCapacity replaces the limits and tags. The other servers learn the new values from this server's next
// announcement.
func (e *Engine) SetCapacity(c Capacity) { e.capacity.Store(&c) }
