package peers

import (
	"encoding/json"
	"maps"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/jetstream/api"
)

// An account's limits apply to all servers together, so each server reports to the others what
// accounts have stored on it: the changes each second, and everything now and then, for servers
// that have missed a report. A limit may be exceeded by what arrives in one second. [JC-60]

// useRounds is the number of rounds between two full reports.
const useRounds = 15

// Stored is how many bytes an account has in memory and on disk.
type Stored [2]int64

// Of returns the bytes of one kind of storage.
func (s Stored) Of(kind api.Storage) int64 { return s[indexOf(kind)] }

func indexOf(kind api.Storage) int {
	if kind == api.MemoryStorage {
		return 0
	}
	return 1
}

// Meter counts what an account has stored on this server: the total in tier 0, and by number of
// copies in the other tiers. Any goroutine may use it.
type Meter struct {
	tiers [api.MaxReplicas + 1][2]atomic.Int64
}

// Add counts bytes that a stream has stored, or given back.
func (m *Meter) Add(c *api.StreamConfig, by int64) {
	m.tiers[0][indexOf(c.Storage)].Add(by)
	m.tiers[min(max(c.Replicas, 1), api.MaxReplicas)][indexOf(c.Storage)].Add(by)
}

// Here returns what is stored in a tier.
func (m *Meter) Here(tier int) Stored {
	t := &m.tiers[min(tier, api.MaxReplicas)]
	return Stored{t[0].Load(), t[1].Load()}
}

// Report adds an account's usage to the map that is passed to Publish.
func (m *Meter) Report(into map[string]Stored, account string, tiers bool) {
	into[account] = m.Here(0)
	for tier := 1; tiers && tier <= api.MaxReplicas; tier++ {
		into[account+tierSeparator+api.TierName(tier)] = m.Here(tier)
	}
}

// tierSeparator stands between the name of an account and that of a tier.
const tierSeparator = "\n"

// accountTier names a tier of an account.
type accountTier struct {
	account string
	tier    int
}

// useMessage is one server's report.
type useMessage struct {
	From string            `json:"from"`
	Use  map[string]Stored `json:"use"` // by account
}

// StoredElsewhere is what accounts have stored on other servers.
type StoredElsewhere struct {
	round    int
	reported map[string]Stored // last reported by this server; both are owned by the caller of Publish

	mu      sync.RWMutex                      // guards the field below
	servers map[accountTier]map[string]Stored // by account and server
}

// Publish reports to the other servers what accounts have stored here.
func (x *StoredElsewhere) Publish(p *Peers, here map[string]Stored) {
	m := useMessage{p.opt.Server, make(map[string]Stored)}
	all := x.round%useRounds == 0
	x.round++
	for account, now := range here {
		if was, ok := x.reported[account]; all && now != (Stored{}) || now != was && (ok || now != (Stored{})) {
			m.Use[account] = now
		}
	}
	if len(m.Use) == 0 {
		return
	}
	if x.reported == nil {
		x.reported = make(map[string]Stored)
	}
	maps.Copy(x.reported, m.Use)
	p.Publish(Use, &m)
}

// NoteUse records another server's report.
func (x *StoredElsewhere) NoteUse(b []byte) error {
	var m useMessage
	if err := json.Unmarshal(b, &m); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.servers == nil {
		x.servers = make(map[accountTier]map[string]Stored)
	}
	for name, s := range m.Use {
		account, tier, _ := strings.Cut(name, tierSeparator)
		k := accountTier{account, api.ParseTier(tier)}
		if x.servers[k] == nil {
			x.servers[k] = make(map[string]Stored)
		}
		x.servers[k][m.From] = s
	}
	return nil
}

// OfAccount returns what an account has on other servers in a tier, or in all for tier 0.
func (x *StoredElsewhere) OfAccount(account string, tier int) (sum Stored) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, s := range x.servers[accountTier{account, tier}] {
		sum[0], sum[1] = sum[0]+s[0], sum[1]+s[1]
	}
	return sum
}

// CallUsage asks a server for the Usage of an account, by its name.
const CallUsage = "usage"

// Usage is what a server holds for an account.
type Usage struct {
	api.Usage
	// Tiers has the same for R1, R2 and so on, if the account has tiers.
	Tiers []api.Usage `json:"tiers,omitempty"`
}

// UsageByTier is the usage of a whole account at index 0, and that of each tier behind it.
type UsageByTier [api.MaxReplicas + 1]api.Usage

// AskUsage adds up the bytes and consumers that servers hold for an account.
func (p *Peers) AskUsage(servers []string, account string) (sums UsageByTier) {
	var mu sync.Mutex
	p.AskAll(servers, func(server string) error {
		var u Usage
		err := p.Ask(server, CallUsage, account, &u, nil)
		mu.Lock()
		defer mu.Unlock()
		for tier, x := range append([]api.Usage{u.Usage}, u.Tiers[:min(len(u.Tiers), api.MaxReplicas)]...) {
			sums[tier].Memory += x.Memory
			sums[tier].Storage += x.Storage
			sums[tier].Consumers += x.Consumers
		}
		return err
	})
	return sums
}
