package sandbox

import (
	"encoding/json"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/midge-nats/midge/trace"
)

// The values of Message.Outcome.
const (
	Pending   = "pending"   // the message is delayed, or still on its way
	Stored    = "stored"    // a stream has stored the message
	Delivered = "delivered" // a subscriber or a service of the server got the message, and no stream stored it
	Dropped   = "dropped"   // the message reached nobody
	Unknown   = "unknown"   // no receiver is known, and a server or stream has not reported what it did with the message
)

// Message is a message that a client has published, and what became of it.
type Message struct {
	// Seq numbers the messages of the record, from 1.
	Seq uint64 `json:"seq"`
	// Time is when the message arrived, by the streams' clock.
	Time time.Time `json:"time"`
	// Server is the name of the publisher's server.
	Server  string `json:"server"`
	Account string `json:"account"`
	// Subject is the subject as published, before any mapping.
	Subject string              `json:"subject"`
	Reply   string              `json:"reply,omitempty"`
	Headers map[string][]string `json:"headers,omitempty"`
	// Data is the payload. In JSON it is the string "data" if it is valid UTF-8, and "data_base64" otherwise.
	Data []byte `json:"-"`

	// Client, ClientID and User are the publisher's connection name, connection id and user.
	Client   string `json:"client,omitempty"`
	ClientID uint64 `json:"client_id"`
	User     string `json:"user,omitempty"`

	// Outcome is "pending", "stored", "delivered", "dropped" or "unknown".
	Outcome    string         `json:"outcome"`
	Deliveries []Delivery     `json:"deliveries,omitempty"`
	Streams    []StreamResult `json:"streams,omitempty"`
	// MQTT is set for an MQTT publish whose outcome is known. It records whether the message was retained, or stored
	// for a persistent session.
	MQTT *trace.MQTT `json:"mqtt,omitempty"`
	// Drops names the reasons for which the message or a copy of it was dropped, by their drops.Reason names.
	Drops []string `json:"drops,omitempty"`
	// Fault and FaultID identify the injected fault that hit the message, if any.
	Fault   Action `json:"fault,omitempty"`
	FaultID int    `json:"fault_id,omitempty"`
	// Reason explains the fault, the drops and the streams' errors in words.
	Reason string `json:"reason,omitempty"`
}

// Delivery is the delivery of a message to one subscription.
type Delivery struct {
	Server       string `json:"server"`
	Client       string `json:"client,omitempty"`
	ClientID     uint64 `json:"client_id"`
	Subscription string `json:"subscription"`
	Queue        string `json:"queue,omitempty"`
}

// StreamResult is the decision of one stream about a message.
type StreamResult struct {
	Server string `json:"server"`
	Stream string `json:"stream"`
	// Seq is the message's sequence in the stream. For a duplicate it is the sequence of the original.
	Seq       uint64 `json:"seq,omitempty"`
	Duplicate bool   `json:"duplicate,omitempty"`
	Error     string `json:"error,omitempty"`
}

// String describes the message in one line, without its content.
func (m Message) String() string {
	client := fmt.Sprintf("client %d", m.ClientID)
	if m.Client != "" {
		client = fmt.Sprintf("%q", m.Client)
	}
	line := fmt.Sprintf("#%d %q from %s on %s: %s", m.Seq, m.Subject, client, m.Server, m.Outcome)
	if m.Reason != "" {
		line += ": " + m.Reason
	}
	return line
}

// messageFields is a Message without its JSON methods.
type messageFields Message

// messageJSON is the JSON form of a Message.
type messageJSON struct {
	messageFields
	Text   *string `json:"data,omitempty"`
	Binary []byte  `json:"data_base64,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (m Message) MarshalJSON() ([]byte, error) {
	if utf8.Valid(m.Data) {
		return marshalUnescaped(messageJSON{messageFields: messageFields(m), Text: new(string(m.Data))})
	}
	return marshalUnescaped(messageJSON{messageFields: messageFields(m), Binary: m.Data})
}

// UnmarshalJSON implements json.Unmarshaler.
func (m *Message) UnmarshalJSON(text []byte) error {
	var j messageJSON
	if err := json.Unmarshal(text, &j); err != nil {
		return err
	}
	*m = Message(j.messageFields)
	m.Data = j.Binary
	if j.Text != nil {
		m.Data = []byte(*j.Text)
	}
	return nil
}
