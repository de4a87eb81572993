package api

import (
	"fmt"
	"time"
)

// CheckConsumerUpdate returns an error if a consumer's configuration may not be changed from old to next. Both
// configurations must have passed Prepare. The caller must also check that a deliver subject is not changed while it is
// in use. [J-32] [jetstream-consumers.md 4]
func CheckConsumerUpdate(old, next *ConsumerConfig) *Error {
	refuse := func(what string) *Error { return ErrConsumerCreate.With(what) }
	switch {
	case old.DeliverPolicy != next.DeliverPolicy:
		return refuse("deliver policy can not be updated")
	case old.OptStartSeq != next.OptStartSeq:
		return refuse("start sequence can not be updated")
	case !sameTime(old.OptStartTime, next.OptStartTime):
		return refuse("start time can not be updated")
	case old.AckPolicy != next.AckPolicy:
		return refuse("ack policy can not be updated")
	case old.ReplayPolicy != next.ReplayPolicy:
		return refuse("replay policy can not be updated")
	case old.Heartbeat != next.Heartbeat:
		return refuse("heart beats can not be updated")
	case old.FlowControl != next.FlowControl:
		return refuse("flow control can not be updated")
	// Direct counts as part of the storage type, because a direct consumer is kept in memory.
	case old.MemoryStorage != next.MemoryStorage || old.Direct != next.Direct:
		return refuse("storage type can not be updated")
	// A sourcing consumer is exempt from max_consumers, and does not compete for the messages of a work queue.
	case old.Sourcing != next.Sourcing:
		return refuse("sourcing can not be updated")
	case old.Push() && !next.Push():
		return refuse("can not update push consumer to pull based")
	case !old.Push() && next.Push():
		return refuse("can not update pull consumer to push based")
	case !old.Push() && old.MaxWaiting != next.MaxWaiting:
		return refuse("max waiting can not be updated")
	}
	return nil
}

func sameTime(a, b *time.Time) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Equal(*b)
}

// CheckConsumerNameLength returns an error if a consumer name is too long to be stored. [jetstream-consumers.md 3]
func CheckConsumerNameLength(name string) *Error {
	if len(name) > maxNameLen {
		return ErrConsumerNameTooLong.With(fmt.Sprint(maxNameLen))
	}
	return nil
}
