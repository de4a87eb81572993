package monitor

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/drops"
)

// Dropz is the page of messages that the server has discarded. It is midge's own.
type Dropz struct {
	ID       string         `json:"server_id"`
	Now      time.Time      `json:"now"`
	Accounts []AccountDrops `json:"accounts"`
}

// AccountDrops are the discarded messages of one account.
type AccountDrops struct {
	Account string           `json:"acc"`
	Name    string           `json:"name"`
	Dropped map[string]int64 `json:"dropped"` // number by reason
	// Last are the last few of each reason, the latest one last.
	Last map[string][]drops.Example `json:"last"`
}

// DropzOptions are the parameters of the page.
type DropzOptions struct {
	Account string `json:"acc"` // empty for all
}

// Dropz returns the accounts with discarded messages.
func (m *Monitor) Dropz(o DropzOptions) *Dropz {
	z := &Dropz{ID: m.Info().ServerID, Now: time.Now().UTC(), Accounts: []AccountDrops{}}
	last := m.Broker.DropExamples()
	for acc := range m.Broker.Accounts() {
		dropped := m.countDropped(acc)
		if len(dropped) == 0 || o.Account != "" && o.Account != acc.Name() {
			continue
		}
		a := AccountDrops{Account: acc.Name(), Name: acc.DisplayName(), Dropped: dropped, Last: last[acc.Name()]}
		if acc == m.System() {
			a.Last = joinExamples(a.Last, last[""])
		}
		z.Accounts = append(z.Accounts, a)
	}
	slices.SortFunc(z.Accounts, func(a, b AccountDrops) int { return cmp.Compare(a.Account, b.Account) })
	return z
}

// countDropped returns the number of an account's discarded messages by reason, nil for none. Messages
// lost with a link, whose accounts are not known, are added to the system account.
func (m *Monitor) countDropped(acc *core.Account) map[string]int64 {
	l, system := acc.Drops(), acc == m.System()
	if l == nil && !system {
		return nil
	}
	counts := make(map[string]int64)
	if l != nil {
		l.AddTo(counts)
	}
	if system {
		m.Broker.Drops().AddTo(counts)
	}
	return counts
}

// joinExamples returns the examples of both, by reason.
func joinExamples(a, b map[string][]drops.Example) map[string][]drops.Example {
	if a == nil {
		return b
	}
	for reason, list := range b {
		a[reason] = append(a[reason], list...)
		slices.SortStableFunc(a[reason], func(x, y drops.Example) int { return x.Time.Compare(y.Time) })
	}
	return a
}
