// Package mark defines the tracing state that travels beside a message from one server to the next, and its encoding as
// fields of the message's envelope. Package core carries these fields without reading them. [D-4] [D-9] [D-21]
package mark

import (
	"encoding/binary"

	"github.com/midge-nats/midge/internal/base/field"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/trace"
)

// Set holds the marks of one message.
type Set struct {
	Domain   *Trace // the state of a tracing domain, or nil
	Watch    *Trace // the state of a watch, or nil
	RecordID uint64 // the message's entry in the sandbox's record, or 0

	// The state of each follower, if the message is a followed request or the response to one.
	Request, Response [FollowerCount]*Response
}

// Encode returns the fields for [core.Crossing.AddMarks].
func (s Set) Encode() string {
	var b []byte
	if s.Domain != nil {
		b = field.AppendText(append(b, core.TagDomain), encodeTrace(s.Domain))
	}
	if s.Watch != nil {
		b = field.AppendText(append(b, core.TagWatch), encodeTrace(s.Watch))
	}
	b = field.AppendNumber(b, core.TagRecord, s.RecordID)
	b = appendResponses(b, core.TagRequest, &s.Request)
	return string(appendResponses(b, core.TagResponse, &s.Response))
}

// Decode returns the valid marks among the fields that have arrived with a message.
func Decode(fields string) (s Set) {
	for b := []byte(fields); len(b) > 0; {
		tag := b[0]
		value, rest, ok := field.CutText(b[1:])
		if !ok {
			break
		}
		b = rest
		switch tag {
		case core.TagDomain:
			s.Domain = decodeTrace(value)
		case core.TagWatch:
			s.Watch = decodeTrace(value)
		case core.TagRecord:
			s.RecordID = field.DecodeNumber(value)
		case core.TagRequest:
			s.Request = decodeResponse(s.Request, value)
		case core.TagResponse:
			s.Response = decodeResponse(s.Response, value)
		}
	}
	return s
}

// Trace is the state that a tracing domain or a watch passes to the next server.
type Trace struct {
	View       trace.View
	FromClient bool   // the message entered the domain from a client, so its hop header is ignored [T-29]
	Inbox      string // the entry server's inbox for reports; empty if it wants no report
	ID         uint64 // identifies the message's reports on the entry server
	Hop        string // the hop id that the receiving server puts in its report
	Parent     string // the sender's span, as in a trace.ParentHeader; may be empty

	// Only for a watch that wants streams to follow the message. [D-42]
	FollowID       string
	FollowSubjects string // in the system account, separated by spaces
}

// isValid reports whether a received mark is safe to use in subjects and reports, and to pass on.
func (k *Trace) isValid() bool {
	return k.Inbox == "" || (subject.ValidLiteral(k.Inbox) && trace.IsPosition(k.Hop))
}

// encodeTrace encodes View and FromClient as one byte each, ID as a uvarint, and Inbox, Hop and Parent as texts.
// FollowID and FollowSubjects follow as texts, if they are set.
func encodeTrace(k *Trace) []byte {
	b := []byte{byte(k.View), 0}
	if k.FromClient {
		b[1] = 1
	}
	b = field.AppendText(field.AppendText(field.AppendText(binary.AppendUvarint(b, k.ID), k.Inbox), k.Hop), k.Parent)
	if k.FollowID != "" {
		b = field.AppendText(field.AppendText(b, k.FollowID), k.FollowSubjects)
	}
	return b
}

// decodeTrace returns nil if b is not a valid mark.
func decodeTrace(b []byte) *Trace {
	if len(b) < 2 || trace.View(b[0]) > trace.ViewNone {
		return nil
	}
	id, n := binary.Uvarint(b[2:])
	if n <= 0 {
		return nil
	}
	k := &Trace{View: trace.View(b[0]), FromClient: b[1] != 0, ID: id}
	b = b[2+n:]
	for _, target := range []*string{&k.Inbox, &k.Hop, &k.Parent} {
		text, rest, ok := field.CutText(b)
		if !ok {
			return nil
		}
		*target, b = string(text), rest
	}
	if !k.isValid() {
		return nil
	}
	if id, rest, ok := field.CutText(b); ok && len(id) > 0 {
		subjects, _, _ := field.CutText(rest)
		k.FollowID, k.FollowSubjects = string(id), string(subjects)
	}
	return k
}

// AnnounceSpan returns the span of e for a mark, or "" if e is nil.
func AnnounceSpan(e *trace.Export) string {
	if e == nil {
		return ""
	}
	return (&trace.Announcement{SpanContext: e.Span, Position: trace.Origin}).String()
}
