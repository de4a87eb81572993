package keeper

import (
	"time"

	"github.com/midge-nats/midge/internal/flows"
)

// The numbers of flows that a server tells apart. Past one of them, a new flow counts as flows.Other.
const (
	maxClientFlows  = 250
	maxAccountFlows = 1000
	maxServerFlows  = 10_000
	// minAccountFlows is what an account may have, however many the others have.
	minAccountFlows = 20
	// maxIdleTime is how long a flow keeps its place without a message.
	maxIdleTime = time.Hour
)

// client names the connections that share their flows.
type client struct {
	account, name string
	byUser        bool
}

func clientOf(key flows.Key) client { return client{key.Account, key.Client, key.ByUser} }

// admission decides which flows have a key of their own. The first come first, so a flood displaces none.
type admission struct {
	lastSeen  map[flows.Key]time.Time
	byAccount map[string]int
	byClient  map[client]int
}

func newAdmission() admission {
	return admission{make(map[flows.Key]time.Time), make(map[string]int), make(map[client]int)}
}

// admit returns the key under which a flow counts.
func (a *admission) admit(key flows.Key, now time.Time) flows.Key {
	isWhole := max(len(key.Subject), len(key.Queue)) < flows.MaxTextBytes // no permission can be checked for a part
	if isWhole && a.tryAdd(key, now, a.byClient[clientOf(key)] < maxClientFlows) {
		return key
	}
	if rest := key.RestOfClient(); a.tryAdd(rest, now, true) {
		return rest
	}
	return key.RestOfAccount()
}

func (a *admission) tryAdd(key flows.Key, now time.Time, hasClientRoom bool) bool {
	if _, isKnown := a.lastSeen[key]; !isKnown {
		n := a.byAccount[key.Account]
		hasServerRoom := len(a.lastSeen) < maxServerFlows || n < minAccountFlows
		if !hasClientRoom || n >= maxAccountFlows || !hasServerRoom {
			return false
		}
		a.byAccount[key.Account]++
		a.byClient[clientOf(key)]++
	}
	a.lastSeen[key] = now
	return true
}

// expire frees the places of the flows that were idle for too long, or whose account's history has ended since.
func (a *admission) expire(now time.Time, endOf func(account string) time.Time) {
	for key, seen := range a.lastSeen {
		if now.Sub(seen) > maxIdleTime || seen.Before(endOf(key.Account)) {
			delete(a.lastSeen, key)
			decrement(a.byAccount, key.Account)
			decrement(a.byClient, clientOf(key))
		}
	}
}

// decrement lowers a count, and reports whether that has removed it.
func decrement[K comparable](counts map[K]int, key K) bool {
	counts[key]--
	if counts[key] > 0 {
		return false
	}
	delete(counts, key)
	return true
}
