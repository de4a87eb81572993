package monitor

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/drops"
)

// Dropz is the response of /dropz, which reports the messages that the server has discarded. The page is a midge
// extension.
type Dropz struct {
	ID       string         `json:"server_id"`
	Now      time.Time      `json:"now"`
	Accounts []AccountDrops `json:"accounts"`
}

// AccountDrops reports the discarded messages of one account.
type AccountDrops struct {
	Account string           `json:"acc"`
	Name    string           `json:"name"`    // the account's display name
	Dropped map[string]int64 `json:"dropped"` // message count by reason
	// Last holds the most recently discarded messages for each reason, oldest first.
	Last map[string][]drops.Record `json:"last"`
}

// DropzOptions are the parameters of /dropz.
type DropzOptions struct {
	Account string `json:"acc"` // empty selects all accounts
}

// Dropz returns the accounts with discarded messages.
func (m *Monitor) Dropz(o DropzOptions) *Dropz {
	z := &Dropz{ID: m.Info().ServerID, Now: time.Now().UTC(), Accounts: []AccountDrops{}}
	last := m.Broker.DropExamples()
	for acc := range m.Broker.Accounts() {
		dropped := m.countDropped(acc)
		if len(dropped) == 0 || (o.Account != "" && o.Account != acc.Name()) {
			continue
		}
		a := AccountDrops{Account: acc.Name(), Name: acc.DisplayName(), Dropped: dropped, Last: last[acc.Name()]}
		if acc == m.SystemAccount() {
			a.Last = mergeExamples(a.Last, last[""])
		}
		z.Accounts = append(z.Accounts, a)
	}
	slices.SortFunc(z.Accounts, func(a, b AccountDrops) int { return cmp.Compare(a.Account, b.Account) })
	return z
}

// countDropped returns the number of an account's discarded messages by reason; the result may be nil if there are
// none. Messages that were lost when a link to another server closed have no known account, so they are counted under
// the system account.
func (m *Monitor) countDropped(acc *core.Account) map[string]int64 {
	l, system := acc.Drops(), acc == m.SystemAccount()
	if l == nil && !system {
		return nil
	}
	counts := make(map[string]int64)
	if l != nil {
		l.AddCountsTo(counts)
	}
	if system {
		m.Broker.Drops().AddCountsTo(counts)
	}
	return counts
}

// mergeExamples merges the example messages of b into a, sorted by time within each reason, and returns the result.
func mergeExamples(a, b map[string][]drops.Record) map[string][]drops.Record {
	if a == nil {
		return b
	}
	for reason, list := range b {
		a[reason] = append(a[reason], list...)
		slices.SortStableFunc(a[reason], func(x, y drops.Record) int { return x.Time.Compare(y.Time) })
	}
	return a
}
