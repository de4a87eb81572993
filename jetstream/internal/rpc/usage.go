package rpc

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/jetstream/api"
)

// An account's limits apply to all servers together, so each server reports its accounts' storage usage to the other
// servers. It reports changes every second, and sends a full report periodically for servers that have missed a
// report. [JC-60]

// fullReportRounds is the number of rounds between two full reports. A round is one call of
// RemoteUsage.PublishLocalUsage.
const fullReportRounds = 15

// StoredBytes is how many bytes an account has in memory (index 0) and on disk (index 1).
type StoredBytes [2]int64

// ForStorage returns the bytes of one kind of storage.
func (s StoredBytes) ForStorage(kind api.Storage) int64 { return s[StorageIndex(kind)] }

// StorageIndex returns the index of a kind of storage in StoredBytes.
func StorageIndex(kind api.Storage) int {
	if kind == api.MemoryStorage {
		return 0
	}
	return 1
}

// UsageMeter counts the bytes that an account has stored on this server. Tier 0 is the total, and tier n counts the
// streams with n replicas. It is safe for concurrent use.
type UsageMeter struct {
	tiers [api.MaxReplicas + 1][2]atomic.Int64 // bytes by tier, then in memory (0) or on disk (1)
}

// Add records that a stream with configuration c has stored delta more bytes. A negative delta means that bytes were
// freed.
func (m *UsageMeter) Add(c *api.StreamConfig, delta int64) {
	m.AddToTier(0, c.Storage, delta)
	m.AddToTier(min(max(c.Replicas, 1), api.MaxReplicas), c.Storage, delta)
}

// AddToTier adds delta to one tier only.
func (m *UsageMeter) AddToTier(tier int, kind api.Storage, delta int64) {
	m.tiers[tier][StorageIndex(kind)].Add(delta)
}

// BytesInTier returns the bytes stored on this server in a tier.
func (m *UsageMeter) BytesInTier(tier int) StoredBytes {
	t := &m.tiers[min(tier, api.MaxReplicas)]
	return StoredBytes{t[0].Load(), t[1].Load()}
}

// AddToReport adds the account's total usage to dst, a map for RemoteUsage.PublishLocalUsage. If tiers is true, it also
// adds the usage of each tier.
func (m *UsageMeter) AddToReport(dst map[string]StoredBytes, account string, tiers bool) {
	dst[account] = m.BytesInTier(0)
	for tier := 1; tiers && tier <= api.MaxReplicas; tier++ {
		dst[account+tierSeparator+api.TierName(tier)] = m.BytesInTier(tier)
	}
}

// tierSeparator separates the name of an account from that of a tier in the keys of a usage report.
const tierSeparator = "\n"

// accountTier names a tier of an account.
type accountTier struct {
	account string
	tier    int
}

// usageReport is one server's report of its accounts' storage usage.
type usageReport struct {
	From  string                 `json:"from"`
	Usage map[string]StoredBytes `json:"use"` // by account
	// Full is set if this report replaces all earlier ones from the server.
	Full bool `json:"full,omitempty"`
	// WantsFull is set if the sender wants a full report from the other servers.
	WantsFull bool `json:"ask,omitempty"`
}

// RemoteUsage tracks how many bytes each account has stored on the other servers that are online.
type RemoteUsage struct {
	// Owned by the caller of PublishLocalUsage.
	lastReport map[string]StoredBytes // the usage that this server reported in the last round
	online     []string               // the other servers that were online in the last round

	mu                  sync.RWMutex                           // guards the fields below
	round               int                                    // number of calls of PublishLocalUsage so far
	fullReportRequested bool                                   // another server wants a full report
	servers             map[accountTier]map[string]StoredBytes // the reported usage, by account and tier, then by server name
}

// PublishLocalUsage reports the accounts' usage on this server to the other servers. It also discards the reports of
// servers that are not online. Those reports may be outdated, because streams can be purged, moved and deleted while a
// server is offline.
func (x *RemoteUsage) PublishLocalUsage(ep *Endpoint, here map[string]StoredBytes, online []string) {
	if m := x.nextReport(here, online); m != nil {
		m.From = ep.opt.Server
		ep.SendJSON(UsageSubject, m)
	}
}

// nextReport discards outdated reports of other servers, and returns this server's next report, or nil if there is
// nothing to report. The here argument is the usage on this server, by account.
func (x *RemoteUsage) nextReport(here map[string]StoredBytes, online []string) *usageReport {
	m := &usageReport{Usage: make(map[string]StoredBytes)}
	m.WantsFull = slices.ContainsFunc(online, func(server string) bool { return !slices.Contains(x.online, server) })
	x.mu.Lock()
	m.Full = m.WantsFull || x.fullReportRequested || x.round%fullReportRounds == 0
	x.round, x.fullReportRequested = x.round+1, false
	x.removeReportsLocked(func(server string, _ StoredBytes) bool { return !slices.Contains(online, server) })
	x.mu.Unlock()
	for account, now := range here {
		if now != x.lastReport[account] || (m.Full && now != (StoredBytes{})) {
			m.Usage[account] = now
		}
	}
	for account, was := range x.lastReport {
		if _, ok := here[account]; !ok && was != (StoredBytes{}) {
			m.Usage[account] = StoredBytes{}
		}
	}
	x.lastReport, x.online = here, online
	if len(m.Usage) == 0 && !m.Full {
		return nil
	}
	return m
}

// removeReportsLocked drops the reports for which the function outdated returns true.
func (x *RemoteUsage) removeReportsLocked(outdated func(server string, u StoredBytes) bool) {
	for k, servers := range x.servers {
		maps.DeleteFunc(servers, outdated)
		if len(servers) == 0 {
			delete(x.servers, k)
		}
	}
}

// HandleReport records another server's report.
func (x *RemoteUsage) HandleReport(b []byte) error {
	var m usageReport
	if err := json.Unmarshal(b, &m); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.servers == nil {
		x.servers = make(map[accountTier]map[string]StoredBytes)
	}
	x.fullReportRequested = x.fullReportRequested || m.WantsFull
	if m.Full {
		x.removeReportsLocked(func(server string, _ StoredBytes) bool { return server == m.From })
	}
	for name, s := range m.Usage {
		account, tier, _ := strings.Cut(name, tierSeparator)
		k := accountTier{account, api.ParseTier(tier)}
		if x.servers[k] == nil {
			x.servers[k] = make(map[string]StoredBytes)
		}
		x.servers[k][m.From] = s
	}
	return nil
}

// AccountBytes returns the bytes that an account has stored on other servers in a tier. For tier 0 it returns the
// total.
func (x *RemoteUsage) AccountBytes(account string, tier int) (sum StoredBytes) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, u := range x.servers[accountTier{account, tier}] {
		sum[0], sum[1] = sum[0]+u[0], sum[1]+u[1]
	}
	return sum
}

// UsageMethod is the RPC method that returns an account's Usage on a server. The request body is the account's name.
const UsageMethod = "usage"

// Usage is an account's usage on one server.
type Usage struct {
	api.Usage
	// Tiers is the usage in each tier, starting with R1. It is empty if the account has no tiers.
	Tiers []api.Usage `json:"tiers,omitempty"`
	API   api.Stats   `json:"api"`
}

// UsageByTier is the usage of a whole account at index 0, followed by that of each tier.
type UsageByTier [api.MaxReplicas + 1]api.Usage

// RequestUsage requests an account's usage from the given servers, and returns the sums of their bytes, consumers
// and API requests.
func (ep *Endpoint) RequestUsage(servers []string, account string) (sums UsageByTier, stats api.Stats) {
	var mu sync.Mutex
	ep.CallAll(servers, func(server string) error {
		var u Usage
		err := ep.Call(server, UsageMethod, account, &u, nil)
		mu.Lock()
		defer mu.Unlock()
		stats.Total += u.API.Total
		stats.Errors += u.API.Errors
		for tier, x := range append([]api.Usage{u.Usage}, u.Tiers[:min(len(u.Tiers), api.MaxReplicas)]...) {
			sums[tier].Memory += x.Memory
			sums[tier].Storage += x.Storage
			sums[tier].Consumers += x.Consumers
		}
		return err
	})
	return sums, stats
}
