// Package headers parses the message headers that streams understand. To support a new header, add a field to Publish
// and a case to the method Publish.fieldForHeader.
package headers

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// The code in this file is on the hot path: it runs for every published message that has headers.

// Publish holds the values of the headers that a stream interprets in a published message. A field is nil if its header
// is absent or empty. The exception is ScheduleZone, which is non-nil for an empty header. Header names are
// case-sensitive. [jetstream-api.md 8.2]
type Publish struct {
	MsgID, ExpectedStream, ExpectedLastSeq, ExpectedLastSubjectSeq, ExpectedLastSubjectSeqSubject, ExpectedLastID []byte
	Rollup, TTL, Increment, Source                                                                                []byte
	BatchID, BatchSeq, BatchCommit, RequiredLevel                                                                 []byte
	Schedule, ScheduleTarget, ScheduleSource, ScheduleTTL, ScheduleRollup, ScheduleZone                           []byte
	ScheduleNext, Scheduler                                                                                       []byte

	HasRequestInfo bool // the message has a Nats-Request-Info header, which streams do not store
	HasStatus      bool // the first line has a status code, which streams do not store
}

// Parse fills in h from the header block hdr. The values point into hdr and are not copied.
func (h *Publish) Parse(hdr []byte) {
	first, rest, _ := bytes.Cut(hdr, crlf)
	h.HasStatus = len(first) > len(api.HeaderVersion)
	for len(rest) > 0 {
		var line []byte
		line, rest, _ = bytes.Cut(rest, crlf)
		if len(line) < 8 || line[0] != 'N' || string(line[:5]) != "Nats-" {
			continue
		}
		i := bytes.IndexByte(line, ':')
		if i < 0 {
			continue
		}
		to := h.fieldForHeader(string(line[5:i]))
		if to == nil || *to != nil {
			continue
		}
		if v := bytes.TrimLeft(line[i+1:], " "); len(v) > 0 {
			*to = v
		} else if to == &h.ScheduleZone {
			*to = []byte{}
		}
	}
}

// crlf ends a line.
var crlf = []byte("\r\n")

// fieldForHeader returns a pointer to the field for the named header, or nil if Publish stores no value for that
// header. The name is given without the prefix "Nats-".
func (h *Publish) fieldForHeader(name string) *[]byte {
	switch name {
	case "Msg-Id":
		return &h.MsgID
	case "Expected-Stream":
		return &h.ExpectedStream
	case "Expected-Last-Sequence":
		return &h.ExpectedLastSeq
	case "Expected-Last-Subject-Sequence":
		return &h.ExpectedLastSubjectSeq
	case "Expected-Last-Subject-Sequence-Subject":
		return &h.ExpectedLastSubjectSeqSubject
	case "Expected-Last-Msg-Id":
		return &h.ExpectedLastID
	case "Rollup":
		return &h.Rollup
	case "TTL":
		return &h.TTL
	case "Incr":
		return &h.Increment
	case "Stream-Source":
		return &h.Source
	case "Batch-Id":
		return &h.BatchID
	case "Batch-Sequence":
		return &h.BatchSeq
	case "Batch-Commit":
		return &h.BatchCommit
	case "Required-Api-Level":
		return &h.RequiredLevel
	case "Schedule":
		return &h.Schedule
	case "Schedule-Target":
		return &h.ScheduleTarget
	case "Schedule-Source":
		return &h.ScheduleSource
	case "Schedule-TTL":
		return &h.ScheduleTTL
	case "Schedule-Rollup":
		return &h.ScheduleRollup
	case "Schedule-Time-Zone":
		return &h.ScheduleZone
	case "Schedule-Next":
		return &h.ScheduleNext
	case "Scheduler":
		return &h.Scheduler
	case "Request-Info":
		h.HasRequestInfo = true
	}
	return nil
}

// HasExpectedHeaders reports whether any Nats-Expected header is set.
func (h *Publish) HasExpectedHeaders() bool {
	return h.ExpectedStream != nil || h.ExpectedLastSeq != nil || h.ExpectedLastSubjectSeq != nil ||
		h.ExpectedLastSubjectSeqSubject != nil || h.ExpectedLastID != nil
}

// HasScheduleHeaders reports whether the message has a header that defines a schedule or cancels one.
func (h *Publish) HasScheduleHeaders() bool {
	return h.Schedule != nil || h.ScheduleNext != nil || h.Scheduler != nil
}

// EndsSchedule reports whether the message cancels the schedule that it names, or is the last that this produces.
func (h *Publish) EndsSchedule() bool {
	return h.Scheduler != nil && h.Schedule == nil && string(h.ScheduleNext) == "purge"
}

// conditionPrefixes lists the prefixes of the header lines that concern only the publish which has brought a message.
var conditionPrefixes = [][]byte{[]byte("Nats-Expected-"), []byte("Nats-Batch-")}

// StripConditions returns a copy of a header block without the conditions and the batch headers of a publish.
func StripConditions(hdr []byte) []byte {
	b := append(make([]byte, 0, len(hdr)), api.HeaderVersion+"\r\n"...)
	return append(AppendLinesWithout(b, hdr, conditionPrefixes), crlf...)
}

// StripStatus returns a copy of a header block without the status that follows the version on its first line.
func StripStatus(hdr []byte) []byte {
	_, rest, _ := bytes.Cut(hdr, crlf)
	return append([]byte(api.HeaderVersion+"\r\n"), rest...)
}

// DisableTrace returns a copy of a traced message's header block in which the trace destination is replaced by
// trace.DestDisabled. Only the first destination header is replaced: any further ones count as the sender's own data.
// [T-5]
func DisableTrace(hdr []byte) []byte {
	h := protocol.AppendReplacingHeader(nil, hdr, trace.DestHeader, trace.DestDisabled)
	// trace.Scan also accepts some malformed header lines that the replacement above misses. If the message still
	// counts as traced, set the header explicitly.
	if _, traced := trace.Scan(h); traced {
		h = protocol.AppendWithHeader(nil, hdr, trace.DestHeader, trace.DestDisabled)
	}
	return h
}

// ParseTTL parses the value of a TTL header: a Go duration, a number of seconds, or "never". A TTL below one second
// is invalid. An empty value is valid and yields 0. [J-97]
func ParseTTL(v []byte) (time.Duration, bool) {
	text := string(v)
	if text == "" {
		return 0, true
	}
	if strings.EqualFold(text, "never") {
		return store.TTLNever, true
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		n, err := strconv.ParseUint(text, 10, 64) // ParseUint rejects a leading sign
		if err != nil || n > math.MaxInt64/uint64(time.Second) {
			return 0, false
		}
		d = time.Duration(n) * time.Second
	}
	return d, d >= time.Second
}

// StoredTTL returns the TTL that a stream gives a message whose TTL header has the value v. A stream that allows no
// TTLs can have copied the message from one that does, and still keeps it for good if it says so. [J-97]
func StoredTTL(v []byte, allowsTTL bool) time.Duration {
	if ttl, ok := ParseTTL(v); ok && (allowsTTL || ttl == store.TTLNever) {
		return ttl
	}
	return 0
}

// AppendLinesWithout appends the lines of the header block hdr to b, except the lines that begin with one of the
// prefixes. The version line at the start and the empty line at the end are left out too.
func AppendLinesWithout(b, hdr []byte, prefixes [][]byte) []byte {
	_, rest, _ := bytes.Cut(hdr, crlf)
	for len(rest) > 0 {
		var line []byte
		line, rest, _ = bytes.Cut(rest, crlf)
		begins := func(p []byte) bool { return bytes.HasPrefix(line, p) }
		if len(line) > 0 && !slices.ContainsFunc(prefixes, begins) {
			b = append(append(b, line...), crlf...)
		}
	}
	return b
}
