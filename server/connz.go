package server

import "github.com/midge-nats/midge/internal/monitor"

// ConnState selects connections by whether they are open.
type ConnState int

// The states of connections.
const (
	ConnOpen ConnState = iota
	ConnClosed
	ConnAll
)

// SortOpt is a key by which connections are sorted. Its values are those of the sort parameter of /connz.
type SortOpt string

// The keys by which connections can be sorted.
const (
	ByCid      SortOpt = "cid" // connection id
	ByStart    SortOpt = "start"
	BySubs     SortOpt = "subs"
	ByPending  SortOpt = "pending" // bytes waiting to be sent
	ByOutMsgs  SortOpt = "msgs_to"
	ByInMsgs   SortOpt = "msgs_from"
	ByOutBytes SortOpt = "bytes_to"
	ByInBytes  SortOpt = "bytes_from"
	ByLast     SortOpt = "last" // time of the last activity
	ByIdle     SortOpt = "idle"
	ByUptime   SortOpt = "uptime"
	ByStop     SortOpt = "stop"   // time of closing; only for closed connections
	ByReason   SortOpt = "reason" // reason for closing; only for closed connections
	ByRTT      SortOpt = "rtt"
)

// ConnzOptions are the options of Connz.
type ConnzOptions struct {
	Sort                SortOpt   `json:"sort"`
	Username            bool      `json:"auth"` // show users and accounts
	Subscriptions       bool      `json:"subscriptions"`
	SubscriptionsDetail bool      `json:"subscriptions_detail"`
	Offset              int       `json:"offset"`
	Limit               int       `json:"limit"`
	CID                 uint64    `json:"cid"`         // only the connection with this id
	MQTTClient          string    `json:"mqtt_client"` // client ID
	State               ConnState `json:"state"`
	User                string    `json:"user"`           // only connections of this user
	Account             string    `json:"acc"`            // only connections in this account
	FilterSubject       string    `json:"filter_subject"` // only connections with an overlapping subscription
}

// Connz lists client connections. Total is the number of connections that match the options, and Conns is the
// returned page of NumConns connections.
type Connz = monitor.Connz

// ConnInfo describes one connection: its id (Cid), address and traffic and, if requested, its user and subscriptions.
type ConnInfo = monitor.ConnInfo

// TLSPeerCert is a client's certificate.
type TLSPeerCert = monitor.TLSPeerCert

// SubDetail describes one subscription: its subject, queue group and id, the id of its connection, and the number of
// messages delivered to it.
type SubDetail = monitor.SubDetail

// SubszOptions are the options of Subsz. If Subscriptions is set, the individual subscriptions are listed, paged by
// Offset and Limit. Account restricts the list to one account, and Test is a subject that the listed subscriptions must
// match.
type SubszOptions = monitor.SubszOptions

// Subsz describes the subscriptions of a server. It contains SublistStats and, if requested, the individual
// subscriptions in Subs.
type Subsz = monitor.Subsz

// SublistStats are the statistics of the subscription index.
type SublistStats = monitor.SublistStats
