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

// An account's limits apply to all servers together, so each server reports to the others what
// accounts have stored on it: the changes each second, and everything now and then, for servers
// that have missed a report. A limit may be exceeded by what arrives in one second. [JC-60]

const (
	// useRounds is the number of rounds between two full reports.
	useRounds = 15
	// expiryRounds is for how many rounds a figure counts without being repeated. Earlier versions do not mark
	// full reports, and never retract what they had before a restart.
	expiryRounds = 3 * useRounds
)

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

// Meter counts what an account has stored on this server: the total in tier 0, and by number of replicas in
// the other tiers. Any goroutine may use it.
type Meter struct {
	tiers [api.MaxReplicas + 1][2]atomic.Int64
}

// Add counts bytes that a stream has stored or, if negative, freed.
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

// tierSeparator separates the name of an account from that of a tier.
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
	// Full is set if Use replaces all that the server has reported before.
	Full bool `json:"full,omitempty"`
	// Ask is set if the server wants a full report from the others.
	Ask bool `json:"ask,omitempty"`
}

// reportedUse is what another server has reported for a tier of an account.
type reportedUse struct {
	stored Stored
	round  int // this server's round when the report arrived
}

// StoredElsewhere is what accounts have stored on the other servers that are online.
type StoredElsewhere struct {
	// Owned by the caller of Publish.
	reported map[string]Stored // last reported by this server
	online   []string          // the other servers, in the last round

	mu      sync.RWMutex // guards the fields below
	round   int
	asked   bool                                   // another server wants a full report
	servers map[accountTier]map[string]reportedUse // by account and server
}

// Publish reports to the other servers what accounts have stored here, and forgets the reports of servers
// that are not online: streams are purged, moved and deleted without them.
func (x *StoredElsewhere) Publish(ep *Endpoint, here map[string]Stored, online []string) {
	if m := x.nextReport(here, online); m != nil {
		m.From = ep.opt.Server
		ep.Publish(UsageSubject, m)
	}
}

// nextReport runs one round and returns its report, nil if there is nothing to report.
func (x *StoredElsewhere) nextReport(here map[string]Stored, online []string) *useMessage {
	m := &useMessage{Use: make(map[string]Stored)}
	m.Ask = slices.ContainsFunc(online, func(server string) bool { return !slices.Contains(x.online, server) })
	x.mu.Lock()
	m.Full = m.Ask || x.asked || x.round%useRounds == 0
	x.round, x.asked = x.round+1, false
	x.forgetLocked(func(server string, u reportedUse) bool {
		return !slices.Contains(online, server) || x.round-u.round > expiryRounds
	})
	x.mu.Unlock()
	for account, now := range here {
		if now != x.reported[account] || m.Full && now != (Stored{}) {
			m.Use[account] = now
		}
	}
	for account, was := range x.reported {
		if _, ok := here[account]; !ok && was != (Stored{}) {
			m.Use[account] = Stored{}
		}
	}
	x.reported, x.online = here, online
	if len(m.Use) == 0 && !m.Full {
		return nil
	}
	return m
}

// forgetLocked drops the reports for which outdated returns true.
func (x *StoredElsewhere) forgetLocked(outdated func(server string, u reportedUse) bool) {
	for k, servers := range x.servers {
		if maps.DeleteFunc(servers, outdated); len(servers) == 0 {
			delete(x.servers, k)
		}
	}
}

// NoteUsage records another server's report.
func (x *StoredElsewhere) NoteUsage(b []byte) error {
	var m useMessage
	if err := json.Unmarshal(b, &m); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.servers == nil {
		x.servers = make(map[accountTier]map[string]reportedUse)
	}
	x.asked = x.asked || m.Ask
	if m.Full {
		x.forgetLocked(func(server string, _ reportedUse) bool { return server == m.From })
	}
	for name, s := range m.Use {
		account, tier, _ := strings.Cut(name, tierSeparator)
		k := accountTier{account, api.ParseTier(tier)}
		if x.servers[k] == nil {
			x.servers[k] = make(map[string]reportedUse)
		}
		x.servers[k][m.From] = reportedUse{s, x.round}
	}
	return nil
}

// OfAccount returns what an account has on other servers in a tier, or in all for tier 0.
func (x *StoredElsewhere) OfAccount(account string, tier int) (sum Stored) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, u := range x.servers[accountTier{account, tier}] {
		sum[0], sum[1] = sum[0]+u.stored[0], sum[1]+u.stored[1]
	}
	return sum
}

// UsageMethod asks a server for the Usage of an account, by its name.
const UsageMethod = "usage"

// Usage is what a server holds for an account.
type Usage struct {
	api.Usage
	// Tiers has the same for R1, R2 and so on, if the account has tiers.
	Tiers []api.Usage `json:"tiers,omitempty"`
}

// UsageByTier is the usage of a whole account at index 0, followed by that of each tier.
type UsageByTier [api.MaxReplicas + 1]api.Usage

// RequestUsage adds up the bytes and consumers that servers hold for an account.
func (ep *Endpoint) RequestUsage(servers []string, account string) (sums UsageByTier) {
	var mu sync.Mutex
	ep.CallAll(servers, func(server string) error {
		var u Usage
		err := ep.Call(server, UsageMethod, account, &u, nil)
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
