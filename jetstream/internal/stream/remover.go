package stream

import (
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
)

// remover is the way out of a stream. It removes messages for purges, retention and lowered limits, in steps if they
// are many. Whatever has removed a message, also the store or the expirer, it tells the consumers, remembers the cause,
// and counts the loss. The exported methods of Stream that remove messages lead here.
type remover struct {
	stream *Stream

	// The removals that take several steps; see removal_steps.go.
	longRemovals []*longRemoval // unfinished removals, oldest first
	newRollups   []*longRemoval // those that the store has left unfinished in the current append
	retryTimer   clock.Timer    // finishes them after a failed commit

	// What the consumers must learn; see removed.go.
	list         store.RemovalList      // removed messages of which the consumers do not know yet
	bulk         []store.RemovedMessage // reusable memory for notifyRemovedInBulk
	filterGroups *filterGroups          // nil until groupConsumers is called
	inherited    inheritedDeliveries    // deliveries that Stream.consumersByFilter may not lead to
	unhandled    unhandledSet           // reusable; the consumers that had yet to handle the message in question
	unread       unreadMessages

	// What is kept about removed messages.
	history   removalHistory // why the latest messages were removed
	losses    lossMarks
	requester *api.RemovalRequester // see Stream.AttributeRemovals
}

// storeForRemoval is like storeForWrite, for one call of Remove or Purge.
func (rm *remover) storeForRemoval(cause store.RemovalCause) store.Stream {
	rm.list.SetCause(cause)
	return rm.stream.storeForWrite()
}

// removeMessage removes a message, and reports whether there was one. It ignores disk errors, because the next commit
// reports them.
func (rm *remover) removeMessage(seq uint64, cause store.RemovalCause) bool {
	found, _ := rm.storeForRemoval(cause).Remove(seq, false)
	return found
}
