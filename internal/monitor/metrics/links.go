package metrics

import (
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/monitor"
)

// traffic holds the message and byte counts of a connection.
type traffic struct {
	inMsgs, outMsgs, inBytes, outBytes int64
}

// traffic emits the message and byte counts of a connection as four gauges.
func (s *sink) traffic(prefix string, t traffic, labels ...label) {
	s.gauge(prefix+"in_msgs", float64(t.inMsgs), labels...)
	s.gauge(prefix+"out_msgs", float64(t.outMsgs), labels...)
	s.gauge(prefix+"in_bytes", float64(t.inBytes), labels...)
	s.gauge(prefix+"out_bytes", float64(t.outBytes), labels...)
}

// routez emits metrics for each route connection. With route pooling there are several connections to the same
// server.
func (s *sink) routez(z *monitor.Routez) {
	s.gauge("gnatsd_routez_num_routes", float64(z.Num))
	for _, r := range z.Routes {
		labels := []label{{"rid", number(r.RID)}, {"remote_id", r.RemoteID}, {"remote_name", r.RemoteName}, {"account", r.Account}}
		s.gauge("gnatsd_routez_pending_size", float64(r.Pending), labels...)
		s.traffic("gnatsd_routez_", traffic{r.InMsgs, r.OutMsgs, r.InBytes, r.OutBytes}, labels...)
		s.gauge("gnatsd_routez_subscriptions", float64(r.NumSubs), labels...)
		s.seconds("gnatsd_routez_rtt_seconds", r.RTT, labels...)
	}
}

// gatewayz emits metrics for each outbound and inbound gateway connection.
func (s *sink) gatewayz(z *monitor.Gatewayz) {
	local := label{"gateway_name", z.Name}
	for name, g := range z.OutboundGateways {
		s.gateway("gnatsd_gatewayz_outbound_gateway_", g, local, label{"remote_gateway_name", name})
	}
	for name, list := range z.InboundGateways {
		for _, g := range list {
			s.gateway("gnatsd_gatewayz_inbound_gateway_", g, local, label{"remote_gateway_name", name})
		}
	}
}

func (s *sink) gateway(prefix string, g *monitor.RemoteGatewayz, labels ...label) {
	c := g.Connection
	labels = with(labels, label{"cid", number(c.Cid)})
	s.gauge(prefix+"configured", boolean(g.IsConfigured), labels...)
	prefix += "conn_"
	s.gauge(prefix+"pending_bytes", float64(c.Pending), labels...)
	s.traffic(prefix, traffic{c.InMsgs, c.OutMsgs, c.InBytes, c.OutBytes}, labels...)
	s.gauge(prefix+"subscriptions", float64(c.NumSubs), labels...)
	s.seconds(prefix+"rtt", c.RTT, labels...)
	s.seconds(prefix+"uptime_seconds", c.Uptime, labels...)
	s.seconds(prefix+"idle_seconds", c.Idle, labels...)
	s.moment(prefix+"start_time_seconds", c.Start, labels...)
	s.moment(prefix+"last_activity_seconds", c.LastActivity, labels...)
}

// leafz emits metrics for each leafnode connection.
func (s *sink) leafz(z *monitor.Leafz) {
	s.gauge("gnatsd_leafz_conn_nodes_total", float64(z.NumLeafs))
	for _, l := range z.Leafs {
		labels := []label{{"id", number(l.ID)}, {"name", l.Name}, {"account", l.Account}, {"ip", l.IP}, {"port", strconv.Itoa(l.Port)}}
		s.traffic("gnatsd_leafz_conn_", traffic{l.InMsgs, l.OutMsgs, l.InBytes, l.OutBytes}, labels...)
		s.gauge("gnatsd_leafz_conn_subscriptions_total", float64(l.NumSubs), labels...)
		s.seconds("gnatsd_leafz_conn_rtt", l.RTT, labels...)
	}
}

// number formats a connection ID as a label value.
func number(id uint64) string { return strconv.FormatUint(id, 10) }

// seconds parses text as a duration and emits it as a gauge in seconds. It emits nothing if text is empty or invalid.
func (s *sink) seconds(name, text string, labels ...label) {
	if v, ok := duration(text); ok && text != "" {
		s.gauge(name, v, labels...)
	}
}

// moment emits t as a gauge in seconds since the Unix epoch.
func (s *sink) moment(name string, t time.Time, labels ...label) {
	s.gauge(name, float64(t.UnixNano())/1e9, labels...)
}
