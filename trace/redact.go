package trace

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// Redacted replaces the value of a header that the operator keeps out of traces. [D-12]
const Redacted = "[redacted]"

// neverRedacted lists the headers that collectors need to assemble a trace.
var neverRedacted = []string{"Nats-Trace-*", "Midge-Trace-*", TraceparentHeader}

// IsNeverRedacted reports whether the named header stays visible in traces even if it is listed for redaction. [D-12]
func IsNeverRedacted(name string) bool { return matchesHeader(neverRedacted, name) }

// Redact hides the values of the named headers from the trace message. Names match in any case, and a name that ends
// in * is a prefix. [D-12]
func (h *Headers) Redact(names []string) {
	if len(names) == 0 {
		return
	}
	var block strings.Builder
	block.Grow(len(h.block))
	for p := (headerIterator[string]{h.block}); ; {
		name, value, ok := p.next()
		if !ok {
			break
		}
		if isRedacted(names, name) {
			value = Redacted
		}
		writeHeader(&block, name, value)
	}
	h.block = block.String()
}

// RedactMessage is like Headers.Redact, for a trace message that is already encoded as JSON. It does not modify text,
// and returns nil if the headers cannot be decoded.
func RedactMessage(text []byte, names []string) []byte {
	if len(names) == 0 {
		return text
	}
	var m struct {
		Request struct{ Header json.RawMessage }
	}
	if json.Unmarshal(text, &m) != nil {
		return nil
	}
	if m.Request.Header == nil {
		return text
	}
	var header map[string][]string
	if json.Unmarshal(m.Request.Header, &header) != nil {
		return nil
	}
	for name, values := range header {
		if isRedacted(names, name) {
			header[name] = slices.Repeat([]string{Redacted}, len(values))
		}
	}
	redacted, err := json.Marshal(header)
	if err != nil {
		return nil
	}
	// Replacing only the headers preserves any fields that a newer server has added.
	return bytes.ReplaceAll(text, m.Request.Header, redacted)
}

// isRedacted reports whether the patterns hide the value of the named header.
func isRedacted(patterns []string, name string) bool {
	// The parser treats a line without a colon as part of the next header's name. Ignore such lines here, so that the
	// next header is still redacted. [T-4]
	name = strings.TrimSpace(name[strings.LastIndexByte(name, '\n')+1:])
	return matchesHeader(patterns, name) && !matchesHeader(neverRedacted, name)
}

func matchesHeader(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
			return len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix)
		}
		return strings.EqualFold(name, pattern)
	})
}
