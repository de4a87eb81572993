package disclosure

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/header"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
)

// Redaction is a server's option trace.redact. It decides which values of headers leave the server. [D-12]
type Redaction []string

// ShownPrefix begins an entry of a Redaction that names further headers whose values watches show.
const ShownPrefix = "!"

// HidesInTrace reports whether the value of the named header is hidden in all tools. The sender of a traced message
// knows its headers, so its trace shows all others, as on nats-server.
func (r Redaction) HidesInTrace(name string) bool { return trace.IsRedacted(r, name) }

// HidesInWatch reports whether a watch hides the value of the named header. Its results go to another account, so it
// shows only the headers that identify a message, and those that the operator has named.
func (r Redaction) HidesInWatch(name string) bool {
	switch {
	case r.HidesInTrace(name):
		return true
	case IsKeptHeader(name), name == trace.ParentHeader, name == header.Wrapper: // a wrapper is judged by what it wraps
		return false
	}
	return !slices.ContainsFunc(r, func(entry string) bool {
		pattern, isShown := strings.CutPrefix(entry, ShownPrefix)
		return isShown && header.Name(name).Matches(pattern)
	})
}

// HidesID reports whether the ids of messages are hidden.
func (r Redaction) HidesID() bool { return r.HidesInTrace(drops.IDHeader) }

// IsKeptHeader reports whether a header identifies a message or its hop. The history keeps no other header of a watched
// message.
func IsKeptHeader(name string) bool {
	return name == drops.IDHeader || name == trace.HopHeader || strings.EqualFold(name, trace.TraceparentHeader)
}

// NewRedactingViewer returns a viewer who sees all but the headers that r hides. [D-12]
func NewRedactingViewer(r Redaction) *Viewer {
	return &Viewer{MayReceive: func([]byte) bool { return true }, hidesID: r.HidesID()}
}
