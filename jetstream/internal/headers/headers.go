// Package headers parses the message headers that streams understand. A new header gets a field in
// Publish, and a case in its field method.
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

// Hot path.

// Publish holds the headers that a stream reads. Absent ones are nil, and so are empty ones, except
// for the time zone. Names are case-sensitive. [jetstream-api.md 8.2]
type Publish struct {
	MsgID, ExpectedStream, ExpectedLast, ExpectedLastSubject, LastSubject, ExpectedLastID []byte
	Rollup, TTL, Increment, Source                                                        []byte
	BatchID, BatchSeq, BatchCommit, RequiredLevel                                         []byte
	Schedule, ScheduleTarget, ScheduleSource, ScheduleTTL, ScheduleRollup, ScheduleZone   []byte
	ScheduleNext, Scheduler                                                               []byte

	RequestInfo bool // there is a Nats-Request-Info header, which is not stored
	Status      bool // there is a status on the first line, which is not stored
}

// Parse reads a header block. The values are slices of it.
func (h *Publish) Parse(hdr []byte) {
	first, rest, _ := bytes.Cut(hdr, crlf)
	h.Status = len(first) > len(api.HeaderVersion)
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
		to := h.field(string(line[5:i]))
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

// field returns the field for a header name without "Nats-", nil if streams do not read it.
func (h *Publish) field(name string) *[]byte {
	switch name {
	case "Msg-Id":
		return &h.MsgID
	case "Expected-Stream":
		return &h.ExpectedStream
	case "Expected-Last-Sequence":
		return &h.ExpectedLast
	case "Expected-Last-Subject-Sequence":
		return &h.ExpectedLastSubject
	case "Expected-Last-Subject-Sequence-Subject":
		return &h.LastSubject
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
		h.RequestInfo = true
	}
	return nil
}

// Expects reports whether any Nats-Expected header is set.
func (h *Publish) Expects() bool {
	return h.ExpectedStream != nil || h.ExpectedLast != nil || h.ExpectedLastSubject != nil || h.LastSubject != nil || h.ExpectedLastID != nil
}

// Scheduled reports whether the message is a schedule, or ends one.
func (h *Publish) Scheduled() bool {
	return h.Schedule != nil || h.ScheduleNext != nil || h.Scheduler != nil
}

// StripStatus removes what follows the version on the first line.
func StripStatus(hdr []byte) []byte {
	_, rest, _ := bytes.Cut(hdr, crlf)
	return append([]byte(api.HeaderVersion+"\r\n"), rest...)
}

// DisableTrace returns the header block of a traced message with trace.DestDisabled in place of its
// trace destination. Only the first destination header is replaced: any others are the sender's data.
// [T-5]
func DisableTrace(hdr []byte) []byte {
	h := protocol.AppendReplacingHeader(nil, hdr, trace.DestHeader, trace.DestDisabled)
	if _, traced := trace.Scan(h); traced { // by a malformed line that only trace.Scan takes for a header
		h = protocol.AppendWithHeader(nil, hdr, trace.DestHeader, trace.DestDisabled)
	}
	return h
}

// ParseTTL parses a message's TTL: a duration or seconds, at least one second, or "never". It
// returns 0 for a header without a value. [J-97]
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
		n, err := strconv.ParseUint(text, 10, 64) // which takes no sign
		if err != nil || n > math.MaxInt64/uint64(time.Second) {
			return 0, false
		}
		d = time.Duration(n) * time.Second
	}
	return d, d >= time.Second
}

// AppendLinesWithout appends the lines of a header block that begin with none of
// the prefixes, without the first line and the empty one at the end.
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
