package explain

// This file explains the messages that MQTT clients publish or receive.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/pubsub/topic"
)

// MQTTReceiver describes the subscription of an MQTT client.
type MQTTReceiver struct {
	ClientID string `json:"client_id"`
	Filter   string `json:"filter"`
	QoS      int    `json:"qos"`
	Offline  bool   `json:"offline,omitempty"` // the subscription belongs to a persistent session without a connection
}

// MQTTSessions is a running server's report on the persistent sessions of an account.
type MQTTSessions struct {
	Persistence bool       // MQTT persistence is known to be available in the account
	Offline     []Receiver // the matching subscriptions of sessions without a connection
	Err         error      // why the report is incomplete, or nil
	StreamErr   error      // why one of the MQTT streams is missing, or nil
}

// TopicSubject returns the subject of an MQTT topic, or an error if nothing can be published on the topic.
func TopicSubject(name string) (string, error) {
	if !topic.Valid([]byte(name)) {
		return "", fmt.Errorf("%q is not a topic to publish to: a topic is UTF-8 text without + and #, such as home/kitchen/lamp", name)
	}
	return string(topic.AppendSubject(nil, []byte(name))), nil
}

// TopicHint returns advice for a subject that looks like an MQTT topic, and "" for other subjects.
func TopicHint(subj string) string {
	converted, err := TopicSubject(subj)
	if err != nil || !strings.Contains(subj, "/") {
		return ""
	}
	return fmt.Sprintf("if %q is an MQTT topic, its subject is %q; --topic converts it", subj, converted)
}

// MQTTNonDeliveryReason returns why an MQTT subscription to pattern does not get a message on subj, even though subj
// matches pattern. It returns "" if the subscription gets the message.
func MQTTNonDeliveryReason(pattern, subj string) string {
	switch {
	case !topic.Valid(topic.AppendFromSubject(nil, []byte(subj))):
		return "the subject cannot be converted to a valid topic"
	case strings.HasPrefix(subj, "$") && strings.IndexAny(pattern, "*>") == 0:
		return "a filter that begins with a wildcard matches no topic that begins with $"
	}
	return ""
}

// checkMQTTPublish reports whether an MQTT client could publish to the topic in the Question, and adds its checks to
// the explanation. It returns true if the Question names a NATS subject instead of a topic.
func (k *deliveryWalk) checkMQTTPublish() bool {
	a, u := k.result, k.user
	if a.Topic == "" {
		return true
	}
	k.addStep(conf.Pos{}, "the topic %q is the subject %q", a.Topic, a.Subject)
	if k.model.options.MQTT.Port == 0 {
		a.Notes = append(a.Notes,
			Step{Text: "this server has no MQTT listener: devices must connect to another server, and only that server knows their sessions"})
	}
	if u != nil {
		transports, refusal := u.checkMQTTConnect(k.model.options)
		if refusal != "" {
			k.refuse(ByPermission, u.pos, "user %s may not connect by MQTT: %s", u.name, refusal)
			a.Remedy = "Let that user connect by MQTT, or give the device another one."
			return false
		}
		k.addStep(u.pos, "user %s may connect by MQTT%s", u.name, transports)
	}
	if strings.HasPrefix(a.Topic, "$MQTT/") {
		k.refuse(ByPermission, conf.Pos{}, "topics under $MQTT/ are reserved for the server")
		a.Remedy = "Publish to another topic."
		return false
	}
	return true
}

// checkMQTTConnect checks whether u may connect over MQTT. If not, refusal is the reason. If u is limited to one
// transport, transports is a phrase that says so, such as ", but only over WebSocket".
func (u *user) checkMQTTConnect(o *conf.Options) (transports, refusal string) {
	allows := func(name string) bool {
		return len(u.connectionTypes) == 0 || slices.ContainsFunc(u.connectionTypes, func(t string) bool { return strings.EqualFold(t, name) })
	}
	m := &o.MQTT
	isNoAuthUser := u.name == m.NoAuthUser || (m.NoAuthUser == "" && u.name == o.NoAuthUser)
	switch {
	case (m.Username != "" || m.Token != "") && u.name != m.Username:
		return "", "the mqtt block has its own authorization"
	case u.isNkey && !isNoAuthUser:
		return "", "MQTT clients cannot authenticate with an nkey"
	case !allows("MQTT") && !allows("MQTT_WS"):
		return "", "allowed_connection_types has neither MQTT nor MQTT_WS"
	case !allows("MQTT"):
		return ", but only over WebSocket", ""
	case !allows("MQTT_WS"):
		return ", but not over WebSocket", ""
	}
	return "", ""
}

// addMQTTSessions adds the persistent sessions of offline MQTT clients to the receivers. If the Question names a topic,
// it also adds a step that describes the account's MQTT persistence.
func (k *deliveryWalk) addMQTTSessions(acc *conf.Account) {
	a, w := k.result, k.model
	if w.options.MQTT.Port == 0 {
		return
	}
	var sessions *MQTTSessions
	if w.FindMQTTSessions != nil {
		sessions = w.FindMQTTSessions(a.Question, k.ownSubjects)
	}
	if a.Topic != "" {
		k.addStep(conf.Pos{}, "account %s %s", acc.Name, w.describePersistence(acc, sessions))
	}
	if sessions == nil {
		return
	}
	if sessions.Err != nil {
		a.Notes = append(a.Notes, Step{Text: "the list of MQTT sessions without a connection is incomplete: " + sessions.Err.Error()})
	}
	for _, r := range sessions.Offline {
		if r.Refused == "" {
			switch {
			case r.MQTT.QoS == 0:
				r.Refused = "a session stores nothing for a subscription of QoS 0"
			case a.Topic == "" && !k.isRepublished:
				r.Refused = "a session stores a NATS client's message only if it is published under $MQTT.pub"
			}
		}
		a.Receivers, k.isStoredForSession = append(a.Receivers, r), k.isStoredForSession || r.mayGetMessage()
	}
}

// noteQoS points out that a message which only offline sessions would get is lost unless it is published with QoS 1
// or 2.
func (k *deliveryWalk) noteQoS() {
	a := k.result
	isOnline := func(r Receiver) bool { return r.mayGetMessage() && (r.MQTT == nil || !r.MQTT.Offline) }
	if !k.isStoredForSession || a.Topic == "" {
		return
	}
	a.NeedsQoS = a.Verdict == Delivered && !slices.ContainsFunc(a.Receivers, isOnline)
	k.addNote(Step{Text: "an offline MQTT session keeps only messages that are published with QoS 1 or 2: it misses one of QoS 0"})
}

// describePersistence returns the rest of a sentence that begins with the account's name, such as "has no MQTT
// persistence: ...". sessions is nil if there is no running server. [Q-5]
func (w *Model) describePersistence(acc *conf.Account, sessions *MQTTSessions) string {
	o := w.options
	// The global account has JetStream unless the configuration enables it for specific accounts.
	enabled := o.JetStream && (acc.JetStream != nil ||
		(acc.Name == conf.GlobalAccount && !slices.ContainsFunc(o.Accounts, func(a *conf.Account) bool { return a.JetStream != nil })))
	unknown := o.Cluster.Port != 0 || o.Gateway.Name != "" || o.LeafNode.Port != 0 || len(o.LeafNode.Remotes) > 0
	if sessions != nil {
		enabled, unknown = sessions.Persistence, sessions.Err != nil
	}
	switch {
	case o.MQTT.NoPersistence:
		return "has no MQTT persistence: the mqtt block turns it off"
	case enabled && sessions != nil && sessions.StreamErr != nil:
		return "lacks a stream that MQTT persistence needs: " + sessions.StreamErr.Error()
	case enabled:
		return "has MQTT persistence: it keeps retained messages, and messages of QoS 1 and 2 for persistent sessions"
	case unknown && sessions != nil:
		return "cannot reach JetStream, which MQTT persistence needs"
	case unknown:
		return "has MQTT persistence only if another server provides JetStream for it"
	}
	return "has no MQTT persistence: JetStream is not enabled for it"
}
