package monitor

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// RouteInfo describes one route in /routez.
type RouteInfo struct {
	RID          uint64    `json:"rid"` // the route's connection ID
	RemoteID     string    `json:"remote_id"`
	RemoteName   string    `json:"remote_name"`
	DidSolicit   bool      `json:"did_solicit"` // this server dialed the route
	IsConfigured bool      `json:"is_configured"`
	IP           string    `json:"ip"`
	Port         int       `json:"port"`
	Start        time.Time `json:"start"`
	LastActivity time.Time `json:"last_activity"`
	RTT          string    `json:"rtt,omitempty"`
	Uptime       string    `json:"uptime"`
	Idle         string    `json:"idle"`

	// The remote server's import and export permissions, from its INFO.
	Import *protocol.SubjectPermission `json:"import,omitempty"`
	Export *protocol.SubjectPermission `json:"export,omitempty"`

	Pending     int64  `json:"pending_size"`
	InMsgs      int64  `json:"in_msgs"`
	OutMsgs     int64  `json:"out_msgs"`
	InBytes     int64  `json:"in_bytes"`
	OutBytes    int64  `json:"out_bytes"`
	NumSubs     int    `json:"subscriptions"`
	Compression string `json:"compression,omitempty"`

	Account string `json:"account,omitempty"` // set if the route is dedicated to one account

	Subs       []string    `json:"subscriptions_list,omitempty"`
	SubsDetail []SubDetail `json:"subscriptions_list_detail,omitempty"`
}

// LinkOptions are the parameters of /routez and /leafz.
type LinkOptions struct {
	Subs       bool   `json:"subscriptions"`
	SubsDetail bool   `json:"subscriptions_detail"`
	Account    string `json:"account"` // restricts /leafz to one account
}

// listSubscriptions returns the subscriptions of the link with the given connection ID: as subjects if o.Subs is set,
// or in detail if o.SubsDetail is set.
func (m *Monitor) listSubscriptions(id uint64, o LinkOptions) (list []string, detail []SubDetail) {
	c := m.Broker.Conn(id)
	if c == nil || (!o.Subs && !o.SubsDetail) {
		return nil, nil
	}
	for _, s := range c.Subscriptions() {
		if o.SubsDetail {
			d := subDetail(s)
			d.Account = s.Account().Name()
			detail = append(detail, d)
		} else {
			list = append(list, showSubject(s.Subject()))
		}
	}
	return list, detail
}

// ClusterOptsVarz is the part of /varz about the cluster.
type ClusterOptsVarz struct {
	Name        string   `json:"name,omitempty"`
	Host        string   `json:"addr,omitempty"`
	Port        int      `json:"cluster_port,omitempty"`
	AuthTimeout float64  `json:"auth_timeout,omitempty"`
	URLs        []string `json:"urls,omitempty"`
	TLSTimeout  float64  `json:"tls_timeout,omitempty"`
	TLSRequired bool     `json:"tls_required,omitempty"`
	TLSVerify   bool     `json:"tls_verify,omitempty"`
	PoolSize    int      `json:"pool_size,omitempty"`
}

// ClusterState describes the server's cluster.
type ClusterState struct {
	Info           ClusterOptsVarz
	Import, Export *protocol.SubjectPermission // this server's route permissions, shown in /routez
}

// Routez is the response of /routez, which lists routes. [M-1]
type Routez struct {
	ID   string    `json:"server_id"`
	Name string    `json:"server_name"`
	Now  time.Time `json:"now"`

	Import *protocol.SubjectPermission `json:"import,omitempty"` // subjects that this server may import over routes
	Export *protocol.SubjectPermission `json:"export,omitempty"` // subjects that this server may export over routes

	Num    int          `json:"num_routes"` // number of routes
	Routes []*RouteInfo `json:"routes"`
}

// Routez lists the routes.
func (m *Monitor) Routez(o LinkOptions) *Routez {
	i := m.Info()
	z := &Routez{ID: i.ServerID, Name: i.ServerName, Now: time.Now().UTC(), Routes: m.Routes()}
	if z.Routes == nil {
		z.Routes = []*RouteInfo{}
	}
	if c := m.Cluster(); c != nil {
		z.Import, z.Export = c.Import, c.Export
	}
	for _, r := range z.Routes {
		r.Subs, r.SubsDetail = m.listSubscriptions(r.RID, o)
	}
	z.Num = len(z.Routes)
	return z
}

// DescribeRoute returns a RouteInfo with the fields that can be read from c. The caller fills in the rest.
func (m *Monitor) DescribeRoute(c *core.Conn) *RouteInfo {
	f, now := c.Stats(), time.Now()
	r := &RouteInfo{
		RID: c.ID(), Start: c.StartTime(), LastActivity: f.LastActivity, Uptime: formatUptime(now.Sub(c.StartTime())),
		Idle: formatUptime(now.Sub(f.LastActivity)), Pending: f.Pending, InMsgs: f.In.Msgs, InBytes: f.In.Bytes,
		OutMsgs: f.Out.Msgs, OutBytes: f.Out.Bytes, NumSubs: c.SubscriptionCount(),
	}
	r.IP, r.Port = c.RemoteHost()
	if rtt := c.RTT(); rtt > 0 {
		r.RTT = rtt.String()
	}
	return r
}
