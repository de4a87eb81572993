package conf

import (
	"time"
)

var mqttFields optionDecoders[MQTTOpts]

func init() {
	type M = MQTTOpts
	mqttFields = optionDecoders[M]{
		"listen": func(d *decoder, m *M, f *field) { d.decodeAddress(f, &m.Host, &m.Port) },
		"port":   portOption(func(m *M) *int { return &m.Port }),
		"host":   stringOption(func(m *M) *string { return &m.Host }),
		"tls":    tlsOption(func(m *M) tlsOptionFields { return tlsOptionFields{&m.TLSConfig, &m.TLSTimeout, &m.TLSBlock} }, &tlsFields),
		"authorization": func(d *decoder, m *M, f *field) {
			if a := d.decodeAuthorization(f, websocketMQTTAuthFields); a != nil {
				m.Username = a.user
				m.Password = a.password
				m.Token = a.token
				m.AuthTimeout = a.timeout
			}
		},
		"no_auth_user":                stringOption(func(m *M) *string { return &m.NoAuthUser }),
		"ack_wait":                    durationOption(func(m *M) *time.Duration { return &m.AckWait }),
		"js_api_timeout":              durationOption(func(m *M) *time.Duration { return &m.APITimeout }),
		"max_ack_pending":             decodeMaxInflight,
		"js_domain":                   stringOption(func(m *M) *string { return &m.JSDomain }),
		"stream_replicas":             intOption(func(m *M) *int { return &m.StreamReplicas }),
		"consumer_memory_storage":     boolOption(func(m *M) *bool { return &m.MemoryStorage }),
		"consumer_inactive_threshold": durationOption(func(m *M) *time.Duration { return &m.InactiveThreshold }),
		"reject_qos2_publish":         boolOption(func(m *M) *bool { return &m.RejectQoS2Publish }),
		"downgrade_qos2_subscribe":    boolOption(func(m *M) *bool { return &m.DowngradeQoS2Subs }),
		"max_session_expiry":          durationOption(func(m *M) *time.Duration { return &m.MaxSessionExpiry }),
		"persistence": func(d *decoder, m *M, f *field) {
			if on, ok := typedValue[bool](d, f); ok {
				m.NoPersistence = !on
			}
		},
		"consumer_replicas": func(d *decoder, m *M, f *field) {
			d.warn(f.Pos, "invalid use of field %q: consumer replicas setting ignored in this server version", f.Key)
			d.reportOptionHasNoEffect(f, "consumers have the replicas of their stream")
		},
	}
	mqttFields.addAliases("host", "net")
	mqttFields.addAliases("authorization", "authentication")
	mqttFields.addAliases("js_api_timeout", "api_timeout")
	mqttFields.addAliases("max_ack_pending", "max_pending", "max_inflight")
	mqttFields.addAliases("consumer_inactive_threshold", "consumer_auto_cleanup")
}

func decodeMaxInflight(d *decoder, m *MQTTOpts, f *field) {
	v, ok := typedValue[int64](d, f)
	if !ok {
		return
	}
	if v < 0 || v > 65535 {
		d.fail(f.Pos, "invalid value %d, should in [0..65535] range", v)
		return
	}
	m.MaxAckPending = uint16(v)
}
