package monitor

import (
	"fmt"
	"time"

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
	var list []SubDetail
	accounts, fanout := 0, 0.0
	for acc := range m.Broker.Accounts() {
		if o.Account != "" && acc.Name() != o.Account {
			continue
		}
		accounts++
		st := acc.Sublist().Stats()
		z.NumSubs += uint32(st.Subscriptions)
		z.NumInserts += st.Inserts
		z.NumRemoves += st.Removes
		z.NumMatches += st.Matches
		z.MaxFanout = max(z.MaxFanout, uint32(st.MaxFanout))
		fanout += st.AvgFanout
		if !o.Subscriptions {
			continue
		}
		for s := range acc.Subscriptions() {
			if o.Test == "" || subject.Matches(o.Test, s.Subject()) {
				d := subDetail(s)
				d.Account, d.AccountTag = acc.Name(), acc.DisplayName()
				list = append(list, d)
			}
		}
	}
	if accounts > 0 {
		z.AvgFanout = fanout / float64(accounts)
	}
	from := min(o.Offset, len(list))
	z.Subs = list[from : from+min(o.Limit, len(list)-from)] // from+o.Limit may overflow
	z.Total = len(list)
	return z, nil
}
