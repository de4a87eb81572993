package otel

import "github.com/midge-nats/midge/internal/trace/otel/otlp"

// Figure is one sample of a Prometheus metric about the span export.
type Figure struct {
	Name   string
	Result string // value of a counter's "result" label; empty for a gauge
	Value  int64
}

// Figures returns the export metrics: the numbers of spans and messages by outcome since startup, and the length of
// the queue. It returns nil if exporting has never been enabled. [O-34]
func (x *Exporter) Figures() []Figure {
	x.mu.Lock()
	s := x.sender
	x.mu.Unlock()
	if s == nil {
		return nil
	}
	const spans, messages = "midge_otlp_spans_total", "midge_otlp_messages_total"
	return []Figure{
		{spans, "sent", s.SpanCount(otlp.Sent)},
		{spans, "rejected", s.SpanCount(otlp.Rejected)},
		{spans, "refused", s.SpanCount(otlp.Refused)},
		{spans, "expired", s.SpanCount(otlp.Expired)},
		{messages, "exported", x.messageCounts[exported].Load()},
		{messages, "over_limit", x.messageCounts[overRateLimit].Load()},
		{messages, "queue_full", x.messageCounts[queueFull].Load()},
		{"midge_otlp_queue_spans", "", int64(s.QueueLen())},
	}
}
