package core

// This file refuses newcomers when the container's memory is full.

import (
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
)

const (
	// memoryWarningInterval is the least time between two warnings of LacksMemoryFor.
	memoryWarningInterval = time.Minute
	// manySubscriptions is the number of a connection's subscriptions from which on a further one is refused early.
	manySubscriptions = 16
)

// LacksMemoryFor is like memlimit.IsFull, and warns of a refusal. what is the plural of the newcomer's kind. It may
// wait for a collection, so the caller must hold no lock of this package.
func (b *Broker) LacksMemoryFor(what string, isOneOfMany bool) bool {
	if !memlimit.IsFull(isOneOfMany) {
		return false
	}
	b.RelieveOutboundQueues()
	if b.memoryWarnedAt.RenewAfter(memoryWarningInterval) {
		b.log.Warnf("New %s are refused, since the container's memory is nearly full: raise the memory limit", what)
	}
	return true
}

func (c *Conn) lacksMemoryForSubscription() bool {
	return memlimit.IsLimited() && c.broker.LacksMemoryFor("subscriptions", c.SubscriptionCount() >= manySubscriptions)
}
