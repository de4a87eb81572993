package monitor

import (
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
)

// Accountz is the response of /accountz: the names of all accounts, or the details of one account. [M-1]
type Accountz struct {
	ID       string         `json:"server_id"`
	Now      time.Time      `json:"now"`
	System   string         `json:"system_account,omitempty"` // name of the system account
	Accounts []string       `json:"accounts,omitempty"`
	Account  *AccountDetail `json:"account_detail,omitempty"`
}

// AccountDetail describes one account in /accountz.
type AccountDetail struct {
	Name      string       `json:"account_name"`
	Updated   time.Time    `json:"update_time"` // when the configuration was loaded
	IsSystem  bool         `json:"is_system,omitempty"`
	Expired   bool         `json:"expired"`  // the account's JWT has expired
	Complete  bool         `json:"complete"` // always true; for compatibility with nats-server
	JetStream bool         `json:"jetstream_enabled"`
	Leafs     int          `json:"leafnode_connections"`
	Clients   int          `json:"client_connections"`
	Subs      uint32       `json:"subscriptions"`
	Mappings  MappingsInfo `json:"mappings,omitempty"`
	Exports   []ExportInfo `json:"exports,omitempty"`
	Imports   []ImportInfo `json:"imports,omitempty"`
	NameTag   string       `json:"name_tag,omitempty"` // the account's display name
	AccountToken
	Sublist SublistStats `json:"sublist_stats"`
}

// Accountz returns the details of the named account, or the names of all accounts if account is empty.
func (m *Monitor) Accountz(account string) (*Accountz, error) {
	z := &Accountz{ID: m.Info().ServerID, Now: time.Now().UTC()}
	if sys := m.SystemAccount(); sys != nil {
		z.System = sys.Name()
	}
	if account != "" {
		d, err := m.AccountDetail(account)
		z.Account = d
		return z, err
	}
	for acc := range m.Broker.Accounts() {
		z.Accounts = append(z.Accounts, acc.Name())
	}
	slices.Sort(z.Accounts)
	return z, nil
}

// AccountDetail describes one account.
func (m *Monitor) AccountDetail(account string) (*AccountDetail, error) {
	acc := m.Broker.LookupAccount(account)
	if acc == nil {
		return nil, fmt.Errorf("Account %s does not exist", account)
	}
	clients, leafs := acc.ConnCount()
	st, token := acc.Sublist().Stats(), describeToken(m.AccountJWT(acc.Name()))
	return &AccountDetail{
		Name: acc.Name(), Updated: m.ConfigLoadTime().UTC(), IsSystem: acc == m.SystemAccount(), Complete: true, JetStream: m.hasJetStream(acc.Name()),
		Clients: clients, Leafs: leafs, Subs: uint32(acc.SubscriptionCount()), NameTag: acc.DisplayName(),
		Mappings: mappingsInfo(acc), Exports: exportsInfo(m.listExports(acc)), Imports: importsInfo(acc),
		AccountToken: token, Expired: token.expired(),
		Sublist: SublistStats{
			NumSubs: uint32(st.Subscriptions), NumInserts: st.Inserts, NumRemoves: st.Removes,
			NumMatches: st.Matches, MaxFanout: uint32(st.MaxFanout), AvgFanout: st.AvgFanout,
		},
	}, nil
}

// hasJetStream reports whether an account has JetStream.
func (m *Monitor) hasJetStream(account string) bool {
	st := m.Streams()
	return st != nil && st.HasAccount(account)
}

// DataStats counts messages and bytes.
type DataStats struct {
	Msgs  int64 `json:"msgs"`
	Bytes int64 `json:"bytes"`
}

// AccountData counts an account's traffic in one direction. Traffic over gateways, routes and leafnodes is also
// reported separately, so that a tool that sums several servers can avoid counting a message twice.
type AccountData struct {
	DataStats
	Gateways DataStats `json:"gateways"`
	Routes   DataStats `json:"routes"`
	Leafs    DataStats `json:"leafs"`
}

// AccountStat holds the statistics of one account, as shown in system events and in /accstatz.
type AccountStat struct {
	Account       string      `json:"acc"`  // the account's name, or its public key in operator mode
	Name          string      `json:"name"` // the account's display name
	Conns         int         `json:"conns"`
	Leafs         int         `json:"leafnodes"`
	TotalConns    int         `json:"total_conns"` // Conns + Leafs
	NumSubs       uint32      `json:"num_subscriptions"`
	Sent          AccountData `json:"sent"`
	Received      AccountData `json:"received"`
	SlowConsumers int64       `json:"slow_consumers"`
	// Dropped counts the discarded messages by reason. It is a midge extension that appears in /accstatz but not in
	// system events.
	Dropped map[string]int64 `json:"dropped,omitempty"`
}

// Accstatz is the response of /accstatz: statistics per account.
type Accstatz struct {
	ID       string         `json:"server_id"`
	Now      time.Time      `json:"now"`
	Accounts []*AccountStat `json:"account_statz"`
}

// Accstatz returns the statistics of the named accounts, or of all accounts if names is empty. Accounts without
// connections are included only if includeUnused is true.
func (m *Monitor) Accstatz(names []string, includeUnused bool) *Accstatz {
	z := &Accstatz{ID: m.Info().ServerID, Now: time.Now().UTC(), Accounts: []*AccountStat{}}
	for acc := range m.selectAccounts(names...) {
		if clients, leafs := acc.ConnCount(); includeUnused || clients+leafs > 0 {
			s := AccountStatOf(acc)
			s.Dropped = m.countDropped(acc)
			z.Accounts = append(z.Accounts, s)
		}
	}
	slices.SortFunc(z.Accounts, func(a, b *AccountStat) int {
		if a.Account < b.Account {
			return -1
		}
		return 1
	})
	return z
}

// AccountStatOf returns the statistics of an account. Directions are from the server's point of view: messages that
// clients publish count as Received.
func AccountStatOf(acc *core.Account) *AccountStat {
	conns, leafs := acc.ConnCount()
	st := &AccountStat{
		Account: acc.Name(), Name: acc.DisplayName(), Conns: conns, Leafs: leafs, TotalConns: conns + leafs, NumSubs: uint32(acc.SubscriptionCount()),
		SlowConsumers: acc.SlowConsumers(),
	}
	in, out := acc.Traffic()
	st.Received.DataStats, st.Sent.DataStats = DataStats(in), DataStats(out)
	in, out = acc.LinkTraffic(core.KindGateway)
	st.Received.Gateways, st.Sent.Gateways = DataStats(in), DataStats(out)
	in, out = acc.LinkTraffic(core.KindRoute)
	st.Received.Routes, st.Sent.Routes = DataStats(in), DataStats(out)
	in, out = acc.LinkTraffic(core.KindLeafHub)
	st.Received.Leafs, st.Sent.Leafs = DataStats(in), DataStats(out)
	return st
}
