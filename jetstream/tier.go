package jetstream

import (
	"maps"
	"strconv"

	"github.com/midge-nats/midge/jetstream/api"
)

// Tiers are limits by replica count: "R1", "R3". An account with tiers has no other limits. [J-123]
// [J-124]
type Tiers map[string]api.AccountLimits

// ownTier is that of a stream with a single replica: there are no others on this
// server.
const ownTier = "R1"

// setLimits sets what the account may store; tiers may be nil.
func (t *tenant) setLimits(l api.AccountLimits, tiers Tiers) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.limits, t.tiers = l, tiers
	if tiers != nil {
		t.limits = tiers[ownTier]
	}
}

// tier returns the limits for streams with this replica count, and how many streams count against
// them.
func (t *tenant) tier(replicas int) (l api.AccountLimits, streams int, err *api.Error) {
	c, by := &api.StreamConfig{Replicas: replicas}, t.accounting()
	t.eachConfig(func(other *api.StreamConfig) bool {
		if by.Together(c, other) {
			streams++
		}
		return true
	})
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.tiers == nil {
		return t.limits, streams, nil
	}
	l, found := t.tiers["R"+strconv.Itoa(max(replicas, 1))]
	if !found {
		return l, 0, api.ErrNoLimits
	}
	return l, streams, nil
}

func (t *tenant) accounting() api.Accounting {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return api.Accounting{Tiers: t.tiers != nil}
}

// usageByTier returns the account's usage in total and by tier; tiers is nil if it has none.
// [jetstream-api.md 4]
func (t *tenant) usageByTier() (all api.Usage, tiers map[string]api.Usage) {
	all = t.usage()
	t.mu.RLock()
	limits := maps.Clone(t.tiers)
	t.mu.RUnlock()
	if limits == nil {
		return all, nil
	}
	tiers = make(map[string]api.Usage, len(limits))
	for name, l := range limits {
		u := api.Usage{Limits: l}
		if name == ownTier {
			u = all
		}
		tiers[name] = u
	}
	all.Limits = api.AccountLimits{}
	return all, tiers
}
