package core

import (
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// latencyReplies counts the measured requests of an account's users that have no response yet, by reply
// subject: when a requester leaves, the service is notified at once.
type latencyReplies struct {
	any     atomic.Bool // checked whenever a subscription ends
	mu      sync.Mutex  // guards the field below
	replies map[string]int
}

// Any reports whether any request is counted.
func (a *latencyReplies) Any() bool { return a.any.Load() }

// Add counts a request that waits for a response.
func (a *latencyReplies) Add(reply []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.replies == nil {
		a.replies = make(map[string]int)
	}
	a.replies[string(reply)]++
	a.any.Store(true)
}

// Remove ends the count of a request.
func (a *latencyReplies) Remove(reply []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.replies[string(reply)]--; a.replies[string(reply)] <= 0 {
		delete(a.replies, string(reply))
	}
	a.any.Store(len(a.replies) > 0)
}

// Matches reports whether a pattern matches the reply subject of a counted request.
func (a *latencyReplies) Matches(pattern string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.replies[pattern] > 0 {
		return true
	}
	if subject.HasWildcard(pattern) {
		for reply := range a.replies {
			if subject.Matches(reply, pattern) {
				return true
			}
		}
	}
	return false
}
