package system

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/jetstream/api"
)

// The first STATSZ message is published firstStatszDelay after startup. The interval then doubles until it reaches
// statszInterval. [M-9]
const (
	firstStatszDelay = 250 * time.Millisecond
	statszInterval   = 10 * time.Second
)

// Statsz are the statistics that a server publishes regularly.
type Statsz struct {
	Start               time.Time         `json:"start"`
	Mem                 int64             `json:"mem"`
	Cores               int               `json:"cores"`
	CPU                 float64           `json:"cpu"`
	Connections         int               `json:"connections"`
	TotalConnections    uint64            `json:"total_connections"`
	ActiveAccounts      int               `json:"active_accounts"` // accounts with at least one connection
	NumSubs             int64             `json:"subscriptions"`
	Sent                monitor.DataStats `json:"sent"`
	SentToClients       monitor.DataStats `json:"sent_to_clients"`
	Received            monitor.DataStats `json:"received"`
	ReceivedFromClients monitor.DataStats `json:"received_from_clients"`
	SlowConsumers       int64             `json:"slow_consumers"`

	SlowConsumerStats *monitor.SlowConsumersStats `json:"slow_consumer_stats,omitempty"`
	StaleConnections  int64                       `json:"stale_connections,omitempty"`
	StaleConnStats    *monitor.SlowConsumersStats `json:"stale_connection_stats,omitempty"`

	Routes        []RouteStat   `json:"routes,omitempty"`
	Gateways      []GatewayStat `json:"gateways,omitempty"`
	ActiveServers int           `json:"active_servers,omitempty"` // known servers, including this one
	JetStream     *api.Varz     `json:"jetstream,omitempty"`
	MaxProcs      int           `json:"gomaxprocs"`
}

// RouteStat holds the traffic counters of one route.
type RouteStat struct {
	ID       uint64            `json:"rid"`
	Name     string            `json:"name,omitempty"` // name of the remote server
	Sent     monitor.DataStats `json:"sent"`
	Received monitor.DataStats `json:"received"`
	Pending  int64             `json:"pending"` // bytes waiting to be written
}

// GatewayStat holds the traffic exchanged with one remote cluster. Sent counts the single outbound connection, and
// Received is the sum over all inbound connections from that cluster.
type GatewayStat struct {
	ID       uint64            `json:"gwid"`
	Name     string            `json:"name"` // name of the remote cluster
	Sent     monitor.DataStats `json:"sent"`
	Received monitor.DataStats `json:"received"`
	Inbound  int               `json:"inbound_connections"` // number of inbound connections
}

// linkStats returns the traffic of this server's routes and gateways.
func (s *System) linkStats() (routes []RouteStat, gateways []GatewayStat) {
	for _, r := range s.monitor.Routes() {
		routes = append(routes, RouteStat{
			r.RID, r.RemoteName, monitor.DataStats{Msgs: r.OutMsgs, Bytes: r.OutBytes}, monitor.DataStats{Msgs: r.InMsgs, Bytes: r.InBytes}, r.Pending,
		})
	}
	state := s.monitor.Gateways()
	if state == nil {
		return routes, nil
	}
	for _, out := range state.Outbound {
		sent := out.Conn.Stats().Out
		g := GatewayStat{ID: out.Conn.ID(), Name: out.Name, Sent: monitor.DataStats{Msgs: sent.Msgs, Bytes: sent.Bytes}}
		for _, in := range state.Inbound {
			if in.Name == out.Name {
				came := in.Conn.Stats().In
				g.Inbound++
				g.Received.Msgs += came.Msgs
				g.Received.Bytes += came.Bytes
			}
		}
		gateways = append(gateways, g)
	}
	return routes, gateways
}

func (s *System) statsz() *Statsz {
	v := s.monitor.VarzWithoutConfig()
	st := &Statsz{
		Start: v.Start, Mem: v.Mem, Cores: v.Cores, CPU: v.CPU, Connections: v.Connections,
		TotalConnections: v.TotalConnections, NumSubs: v.Subscriptions, SlowConsumers: v.SlowConsumers, MaxProcs: v.MaxProcs,
		Sent: monitor.DataStats{Msgs: v.OutMsgs, Bytes: v.OutBytes}, Received: monitor.DataStats{Msgs: v.InMsgs, Bytes: v.InBytes},
		SentToClients:       monitor.DataStats{Msgs: v.OutClientMsgs, Bytes: v.OutClientBytes},
		ReceivedFromClients: monitor.DataStats{Msgs: v.InClientMsgs, Bytes: v.InClientBytes},
		ActiveServers:       1 + s.peers.count(),
	}
	st.Routes, st.Gateways = s.linkStats()
	if st.SlowConsumers > 0 {
		st.SlowConsumerStats = &v.SlowConsumerStats
	}
	st.StaleConnections = v.StaleConnections
	if st.StaleConnections > 0 {
		st.StaleConnStats = &v.StaleConnStats
	}
	if js := v.JetStream; js.Config != nil {
		config := *js.Config
		// Do not reveal the store directory to other servers.
		config.StoreDir = ""
		js.Config = &config
		st.JetStream = &js
	}
	st.ActiveAccounts = s.broker.NumActiveAccounts()
	return st
}

func (s *System) statszMsg() envelope {
	return envelope{"server": s.serverInfoJSON(), "statsz": s.statsz()}
}

// sendStatsz publishes this server's statistics. If the server has links to other servers, the message includes its
// JetStream claim, which tells them that it serves streams.
func (s *System) sendStatsz(p *core.Publisher) {
	subject := serverEventPrefix + s.id + statszSuffix
	if !s.hasInterest(subject) {
		return
	}
	body := s.statszMsg()
	if c := s.server.Claim(); c != nil && s.watchingServers.Load() {
		body["claim"] = c
	}
	if s.watchingServers.Load() {
		body["mqtt_filter_log"] = true // see Peer.ReadsFilterLogs
	}
	s.sendEvent(p, s.account, subject, body)
}
