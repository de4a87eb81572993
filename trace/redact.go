package trace

import (
	"slices"
	"strings"
)

// Redacted replaces the value of a header that the operator keeps out of traces. [D-12]
const Redacted = "[redacted]"

// neverRedacted lists the headers that collectors need to assemble a trace.
var neverRedacted = []string{"Nats-Trace-*", "Midge-Trace-*", TraceparentHeader}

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
		// The parser treats a line without a colon as part of the next header's name. Ignore such lines here, so that the
		// next header is still redacted. [T-4]
		plain := strings.TrimSpace(name[strings.LastIndexByte(name, '\n')+1:])
		if matchesHeader(names, plain) && !matchesHeader(neverRedacted, plain) {
			value = Redacted
		}
		writeHeader(&block, name, value)
	}
	h.block = block.String()
}

func matchesHeader(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
			return len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix)
		}
		return strings.EqualFold(name, pattern)
	})
}
