package meter

import (
	"math"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/flows"
)

// freeInterest is how much of a flow's interest does not depend on the budget.
const freeInterest = 4

// NoStep is never the result of Flow.Step.
const NoStep = math.MaxUint16

// Flow has the counts of one flow on one connection.
type Flow struct {
	// step changes with each Take that finds any counts, and is 0 once the flow is retired.
	step   uint16
	counts flows.Counts // since the last Take

	name    string // its key in the table; it stays when the flow is retired
	account *Account
	size    int           // what it has taken from the budget
	usedAt  mono.Time     // the last Take that found any counts
	slowest time.Duration // of the responses that have been added to counts.Took

	// The latest responses that took the same time, as those of one batch do. They are not in counts.Took yet.
	lastTime time.Duration
	numTimes uint64

	pattern    flows.Pattern
	declaredBy string // the Match.Declared from which pattern is
	interest   []flows.Interest
	// matching has a bit for each element of interest that matched the latest subject. Those have yet to be credited
	// with the messages beyond numCredited.
	matching    uint64
	numCredited uint64

	deliveries *deliveries // nil unless the role is flows.Consume

	isSent       bool // its role is flows.Send
	hasQueue     bool
	hasResponded bool
	isListener   bool // it has let a request pass, and has never responded to one
}

// IsLive reports whether f, which may be nil, still counts. Otherwise its holder has to ask the Meter again.
func (f *Flow) IsLive() bool { return f != nil && f.step != 0 }

// Step returns a number that changes when the counts of f are taken, or f is retired. It is never 0.
func (f *Flow) Step() uint16 { return f.step }

// IsAt reports whether f is not nil, and still has the given result of Step.
func (f *Flow) IsAt(step uint16) bool { return f != nil && f.step == step }

// Count counts messages and their total size.
func (f *Flow) Count(msgs, size int) {
	f.counts.Messages += uint64(msgs)
	f.counts.Bytes += uint64(size)
}

// CountDropped records that some of the messages that have just been counted were dropped.
func (f *Flow) CountDropped(msgs int) {
	f.counts.Dropped += uint64(msgs)
	f.numCredited += uint64(msgs)
}

// CountLost records that some earlier messages have not reached their stream.
func (f *Flow) CountLost(msgs int) { f.counts.Dropped += uint64(msgs) }

// CountRequest records that one of the messages awaits a response.
func (f *Flow) CountRequest() { f.counts.Requests++ }

// CountUndelivered records that the request that has just been counted was dropped.
func (f *Flow) CountUndelivered() {
	f.CountDropped(1)
	f.counts.Errors++
	f.counts.NoResponders++
}

// countFailure counts a response that is not Success.
func (f *Flow) countFailure(x *Response) {
	c := &f.counts
	switch x.Outcome {
	case Duplicate:
		c.Duplicates++
		return
	case NoResponders:
		c.NoResponders++
	case Rejected:
		c.Rejected++
		c.RejectedCode = x.Code
	default:
		c.Failed++
		c.FailedCode = x.Code
	}
	c.Errors++
}

func (f *Flow) countTime(d time.Duration) {
	if d != f.lastTime {
		f.commitTimes()
		f.lastTime = d
	}
	f.numTimes++
}

func (f *Flow) commitTimes() {
	if f.numTimes > 0 {
		f.counts.Took.Observe(f.lastTime, f.numTimes)
		f.slowest, f.numTimes = max(f.slowest, f.lastTime), 0
	}
}

// charge takes n more bytes from the budget.
func (f *Flow) charge(n int) {
	f.size += n
	f.account.flows.add(n)
}

// addInterest returns the index of x in f.interest, or -1 if there is no room for it.
func (f *Flow) addInterest(x flows.Interest) (index int) {
	before := len(f.interest)
	f.interest, index = flows.AddInterest(f.interest, x)
	if len(f.interest) == before || before < freeInterest {
		return index
	}
	if !f.account.hasRoomForFlows(interestBytes, false) {
		f.interest = f.interest[:before]
		return -1
	}
	f.charge(interestBytes)
	return index
}

// ensureSubscription is like addInterest. It folds nothing for a subscription that it knows.
func (f *Flow) ensureSubscription(s *Subscription) (index int) {
	id := flows.SubscriptionID(s.Subject, s.Queue)
	for i := range f.interest {
		if x := &f.interest[i]; x.ID == id && x.Account == s.Account {
			return i
		}
	}
	x := flows.NewInterest(s.Account, s.Subject, s.Queue)
	x.IsKept = x.IsKept || s.IsConfigured
	return f.addInterest(x)
}

// CountStream records that a stream has acknowledged one of the messages, or is the origin of one.
func (f *Flow) CountStream(name []byte) {
	account := ""
	for i := range f.interest {
		x := &f.interest[i]
		if x.Stream != "" && x.Stream == string(name) {
			x.Messages++
			return
		}
		if x.Account != "" && f.matching>>i&1 != 0 { // the message has passed an import
			account = x.Account
		}
	}
	if len(f.interest) < flows.MaxInterest {
		f.addInterest(flows.Interest{Account: account, Stream: string(name), IsKept: true, Messages: 1})
	}
}

// creditInterest adds the latest messages to the interest that has matched them.
func (f *Flow) creditInterest() {
	if f.counts.Messages <= f.numCredited {
		return
	}
	for i := range f.interest {
		if f.matching>>i&1 != 0 {
			f.interest[i].Messages += f.counts.Messages - f.numCredited
		}
	}
	f.numCredited = f.counts.Messages
}

// takeInterest returns the interest that has had messages since its last call, and forgets the rest.
func (f *Flow) takeInterest() []flows.Interest {
	f.creditInterest()
	before, matching := len(f.interest), uint64(0)
	kept := f.interest[:0]
	for i, x := range f.interest {
		if x.Messages > 0 {
			matching |= f.matching >> i & 1 << len(kept)
			kept = append(kept, x)
		}
	}
	taken := slices.Clone(kept)
	for i := range kept {
		kept[i].Messages = 0
	}
	f.interest, f.matching = kept, matching
	f.numCredited = 0
	f.charge(interestBytes * (max(len(kept), freeInterest) - max(before, freeInterest)))
	return taken
}
