package disclosure

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/trace"
)

// IsKeptHeader reports whether the history keeps a header of a watched message. Those that identify neither the message
// nor its hop may hold secrets, and the monitoring port needs no login.
func IsKeptHeader(name string) bool {
	return name == drops.IDHeader || name == trace.HopHeader || strings.EqualFold(name, trace.TraceparentHeader)
}

// NewRedactingViewer returns a viewer who sees all but the headers that the option redact lists. [D-12]
func NewRedactingViewer(redact []string) *Viewer {
	return &Viewer{MayReceive: func([]byte) bool { return true }, hidesID: slices.ContainsFunc(redact, coversIDHeader)}
}

// coversIDHeader reports whether an entry of the option redact covers Nats-Msg-Id. The traceparent is never redacted.
func coversIDHeader(pattern string) bool {
	name, isPrefix := strings.CutSuffix(strings.ToLower(pattern), "*")
	id := strings.ToLower(drops.IDHeader)
	return name == id || (isPrefix && strings.HasPrefix(id, name))
}
