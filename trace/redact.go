package trace

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/header"
)

// Redacted replaces the value of a header that the operator keeps out of traces. [D-12]
const Redacted = "[redacted]"

// neverRedacted lists the headers that collectors need to assemble a trace.
var neverRedacted = []string{"Nats-Trace-*", "Midge-Trace-*", TraceparentHeader}

// IsNeverRedacted reports whether the named header stays visible in traces even if it is listed for redaction. [D-12]
func IsNeverRedacted(name string) bool { return matchesHeader(neverRedacted, header.Name(name)) }

// IsRedacted reports whether Redact, given the names, hides the value of the named header.
func IsRedacted(names []string, name string) bool { return isRedacted(names, header.Name(name)) }

// Redact hides the values of the named headers from the trace message. Names match in any case, also inside an
// Nmqtt-Prop header, and a name that ends in * is a prefix. [D-12]
func (h *Headers) Redact(names []string) {
	if len(names) > 0 {
		h.RedactFunc(func(name string) bool { return IsRedacted(names, name) })
	}
}

// RedactFunc is like Redact, for the headers whose names isHidden reports. It is asked about an Nmqtt-Prop header, and
// then about the header inside.
func (h *Headers) RedactFunc(isHidden func(name string) bool) {
	var block strings.Builder
	block.Grow(len(h.block))
	for p := (headerIterator[string]{h.block}); ; {
		name, value, ok := p.next()
		if !ok {
			break
		}
		writeHeader(&block, name, redactValue(isHidden, name, value))
	}
	h.block = block.String()
}

// RedactMessage is like Headers.Redact, for a trace message that is already encoded as JSON. It does not modify text,
// and returns nil if the headers cannot be decoded.
func RedactMessage(text []byte, names []string) []byte {
	if len(names) == 0 {
		return text
	}
	return RedactMessageFunc(text, func(name string) bool { return IsRedacted(names, name) })
}

// RedactMessageFunc is like RedactMessage, for the headers whose names isHidden reports.
func RedactMessageFunc(text []byte, isHidden func(name string) bool) []byte {
	var m struct {
		Request struct{ Header json.RawMessage }
	}
	if json.Unmarshal(text, &m) != nil {
		return nil
	}
	if m.Request.Header == nil {
		return text
	}
	var headers map[string][]string
	if json.Unmarshal(m.Request.Header, &headers) != nil {
		return nil
	}
	isChanged := false
	for name, values := range headers {
		for i, value := range values {
			values[i] = redactValue(isHidden, name, value)
			isChanged = isChanged || values[i] != value
		}
	}
	if !isChanged {
		return text
	}
	redacted, err := json.Marshal(headers)
	if err != nil {
		return nil
	}
	// Replacing only the headers preserves any fields that a newer server has added.
	return bytes.ReplaceAll(text, m.Request.Header, redacted)
}

// redactValue returns the value that a trace shows for a header. A wrapped header keeps its encoded name.
func redactValue(isHidden func(name string) bool, name, value string) string {
	name = strings.TrimSpace(lastLine(name))
	if isHidden(name) {
		return Redacted
	}
	var buf [128]byte
	if inner := header.NameOf(buf[:], []byte(name), []byte(value)); string(inner) != name && isHidden(string(inner)) {
		if encodedName, _, ok := strings.Cut(value, "."); ok {
			return encodedName + "." + Redacted
		}
		return Redacted
	}
	return value
}

// lastLine returns the last line of a header's name. The parser treats a line without a colon, such as the rest of a
// folded value, as part of the next name. [T-4]
func lastLine(name string) string { return name[strings.LastIndexByte(name, '\n')+1:] }

func isRedacted(patterns []string, name header.Name) bool {
	return matchesHeader(patterns, name) && !matchesHeader(neverRedacted, name)
}

func matchesHeader(patterns []string, name header.Name) bool {
	return slices.ContainsFunc(patterns, name.Matches)
}
