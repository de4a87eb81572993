package stream

import (
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

// unreadMessages counts the messages of one removal that some consumer had not had, for the finding about the stream's
// limit. Each counts once, however many consumers have lost it. [I-57]
type unreadMessages struct {
	n         uint64 // the most of any consumer, since each waits for all from some sequence on
	consumer  string // one of them
	isShared  bool   // by several consumers
	isAtLeast bool
}

func (u *unreadMessages) add(c *consumer.Consumer, n uint64, isCertain bool) {
	if !isCertain {
		u.isAtLeast = true
		return
	}
	c.CountRemovedUnread(n)
	u.isShared = u.n > 0
	u.n, u.consumer = max(u.n, n), c.Name()
}

// noteUnread passes rm.unread on, and resets it.
func (rm *remover) noteUnread(cause store.RemovalCause) {
	u := rm.unread
	rm.unread = unreadMessages{}
	if u.n == 0 && !u.isAtLeast {
		return
	}
	key := flows.FactKey{Kind: flows.FactRemoved, Stream: rm.stream.Name, Detail: string(apiRemovalCauses[cause])}
	if !u.isShared {
		key.Consumer = u.consumer
	}
	rm.stream.Env.Account.NoteFact(flows.Fact{FactKey: key, Count: u.n, IsAtLeast: u.isAtLeast})
}
