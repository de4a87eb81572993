package monitor

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
)

// GatewayState describes the server's gateways.
type GatewayState struct {
	Info              GatewayOptsVarz
	Outbound, Inbound []GatewayLink
}

// GatewayLink is one connection to another cluster.
type GatewayLink struct {
	Name       string // name of the remote cluster
	ServerID   string // ID from the remote server's INFO
	Conn       *core.Conn
	Configured bool // the remote cluster is in the configuration, rather than discovered
	// Accounts returns, per account, the interest that was received from the remote cluster or sent to it.
	Accounts func() []*AccountGatewayz
	// EachInterest calls f for each subject in which the remote cluster has announced interest. It is nil for inbound
	// connections.
	EachInterest func(f func(account, subject, queue string))
}

// GatewayOptsVarz is the part of /varz about gateways.
type GatewayOptsVarz struct {
	Name           string                  `json:"name,omitempty"`
	Host           string                  `json:"host,omitempty"`
	Port           int                     `json:"port,omitempty"`
	AuthTimeout    float64                 `json:"auth_timeout,omitempty"`
	TLSTimeout     float64                 `json:"tls_timeout,omitempty"`
	TLSRequired    bool                    `json:"tls_required,omitempty"`
	TLSVerify      bool                    `json:"tls_verify,omitempty"`
	Advertise      string                  `json:"advertise,omitempty"`
	ConnectRetries int                     `json:"connect_retries,omitempty"`
	Gateways       []RemoteGatewayOptsVarz `json:"gateways,omitempty"`
	RejectUnknown  bool                    `json:"reject_unknown,omitempty"`
}

// RemoteGatewayOptsVarz describes one remote cluster from the gateway configuration.
type RemoteGatewayOptsVarz struct {
	Name       string   `json:"name"`
	TLSTimeout float64  `json:"tls_timeout,omitempty"`
	URLs       []string `json:"urls,omitempty"`
}

// AccountGatewayz describes the subject interest that a gateway connection carries for one account.
type AccountGatewayz struct {
	Name                  string `json:"name"`
	InterestMode          string `json:"interest_mode,omitempty"`
	InterestOnlyThreshold int    `json:"interest_only_threshold,omitempty"` // for compatibility with nats-server; has no effect
	TotalSubscriptions    int    `json:"num_subs,omitempty"`
	NumQueueSubscriptions int    `json:"num_queue_subs,omitempty"`

	Subs       []string    `json:"subscriptions_list,omitempty"`
	SubsDetail []SubDetail `json:"subscriptions_list_detail,omitempty"`
}

// interestOnlyThreshold is the number of subjects without interest after which nats-server switches an account to
// interest-only mode. midge always uses that mode, and only reports this number in /gatewayz.
const interestOnlyThreshold = 1000

// RemoteGatewayz describes one gateway connection in /gatewayz.
type RemoteGatewayz struct {
	IsConfigured bool               `json:"configured"`
	Connection   *ConnInfo          `json:"connection,omitempty"`
	Accounts     []*AccountGatewayz `json:"accounts,omitempty"`
}

// Gatewayz is the response of /gatewayz, which lists gateway connections. [M-1]
type Gatewayz struct {
	ID               string                       `json:"server_id"`
	Now              time.Time                    `json:"now"`
	Name             string                       `json:"name,omitempty"`
	Host             string                       `json:"host,omitempty"`
	Port             int                          `json:"port,omitempty"`
	OutboundGateways map[string]*RemoteGatewayz   `json:"outbound_gateways"`
	InboundGateways  map[string][]*RemoteGatewayz `json:"inbound_gateways"`
}

// GatewayzOptions are the parameters of /gatewayz.
type GatewayzOptions struct {
	Name                       string `json:"name"`                 // show only this remote cluster
	Accounts                   bool   `json:"accounts"`             // show the interest of every account
	AccountName                string `json:"account_name"`         // show the interest of this account only
	AccountSubscriptions       bool   `json:"subscriptions"`        // list each account's subjects
	AccountSubscriptionsDetail bool   `json:"subscriptions_detail"` // list each account's subjects in detail
}

// selectsCluster reports whether the page should include the named remote cluster.
func (o *GatewayzOptions) selectsCluster(cluster string) bool {
	return o.Name == "" || o.Name == cluster
}

// selectAccounts returns the accounts that the options select.
func (o *GatewayzOptions) selectAccounts(all []*AccountGatewayz) []*AccountGatewayz {
	switch {
	case o.AccountName != "":
		return slices.DeleteFunc(all, func(a *AccountGatewayz) bool { return a.Name != o.AccountName })
	case o.Accounts:
		return all
	}
	return nil
}

// Gatewayz lists the gateways.
func (m *Monitor) Gatewayz(o GatewayzOptions) *Gatewayz {
	z := &Gatewayz{
		ID: m.Info().ServerID, Now: time.Now().UTC(),
		OutboundGateways: map[string]*RemoteGatewayz{}, InboundGateways: map[string][]*RemoteGatewayz{},
	}
	s := m.Gateways()
	if s == nil {
		return z
	}
	z.Name = s.Info.Name
	z.Host = s.Info.Host
	z.Port = s.Info.Port
	for _, l := range s.Outbound {
		if o.selectsCluster(l.Name) {
			z.OutboundGateways[l.Name] = m.describeGateway(&l, &o)
		}
	}
	for _, l := range s.Inbound {
		if o.selectsCluster(l.Name) {
			z.InboundGateways[l.Name] = append(z.InboundGateways[l.Name], m.describeGateway(&l, &o))
		}
	}
	return z
}

// fillSubscriptions adds to each element of accounts the subjects that the remote cluster is interested in, if the
// options request subscriptions.
func (l *GatewayLink) fillSubscriptions(accounts []*AccountGatewayz, o *GatewayzOptions) {
	if l.EachInterest == nil || (!o.AccountSubscriptions && !o.AccountSubscriptionsDetail) {
		return
	}
	l.EachInterest(func(account, subject, queue string) {
		i := slices.IndexFunc(accounts, func(a *AccountGatewayz) bool { return a.Name == account })
		if i < 0 {
			return
		}
		subject = showSubject(subject)
		if o.AccountSubscriptionsDetail {
			accounts[i].SubsDetail = append(accounts[i].SubsDetail,
				SubDetail{Account: account, Subject: subject, Queue: queue, Cid: l.Conn.ID()})
		} else {
			accounts[i].Subs = append(accounts[i].Subs, subject)
		}
	})
}

func (m *Monitor) describeGateway(l *GatewayLink, o *GatewayzOptions) *RemoteGatewayz {
	r, accounts := m.DescribeRoute(l.Conn), l.Accounts()
	for _, a := range accounts {
		r.NumSubs += a.TotalSubscriptions
	}
	accounts = o.selectAccounts(accounts)
	for i := range accounts {
		accounts[i].InterestOnlyThreshold = interestOnlyThreshold
	}
	l.fillSubscriptions(accounts, o)
	return &RemoteGatewayz{IsConfigured: l.Configured, Accounts: accounts, Connection: &ConnInfo{
		Cid: r.RID, Kind: "Gateway", IP: r.IP, Port: r.Port, Start: r.Start, LastActivity: r.LastActivity, RTT: r.RTT,
		Uptime: r.Uptime, Idle: r.Idle, Pending: int(r.Pending), InMsgs: r.InMsgs, OutMsgs: r.OutMsgs, InBytes: r.InBytes,
		OutBytes: r.OutBytes, NumSubs: uint32(r.NumSubs), Name: l.ServerID,
	}}
}
