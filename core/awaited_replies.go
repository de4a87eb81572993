package core

import (
	"sync"
	"sync/atomic"
)

// replyBuckets is the size of the filter of a replyTable.
const replyBuckets = 2048

// replyTable holds an account's awaited reply subjects. The account has one only while it has such subjects.
type replyTable struct {
	// The counts of the subjects by their first byte and by their hash rule out nearly all other subjects without a lock.
	byFirstByte [256]atomic.Int32
	byHash      [replyBuckets]atomic.Int32
}

// followedRequests is a server's state for the requests whose responses it traces. [I-43]
type followedRequests struct {
	mu sync.Mutex
}
