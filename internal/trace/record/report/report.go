// Package report lets one server describe the whole path of a message that is watched, or traced in an opaque domain.
// That entry server, which is the first to trace the message, collects the reports that the other servers send to it in
// the system account. [D-5] [D-23]
package report

import (
	"bytes"
	"encoding/json"
	"time"

	"github.com/midge-nats/midge/trace"
)

// Report describes how one server handled a message. On the wire it is one line of JSON, followed by TraceMessage.
type Report struct {
	ID        uint64   `json:"id"`                  // chosen by the entry server for the message
	Hop       string   `json:"hop"`                 // hop id; tells apart the reports about one message
	Forwarded []string `json:"forwarded,omitempty"` // hop ids of the next servers on the path, which will report too
	Receivers int      `json:"receivers,omitempty"`

	// Set only if the message is traced in an opaque domain, which hides its servers from the publisher.
	FirstDelivery time.Time    `json:"first_delivery,omitzero"`
	Exits         []DomainExit `json:"exits,omitempty"`

	// Set only if a watch has selected the message.
	End          time.Time     `json:"end,omitzero"`      // time of the last event
	Elapsed      time.Duration `json:"elapsed,omitempty"` // from this server's ingress to End
	Drops        []string      `json:"drops,omitempty"`
	Redact       []string      `json:"redact,omitempty"`       // the server's option trace.redact
	Streams      []string      `json:"streams,omitempty"`      // the streams that handled the message on this server
	WantStreams  []string      `json:"want_streams,omitempty"` // the streams that should handle the message on some server
	TraceEnds    bool          `json:"trace_ends,omitempty"`   // the message went on to a server that will not report
	TraceMessage []byte        `json:"-"`                      // not parsed on arrival, because a watch's filter discards most messages

	// Set only for a watched request. [I-41]
	FollowsResponse bool   `json:"follows_response,omitempty"` // the server would notice the response of each of its receivers
	Responder       string `json:"responder,omitempty"`        // the first of those receivers
	IsPull          bool   `json:"pull,omitempty"`             // a consumer has taken it as a pull request

	// Response is set if the report is about a response. For a watch, ID is then that of the request.
	Response *trace.Response `json:"response,omitempty"`
}

// DomainExit records that a message was forwarded to a server outside the tracing domain. [D-7]
type DomainExit struct {
	Time  time.Time  `json:"ts"`
	Kind  trace.Kind `json:"kind"`
	Name  string     `json:"name"`
	Hop   string     `json:"hop"`
	Error string     `json:"error,omitempty"`
}

// Encode returns the report's wire format. To stay within limit bytes, it omits TraceMessage and shortens Exits if
// necessary.
func (r *Report) Encode(limit int) ([]byte, error) {
	cut := *r
	line, err := json.Marshal(&cut)
	if len(line) >= limit && len(cut.Redact) > 0 {
		cut.Redact = []string{"*"} // redact all headers: this is shorter than the list, and reveals nothing more
		line, err = json.Marshal(&cut)
	}
	for ; err == nil && len(line) >= limit && len(cut.Exits) > 0; line, err = json.Marshal(&cut) {
		cut.Exits = cut.Exits[:len(cut.Exits)*3/4]
	}
	line = append(line, '\n')
	if len(line)+len(r.TraceMessage) <= limit {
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
