package jetstream

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/protocol"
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
		{"pinned", `{"batch":1,"no_wait":true,"group":"g"}`, 0}, // another client is pinned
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

// expectStatus checks the status of the next message of an inbox, and returns that message. A delivery has the status
// "".
func expectStatus(t *testing.T, in *inbox, want string) message {
	t.Helper()
	m, err := in.next()
	if err != nil || m.status() != want {
		t.Fatalf("got %+v, %v; want status %q", m, err, want)
	}
	return m
}

// expectSilence checks that an inbox is empty once the engine is idle. It must be called in a synctest bubble.
func expectSilence(t *testing.T, in *inbox, when string) {
	t.Helper()
	synctest.Wait()
	if m, some := in.poll(); some {
		t.Errorf("%s: got %+v, want nothing", when, m)
	}
}

// A pull beyond max_waiting is refused, silently if it asks for heartbeats. A pull whose client has unsubscribed gives
// up its place. [J-38] [J-40] [J-41]
func TestMaxWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		must(t, b.createConsumer("S", durableConsumerConfig("C", "max_waiting", 1)))
		const pull = api.Prefix + api.PullPrefix + "S.C"
		first := b.listen("first")
		b.send(pull, first.subject, "", nil)
		expectStatus(t, b.request(pull, "", nil), "409 Exceeded MaxWaiting")
		expectStatus(t, b.request(pull, headerBlock(api.RequiredLevelHeader, "999"), nil), "412 Required Api Level")
		withHeartbeats := b.request(pull, "", []byte(`{"expires":60000000000,"idle_heartbeat":1000000000}`))
		<-time.After(2 * time.Second)
		expectSilence(t, withHeartbeats, "a pull with heartbeats beyond the limit")

		first.close()
		second := b.request(pull, "", nil)
		expectSilence(t, second, "a pull in place of an abandoned one")
		fill(t, b, "a")
		if m := expectStatus(t, second, ""); m.seq() != 1 {
			t.Errorf("got %+v, want the first message", m)
		}
	})
}

// Many pulls without interest are let go, although nothing else happens on their consumer. [J-40]
func TestAbandonedPullsAreLetGo(t *testing.T) {
	for _, stay := range []time.Duration{0, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			b := startBench(t, vfs.NewMem(), nil)
			must(t, b.createStream(streamConfig{"name": "S"}))
			must(t, b.createConsumer("S", durableConsumerConfig("C")))
			const pull, numEach = api.Prefix + api.PullPrefix + "S.C", 50
			leaving, staying := b.listen("leaving.*"), b.listen("staying")
			for i := range numEach {
				b.send(pull, fmt.Sprint("leaving.", i), "", nil)
				b.send(pull, staying.subject, "", nil)
			}
			synctest.Wait()
			<-time.After(stay)
			leaving.close()
			<-time.After(6 * time.Second)
			b.listen("leaving.*") // or the request for the info would remove them
			info, err := b.consumerInfo("S", "C")
			must(t, err)
			if info.NumWaiting != numEach {
				t.Errorf("%d pulls are waiting after one client has stayed for %v, want %d", info.NumWaiting, stay, numEach)
			}
		})
	}
}

// Only the pinned client is served. When it is unpinned, by a request or because it has stopped pulling, its waiting
// pull ends and the next client is pinned. [J-103]
func TestPinMovesToTheNextClient(t *testing.T) {
	for _, reason := range []string{"admin", "timeout"} {
		synctest.Test(t, func(t *testing.T) {
			b := startBench(t, vfs.NewMem(), nil)
			must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
			must(t, b.createConsumer("S", durableConsumerConfig("C",
				"priority_groups", []string{"g"}, "priority_policy", "pinned_client", "priority_timeout", time.Minute, "ack_wait", time.Hour)))
			pull := func(id string) *inbox {
				return b.request(api.Prefix+api.PullPrefix+"S.C", "", fmt.Appendf(nil, `{"group":"g","id":%q}`, id))
			}
			unpin := func(group string) error {
				return b.requestAPI("CONSUMER.UNPIN.S.C", map[string]any{"group": group}, nil)
			}
			pinOf := func(m message) string { return string(protocol.HeaderValue([]byte(m.header), "Nats-Pin-Id")) }
			advisories := b.listen("$JS.EVENT.ADVISORY.CONSUMER.UNPINNED.S.C")
			must(t, unpin("g"))
			expectSilence(t, advisories, "no client was pinned")

			_, err := b.put("a", "text", "Own", "header")
			must(t, err)
			first := expectStatus(t, pull(""), "")
			id := pinOf(first)
			if id == "" || first.header != headerBlock("Own", "header", "Nats-Pin-Id", id) {
				t.Fatalf("header %q, want the message's own and a pin id", first.header)
			}
			expectStatus(t, pull("other"), "423 Nats-Pin-Id mismatch")
			standby, pinned := pull(""), pull(id)
			if err := unpin("unknown"); apiErrorCode(err) != 10160 {
				t.Errorf("unpinning an unknown group: %v", err)
			}
			<-time.After(59 * time.Second)
			expectSilence(t, pinned, "before the timeout")

			if reason == "admin" {
				must(t, unpin("g"))
			}
			expectStatus(t, pinned, "423 Nats-Wrong-Pin-Id")
			if m := expectStatus(t, advisories, ""); !strings.Contains(m.payload, `"reason":"`+reason+`"`) {
				t.Errorf("advisory %s, want the reason %q", m.payload, reason)
			}
			fill(t, b, "a")
			if m := expectStatus(t, standby, ""); m.seq() != 2 || pinOf(m) == "" || pinOf(m) == id {
				t.Errorf("%s: got %+v, want the second message with a new pin id", reason, m)
			}
		})
	}
}
