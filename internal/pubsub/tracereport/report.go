// Package tracereport defines the reports that servers send about a message that is watched, or traced in an opaque
// domain. The entry server, which is the first to trace the message, collects the reports. [D-5] [D-23]
package tracereport

import (
	"bytes"
	"encoding/json"
	"time"

	"github.com/midge-nats/midge/trace"
)

// Report describes how one server handled a message. On the wire it is one line of JSON, followed by TraceMessage.
type Report struct {
	ID        uint64   `json:"id"`                  // chosen by the entry server for the message
	Hop       string   `json:"hop"`                 // identifies the report among those about the message
	Forwarded []string `json:"forwarded,omitempty"` // hop ids of the next servers on the path, which will report too
	Receivers int      `json:"receivers,omitempty"`

	// Only for an opaque domain.
	FirstDelivery time.Time `json:"first_delivery,omitzero"`
	Exits         []Exit    `json:"exits,omitempty"`

	// Only for a watch.
	End          time.Time     `json:"end,omitzero"`      // time of the last event
	Elapsed      time.Duration `json:"elapsed,omitempty"` // from this server's ingress to End
	Drops        []string      `json:"drops,omitempty"`
	Redact       []string      `json:"redact,omitempty"`       // the server's option trace.redact
	Streams      []string      `json:"streams,omitempty"`      // the streams that handled the message on this server
	WantStreams  []string      `json:"want_streams,omitempty"` // the streams that should handle the message on some server
	TraceEnds    bool          `json:"trace_ends,omitempty"`   // the message went on to a server that will not report
	TraceMessage []byte        `json:"-"`                      // not parsed on arrival, because a watch's filter discards most messages
}

// Exit is a copy of a message that left a domain over a link. [D-7]
type Exit struct {
	Time  time.Time  `json:"ts"`
	Kind  trace.Kind `json:"kind"`
	Name  string     `json:"name"`
	Hop   string     `json:"hop"`
	Error string     `json:"error,omitempty"`
}

// Encode returns the report's wire format. It leaves out the trace message and exits as far as needed to stay within
// limit bytes.
func (r *Report) Encode(limit int) ([]byte, error) {
	cut := *r
	line, err := json.Marshal(&cut)
	if len(line) >= limit && len(cut.Redact) > 0 {
		cut.Redact = []string{"*"} // shorter, and hides at least as much
		line, err = json.Marshal(&cut)
	}
	for ; err == nil && len(line) >= limit && len(cut.Exits) > 0; line, err = json.Marshal(&cut) {
		cut.Exits = cut.Exits[:len(cut.Exits)*3/4]
	}
	if line = append(line, '\n'); len(line)+len(r.TraceMessage) <= limit {
		line = append(line, r.TraceMessage...)
	}
	return line, err
}

// Decode parses a report. The result does not refer to body.
func Decode(body []byte) (*Report, error) {
	line, rest, _ := bytes.Cut(body, []byte("\n"))
	r := &Report{TraceMessage: bytes.Clone(rest)}
	return r, json.Unmarshal(line, r)
}
