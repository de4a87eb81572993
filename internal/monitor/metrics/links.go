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

// emitTraffic emits the message and byte counts of a connection as four gauges.
func (s *metricEmitter) emitTraffic(prefix string, t traffic, labels ...label) {
	s.emitGauge(prefix+"in_msgs", float64(t.inMsgs), labels...)
	s.emitGauge(prefix+"out_msgs", float64(t.outMsgs), labels...)
	s.emitGauge(prefix+"in_bytes", float64(t.inBytes), labels...)
	s.emitGauge(prefix+"out_bytes", float64(t.outBytes), labels...)
}

// emitRoutez emits metrics for each route connection. With route pooling there are several connections to the same
// server.
func (s *metricEmitter) emitRoutez(z *monitor.Routez) {
	s.emitGauge("gnatsd_routez_num_routes", float64(z.Num))
	for _, r := range z.Routes {
		labels := []label{{"rid", formatConnID(r.RID)}, {"remote_id", r.RemoteID}, {"remote_name", r.RemoteName}, {"account", r.Account}}
		s.emitGauge("gnatsd_routez_pending_size", float64(r.Pending), labels...)
		s.emitTraffic("gnatsd_routez_", traffic{r.InMsgs, r.OutMsgs, r.InBytes, r.OutBytes}, labels...)
		s.emitGauge("gnatsd_routez_subscriptions", float64(r.NumSubs), labels...)
		s.emitDuration("gnatsd_routez_rtt_seconds", r.RTT, labels...)
	}
}

// emitGatewayz emits metrics for each outbound and inbound gateway connection.
func (s *metricEmitter) emitGatewayz(z *monitor.Gatewayz) {
	local := label{"gateway_name", z.Name}
	for name, g := range z.OutboundGateways {
		s.emitGateway("gnatsd_gatewayz_outbound_gateway_", g, local, label{"remote_gateway_name", name})
	}
	for name, list := range z.InboundGateways {
		for _, g := range list {
			s.emitGateway("gnatsd_gatewayz_inbound_gateway_", g, local, label{"remote_gateway_name", name})
		}
	}
}

func (s *metricEmitter) emitGateway(prefix string, g *monitor.RemoteGatewayz, labels ...label) {
	c := g.Connection
	labels = appendLabels(labels, label{"cid", formatConnID(c.Cid)})
	s.emitGauge(prefix+"configured", boolToFloat(g.IsConfigured), labels...)
	prefix += "conn_"
	s.emitGauge(prefix+"pending_bytes", float64(c.Pending), labels...)
	s.emitTraffic(prefix, traffic{c.InMsgs, c.OutMsgs, c.InBytes, c.OutBytes}, labels...)
	s.emitGauge(prefix+"subscriptions", float64(c.NumSubs), labels...)
	s.emitDuration(prefix+"rtt", c.RTT, labels...)
	s.emitDuration(prefix+"uptime_seconds", c.Uptime, labels...)
	s.emitDuration(prefix+"idle_seconds", c.Idle, labels...)
	s.emitTimestamp(prefix+"start_time_seconds", c.Start, labels...)
	s.emitTimestamp(prefix+"last_activity_seconds", c.LastActivity, labels...)
}

// emitLeafz emits metrics for each leafnode connection.
func (s *metricEmitter) emitLeafz(z *monitor.Leafz) {
	s.emitGauge("gnatsd_leafz_conn_nodes_total", float64(z.NumLeafs))
	for _, l := range z.Leafs {
		labels := []label{{"id", formatConnID(l.ID)}, {"name", l.Name}, {"account", l.Account}, {"ip", l.IP}, {"port", strconv.Itoa(l.Port)}}
		s.emitTraffic("gnatsd_leafz_conn_", traffic{l.InMsgs, l.OutMsgs, l.InBytes, l.OutBytes}, labels...)
		s.emitGauge("gnatsd_leafz_conn_subscriptions_total", float64(l.NumSubs), labels...)
		s.emitDuration("gnatsd_leafz_conn_rtt", l.RTT, labels...)
	}
}

// formatConnID formats a connection ID as a label value.
func formatConnID(id uint64) string { return strconv.FormatUint(id, 10) }

// emitDuration parses text as a duration and emits it as a gauge in seconds. It emits nothing if text is empty or
// invalid.
func (s *metricEmitter) emitDuration(name, text string, labels ...label) {
	if v, ok := parseDurationSeconds(text); ok && text != "" {
		s.emitGauge(name, v, labels...)
	}
}

// emitTimestamp emits t as a gauge in seconds since the Unix epoch.
func (s *metricEmitter) emitTimestamp(name string, t time.Time, labels ...label) {
	s.emitGauge(name, float64(t.UnixNano())/1e9, labels...)
}
