package livepage

import (
	"fmt"
	"testing"
)

// An application sends two messages with the same traceparent, and they are forwarded to different servers. The traces
// of those servers arrive in reverse order, one even before the first server's trace. Each trace must still be matched
// to the right message.
func TestMessagesWithSameTraceparent(t *testing.T) {
	const context = `"traceparent": ["00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"]`
	first := func(subject, to string) []byte {
		return fmt.Appendf(nil, `{"server": {"name": "first"}, "request": {"header": {%s, "Customer": ["Ms Secret"]}}, "hops": 1, "events": [
			{"type": "in", "kind": 0, "acc": "A", "subj": %q, "ts": "2026-12-20T09:30:00Z"},
			{"type": "eg", "kind": 1, "name": %q, "hop": "1", "ts": "2026-12-20T09:30:00Z"}]}`, context, subject, to)
	}
	second := func(server, client string) []byte {
		return fmt.Appendf(nil, `{"server": {"name": %q}, "request": {"header": {%s, "Nats-Trace-Hop": ["1"]}}, "events": [
			{"type": "in", "kind": 1, "name": "first", "ts": "2026-12-20T09:30:00Z"}, {"type": "eg", "kind": 0, "name": %q, "ts": "2026-12-20T09:30:00Z"}]}`,
			server, context, client)
	}
	var all traceStore
	all.receive("A", second("east", "packer"), "")
	all.receive("A", []byte("not a trace"), "")
	if views := all.view(); len(views) != 0 {
		t.Errorf("a message is shown of which the first server has told nothing: %+v", views)
	}
	all.receive("A", first("orders.new", "west"), "")
	all.receive("A", first("orders.paid", "east"), "")
	all.receive("A", second("west", "billing"), "")
	views := all.view()
	if len(views) != 2 || views[0].Subject != "orders.paid" || views[1].Subject != "orders.new" {
		t.Fatalf("the page shows %+v", views)
	}
	for i, server := range []string{"east", "west"} {
		if part := all.messages[1-i].parts["1"]; part.Server.Name != server || len(part.Request.Header) != 1 {
			t.Errorf("%s went to %s with headers %v, want %s", views[i].Subject, part.Server.Name, part.Request.Header, server)
		}
	}
	for range 2 * maxTracedMessages {
		all.receive("A", first("orders.new", "west"), "")
	}
	all.view()
	if len(all.messages) != maxTracedMessages {
		t.Errorf("%d messages are remembered", len(all.messages))
	}
}
