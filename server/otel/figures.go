package otel

import "github.com/midge-nats/midge/internal/otel/otlp"

// Figure is one number about the export, named as Prometheus names it.
type Figure struct {
	Name   string
	Result string // label of a counter, empty for a gauge
	Value  int64
}

// Figures returns what became of spans and messages since the start, nothing if none
// were ever exported. [O-34]
func (x *Exporter) Figures() []Figure {
	x.mu.Lock()
	s := x.sender
	x.mu.Unlock()
	if s == nil {
		return nil
	}
	const spans, messages = "midge_otlp_spans_total", "midge_otlp_messages_total"
	return []Figure{
		{spans, "sent", s.Count(otlp.Sent)},
		{spans, "rejected", s.Count(otlp.Rejected)},
		{spans, "refused", s.Count(otlp.Refused)},
		{spans, "expired", s.Count(otlp.Expired)},
		{messages, "exported", x.messages[exported].Load()},
		{messages, "over_limit", x.messages[overLimit].Load()},
		{messages, "queue_full", x.messages[queueFull].Load()},
		{"midge_otlp_queue_spans", "", int64(s.Waiting())},
	}
}
