package mqtt

// This file keeps the messages that wait for a subscription when its QoS is lowered to 0. The subscription keeps its
// consumer while the connection lasts, because a switch to live messages would lose or reorder some.

import "slices"

// needsConsumer reports whether a subscription with the options o gets its stored messages from a consumer.
func (o subscriptionOptions) needsConsumer() bool { return o.QoS > 0 || o.KeepsConsumer }

// hasConsumer reports whether the client is subscribed to f with a consumer.
func (c *Conn) hasConsumer(f filter) bool {
	return slices.ContainsFunc(f.withParentFilter(), func(part filter) bool {
		s := c.subs[part.key()]
		return s != nil && s.consumer != ""
	})
}

// releaseDrainedConsumers clears KeepsConsumer in the filters of a closed connection for which nothing waits any more,
// so that they collect no messages while the client is away. It changes only the record in memory, and returns the keys
// of the consumers that are no longer needed.
func (c *Conn) releaseDrainedConsumers() (keys []string) {
	s := c.session
	hasBacklog := func(f filter) bool {
		sub := c.subs[f.key()]
		if sub == nil || sub.consumer == "" {
			return !f.isParent // the filter was not active, so its messages are for a later connection
		}
		info, err := c.account.messages.loadConsumer(sub.consumer)
		return err != nil || info.Pending > 0 || info.AckPending > 0
	}
	for key, o := range s.filters() {
		if f := parseFilterKey(key); o.KeepsConsumer && !slices.ContainsFunc(f.withParentFilter(), hasBacklog) {
			o.KeepsConsumer = false
			s.setFilter(f, o)
			keys = f.appendKeys(keys)
		}
	}
	return keys
}
