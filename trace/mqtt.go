package trace

import (
	"strconv"
	"strings"
	"time"
)

// MQTT is the part of an ingress or egress event that describes the message in the terms of an MQTT client.
type MQTT struct {
	Version int    `json:"version"` // the protocol level: 3 for MQTT 3.1, 4 for 3.1.1, and 5; 0 for a message on $MQTT.pub
	Topic   string `json:"topic"`
	QoS     int    `json:"qos"`
	Retain  bool   `json:"retain,omitempty"` // ingress only: the message has the RETAIN flag
	Stored  bool   `json:"stored,omitempty"` // ingress only: a persistent session wanted the message
	// Retained is set for an ingress if the message has replaced or removed the retained message of its topic. In an
	// account without persistence, only Retain is set.
	Retained bool `json:"retained,omitempty"`

	// The remaining fields are for watches, and are not part of the trace message.
	Drop string    `json:"-"` // the drop reason, if the responses of the MQTT streams show that the message was lost
	End  time.Time `json:"-"` // when the MQTT streams had responded
}

// MQTTVersionName returns the version of MQTT that has the given protocol level, such as "3.1.1" for 4. It returns ""
// for level 0.
func MQTTVersionName(level int) string {
	switch level {
	case 0:
		return ""
	case 3:
		return "3.1"
	case 4:
		return "3.1.1"
	}
	return strconv.Itoa(level)
}

// Stores returns display names for the MQTT stores that took the message. These stores count as receivers, although
// they have no events of their own. m may be nil.
func (m *MQTT) Stores() (names []string) {
	if m != nil && m.Stored {
		names = append(names, "MQTT session store")
	}
	if m != nil && m.Retained {
		names = append(names, "MQTT retained store")
	}
	return names
}

// IngressMQTT returns the value passed to SetIngressMQTT, or nil.
func (r *Recorder) IngressMQTT() *MQTT { return r.events[0].mqtt }

// memoryBytes returns the approximate number of bytes of memory that m uses. m may be nil.
func (m *MQTT) memoryBytes() int {
	const structBytes = 64
	if m == nil {
		return 0
	}
	return structBytes + len(m.Topic)
}

// maxCutMQTTBytes limits each client ID and topic in a truncated trace message. A client ID may have 64 KiB, and would
// otherwise leave no space for other events.
const maxCutMQTTBytes = 256

// withTruncatedMQTTFields returns a copy of e whose MQTT client ID and topic, if it has them, are cut off after
// maxCutMQTTBytes.
func (e *event) withTruncatedMQTTFields() event {
	shorten := func(s string) string {
		if len(s) <= maxCutMQTTBytes {
			return s
		}
		return strings.ToValidUTF8(s[:maxCutMQTTBytes], "") + "…"
	}
	short := *e
	if e.mqtt != nil {
		short.mqtt = new(*e.mqtt)
		short.name, short.mqtt.Topic = shorten(e.name), shorten(e.mqtt.Topic)
	}
	return short
}

// SetIngressMQTT records that the message came from an MQTT client. The caller may modify *detail for as long as it
// holds a reference to the recorder.
func (r *Recorder) SetIngressMQTT(detail *MQTT) {
	r.events[0].mqtt = detail
	if r.watch != nil {
		r.watch.events[0].mqtt = detail
	}
}

// appendJSONField appends the JSON member "mqtt", unless m is nil.
func (m *MQTT) appendJSONField(dst []byte) []byte {
	if m == nil {
		return dst
	}
	dst = strconv.AppendInt(append(dst, `,"mqtt":{"version":`...), int64(m.Version), 10)
	dst = appendString(append(dst, `,"topic":`...), m.Topic)
	dst = strconv.AppendInt(append(dst, `,"qos":`...), int64(m.QoS), 10)
	if m.Retain {
		dst = append(dst, `,"retain":true`...)
	}
	if m.Retained {
		dst = append(dst, `,"retained":true`...)
	}
	if m.Stored {
		dst = append(dst, `,"stored":true`...)
	}
	return append(dst, '}')
}
