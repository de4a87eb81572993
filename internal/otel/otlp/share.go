package otlp

// Load is an amount of queued data, as a number of items and their size in bytes.
type Load struct{ Count, Bytes int }

// Plus returns the sum of two loads.
func (l Load) Plus(o Load) Load { return Load{l.Count + o.Count, l.Bytes + o.Bytes} }

// Minus returns the difference of two loads.
func (l Load) Minus(o Load) Load { return Load{l.Count - o.Count, l.Bytes - o.Bytes} }

// Accounts share a queue by this rule: an account may occupy at most a fixed multiple of the space that is still free.
// A single account can therefore use most of the queue. Yet an account with only a small backlog always finds space, no
// matter how many other accounts are filling the queue. [O-36]
const (
	admitFactor = 3 // for admitting a new message: one account may fill 3/4 of the queue [O-6]
	queueFactor = 7 // for queuing an admitted message: one account may fill 7/8 of the queue
)

// MayAdmit reports whether an account may start to export another message. The queued argument is the load that the
// account already has in the queue, and the free argument is the queue's free space.
func MayAdmit(queued, free Load) bool {
	return queued.Count < admitFactor*free.Count && queued.Bytes < admitFactor*free.Bytes
}

// MayQueue reports whether an account may queue the load given by the extra argument. The queued and free arguments are
// as for MayAdmit.
func MayQueue(queued, extra, free Load) bool {
	after, left := queued.Plus(extra), free.Minus(extra)
	// In a very small queue, the rule could refuse even a single message, so an account with nothing queued may use all
	// free slots.
	counts := after.Count <= queueFactor*left.Count || queued.Count == 0 && left.Count >= 0
	return counts && after.Bytes <= queueFactor*left.Bytes
}
