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

// SortOpt is the key that connections are sorted by, as /connz names it.
type SortOpt string

// What connections can be sorted by.
const (
	ByCid      SortOpt = "cid"
	ByStart    SortOpt = "start"
	BySubs     SortOpt = "subs"
	ByPending  SortOpt = "pending"
	ByOutMsgs  SortOpt = "msgs_to"
	ByInMsgs   SortOpt = "msgs_from"
	ByOutBytes SortOpt = "bytes_to"
	ByInBytes  SortOpt = "bytes_from"
	ByLast     SortOpt = "last"
	ByIdle     SortOpt = "idle"
	ByUptime   SortOpt = "uptime"
	ByStop     SortOpt = "stop"
	ByReason   SortOpt = "reason"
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
	CID                 uint64    `json:"cid"`
	MQTTClient          string    `json:"mqtt_client"`
	State               ConnState `json:"state"`
	User                string    `json:"user"`
	Account             string    `json:"acc"`
	FilterSubject       string    `json:"filter_subject"`
}

// Connz lists client connections: Conns has NumConns of the Total that the options select.
type Connz = monitor.Connz

// ConnInfo is one connection: its Cid, address, traffic and, if asked for, its user and subscriptions.
type ConnInfo = monitor.ConnInfo

// TLSPeerCert is a client's certificate.
type TLSPeerCert = monitor.TLSPeerCert

// SubDetail is one subscription: Subject, Queue, Sid, the Cid of its connection and the Msgs delivered.
type SubDetail = monitor.SubDetail

// SubszOptions are the options of Subsz: Subscriptions lists them, from Offset up to Limit, of one
// Account or all, and only those that match the subject Test if it is set.
type SubszOptions = monitor.SubszOptions

// Subsz describes the subscriptions of a server: SublistStats and, if asked for, the list Subs.
type Subsz = monitor.Subsz

// SublistStats are the statistics of the subscription index.
type SublistStats = monitor.SublistStats
