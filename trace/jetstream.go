package trace

import (
	"encoding/json"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// DetailHeader asks for the [StreamDetail] in each JetStream event. The header's value is ignored. It is a midge
// extension. [D-30]
const DetailHeader = "Midge-Trace-Detail"

// JetStreamEvent records how one stream handled the message. Complete may be called from any goroutine and at any
// time, even after the trace message has been written.
type JetStreamEvent struct {
	// Span is the id of the OpenTelemetry span for storing the message in the stream. It is zero unless this server
	// exports spans for the message.
	Span SpanID

	// HasLifecycleSpans becomes that of the [StreamDetail]. It must be set before the stream gets the event.
	HasLifecycleSpans bool

	start   time.Time
	outcome atomic.Pointer[timedOutcome]
}

// Outcome is what a stream decided about the message.
type Outcome struct {
	// Subject is the subject under which the message is stored, after the stream's transform. It is empty if a check
	// refused the message.
	Subject string

	// NoInterest is set if the stream has interest retention and no consumer matches the message, so that the stream
	// would not store it. [T-42]
	NoInterest bool

	// Error is why the message was refused. [T-41]
	Error string

	// Drop is the name of the reason for which the message was counted as dropped, or empty if it was not dropped. The
	// reason appears in the results of watches, but never in a trace message. [D-23]
	Drop string `json:"-"`

	// Deferred is set if the stream's leader is changing, and the message is kept for the next leader. The trace does
	// not follow it further.
	Deferred bool `json:"-"`

	StreamDetail
}

// timedOutcome is an Outcome with the time at which the stream decided it.
type timedOutcome struct {
	Outcome
	sinceIngress time.Duration
}

// outcomeOrDefault returns the stream's decision and its time. If the stream has not decided yet, it returns an empty
// outcome with defaultTime as its time.
func (e *JetStreamEvent) outcomeOrDefault(defaultTime time.Duration) timedOutcome {
	out := timedOutcome{sinceIngress: defaultTime}
	if o := e.outcome.Load(); o != nil {
		out = *o
	}
	if e.Span != (SpanID{}) {
		out.StoreSpan, out.HasLifecycleSpans = e.Span.String(), e.HasLifecycleSpans
	}
	return out
}

// Complete records the stream's decision. If it is called more than once, the last call wins.
func (e *JetStreamEvent) Complete(o Outcome) {
	e.outcome.Store(&timedOutcome{Outcome: o, sinceIngress: time.Since(e.start)})
}

// Outcome returns the stream's decision, or the zero Outcome if the stream has not decided yet.
func (e *JetStreamEvent) Outcome() Outcome { return e.outcomeOrDefault(0).Outcome }

// appendJetStream appends a JetStream event as JSON, without the closing brace.
func appendJetStream(dst []byte, e *event, start time.Time, detail bool) []byte {
	out := e.stream.outcomeOrDefault(e.sinceIngress)
	dst = appendEventTime(append(dst, `{"type":"js","ts":"`...), start.Add(out.sinceIngress))
	dst = appendString(append(dst, `,"stream":`...), e.name)
	dst = appendStringIfSet(dst, `,"subject":`, out.Subject)
	if out.NoInterest {
		dst = append(dst, `,"nointerest":true`...)
	}
	dst = appendStringIfSet(dst, `,"error":`, out.Error)
	if detail {
		dst = out.appendJSON(dst)
	}
	return dst
}

// StreamDetail holds the sequence at which a stream stored a message, and how long each stage of storing took. The
// stages occur in the order of the fields, and do not overlap. In JSON the durations are in nanoseconds. [D-30]
type StreamDetail struct {
	// Seq is the message's sequence in the stream. For a duplicate it is the sequence of the original. It is 0 if the
	// stream assigned none.
	Seq uint64 `json:"seq,omitempty"`

	// Duplicate is set if the stream had already stored a message with the same Nats-Msg-Id.
	Duplicate bool `json:"duplicate,omitempty"`

	// Staged is set if the message waits for the commit of its atomic batch. Without that commit, it is not stored.
	Staged bool `json:"staged,omitempty"`

	// TurnWait is how long the message was queued before the stream processed it.
	TurnWait time.Duration `json:"wait_turn,omitempty"`

	// DiskWait is how long the message then waited until this server had written it. It is 0 if nothing was written
	// to disk.
	DiskWait time.Duration `json:"wait_disk,omitempty"`

	// MajorityWait is how much longer the message waited until a majority of the replicas had it. It is 0 if the
	// stream is not replicated.
	MajorityWait time.Duration `json:"wait_majority,omitempty"`

	// Replicas names the servers that formed this majority.
	Replicas ServerNames `json:"replicas,omitempty"`

	// StoreSpan is the id of the stream's span, in hex, if the server exports it. HasLifecycleSpans is set if the
	// server also exports what happens to the stored message. [O-48]
	StoreSpan         string `json:"store_span,omitempty"`
	HasLifecycleSpans bool   `json:"lifecycle_spans,omitempty"`
}

// appendJSON appends the fields that are set as members of a JSON object, each with a leading comma.
func (d *StreamDetail) appendJSON(dst []byte) []byte {
	if d.Seq != 0 {
		dst = strconv.AppendUint(append(dst, `,"seq":`...), d.Seq, 10)
	}
	if d.Duplicate {
		dst = append(dst, `,"duplicate":true`...)
	}
	if d.Staged {
		dst = append(dst, `,"staged":true`...)
	}
	dst = appendDurationIfSet(dst, `,"wait_turn":`, d.TurnWait)
	dst = appendDurationIfSet(dst, `,"wait_disk":`, d.DiskWait)
	dst = appendDurationIfSet(dst, `,"wait_majority":`, d.MajorityWait)
	if d.Replicas != "" {
		dst = d.Replicas.appendJSON(append(dst, `,"replicas":`...))
	}
	dst = appendStringIfSet(dst, `,"store_span":`, d.StoreSpan)
	if d.HasLifecycleSpans {
		dst = append(dst, `,"lifecycle_spans":true`...)
	}
	return dst
}

// appendDurationIfSet appends key followed by d in nanoseconds, or nothing if d is 0.
func appendDurationIfSet(dst []byte, key string, d time.Duration) []byte {
	if d == 0 {
		return dst
	}
	return strconv.AppendInt(append(dst, key...), int64(d), 10)
}

// ServerNames is a list of server names separated by spaces, which a server name cannot contain. It is a string so
// that [Event] and [Outcome] are comparable. In JSON it is an array.
type ServerNames string

// JoinServerNames returns the list of the given names.
func JoinServerNames(names []string) ServerNames { return ServerNames(strings.Join(names, " ")) }

// List returns the names.
func (n ServerNames) List() []string {
	return strings.FieldsFunc(string(n), func(r rune) bool { return r == ' ' })
}

// MarshalJSON implements [json.Marshaler].
func (n ServerNames) MarshalJSON() ([]byte, error) { return n.appendJSON(nil), nil }

// UnmarshalJSON implements [json.Unmarshaler].
func (n *ServerNames) UnmarshalJSON(text []byte) error {
	var names []string
	err := json.Unmarshal(text, &names)
	*n = JoinServerNames(names)
	return err
}

func (n ServerNames) appendJSON(dst []byte) []byte {
	dst = append(dst, '[')
	for i, name := range n.List() {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendString(dst, name)
	}
	return append(dst, ']')
}
