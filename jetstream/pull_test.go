package jetstream

import (
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A pull with no_wait gets its response at once, even if there are messages that cannot be delivered to it
// now. [J-38] [J-103] [J-104]
func TestPullsThatDoNotWait(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	fill(t, b, "a", "a", "a")
	group := func(name, policy string) map[string]any {
		return map[string]any{"durable_name": name, "ack_policy": "explicit", "priority_groups": []string{"g"}, "priority_policy": policy}
	}
	must(t, b.createConsumer("S", map[string]any{"durable_name": "paused", "pause_until": "2099-01-01T00:00:00Z"}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "full", "ack_policy": "explicit", "max_ack_pending": 2}))
	must(t, b.createConsumer("S", group("overflow", "overflow")))
	must(t, b.createConsumer("S", group("pinned", "pinned_client")))
	for _, step := range []struct {
		consumer, body string
		messages       int
	}{
		{"paused", `{"batch":2,"no_wait":true}`, 0},
		{"full", `{"batch":3,"no_wait":true}`, 2},
		{"full", `{"batch":3,"no_wait":true}`, 0},
		{"overflow", `{"batch":2,"no_wait":true,"group":"g","min_pending":4}`, 0},
		{"overflow", `{"batch":3,"no_wait":true,"group":"g","min_pending":2}`, 2},
		{"pinned", `{"batch":1,"group":"g"}`, 1},
		{"pinned", `{"batch":1,"no_wait":true,"group":"g"}`, 0}, // another one is served
	} {
		in := b.request(api.Prefix+api.PullPrefix+"S."+step.consumer, "", []byte(step.body))
		for range step.messages {
			if m, err := in.next(); err != nil || m.reply == "" {
				t.Errorf("%s %s: %+v, %v; want a message", step.consumer, step.body, m, err)
			}
		}
		if step.consumer != "pinned" || step.messages == 0 {
			if m, err := in.next(); err != nil || m.status() != "404 No Messages" {
				t.Errorf("%s %s: %+v, %v; want 404 No Messages", step.consumer, step.body, m, err)
			}
		}
		in.close()
	}
	if info, err := b.consumerInfo("S", "paused"); err != nil || info.NumWaiting != 0 {
		t.Errorf("somebody waits: %+v, %v", info, err)
	}
}

// A message that gets a NAK while its consumer is paused, and is then acknowledged, does not count as
// available to a pull. [J-38] [J-104]
func TestNothingIsLeftAfterLateAcknowledgement(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit", "max_waiting": 1}))
	fill(t, b, "a")
	got, err := b.fetch("S", "C", 1)
	must(t, err)
	must(t, b.requestAPI("CONSUMER.PAUSE.S.C", map[string]any{"pause_until": "2099-01-01T00:00:00Z"}, nil))
	waits := b.request(api.Prefix+api.PullPrefix+"S.C", "", nil)
	defer waits.close()
	b.send(got[0].reply, "", "", []byte("-NAK"))
	next := b.request(got[0].reply, "", []byte(`+NXT {"no_wait":true}`))
	defer next.close()
	if m, err := next.next(); err != nil || m.status() != "404 No Messages" {
		t.Errorf("%+v, %v; want 404 No Messages", m, err)
	}
}
