package monitor

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
)

// LeafInfo describes one leafnode connection in /leafz.
type LeafInfo struct {
	ID          uint64 `json:"id"`
	Name        string `json:"name"`
	IsSpoke     bool   `json:"is_spoke"`              // this server is the spoke, and the peer is the hub
	IsIsolated  bool   `json:"is_isolated,omitempty"` // the peer is not sent other leafnodes' interest
	Account     string `json:"account"`
	IP          string `json:"ip"`
	Port        int    `json:"port"`
	RTT         string `json:"rtt,omitempty"`
	InMsgs      int64  `json:"in_msgs"`
	OutMsgs     int64  `json:"out_msgs"`
	InBytes     int64  `json:"in_bytes"`
	OutBytes    int64  `json:"out_bytes"`
	NumSubs     uint32 `json:"subscriptions"`
	Compression string `json:"compression,omitempty"`

	Subs       []string    `json:"subscriptions_list,omitempty"`
	SubsDetail []SubDetail `json:"subscriptions_list_detail,omitempty"`
}

// Leafz is the response of /leafz, which lists leafnode connections. [M-1]
type Leafz struct {
	ID       string      `json:"server_id"`
	Now      time.Time   `json:"now"`
	NumLeafs int         `json:"leafnodes"`
	Leafs    []*LeafInfo `json:"leafs"`
}

// Leafz lists the leafnodes.
func (m *Monitor) Leafz(o LinkOptions) *Leafz {
	z := &Leafz{ID: m.Info().ServerID, Now: time.Now().UTC(), Leafs: []*LeafInfo{}}
	for _, l := range m.leafnodes() {
		if o.Account == "" || o.Account == l.Account {
			l.Subs, l.SubsDetail = m.listSubscriptions(l.ID, o)
			z.Leafs = append(z.Leafs, l)
		}
	}
	z.NumLeafs = len(z.Leafs)
	return z
}

// leafnodes returns the leafnode connections, or nil if Source.Leafnodes is not set.
func (m *Monitor) leafnodes() []*LeafInfo {
	if m.Leafnodes == nil {
		return nil
	}
	return m.Leafnodes()
}

// LeafNodeOptsVarz is the part of /varz about the leafnode listener and remotes.
type LeafNodeOptsVarz struct {
	Host              string               `json:"host,omitempty"`
	Port              int                  `json:"port,omitempty"`
	AuthTimeout       float64              `json:"auth_timeout,omitempty"`
	TLSTimeout        float64              `json:"tls_timeout,omitempty"`
	TLSRequired       bool                 `json:"tls_required,omitempty"`
	TLSVerify         bool                 `json:"tls_verify,omitempty"`
	Remotes           []RemoteLeafOptsVarz `json:"remotes,omitempty"`
	TLSOCSPPeerVerify bool                 `json:"tls_ocsp_peer_verify,omitempty"`
}

// RemoteLeafOptsVarz describes one configured leafnode remote: a hub that this server connects to.
type RemoteLeafOptsVarz struct {
	LocalAccount      string     `json:"local_account,omitempty"`
	TLSTimeout        float64    `json:"tls_timeout,omitempty"`
	URLs              []string   `json:"urls,omitempty"`
	Deny              *DenyRules `json:"deny,omitempty"`
	TLSOCSPPeerVerify bool       `json:"tls_ocsp_peer_verify,omitempty"`
}

// DenyRules lists the subjects that a leafnode remote may not export to its hub or import from it.
type DenyRules struct {
	Exports []string `json:"exports,omitempty"`
	Imports []string `json:"imports,omitempty"`
}

// DescribeLeafnode returns a LeafInfo with the fields that can be read from c. The caller fills in the rest.
func (m *Monitor) DescribeLeafnode(c *core.Conn) *LeafInfo {
	f := c.Stats()
	l := &LeafInfo{
		ID: c.ID(), Name: c.Name(), IsSpoke: c.Kind().IsSpoke(), InMsgs: f.In.Msgs, InBytes: f.In.Bytes,
		OutMsgs: f.Out.Msgs, OutBytes: f.Out.Bytes, NumSubs: uint32(c.SubscriptionCount()),
	}
	l.IP, l.Port = c.RemoteHost()
	if rtt := c.RTT(); rtt > 0 {
		l.RTT = rtt.String()
	}
	return l
}
