package otlp

// QueueUsage is an amount of queued data, as a number of items and their size in bytes.
type QueueUsage struct{ Count, Bytes int }

// Plus returns the sum of l and o.
func (l QueueUsage) Plus(o QueueUsage) QueueUsage {
	return QueueUsage{l.Count + o.Count, l.Bytes + o.Bytes}
}

// Minus returns l minus o.
func (l QueueUsage) Minus(o QueueUsage) QueueUsage {
	return QueueUsage{l.Count - o.Count, l.Bytes - o.Bytes}
}

// These factors keep one account from filling the span queue: an account may occupy at most the factor times the space
// that is still free. A single account can therefore use most of the queue. Yet an account with only a small backlog
// always finds space, no matter how many other accounts are filling the queue. [O-36]
const (
	admitFactor = 3 // a message is accepted for export while its account fills under 3/4 of the queue [O-6]
	queueFactor = 7 // the spans of accepted messages may fill up to 7/8 of the queue
)

// BelowAdmissionLimit reports whether an account may start to export another message. The queued argument is the space
// that the account already uses, and the free argument is the queue's free space.
func BelowAdmissionLimit(queued, free QueueUsage) bool {
	return queued.Count < admitFactor*free.Count && queued.Bytes < admitFactor*free.Bytes
}

// FitsAccountShare reports whether an account stays within its share of the queue if its usage grows by extra. The
// queued argument is the space that the account already uses, and the free argument is the queue's free space.
func FitsAccountShare(queued, extra, free QueueUsage) bool {
	after, left := queued.Plus(extra), free.Minus(extra)
	// In a very small queue, an account's share could be too small for even one message. An account with nothing queued
	// may therefore use all free slots.
	counts := after.Count <= queueFactor*left.Count || (queued.Count == 0 && left.Count >= 0)
	return counts && after.Bytes <= queueFactor*left.Bytes
}
