package server

import (
	"fmt"

	"github.com/midge-nats/midge/internal/trace/judge/explain"
)

// FindMQTTSessions implements system.Server.
func (m systemAdapter) FindMQTTSessions(q explain.Question, subjects []string) *explain.MQTTSessions {
	acc := m.broker.LookupAccount(q.Account)
	if m.mqtt == nil || acc == nil {
		return nil
	}
	// Looking up sessions may block on JetStream. Skip it if the query names no MQTT topic and the account has no
	// session stream.
	if q.Topic == "" && !m.mqtt.HasSessionStream(acc) {
		return nil
	}
	persistence, filters, err := m.mqtt.OfflineSubscriptions(acc, subjects)
	sessions := &explain.MQTTSessions{Persistence: persistence, Err: err, StreamErr: m.mqtt.CheckStreams(acc)}
	for _, f := range filters {
		f.ClientID = m.broker.ShownName(f.ClientID, nil)
		sessions.Offline = append(sessions.Offline, explain.Receiver{
			Account: q.Account, Subject: f.Subject, Queue: f.Queue, Who: fmt.Sprintf("offline MQTT session %.256q", f.ClientID),
			Refused: explain.MQTTNonDeliveryReason(f.Subject, f.Matched),
			MQTT:    &explain.MQTTReceiver{ClientID: f.ClientID, Filter: f.Filter, QoS: f.QoS, Offline: true},
		})
	}
	return sessions
}
