package spans

import "github.com/midge-nats/midge/trace"

// The attribute keys for MQTT publishers and subscribers.
const (
	mqttVersionKey  = "messaging.nats.mqtt.version"
	mqttTopicKey    = "messaging.nats.mqtt.topic"
	mqttQoSKey      = "messaging.nats.mqtt.qos"
	mqttRetainKey   = "messaging.nats.mqtt.retain"
	mqttRetainedKey = "messaging.nats.mqtt.retained"
	mqttStoredKey   = "messaging.nats.mqtt.stored"
)

// addMQTT adds the attributes of an MQTT client's ingress or egress. m may be nil.
func (k *Maker) addMQTT(a *attributes, m *trace.MQTT) {
	if m == nil {
		return
	}
	a.addString(mqttVersionKey, trace.MQTTVersionName(m.Version))
	if !k.RedactSubjects { // the topic would reveal the subject [O-39]
		a.addString(mqttTopicKey, m.Topic)
	}
	a.addInt(mqttQoSKey, int64(m.QoS))
	a.addFlag(mqttRetainKey, m.Retain)
	a.addFlag(mqttRetainedKey, m.Retained)
	a.addFlag(mqttStoredKey, m.Stored)
}
