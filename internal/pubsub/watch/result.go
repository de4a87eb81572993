package watch

import (
	"encoding/json"
	"time"
)

// Result is the whole path of one watched message. The server at which the message entered publishes it as JSON, after
// the other servers have reported. It never contains the payload. [D-23]
type Result struct {
	Time    time.Time `json:"time"`
	Server  string    `json:"server"` // name of the entry server
	Account string    `json:"account"`
	Subject string    `json:"subject"`

	// Client and User are the connection name and the user of the publisher, which may be a leafnode.
	Client string `json:"client,omitempty"`
	User   string `json:"user,omitempty"`

	// Receivers counts the subscriptions and streams that got the message, and the servers at which the trace ends.
	Receivers int `json:"receivers"`
	// Duration is the time from the ingress to the last event.
	Duration time.Duration `json:"duration"`
	// Drops names the reasons for which the message was dropped, as in the drop ledger, each once.
	Drops []string `json:"drops,omitempty"`
	// Missing counts the servers that were sent the message and did not report in time.
	Missing int `json:"missing,omitempty"`
	// Failed is set if the message reached nobody, or was lost on the way to some receiver.
	Failed bool `json:"failed,omitempty"`

	// Traces holds one trace message for each server, the entry server's first. Package trace/link joins them into a
	// tree. Some may be left out to keep the result within max_payload.
	Traces []json.RawMessage `json:"traces"`
}
