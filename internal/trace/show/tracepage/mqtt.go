package tracepage

import (
	"fmt"
	"strings"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/trace"
)

// mqttPhrase describes how an MQTT client sent or received the message. It returns nil if m is nil.
func mqttPhrase(m *trace.MQTT) outcome.Phrase {
	if m == nil {
		return nil
	}
	protocol, flags := strings.TrimSpace("MQTT "+trace.MQTTVersionName(m.Version)), fmt.Sprintf("with QoS %d", m.QoS)
	if m.Retain {
		flags += " and RETAIN"
	}
	return append(makePhrase("over "+protocol), makePhrase("on topic", m.Topic, flags)...)
}

// addMQTTStores adds a step for each way in which the ith server stored the message for MQTT clients, such as retaining
// it. These steps have no timestamps in the trace.
func (w *waterfall) addMQTTStores(i int) {
	v := &w.visits[i]
	for _, store := range v.node.Message.Ingress().MQTT.Stores() {
		w.steps = append(w.steps, waterfallRow{Visit: i, Depth: v.depth + 1, Icon: "stream", Label: store, Phrase: makePhrase("written to the " + store)})
	}
}
