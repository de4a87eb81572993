package otlp

// Load is an amount of what waits in a queue.
type Load struct{ Count, Bytes int }

// Plus returns the sum of two loads.
func (l Load) Plus(o Load) Load { return Load{l.Count + o.Count, l.Bytes + o.Bytes} }

// Minus returns the difference of two loads.
func (l Load) Minus(o Load) Load { return Load{l.Count - o.Count, l.Bytes - o.Bytes} }

// Accounts share a queue by what is still free in it: an account may hold a multiple of that. One
// account alone gets most of the queue, and however many fill it, the account that holds little
// always finds room. [O-36]
const (
	admitFactor = 3 // a message is admitted: three quarters of the queue for one account [O-6]
	takeFactor  = 7 // an admitted message is queued: seven eighths
)

// Admits reports whether an account that holds own may begin to export another message.
func Admits(own, free Load) bool {
	return own.Count < admitFactor*free.Count && own.Bytes < admitFactor*free.Bytes
}

// Takes reports whether an account that holds own may add more.
func Takes(own, more, free Load) bool {
	after, left := own.Plus(more), free.Minus(more)
	counts := after.Count <= takeFactor*left.Count || own.Count == 0 && left.Count >= 0 // a queue of a few spans has no eighths
	return counts && after.Bytes <= takeFactor*left.Bytes
}
