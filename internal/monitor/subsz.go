package monitor

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// SubszOptions are the parameters of /subsz.
type SubszOptions struct {
	Offset        int    `json:"offset"`
	Limit         int    `json:"limit"`
	Subscriptions bool   `json:"subscriptions"` // list the subscriptions, not only their statistics
	Account       string `json:"account,omitempty"`
	Test          string `json:"test,omitempty"` // list only subscriptions that match this subject
}

// SublistStats holds the statistics of one or more accounts' subscription indexes.
type SublistStats struct {
	NumSubs      uint32  `json:"num_subscriptions"`
	NumCache     uint32  `json:"num_cache"`
	NumInserts   uint64  `json:"num_inserts"`
	NumRemoves   uint64  `json:"num_removes"`
	NumMatches   uint64  `json:"num_matches"`
	CacheHitRate float64 `json:"cache_hit_rate"`
	MaxFanout    uint32  `json:"max_fanout"`
	AvgFanout    float64 `json:"avg_fanout"`
}

// Subsz is the response of /subsz, which reports on subscriptions. [M-1]
type Subsz struct {
	ID  string    `json:"server_id"`
	Now time.Time `json:"now"`
	*SublistStats
	Total  int         `json:"total"`
	Offset int         `json:"offset"`
	Limit  int         `json:"limit"`
	Subs   []SubDetail `json:"subscriptions_list,omitempty"`
}

// Subsz returns the subscription statistics of one account or of all accounts. If o.Subscriptions is set, it also
// lists the subscriptions.
func (m *Monitor) Subsz(o SubszOptions) (*Subsz, error) {
	if o.Test != "" && !subject.ValidLiteral(o.Test) {
		return nil, fmt.Errorf("invalid test subject, must be valid publish subject: %s", o.Test)
	}
	if o.Limit <= 0 {
		o.Limit = defaultPageLimit
	}
	o.Offset = max(o.Offset, 0)
	z := &Subsz{ID: m.Info().ServerID, Now: time.Now().UTC(), SublistStats: new(SublistStats), Offset: o.Offset, Limit: o.Limit}
	var names []string
	if o.Account != "" {
		names = []string{o.Account}
	}
	accounts, fanout := 0, 0.0
	for acc := range m.selectAccounts(names...) {
		accounts++
		st := acc.Sublist().Stats()
		z.NumSubs += uint32(st.Subscriptions)
		z.NumInserts += st.Inserts
		z.NumRemoves += st.Removes
		z.NumMatches += st.Matches
		z.MaxFanout = max(z.MaxFanout, uint32(st.MaxFanout))
		fanout += st.AvgFanout
		if o.Subscriptions {
			z.addSubscriptions(acc, o.Test)
		}
	}
	if accounts > 0 {
		z.AvgFanout = fanout / float64(accounts)
	}
	return z, nil
}

// selectAccounts iterates over the named accounts that exist, or over all accounts if there are no names.
func (m *Monitor) selectAccounts(names ...string) iter.Seq[*core.Account] {
	if len(names) == 0 {
		return m.Broker.Accounts()
	}
	return func(yield func(*core.Account) bool) {
		for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
			if acc := m.Broker.LookupAccount(name); acc != nil && !yield(acc) {
				return
			}
		}
	}
}

// addSubscriptions counts an account's subscriptions, and lists those that fall into the page. A test subject that is
// not empty selects the subscriptions that match it.
func (z *Subsz) addSubscriptions(acc *core.Account, test string) {
	var subs []*core.Subscription
	count := acc.SubscriptionCount()
	if test != "" {
		matching := acc.Sublist().MatchUncounted([]byte(test))
		subs = append(subs, matching.Plain...)
		for _, g := range matching.Queues {
			subs = append(subs, g.Members...)
		}
		count = len(subs)
	}
	from := min(max(z.Offset-z.Total, 0), count)
	to := from + min(z.Limit-len(z.Subs), count-from) // from+z.Limit may overflow
	z.Total += count
	if from == to {
		return
	}
	if test == "" {
		for _, s := range acc.Sublist().AtMost(to) {
			subs = append(subs, s)
		}
	}
	for _, s := range subs[min(from, len(subs)):min(to, len(subs))] { // some may have ended since they were counted
		d := subDetail(s)
		d.Account, d.AccountTag = acc.Name(), acc.DisplayName()
		z.Subs = append(z.Subs, d)
	}
}
