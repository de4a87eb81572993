package core

// This file lets consecutive changes of a connection's subscriptions share one write to each link. Such a batch ends
// before the connection's next message or PING is handled, so the interest keeps its head start; see unlockInterest.

import (
	"iter"

	"github.com/midge-nats/midge/protocol"
)

// maxBatchedChanges limits a batch that no read buffer limits.
const maxBatchedChanges = 1024

func changesInterest(op protocol.Op) bool {
	return op == protocol.OpSub || op == protocol.OpUnsub || op == protocol.OpSubscribe || op == protocol.OpUnsubscribe
}

// beginInterestBatch defers the writes for the subscriptions in the connection's own account until endInterestBatch.
// Any other change of that account's interest writes them too.
func (c *Conn) beginInterestBatch() { c.batchedAccount.CompareAndSwap(nil, c.Account()) }

// endInterestBatch does nothing outside a batch.
func (c *Conn) endInterestBatch() {
	if c.batchedAccount.Load() == nil {
		return
	}
	if a := c.batchedAccount.Swap(nil); a != nil {
		a.interestMu.Lock()
		a.unlockInterest()
	}
}

// changeInBatches calls change for some subscriptions of c.
func (c *Conn) changeInBatches(subs iter.Seq[*Subscription], change func(*Subscription)) {
	defer c.endInterestBatch()
	n := 0
	for s := range subs {
		if n%maxBatchedChanges == 0 {
			c.endInterestBatch()
		}
		n++
		c.beginInterestBatch() // the read loop may have ended it
		change(s)
	}
}

// unlockInterestOf is unlockInterest after a change of s.
func (a *Account) unlockInterestOf(s *Subscription) {
	if s.conn != nil && s.conn.batchedAccount.Load() == a {
		a.interestMu.Unlock()
		return
	}
	a.unlockInterest()
}
