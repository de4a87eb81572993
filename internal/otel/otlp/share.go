package otlp

// Load is an amount of queued data, as a number of items and their size in bytes.
type Load struct{ Count, Bytes int }

// Plus returns the sum of two loads.
func (l Load) Plus(o Load) Load { return Load{l.Count + o.Count, l.Bytes + o.Bytes} }

// Minus returns the difference of two loads.
func (l Load) Minus(o Load) Load { return Load{l.Count - o.Count, l.Bytes - o.Bytes} }

// Accounts share a queue by this rule: an account may occupy at most a fixed multiple of the space that is still
// free. A single account can therefore use most of the queue. But however many accounts fill the queue, an account
// with little queued always finds space. [O-36]
const (
	admitFactor = 3 // for admitting a new message: one account may fill 3/4 of the queue [O-6]
	queueFactor = 7 // for queuing an admitted message: one account may fill 7/8 of the queue
)

// MayAdmit reports whether an account may start to export another message. The parameter own is the account's queued
// load, and free is the free space of the queue.
func MayAdmit(own, free Load) bool {
	return own.Count < admitFactor*free.Count && own.Bytes < admitFactor*free.Bytes
}

// MayQueue reports whether an account may queue an additional load. The parameter own is the account's queued load, more
// is the load to add, and free is the free space of the queue.
func MayQueue(own, more, free Load) bool {
	after, left := own.Plus(more), free.Minus(more)
	// A very small queue cannot be divided by the factor, so an account with nothing queued may use all free slots.
	counts := after.Count <= queueFactor*left.Count || own.Count == 0 && left.Count >= 0
	return counts && after.Bytes <= queueFactor*left.Bytes
}
