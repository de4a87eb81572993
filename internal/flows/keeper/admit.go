package keeper

import (
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/flows"
)

// The numbers of flows that a server tells apart; see also flows.WithReserve. Past one of them, a new flow counts as
// flows.Other.
const (
	maxClientFlows  = 250
	maxAccountFlows = 2000
	maxServerFlows  = 10_000
	// minAccountFlows is what an account may have, however many the others have.
	minAccountFlows = 20
	// maxIdleTime is how long a flow keeps its place without a message.
	maxIdleTime = time.Hour
	// Each application makes several calls of the JetStream API when it starts. They get no more than half of an
	// account's places, and soon give them up.
	maxIdleCallTime = time.Minute
)

// client names the connections that share their flows.
type client struct {
	account, name string
	byUser        bool
}

func clientOf(key flows.Key) client { return client{key.Account, key.Client, key.ByUser} }

// admission decides which flows have a key of their own. The first come first, so a flood displaces none.
type admission struct {
	admitted  map[flows.Key]admittedFlow
	byAccount map[string]int
	byClient  map[client]int
	numWords  map[flows.Key]int // by the key of a client's declared pattern
}

type admittedFlow struct {
	lastSeen time.Time
	under    string // the declared pattern in whose numWords it counts, or ""
	isFolded bool
}

func newAdmission() admission {
	return admission{make(map[flows.Key]admittedFlow), make(map[string]int), make(map[client]int), make(map[flows.Key]int)}
}

func withSubject(key flows.Key, subject string) flows.Key {
	key.Subject = subject
	return key
}

// otherCalls is the subject of the calls that get no place. Unlike flows.Other, it keeps them off the map.
const otherCalls = "$JS.>"

// isCall reports whether a flow is one of requests that manage JetStream.
func isCall(key flows.Key) bool {
	_, isGet := flows.CutGetPrefix([]byte(key.Subject))
	return strings.HasPrefix(key.Subject, "$JS.") && !isGet && key.Subject != otherCalls
}

// admit gives f the key under which it counts.
func (a *admission) admit(f *flows.Flow, now time.Time) {
	if a.mustFold(f) {
		f.Subject, f.IsFolded = f.Declared, true
	}
	isWhole := max(len(f.Subject), len(f.Queue)) < flows.MaxTextBytes // no permission can be checked for a part
	hasClientRoom := a.byClient[clientOf(f.Key)] < flows.WithReserve(maxClientFlows, f.HasFailures())
	if isWhole && a.tryAdd(f, now, hasClientRoom) {
		return
	}
	if isCall(f.Key) {
		f.Subject, f.Pattern = otherCalls, flows.Pattern{Declared: otherCalls, IsExact: true}
	} else {
		f.Key, f.Pattern = f.RestOfClient(), flows.Pattern{}
	}
	if !a.tryAdd(f, now, true) {
		f.Key, f.Pattern = f.RestOfAccount(), flows.Pattern{}
	}
}

// mustFold reports whether the connections of f's client have had too many subjects under its declared pattern.
func (a *admission) mustFold(f *flows.Flow) bool {
	if f.Role != flows.Send || !f.MayFold() {
		return false
	}
	pattern := withSubject(f.Key, f.Declared)
	_, isKnown := a.admitted[f.Key]
	return a.admitted[pattern].isFolded || (!isKnown && a.numWords[pattern] >= flows.MaxWords)
}

func (a *admission) tryAdd(f *flows.Flow, now time.Time, hasClientRoom bool) bool {
	x, isKnown := a.admitted[f.Key]
	if !isKnown {
		n, fails := a.byAccount[f.Account], f.HasFailures()
		hasServerRoom := len(a.admitted) < flows.WithReserve(maxServerFlows, fails) || n < flows.WithReserve(minAccountFlows, fails)
		limit := maxAccountFlows
		if isCall(f.Key) {
			limit /= 2
		}
		if !hasClientRoom || n >= flows.WithReserve(limit, fails) || !hasServerRoom {
			return false
		}
		a.byAccount[f.Account]++
		a.byClient[clientOf(f.Key)]++
		if f.Role == flows.Send && f.MayFold() {
			x.under = f.Declared
			a.numWords[withSubject(f.Key, x.under)]++
		}
	}
	x.lastSeen, x.isFolded = now, x.isFolded || f.IsFolded
	a.admitted[f.Key] = x
	return true
}

// expire frees the places of the flows that were idle for too long, or whose account's history has ended since.
func (a *admission) expire(now time.Time, endOf func(account string) time.Time) {
	for key, x := range a.admitted {
		idle := now.Sub(x.lastSeen)
		if idle <= maxIdleTime && (idle <= maxIdleCallTime || !isCall(key)) && !x.lastSeen.Before(endOf(key.Account)) {
			continue
		}
		delete(a.admitted, key)
		decrement(a.byAccount, key.Account)
		decrement(a.byClient, clientOf(key))
		if x.under != "" {
			decrement(a.numWords, withSubject(key, x.under))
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
