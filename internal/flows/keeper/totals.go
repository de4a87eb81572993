package keeper

// This file has the totals for /metrics. That needs no login, so it shows only what the other monitoring pages do: the
// subscriptions and consumers that exist, and no published subject.

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/flows"
)

const (
	// MaxTotals is the number of totals past which further flows count as flows.Other.
	MaxTotals = 1000
	// minAccountTotals is what an account may have, however many the others have.
	minAccountTotals = 10
	// maxAbsence is how long the totals of a client outlast its connections, so that those of a short job are scraped.
	maxAbsence = 5 * time.Minute
)

// total is what a flow has counted since it began.
type total struct {
	shown, unshown flows.Counts // by the last call of Keeper.Totals, and since
	streamAccount  string
	began, usedAt  time.Time
	numScrapes     int // the calls of Keeper.Totals that have returned it
}

// unscraped returns what no scraper has seen. /metrics shows a new series as 0, so the first scrape does not count.
func (x *total) unscraped() (c flows.Counts) {
	c.Add(x.unshown)
	if x.numScrapes == 1 {
		c.Add(x.shown)
	}
	return c
}

// totals has the totals of each account.
type totals map[string]map[flows.Key]*total

func (t totals) count() (n int) {
	for _, own := range t {
		n += len(own)
	}
	return n
}

func (t totals) add(f *flows.Flow, now time.Time) {
	key := f.Key
	if key.IsOfStream() {
		return
	}
	if key.Role == flows.Send {
		key.Subject = ""
	}
	x := t.ensure(key, now)
	x.unshown.Add(f.Counts)
	x.streamAccount = f.StreamAccount()
}

func (t totals) ensure(key flows.Key, now time.Time) *total {
	own := t[key.Account]
	if own == nil {
		own = make(map[flows.Key]*total)
		t[key.Account] = own
	}
	if own[key] == nil && len(own) >= minAccountTotals && t.count() >= MaxTotals {
		key = key.RestOfAccount()
	}
	if own[key] == nil {
		own[key] = &total{began: now}
	}
	own[key].usedAt = now
	return own[key]
}

// pruneIfFull makes room on a server that nobody scrapes, or between two scrapes.
func (t totals) pruneIfFull(s *Server, now time.Time) {
	if t.count() >= MaxTotals*3/4 {
		t.prune(s, now)
	}
}

// prune removes the totals whose subscription, consumer, client or account is gone. What no scraper has seen of
// them goes to their account's flows.Other, so that sums stay right.
func (t totals) prune(s *Server, now time.Time) {
	present := s.ListPresent()
	for account, own := range t {
		end := s.EndOf(account)
		maps.DeleteFunc(own, func(_ flows.Key, x *total) bool { return x.began.Before(end) })
		for key, x := range own {
			if !x.hasEnded(key, present, s, now) {
				continue
			}
			delete(own, key)
			if c := x.unscraped(); key != key.RestOfAccount() && (c.Messages > 0 || c.HasFailures()) {
				t.ensure(key.RestOfAccount(), now).unshown.Add(c)
			}
		}
		if len(own) == 0 {
			delete(t, account)
		}
	}
}

func (x *total) hasEnded(key flows.Key, present map[flows.Key]bool, s *Server, now time.Time) bool {
	switch {
	case key.Role == flows.Receive && key.Subject != flows.Other:
		return !present[key]
	case key.Role == flows.Consume && key.Consumer != flows.Other && !strings.Contains(key.Consumer, "*"):
		if !s.HasConsumer(x.streamAccount, key.Stream, key.Consumer) {
			return true
		}
	}
	isRest := key.Client == flows.Other || key.Client == flows.OtherAccounts || key.Client == flows.OtherServers
	isConnected := present[flows.Key{Account: key.Account, Client: key.Client, ByUser: key.ByUser}]
	return !isRest && !isConnected && now.Sub(x.usedAt) > maxAbsence
}

// Totals returns what the present flows have counted, sorted, and without the subjects that were published to.
func (k *Keeper) Totals() (list []flows.Flow) {
	k.Collect()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.totals.prune(&k.server, time.Now())
	for _, own := range k.totals {
		for key, x := range own {
			x.shown.Add(x.unshown)
			x.unshown = flows.Counts{}
			x.numScrapes++
			list = append(list, flows.Flow{Key: key})
			list[len(list)-1].Counts.Add(x.shown)
		}
	}
	slices.SortFunc(list, func(a, b flows.Flow) int { return a.Compare(b.Key) })
	return list
}
