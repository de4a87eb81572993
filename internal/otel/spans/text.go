package spans

import (
	"strings"
	"unicode/utf8"

	"github.com/midge-nats/midge/trace"
)

// Limits of what a span may hold, in bytes. [O-28]
const (
	maxText       = 1024
	maxTraceState = 512
)

// text returns a string as valid UTF-8, which protobuf requires, and shortened to the limit
// without cutting a character. [O-28]
func text(s string) string {
	if len(s) > maxText {
		s = strings.Clone(s[:maxText])     // a span must not keep the rest in memory
		for i := 1; i < utf8.UTFMax; i++ { // the last character may be incomplete
			if tail := s[len(s)-i:]; utf8.RuneStart(tail[0]) {
				if !utf8.FullRuneInString(tail) {
					s = s[:len(s)-i]
				}
				break
			}
		}
	}
	s = strings.ToValidUTF8(s, "\uFFFD")
	for len(s) > maxText { // a replacement is longer than what it replaces
		_, size := utf8.DecodeLastRuneInString(s)
		s = s[:len(s)-size]
	}
	return s
}

// subject returns a subject, redacted if the operator wants that. [O-39]
func (k *Maker) subject(s string) string {
	first, _, more := strings.Cut(s, ".")
	if !k.RedactSubjects || !more {
		return s
	}
	return first + ".>"
}

// traceState returns the message's tracestate, unless it is too long. [O-28]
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
	if len(state) > maxTraceState || !utf8.ValidString(state) {
		return ""
	}
	return strings.Clone(state) // it may be a part of a large header block
}
