package spans

import (
	"strings"
	"unicode/utf8"

	"github.com/midge-nats/midge/trace"
)

// Length limits for the strings in a span, in bytes. [O-28]
const (
	maxTextBytes       = 1024
	maxTraceStateBytes = 512
)

// sanitizeText converts s to valid UTF-8, which protobuf requires, and shortens it to maxTextBytes without splitting a
// character. [O-28]
func sanitizeText(s string) string {
	s = strings.ToValidUTF8(s, "\uFFFD")
	if len(s) <= maxTextBytes {
		return s
	}
	// Clone, so that the span does not keep the whole original string in memory.
	return strings.Clone(strings.ToValidUTF8(s[:maxTextBytes], ""))
}

// redactSubject returns s, with everything after the first token replaced by ">" if RedactSubjects is set. [O-39]
func (k *Maker) redactSubject(s string) string {
	first, _, more := strings.Cut(s, ".")
	if !k.RedactSubjects || !more {
		return s
	}
	return first + ".>"
}

// traceState returns the message's W3C tracestate header, or "" if the header is too long, redacted or not valid
// UTF-8. [O-28]
func traceState(r *trace.Request) string {
	list := r.Header["tracestate"]
	if list == nil {
		for name, values := range r.Header {
			if strings.EqualFold(name, "tracestate") {
				list = values
				break
			}
		}
	}
	state := strings.Join(list, ",")
	if len(state) > maxTraceStateBytes || !utf8.ValidString(state) || strings.Contains(state, trace.Redacted) {
		return ""
	}
	// Clone, because state may point into a large header block.
	return strings.Clone(state)
}
