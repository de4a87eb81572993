package timeline

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// Wherever a long wait lies, the work keeps most of the axis.
func TestLongWaitLeavesRoomForWork(t *testing.T) {
	const long = 30 * time.Second
	attempt := func(from, to time.Duration, number uint64, end trace.LifeType) []trace.Life {
		return []trace.Life{event(trace.LifeDeliver, from, "billing", number, "w"), event(end, to, "billing", number, "w")}
	}
	for name, events := range map[string][]trace.Life{
		"before":  attempt(long, long+20*ms, 1, trace.LifeAck),
		"timeout": slices.Concat(attempt(ms, long, 1, trace.LifeTimeout), attempt(long+ms, long+20*ms, 2, trace.LifeAck)),
		"between": slices.Concat(attempt(ms, 20*ms, 1, trace.LifeNak), attempt(long, long+20*ms, 2, trace.LifeAck)),
		"after":   attempt(ms, 300*ms, 1, trace.LifeNak),
	} {
		c := NewChart([]*Message{buildOrder(append([]trace.Life{storedEvent("billing")}, events...)...)})
		share := 0.0
		for _, b := range c.work {
			if b.Kind != WayBar {
				share += c.Axis.Position(b.To) - c.Axis.Position(b.From)
			}
		}
		if share < 0.4 {
			t.Errorf("%s: the attempts have %.2f of the axis %+v", name, share, c.Axis)
		}
		var before Section
		for _, s := range c.Axis.Sections {
			if s.End <= before.End || s.Position <= before.Position {
				t.Errorf("%s: the axis %+v does not rise", name, c.Axis)
			}
			before = s
		}
		if before.Position < 0.999 || len(c.Axis.Ticks) < 2 {
			t.Errorf("%s: the axis is %+v", name, c.Axis)
		}
	}
}

func TestTimelineNamesIDsAndResponder(t *testing.T) {
	const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"
	build := func(root *link.Node, id string) *Message {
		root.Message.Request.Header = map[string][]string{"Nats-Msg-Id": {id}, "traceparent": {"00-" + traceID + "-00f067aa0ba902b7-01"}}
		return Build(root, nil, 0)
	}
	request := storedTrace(ms, "shop", "price.get", "")
	request.Message.Events = request.Message.Events[:1]
	request.Responses = []*link.Node{{Message: &trace.Message{
		Response: &trace.Response{Responder: "pricing", ServiceTime: 7 * ms}, Events: []trace.Event{{Type: trace.InType, Kind: trace.Client}},
	}}}
	order := build(storedTrace(0, "shop", "orders.new", "ORDERS"), "o-1\x1b")
	for _, c := range []struct {
		messages []*Message
		want     []string
	}{
		{[]*Message{order}, []string{`id o-1\x1b, trace id ` + traceID}},
		{[]*Message{order, build(request, "q-1")}, []string{"\ntrace id " + traceID, `orders.new id o-1\x1b`, "price.get id q-1", "pricing  responded"}},
	} {
		var text strings.Builder
		if err := WriteText(&text, c.messages, ""); err != nil {
			t.Fatal(err)
		}
		for _, want := range c.want {
			if !strings.Contains(text.String(), want) {
				t.Errorf("the timeline lacks %q:\n%s", want, &text)
			}
		}
	}
}
