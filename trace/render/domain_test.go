package render

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

func textAndMermaid(t *testing.T, root *link.Node) string {
	t.Helper()
	var b strings.Builder
	if err := Text(&b, root, Options{Timestamps: true}); err != nil {
		t.Fatal(err)
	}
	if err := Mermaid(&b, root); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// An opaque domain is one box with the time spent in it, and a silent one is a gap. The last server has no name. [D-15]
func TestPrivateDomains(t *testing.T) {
	event := func(typ trace.EventType, micros int, kind trace.Kind, name, hop string) trace.Event {
		return trace.Event{Type: typ, Time: at(micros), Kind: kind, Name: name, Hop: hop}
	}
	const in, out = trace.InType, trace.EgressType
	id := "NB" + strings.Repeat("X7Q", 18)
	first := message("EAST", "", "", event(in, 0, trace.Client, "shop", ""), event(out, 10, trace.Leaf, "HUB-1", "1"))
	hub := message("HUB-1", "acme-hub", "1", event(in, 100, trace.Leaf, "EAST", ""),
		event(out, 200, trace.Client, "acme-hub", ""), event(out, 400, trace.Leaf, id, "1.482019374"))
	hub.Server.Seq = 0
	last := message(id, id, "1.482019374", event(in, 510, trace.Leaf, "HUB-2", ""), event(out, 520, trace.Client, "billing", ""))
	golden(t, "opaque.txt", []byte(textAndMermaid(t, tree(t, first, hub, last))))
	golden(t, "gap.txt", []byte(textAndMermaid(t, tree(t, first, last))))
}
