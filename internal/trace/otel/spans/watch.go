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

// SampledMessageSpans builds one tree of spans for all servers on the path of a message that a watch has sampled. root
// may be nil. The tree's parent is the span in the message's traceparent header; without that header, the tree starts a
// new trace. Servers that have already exported their own span for the message are skipped. The second result is for
// FollowedMessageSpans. [D-26]
func (k *Maker) SampledMessageSpans(root *link.Node) ([]*tracepb.ResourceSpans, []StoreSpan) {
	if root == nil {
		return nil, nil
	}
	parent, ok := root.Message.Request.Context()
	if !ok {
		parent = trace.SpanContext{TraceID: trace.NewTraceID(), Flags: randomTraceIDFlag}
	}
	parent.Flags |= sampledFlag // the watch has sampled the message, even if its publisher has not
	var stores []StoreSpan
	list := k.appendWatchSpans(nil, &stores, root, parent)
	return list, stores
}

func (k *Maker) appendWatchSpans(list []*tracepb.ResourceSpans, stores *[]StoreSpan, n *link.Node, parent trace.SpanContext) []*tracepb.ResourceSpans {
	if exported, ok := trace.ParseTraceparent("00-" + n.Message.Span); ok {
		parent = exported
	} else if !n.Missing {
		ids := IDs{Span: parent, Parent: parent.SpanID, Stream: func(event int) trace.SpanID {
			e, context := &n.Message.Events[event], parent
			context.SpanID = trace.NewSpanID()
			if e.Seq != 0 && !e.Duplicate && !e.NoInterest {
				*stores = append(*stores, StoreSpan{n.Message.Server, e.Stream, e.Seq, e.StoredSubject, msgIDHeader(n.Message), context})
			}
			return context.SpanID
		}}
		ids.Span.SpanID = trace.NewSpanID()
		// Skip a server whose timestamps are out of range, as if its trace were missing.
		if made, err := k.Spans(n.Message, ids); err == nil {
			list, parent = append(list, made), ids.Span
		}
	}
	for _, child := range n.Children() {
		list = k.appendWatchSpans(list, stores, child, parent)
	}
	for _, first := range n.Responses { // [I-42]
		list = k.appendWatchSpans(list, stores, first, parent)
	}
	return list
}
