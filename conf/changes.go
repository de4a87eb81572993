package conf

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
)

// describeChanges returns the log lines that describe what a reload changes, from old to next. The lines are
// in the order in which nats-server logs them. [C-20]
func describeChanges(old, next *Options) *Changes {
	c := new(Changes)
	c.compareLogging(old, next)
	c.compareUsers(old, next)
	c.compareLimits(old, next)
	c.compareLinkOptions(old, next)
	c.compareTLSAndMiscOptions(old, next)
	c.compareMQTT(&old.MQTT, &next.MQTT)
	return c
}

// optionsDiffer reports whether the option values a and b differ, ignoring their positions in the configuration file.
func optionsDiffer[T any](a, b T) bool {
	return !sameValue(reflect.ValueOf(&a).Elem(), reflect.ValueOf(&b).Elem())
}

// addIf adds a log line for the named option if changed is true. If a value is given, the line includes it.
func (c *Changes) addIf(changed bool, name string, value ...any) {
	if !changed {
		return
	}
	line := "Reloaded: " + name
	if len(value) > 0 {
		line += fmt.Sprintf(" = %v", value[0])
	}
	c.Lines = append(c.Lines, line)
}

func (c *Changes) compareLogging(old, next *Options) {
	c.addIf(old.ClientAdvertise != next.ClientAdvertise, "client_advertise", next.ClientAdvertise)
	c.addIf(old.Trace != next.Trace, "trace", next.Trace)
	c.addIf(old.Debug != next.Debug, "debug", next.Debug)
	c.addIf(old.TraceVerbose != next.TraceVerbose, "trace_verbose", next.TraceVerbose)
	c.addIf(old.Logtime != next.Logtime, "logtime", next.Logtime)
	c.addIf(old.LogtimeUTC != next.LogtimeUTC, "logtime_utc", next.LogtimeUTC)
}

func (c *Changes) compareUsers(old, next *Options) {
	c.addIf(old.MaxConn != next.MaxConn, "max_connections", next.MaxConn)
	c.addIf(optionsDiffer(old.Nkeys, next.Nkeys), "authorization nkey users")
	// nats-server logs these two lines on every reload, whether or not anything changed.
	c.addIf(true, "authorization users")
	c.addIf(true, "accounts")
	c.addIf(old.Username != next.Username, "authorization username")
	c.addIf(old.Password != next.Password, "authorization password")
	c.addIf(old.Authorization != next.Authorization, "authorization token")
	a, b := &old.LeafNode, &next.LeafNode
	credentialsDiffer := a.Username != b.Username || a.Password != b.Password || a.Nkey != b.Nkey
	c.addIf(credentialsDiffer || a.Account != b.Account || a.ProxyRequired != b.ProxyRequired || optionsDiffer(a.Users, b.Users),
		"leafnode authorization")
}

func (c *Changes) compareLimits(old, next *Options) {
	c.addIf(old.PingInterval != next.PingInterval, "ping_interval", next.PingInterval)
	c.addIf(old.MaxPingsOut != next.MaxPingsOut, "ping_max", next.MaxPingsOut)
	c.addIf(old.AuthTimeout != next.AuthTimeout, "authorization timeout", next.AuthTimeout)
	c.addIf(old.MaxControlLine != next.MaxControlLine, "max_control_line", next.MaxControlLine)
	c.addIf(old.ConnectLineLimit() != next.ConnectLineLimit(), "max_connect_line", next.ConnectLineLimit())
	c.addIf(old.MaxPayload != next.MaxPayload, "max_payload", next.MaxPayload)
}

// compareLinkOptions adds a log line for each changed option of routes, gateways, JetStream, log output, and the PID
// and ports files. These options are grouped because nats-server logs their changes in this order.
func (c *Changes) compareLinkOptions(old, next *Options) {
	c.addIf(optionsDiffer(old.Cluster, next.Cluster), "cluster")
	c.addIf(optionsDiffer(old.Gateway.Users(), next.Gateway.Users()) || !slices.EqualFunc(old.Gateway.Gateways, next.Gateway.Gateways,
		func(a, b *RemoteGatewayOpts) bool { return !optionsDiffer(a.URLs, b.URLs) }), "gateway authorization")
	c.addIf(old.JetStream != next.JetStream || (next.JetStream &&
		(old.JetStreamMaxMemory != next.JetStreamMaxMemory || old.JetStreamMaxStore != next.JetStreamMaxStore ||
			old.HasNoMemoryStore() != next.HasNoMemoryStore() || old.HasNoFileStore() != next.HasNoFileStore())), "JetStream")
	c.addIf(old.JetStreamLimits != next.JetStreamLimits, "JetStream limits")
	c.addIf(!maps.Equal(old.FeatureFlags, next.FeatureFlags), "feature_flags", next.FeatureFlags)
	c.addIf(old.LogFile != next.LogFile, "log_file", next.LogFile)
	c.addIf(old.Syslog != next.Syslog, "syslog", next.Syslog)
	c.addIf(old.RemoteSyslog != next.RemoteSyslog, "remote_syslog", next.RemoteSyslog)
	c.addIf(old.PidFile != next.PidFile, "pid_file", next.PidFile)
	c.addIf(old.PortsFileDir != next.PortsFileDir, "ports_file_dir", next.PortsFileDir)
	c.addIf(optionsDiffer(old.Routes, next.Routes), "cluster routes")
}

// compareTLSAndMiscOptions adds a log line for each change to TLS, OCSP, OTLP and miscellaneous options such as tags.
func (c *Changes) compareTLSAndMiscOptions(old, next *Options) {
	c.addIf(old.TLSTimeout != next.TLSTimeout, "tls timeout", next.TLSTimeout)
	state := "disabled"
	if next.TLSConfig != nil {
		state = "enabled"
	}
	c.addIf(tlsChanged(old, next), "tls", state)
	c.addIf(optionsDiffer(old.OCSPConfig, next.OCSPConfig), "OCSP")
	if optionsDiffer(old.OCSPCacheConfig, next.OCSPCacheConfig) {
		c.Lines = append(c.Lines, "Reloaded OCSP peer cache")
	}
	c.addIf(old.WriteDeadline != next.WriteDeadline, "write_deadline", next.WriteDeadline)
	c.addIf(old.MaxTracedMsgLen != next.MaxTracedMsgLen, "max_traced_msg_len", next.MaxTracedMsgLen)
	c.addIf(old.ConnectErrorReports != next.ConnectErrorReports, "connect_error_reports", next.ConnectErrorReports)
	c.addIf(old.ReconnectErrorReports != next.ReconnectErrorReports, "reconnect_error_reports", next.ReconnectErrorReports)
	// The new OTLP settings are not logged, because their HTTP headers may contain credentials.
	c.addIf(optionsDiffer(old.OTLP, next.OTLP), "otlp")
	c.addIf(optionsDiffer(old.MsgTrace, next.MsgTrace), "message tracing")
	c.addIf(old.ProxyProtocol != next.ProxyProtocol || !slices.Equal(old.ProxyProtocolTrusted, next.ProxyProtocolTrusted), "proxy_protocol", next.ProxyProtocol)
	c.addIf(!slices.Equal(old.AllowedAlgorithms, next.AllowedAlgorithms), "allowed_algorithms", next.AllowedAlgorithms)
	c.addIf(old.DefaultSentinel != next.DefaultSentinel, "default_sentinel")
	c.addIf(optionsDiffer(old.Tags, next.Tags), "tags")
	c.addIf(optionsDiffer(old.Metadata, next.Metadata), "metadata")
}

// tlsChanged reports whether the TLS settings of the client listener changed. It ignores the TLS timeout, which is
// logged separately.
func tlsChanged(old, next *Options) bool {
	if optionsDiffer(old.TLSConfig, next.TLSConfig) {
		return true
	}
	if old.TLSBlock == nil || next.TLSBlock == nil {
		return false
	}
	a, b := *old.TLSBlock, *next.TLSBlock
	a.Timeout, b.Timeout = 0, 0
	return optionsDiffer(a, b)
}

func (c *Changes) compareMQTT(old, next *MQTTOpts) {
	c.addIf(old.AckWait != next.AckWait, "MQTT ack_wait", next.AckWait)
	c.addIf(old.MaxAckPending != next.MaxAckPending, "MQTT max_ack_pending", next.MaxAckPending)
	c.addIf(old.StreamReplicas != next.StreamReplicas, "MQTT stream_replicas", next.StreamReplicas)
	c.addIf(old.MemoryStorage != next.MemoryStorage, "MQTT consumer_memory_storage", next.MemoryStorage)
	c.addIf(old.InactiveThreshold != next.InactiveThreshold, "MQTT consumer_inactive_threshold", next.InactiveThreshold)
	c.addIf(old.APITimeout != next.APITimeout, "MQTT js_api_timeout", next.APITimeout)
	c.addIf(old.RejectQoS2Publish != next.RejectQoS2Publish, "MQTT reject_qos2_publish", next.RejectQoS2Publish)
	c.addIf(old.DowngradeQoS2Subs != next.DowngradeQoS2Subs, "MQTT downgrade_qos2_subscribe", next.DowngradeQoS2Subs)
	c.addIf(old.MaxSessionExpiry != next.MaxSessionExpiry, "MQTT max_session_expiry", next.MaxSessionExpiry)
}
