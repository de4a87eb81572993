package events

import (
	"bytes"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// TraceHeader is the header in which a stored message keeps its trace destination, if lifecycle tracing is on.
// Clients never see it: it is stripped from all outgoing messages except deliveries to another stream of the account.
// It is also stripped from the messages that publishers send.
const TraceHeader = "Midge-Trace-Dest"

// spanHeader is a header of stored messages. It holds the context of the span in which the message was stored. It is
// added only if spans are exported. Clients can neither see nor set it. [O-46]
const spanHeader = "Midge-Trace-Parent"

// InsiderHeader marks a stored message whose trace was requested by a trusted user, one listed in the "insiders" trace
// option. If the account restricts tracing (its trace view is "opaque" or "none"), only messages with this header
// produce lifecycle events. Clients can neither see nor set the header. [D-11]
const InsiderHeader = "Midge-Trace-Insider"

// lifecycleHeaderPrefix is the common prefix of the headers above.
var lifecycleHeaderPrefix = []byte("Midge-Trace-")

// StripLifecycleHeaders returns a header block without the lifecycle headers.
func StripLifecycleHeaders(hdr []byte) []byte {
	if len(hdr) == 0 || !bytes.Contains(hdr, lifecycleHeaderPrefix) {
		return hdr
	}
	return protocol.AppendWithoutHeader(nil, protocol.AppendWithoutHeader(nil, StripInsiderHeader(hdr), TraceHeader), spanHeader)
}

// StripInsiderHeader returns a header block without InsiderHeader.
func StripInsiderHeader(hdr []byte) []byte {
	if !bytes.Contains(hdr, []byte(InsiderHeader)) {
		return hdr
	}
	return protocol.AppendWithoutHeader(nil, hdr, InsiderHeader)
}

// LifecyclePublisher publishes the lifecycle events of one stream.
type LifecyclePublisher struct {
	Broker    *core.Broker
	Account   *core.Account
	Domain    string // the stream's JetStream domain
	Stream    string
	Publisher *core.Publisher
}

// MayBeLifecycleTraced reports whether a stored message with the header block hdr may have lifecycle events.
func (r *LifecyclePublisher) MayBeLifecycleTraced(hdr []byte) bool {
	return bytes.Contains(hdr, lifecycleHeaderPrefix) || (r.isHiddenFromTraces() && trace.Wanted(hdr, true))
}

// isHiddenFromTraces reports whether the account's trace view hides what happens to its messages from ordinary users.
// [D-11]
func (r *LifecyclePublisher) isHiddenFromTraces() bool {
	return r.Account.DefaultTraceView() != trace.ViewFull
}

// PublishEvent exports the event l of the message m as a span, and sends it to the message's trace destination. It
// fills in the fields of l that describe the stream and the message.
func (r *LifecyclePublisher) PublishEvent(m *store.Record, l trace.Life, isOnlyForSpans bool) {
	l.Account = r.Account.Name()
	l.Stream = r.Stream
	l.Subject = string(m.Subject)
	l.Seq = m.Seq
	r.exportSpan(m, l)
	dest := protocol.HeaderValue(m.Header, TraceHeader)
	if isOnlyForSpans || len(dest) == 0 || !r.Account.HasInterest(dest) {
		return
	}
	if r.isHiddenFromTraces() && len(protocol.HeaderValue(m.Header, InsiderHeader)) == 0 {
		return
	}
	r.publish(Destination{Subject: string(dest)}, l)
}
