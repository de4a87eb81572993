package trace

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
)

// Message is a parsed trace message. Parsing ignores unknown JSON keys. [T-57]
type Message struct {
	Server  ServerInfo `json:"server"`
	Request Request    `json:"request"`

	// Hops is the number of hop ids that the server issued, one for each attempt to forward the message to another
	// server. [T-30]
	Hops   int     `json:"hops"`
	Events []Event `json:"events"`

	// OmittedEvents and OmittedHeaders are the numbers of events and request headers that the server dropped to keep
	// the trace message within max_payload. [T-59]
	OmittedEvents  int `json:"omitted_events,omitempty"`
	OmittedHeaders int `json:"omitted_headers,omitempty"`

	// Span identifies the server's OpenTelemetry span, in the form "<trace id>-<span id>-<flags>". It is empty unless
	// the server exports spans itself. [O-22]
	Span string `json:"span"`

	// Midge is set if the traced message had the [DetailHeader], and the server runs a version of midge in which
	// trace-only messages have no side effects. An opaque domain always gives that guarantee, but does not set the
	// field. [trace.md 13]
	Midge bool `json:"midge,omitempty"`

	// AwaitsResponse is set if the traced message is a request with the [ResponseHeader], and this server will trace
	// the response of any receiver that it has delivered the request to. [I-40]
	AwaitsResponse bool `json:"awaits_response,omitempty"`
	// Response is set if the traced message is the response to such a request.
	Response *Response `json:"response,omitempty"`
}

// ServerInfo describes the server that published the trace message.
type ServerInfo struct {
	Name         string            `json:"name"`
	Host         string            `json:"host"`
	ID           string            `json:"id"`
	Cluster      string            `json:"cluster"`
	Domain       string            `json:"domain"`
	Version      string            `json:"ver"`
	Tags         []string          `json:"tags"`
	Metadata     map[string]string `json:"metadata"`
	FeatureFlags map[string]bool   `json:"feature_flags"`
	JetStream    bool              `json:"jetstream"`
	Flags        int               `json:"flags"` // bit set of JetStream capabilities; see Server.Flags
	Seq          uint64            `json:"seq"`   // sequence number among the messages that the server itself publishes
	Time         time.Time         `json:"time"`
}

// Request describes the traced message as the server received it.
type Request struct {
	Header map[string][]string `json:"header"`

	// Size is the total size of the header block and the payload, in bytes.
	Size int `json:"msgsize"`
}

// EventType is the "type" of an event.
type EventType string

// The types of events.
const (
	InType            EventType = "in" // ingress
	MappingType       EventType = "sm"
	StreamExportType  EventType = "se"
	ServiceImportType EventType = "si"
	JetStreamType     EventType = "js"
	EgressType        EventType = "eg"
)

// Event is a trace event of any type. Each type uses only the fields that the specification lists for it. [trace.md
// 5]
type Event struct {
	Type EventType `json:"type"`
	Time time.Time `json:"ts"`

	// Kind, CID and Name identify the connection of an ingress or egress.
	Kind Kind   `json:"kind"`
	CID  uint64 `json:"cid"`
	Name string `json:"name"`

	Account string `json:"acc"`
	From    string `json:"from"` // set for service imports
	To      string `json:"to"`   // set for mappings, stream exports and service imports

	// Dropped is set for a mapping whose weights have dropped the message, if that had the [DetailHeader].
	Dropped bool `json:"dropped,omitempty"`

	// Subject is the subject of the message as received. It is set for an ingress.
	Subject string `json:"subj"`

	// Fault names the fault that a test server has injected into the message, if any. It is set for an ingress.
	Fault string `json:"fault,omitempty"`

	// Stream, StoredSubject and NoInterest describe how a stream handled the message. They are set for a JetStream
	// event.
	Stream        string `json:"stream"`
	StoredSubject string `json:"subject"`
	NoInterest    bool   `json:"nointerest"`

	// StreamDetail is set for a JetStream event of a midge server, if the message had the [DetailHeader].
	StreamDetail

	// Hop, Subscription and Queue describe the target of an egress.
	Hop          string `json:"hop"`
	Subscription string `json:"sub"`
	Queue        string `json:"queue"`

	Error string `json:"error"`

	// Rule describes the rule of a link that has stopped the message. For an egress it is the cause of Error. For an
	// ingress it may be why the server knows no subscriber. StaysInDomain is set if the rule is no permission, but the
	// border of a JetStream domain. Only midge sets them, if the message had the [DetailHeader].
	Rule          string `json:"rule,omitempty"`
	StaysInDomain bool   `json:"stays_in_domain,omitempty"`

	// MQTT is set for the ingress or egress of an MQTT client.
	MQTT *MQTT `json:"mqtt,omitempty"`

	// Responder is set for the egress of a request with the [ResponseHeader] to a client, unless it has crossed an
	// import.
	Responder Responder `json:"responder,omitzero"`
}

// maxMessageBytes limits the size of a trace message, including its size after decompression. Otherwise a few bytes
// from an attacker could expand to gigabytes.
const maxMessageBytes = 16 << 20

// Parse reads a trace message. contentEncoding is the value of the Content-Encoding header, or "" if there was none.
// The body may be untrusted input. Parse returns an error unless the first event is an ingress. [T-18]
func Parse(body []byte, contentEncoding string) (*Message, error) {
	return ParseLimited(body, contentEncoding, maxMessageBytes)
}

// ParseLimited is like [Parse], but rejects a message that is larger than limit bytes after decompression. The parsed
// message uses at most about 10*limit bytes of memory.
func ParseLimited(body []byte, contentEncoding string, limit int) (*Message, error) {
	body, err := decompress(body, contentEncoding, limit)
	if err != nil {
		return nil, fmt.Errorf("trace message: %w", err)
	}
	events, err := checkValueCounts(body, limit)
	if err != nil {
		return nil, fmt.Errorf("trace message: %w", err)
	}
	m := new(Message)
	// Preallocate, because growing the slice by appending would take five times the memory.
	if events > preallocateThreshold {
		m.Events = make([]Event, 0, events)
	}
	if err := json.Unmarshal(body, m); err != nil {
		return nil, fmt.Errorf("trace message: %w", err)
	}
	if len(m.Events) == 0 || m.Events[0].Type != InType {
		return nil, fmt.Errorf("trace message: no ingress event")
	}
	return m, nil
}

func decompress(body []byte, contentEncoding string, limit int) ([]byte, error) {
	var from io.Reader
	switch strings.ToLower(contentEncoding) {
	case "", "identity":
		if len(body) > limit {
			return nil, fmt.Errorf("larger than %d bytes", limit)
		}
		return body, nil
	case "snappy", "s2":
		from = s2.NewReader(bytes.NewReader(body), s2.ReaderAllocBlock(4<<10))
	case "gzip":
		z, err := gzip.NewReader(bytes.NewReader(body))
		if err != nil {
			return nil, fmt.Errorf("gzip: %w", err)
		}
		from = z
	default:
		return nil, fmt.Errorf("unknown content encoding %.64q", contentEncoding)
	}
	out, err := io.ReadAll(io.LimitReader(from, int64(limit)+1))
	if err != nil {
		return nil, fmt.Errorf("decompress: %w", err)
	}
	if len(out) > limit {
		return nil, fmt.Errorf("larger than %d bytes decompressed", limit)
	}
	return out, nil
}

// Ingress returns the first event, which records where the traced message came from.
func (m *Message) Ingress() *Event { return &m.Events[0] }

// Hop returns the hop id under which the server received the message. It returns "" for the server that the client
// published to, even if the client sent a hop header. [T-29]
func (m *Message) Hop() string {
	if !m.Ingress().Kind.isLink() {
		return ""
	}
	if v := m.Request.Header[HopHeader]; len(v) > 0 {
		return v[0]
	}
	return ""
}
