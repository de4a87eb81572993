package spans

import (
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"

	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
)

// The W3C trace flags.
const (
	sampledFlag       = 1
	randomTraceIDFlag = 2
)

// WatchSpans builds the spans of all servers on the path of a watched message, as one tree. root may be nil. The tree
// hangs below the span in the message's traceparent; without one, it is a new trace. A server that has exported the
// message itself gets no second span. [D-26]
func (k *Maker) WatchSpans(root *link.Node) []*tracepb.ResourceSpans {
	if root == nil {
		return nil
	}
	parent, ok := root.Message.Request.Context()
	if !ok {
		parent = trace.SpanContext{TraceID: trace.NewTraceID(), Flags: randomTraceIDFlag}
	}
	parent.Flags |= sampledFlag // the watch has sampled the message, even if its publisher has not
	return k.appendWatchSpans(nil, root, parent)
}

func (k *Maker) appendWatchSpans(list []*tracepb.ResourceSpans, n *link.Node, parent trace.SpanContext) []*tracepb.ResourceSpans {
	if exported, ok := trace.ParseTraceparent("00-" + n.Message.Span); ok {
		parent = exported
	} else if !n.Missing {
		ids := IDs{Span: parent, Parent: parent.SpanID, Stream: func(int) trace.SpanID { return trace.NewSpanID() }}
		ids.Span.SpanID = trace.NewSpanID()
		// A server with impossible times is skipped, like one that did not report.
		if made, err := k.Spans(n.Message, ids); err == nil {
			list, parent = append(list, made), ids.Span
		}
	}
	for _, child := range n.Children() {
		list = k.appendWatchSpans(list, child, parent)
	}
	return list
}
