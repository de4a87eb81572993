package server

import (
	"time"

	"github.com/midge-nats/midge/internal/monitor"
)

// RoutezOptions are the options of Routez.
type RoutezOptions struct {
	Subscriptions       bool `json:"subscriptions"`
	SubscriptionsDetail bool `json:"subscriptions_detail"`
}

// Routez lists the routes of a server.
type Routez struct {
	ID        string             `json:"server_id"`
	Name      string             `json:"server_name"`
	Now       time.Time          `json:"now"`
	Import    *SubjectPermission `json:"import,omitempty"` // subjects that routes may send to this server
	Export    *SubjectPermission `json:"export,omitempty"` // subjects that this server may send on routes
	NumRoutes int                `json:"num_routes"`
	Routes    []*RouteInfo       `json:"routes"`
}

// RouteInfo is one connection to another server of the cluster.
type RouteInfo struct {
	Rid          uint64             `json:"rid"` // connection id
	RemoteID     string             `json:"remote_id"`
	RemoteName   string             `json:"remote_name"`
	DidSolicit   bool               `json:"did_solicit"` // this server dialed the connection
	IsConfigured bool               `json:"is_configured"`
	IP           string             `json:"ip"`
	Port         int                `json:"port"`
	Start        time.Time          `json:"start"`
	LastActivity time.Time          `json:"last_activity"`
	RTT          string             `json:"rtt,omitempty"`
	Uptime       string             `json:"uptime"`
	Idle         string             `json:"idle"`
	Import       *SubjectPermission `json:"import,omitempty"` // subjects that the other server accepts on the route
	Export       *SubjectPermission `json:"export,omitempty"` // subjects that the other server may send on the route
	Pending      int                `json:"pending_size"`     // bytes waiting to be sent
	InMsgs       int64              `json:"in_msgs"`
	OutMsgs      int64              `json:"out_msgs"`
	InBytes      int64              `json:"in_bytes"`
	OutBytes     int64              `json:"out_bytes"`
	NumSubs      uint32             `json:"subscriptions"`
	Subs         []string           `json:"subscriptions_list,omitempty"`
	SubsDetail   []SubDetail        `json:"subscriptions_list_detail,omitempty"`
	Account      string             `json:"account,omitempty"` // set if the route is dedicated to one account
	Compression  string             `json:"compression,omitempty"`
}

// GatewayzOptions are the options of Gatewayz. Name selects one remote cluster. Accounts adds the interest of all
// accounts, and AccountName adds that of one account. AccountSubscriptions and AccountSubscriptionsDetail also list
// the subscriptions.
type GatewayzOptions = monitor.GatewayzOptions

// Gatewayz lists a server's outbound and inbound gateway connections, keyed by the name of the remote cluster.
type Gatewayz = monitor.Gatewayz

// RemoteGatewayz is one connection to another cluster.
type RemoteGatewayz = monitor.RemoteGatewayz

// AccountGatewayz is another cluster's interest in an account.
type AccountGatewayz = monitor.AccountGatewayz

// LeafzOptions are the options of Leafz.
type LeafzOptions struct {
	Subscriptions bool   `json:"subscriptions"`
	Account       string `json:"account"`
}

// Leafz describes a server's leafnode connections, which are listed in the Leafs field.
type Leafz = monitor.Leafz

// LeafInfo is one leafnode connection.
type LeafInfo = monitor.LeafInfo
