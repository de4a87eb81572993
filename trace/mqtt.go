package trace

import "strconv"

// MQTT is the part of an ingress or egress event that describes the message in the terms of an MQTT client.
type MQTT struct {
	Version int    `json:"version"` // the protocol level: 3 for MQTT 3.1, 4 for 3.1.1, and 5
	Topic   string `json:"topic"`
	QoS     int    `json:"qos"`
	Retain  bool   `json:"retain,omitempty"` // ingress only: the message has the RETAIN flag
	Stored  bool   `json:"stored,omitempty"` // ingress only: a persistent session wanted the message
}

// SetIngressMQTT records that the message came from an MQTT client. The holder of a reference to the recorder may still
// change detail.
func (r *Recorder) SetIngressMQTT(detail *MQTT) {
	r.events[0].mqtt = detail
	if r.watch != nil {
		r.watch.events[0].mqtt = detail
	}
}

// appendMember appends the JSON member "mqtt", unless m is nil.
func (m *MQTT) appendMember(dst []byte) []byte {
	if m == nil {
		return dst
	}
	dst = strconv.AppendInt(append(dst, `,"mqtt":{"version":`...), int64(m.Version), 10)
	dst = appendString(append(dst, `,"topic":`...), m.Topic)
	dst = strconv.AppendInt(append(dst, `,"qos":`...), int64(m.QoS), 10)
	if m.Retain {
		dst = append(dst, `,"retain":true`...)
	}
	if m.Stored {
		dst = append(dst, `,"stored":true`...)
	}
	return append(dst, '}')
}
