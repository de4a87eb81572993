package metrics

import (
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/monitor"
)

// varzStringKeys lists the string fields of /varz that become metrics. Each is a gauge that is always 1 and has the
// string in its "value" label.
var varzStringKeys = []string{"server_id", "server_name", "version", "midge_version", "domain"}

// varzSkippedKeys lists the keys of /varz that are not converted to metrics automatically. Most hold configuration
// rather than measurements, such as free-form text or the ports and timeouts of leafnodes. The exception is
// http_req_stats, which emitVarz emits separately.
var varzSkippedKeys = []string{"tags", "metadata", "feature_flags", "trusted_operators_jwt", "trusted_operators_claim", "leaf", "proxies", "http_req_stats"}

// emitVarz emits every number in /varz as a gauge. Fields of nested objects are prefixed with the object's key, as in
// gnatsd_varz_jetstream_stats_storage. A field that is added to the page becomes a metric automatically.
func (s *metricEmitter) emitVarz(z *monitor.Varz) {
	for path, n := range z.HTTPReqStats {
		s.emitGauge("gnatsd_varz_http_req_stats", float64(n), label{"path", path})
	}
	s.emitStruct("gnatsd_varz_", reflect.ValueOf(z).Elem())
}

// emitStruct emits the numeric fields of the struct o and of its nested structs, named after their JSON keys. Fields
// that the JSON encoding would omit are skipped.
func (s *metricEmitter) emitStruct(prefix string, o reflect.Value) {
	for f, v := range o.Fields() {
		key, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if !f.IsExported() || key == "-" || slices.Contains(varzSkippedKeys, key) {
			continue
		}
		if strings.HasPrefix(options, "omit") && v.IsZero() {
			continue
		}
		if v.Kind() == reflect.Pointer {
			v = v.Elem() // yields the zero Value for a nil pointer
		}
		switch v.Kind() {
		case reflect.Struct:
			s.emitStruct(prefix+key+"_", v)
		case reflect.String:
			if slices.Contains(varzStringKeys, key) {
				s.emitGauge(prefix+key, 1, label{"value", v.String()})
			}
		case reflect.Bool:
			s.emitGauge(prefix+key, boolToFloat(v.Bool()))
		case reflect.Int, reflect.Int32, reflect.Int64:
			s.emitGauge(prefix+key, float64(v.Int()))
		case reflect.Uint32, reflect.Uint64:
			s.emitGauge(prefix+key, float64(v.Uint()))
		case reflect.Float64:
			s.emitGauge(prefix+key, v.Float())
		}
	}
}

// emitConnz emits the counts of /connz and totals over all connections. It emits no per-connection metrics, because
// their number would be unbounded.
func (s *metricEmitter) emitConnz(z *monitor.Connz) {
	s.emitGauge("gnatsd_connz_num_connections", float64(z.NumConns))
	s.emitGauge("gnatsd_connz_total", float64(z.Total))
	s.emitGauge("gnatsd_connz_offset", float64(z.Offset))
	s.emitGauge("gnatsd_connz_limit", float64(z.Limit))
	var pending, subs, stalls float64
	var sum traffic
	for _, c := range z.Conns {
		pending += float64(c.Pending)
		subs += float64(c.NumSubs)
		stalls += float64(c.Stalls)
		sum.inMsgs += c.InMsgs
		sum.outMsgs += c.OutMsgs
		sum.inBytes += c.InBytes
		sum.outBytes += c.OutBytes
	}
	s.emitGauge("gnatsd_connz_pending_bytes", pending)
	s.emitGauge("gnatsd_connz_subscriptions", subs)
	s.emitTraffic("gnatsd_connz_", sum)
	s.emitGauge("gnatsd_connz_stalls", stalls)
}

// emitMQTTConns emits the number of MQTT connections of each version.
func (s *metricEmitter) emitMQTTConns(counts map[string]int) {
	for version, n := range counts {
		s.emitGauge("midge_mqtt_connections", float64(n), label{"version", version})
	}
}

func (s *metricEmitter) emitSubsz(z *monitor.Subsz) {
	s.emitGauge("gnatsd_subsz_num_subscriptions", float64(z.NumSubs))
	s.emitGauge("gnatsd_subsz_num_cache", float64(z.NumCache))
	s.emitGauge("gnatsd_subsz_num_inserts", float64(z.NumInserts))
	s.emitGauge("gnatsd_subsz_num_removes", float64(z.NumRemoves))
	s.emitGauge("gnatsd_subsz_num_matches", float64(z.NumMatches))
	s.emitGauge("gnatsd_subsz_cache_hit_rate", z.CacheHitRate)
	s.emitGauge("gnatsd_subsz_max_fanout", float64(z.MaxFanout))
	s.emitGauge("gnatsd_subsz_avg_fanout", z.AvgFanout)
	s.emitGauge("gnatsd_subsz_total", float64(z.Total))
	s.emitGauge("gnatsd_subsz_offset", float64(z.Offset))
	s.emitGauge("gnatsd_subsz_limit", float64(z.Limit))
}

// emitAccstatz emits the connection counts, traffic and dropped messages of each account.
func (s *metricEmitter) emitAccstatz(z *monitor.Accstatz) {
	for _, a := range z.Accounts {
		labels := []label{{"account", a.Account}, {"account_name", a.Name}}
		s.emitGauge("gnatsd_accstatz_current_connections", float64(a.Conns), labels...)
		s.emitGauge("gnatsd_accstatz_total_connections", float64(a.TotalConns), labels...)
		s.emitGauge("gnatsd_accstatz_leaf_nodes", float64(a.Leafs), labels...)
		s.emitGauge("gnatsd_accstatz_subscriptions", float64(a.NumSubs), labels...)
		s.emitGauge("gnatsd_accstatz_slow_consumers", float64(a.SlowConsumers), labels...)
		s.emitGauge("gnatsd_accstatz_sent_messages", float64(a.Sent.Msgs), labels...)
		s.emitGauge("gnatsd_accstatz_sent_bytes", float64(a.Sent.Bytes), labels...)
		s.emitGauge("gnatsd_accstatz_received_messages", float64(a.Received.Msgs), labels...)
		s.emitGauge("gnatsd_accstatz_received_bytes", float64(a.Received.Bytes), labels...)
		for reason, n := range a.Dropped {
			s.emitCounter("midge_dropped_messages_total", float64(n), append(accountLabels(a.Account, a.Name), label{"reason", reason})...)
		}
	}
}

func (s *metricEmitter) emitFindings(counts []monitor.FindingCount) {
	for _, c := range counts {
		s.emitGauge("midge_findings", float64(c.Count), append(accountLabels(c.Account, c.AccountName), label{"kind", c.Kind})...)
	}
}

// emitHealthz emits a gauge that is 1 if the server is healthy, and a gauge labeled with the status text. It returns
// false and emits nothing if /healthz produced no health status, as happens while the server is not ready.
func (s *metricEmitter) emitHealthz(h *monitor.HealthStatus, status int) bool {
	if status != http.StatusOK && status != http.StatusServiceUnavailable {
		return false
	}
	s.emitGauge("gnatsd_healthz_status", boolToFloat(h.Status == "ok"))
	s.emitGauge("gnatsd_healthz_status_value", 1, label{"value", h.Status})
	return true
}
