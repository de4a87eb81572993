package jetstream

import (
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
)

// Tiers maps a tier name, such as "R1" or "R3", to the limits for streams with that replica count. An account with
// tiers has no other limits. [J-123] [J-124]
type Tiers map[string]api.AccountLimits

// setLimits sets the account's limits. tiers may be nil.
func (acc *account) setLimits(l api.AccountLimits, tiers Tiers) {
	acc.mu.Lock()
	defer acc.mu.Unlock()
	acc.limits, acc.tiers = l, tiers
	if tiers != nil {
		acc.limits = tiers[api.TierName(1)]
	}
}

// tierLimits returns the limits for streams with this replica count, and how many streams count against
// them.
func (acc *account) tierLimits(replicas int) (l api.AccountLimits, streams int, err *api.Error) {
	streams = acc.catalog.CountStreams(acc.accountingRules(), replicas)
	acc.mu.RLock()
	defer acc.mu.RUnlock()
	if acc.tiers == nil {
		return acc.limits, streams, nil
	}
	l, found := acc.tiers[api.TierName(replicas)]
	if !found {
		return l, 0, api.ErrNoLimits
	}
	return l, streams, nil
}

// limitsOf returns the limits that apply to an existing stream with the given replica count, and the tier that they
// belong to. Tier 0 stands for the limits of the whole account.
func (acc *account) limitsOf(replicas int) (l api.AccountLimits, tier int) {
	acc.mu.RLock()
	defer acc.mu.RUnlock()
	if acc.tiers == nil {
		return acc.limits, 0
	}
	if l, found := acc.tiers[api.TierName(replicas)]; found {
		return l, max(replicas, 1)
	}
	return acc.limits, 0
}

// accountingRules returns the rules by which streams count against the account's limits.
func (acc *account) accountingRules() api.Accounting {
	acc.mu.RLock()
	defer acc.mu.RUnlock()
	return api.Accounting{Tiers: acc.tiers != nil}
}

// usageByTier returns the account's usage in total and by tier, given that on the other servers. The map is nil if the
// account has no tiers. [jetstream-api.md 4] [JC-60] [JC-65]
func (acc *account) usageByTier(others *rpc.UsageByTier) (all api.Usage, tiers map[string]api.Usage) {
	withOffline := acc.countWithOfflineServers()
	rules := acc.accountingRules()
	sum := func(tier int) api.Usage {
		here, there := acc.localUsage(tier), others[tier]
		u := api.Usage{Memory: here.Memory + there.Memory, Storage: here.Storage + there.Storage, Consumers: here.Consumers + there.Consumers}
		// A census counts a stream once in its tier, and account info counts each replica.
		counted, copies := withOffline.BytesInTier(tier), int64(max(tier, 1))
		u.Memory = max(u.Memory, uint64(copies*counted.ForStorage(api.MemoryStorage)))
		u.Storage = max(u.Storage, uint64(copies*counted.ForStorage(api.FileStorage)))
		acc.catalog.EachConfig(func(c *api.StreamConfig) bool { rules.AddStream(&u, c, tier); return true })
		return u
	}
	all = sum(0)
	acc.mu.RLock()
	whole, limits := acc.limits, acc.tiers
	acc.mu.RUnlock()
	if limits == nil {
		all.Limits = whole
		return all, nil
	}
	tiers = make(map[string]api.Usage, len(limits))
	for name, l := range limits {
		var u api.Usage
		if tier := api.ParseTier(name); tier > 0 {
			u = sum(tier)
		}
		u.Limits = l
		tiers[name] = u
	}
	return all, tiers
}
