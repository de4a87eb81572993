package spans

import (
	"encoding/hex"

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
// FollowedMessageSpans, and leaves out the streams that export those spans themselves. [D-26] [O-48]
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
	addStore := func(e *trace.Event, context trace.SpanContext) {
		if e.Seq != 0 && !e.Duplicate && !e.NoInterest && !e.HasLifecycleSpans {
			*stores = append(*stores, StoreSpan{n.Message.Server, e.Stream, e.Seq, e.StoredSubject, msgIDHeader(n.Message), context})
		}
	}
	if exported, ok := trace.ParseTraceparent("00-" + n.Message.Span); ok {
		parent = exported
		for i := range n.Message.Events {
			e := &n.Message.Events[i]
			// A stream beyond an import that ends the publisher's trace has no span.
			if id, err := hex.DecodeString(e.StoreSpan); err == nil && len(id) == len(exported.SpanID) {
				addStore(e, trace.SpanContext{TraceID: parent.TraceID, SpanID: trace.SpanID(id), Flags: parent.Flags})
			} else {
				addStore(e, parent)
			}
		}
	} else if !n.Missing {
		ids := IDs{Span: parent, Parent: parent.SpanID, Stream: func(event int) trace.SpanID {
			context := parent
			context.SpanID = trace.NewSpanID()
			addStore(&n.Message.Events[event], context)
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
