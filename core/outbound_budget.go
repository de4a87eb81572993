package core

// This file is on the hot path of message handling.

import "github.com/midge-nats/midge/internal/base/memlimit"

// In a process with a memory limit, max_pending alone does not protect the server: a few slow consumers would exceed
// the limit together. So the full blocks of all outbound queues share a budget, and a connection's limit falls below
// max_pending as that budget is used up.
var outboundBudget = memlimit.Budget{Divisor: 4}

const (
	// minSharedPending is the limit of a client while any of the budget is left, so that a large message fits. It is
	// also the lowest limit of a link, which is not to be closed for the backlog of clients.
	minSharedPending = 4 << 20
	// overdrawnPending is the limit of a client when none of the budget is left.
	overdrawnPending = 2 * blockBytes
	// budgetBacklogDivisor limits a sender that can wait: it queues at most the free budget divided by this for one
	// client.
	budgetBacklogDivisor = 32
)

// pushBlockLocked queues a full block.
func (o *Outbound) pushBlockLocked(b []byte) {
	o.blocks.Push(outboundBlock{b, o.sent.Msgs})
	if memlimit.IsLimited() {
		o.chargeBudgetLocked()
		o.applyLimitLocked(o.sharedLimitLocked())
	}
}

// refundBudgetLocked is called when blocks have left the queue. It never lowers the limit, because a connection that is
// catching up must not be closed for the growth of others.
func (o *Outbound) refundBudgetLocked() {
	if o.chargedBytes > 0 {
		o.chargeBudgetLocked()
		o.applyLimitLocked(max(o.maxPending, o.sharedLimitLocked()))
	}
}

// chargeBudgetLocked brings the connection's share of the budget up to date.
func (o *Outbound) chargeBudgetLocked() {
	size := int64(o.blocks.Len()) * blockBytes
	outboundBudget.Add(size - o.chargedBytes)
	o.chargedBytes = size
}

// sharedLimitLocked returns the backlog that the budget allows the connection at the moment.
func (o *Outbound) sharedLimitLocked() int64 {
	free := outboundBudget.Free()
	switch {
	case o.chargedBytes == 0:
		return o.configuredMaxPending
	case o.isLink:
		free /= linkPendingFactor
	case free <= 0:
		return min(o.configuredMaxPending, overdrawnPending)
	}
	return min(o.configuredMaxPending, max(free, minSharedPending))
}

// isBackloggedLocked reports whether a sender that can wait should do so.
func (o *Outbound) isBackloggedLocked() bool {
	return o.pendingBytes > min(o.maxPending/2, max(outboundBudget.Free(), 0)/budgetBacklogDivisor)
}
