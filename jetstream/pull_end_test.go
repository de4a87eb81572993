package jetstream

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/protocol"
)

// A pull whose max_bytes is used up exactly ends without a status, since the client counts the bytes too. A
// pull that gets nothing pins no client. [J-38] [J-103]
func TestPullsWithMaxBytes(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	fill(t, b, "a", "a")
	must(t, b.createConsumer("S", map[string]any{"durable_name": "plain", "ack_policy": "explicit"}))
	must(t, b.createConsumer("S", map[string]any{
		"durable_name": "pinned", "ack_policy": "explicit", "priority_groups": []string{"g"}, "priority_policy": "pinned_client",
	}))
	pull := func(consumer string, body string) *inbox {
		return b.request(api.Prefix+api.PullPrefix+"S."+consumer, "", []byte(body))
	}
	first, err := pull("plain", `{"batch":1}`).next()
	must(t, err)
	size := len(first.subject) + len(first.reply) + len(first.header) + len(first.payload)
	b.send(first.reply, "", "", []byte("-NAK"))
	if m, err := pull("plain", `{"batch":5,"max_bytes":`+strconv.Itoa(size)+`}`).next(); err != nil || m.reply == "" {
		t.Errorf("%+v, %v; want the message", m, err)
	}
	if info, err := b.consumerInfo("S", "plain"); err != nil || info.NumWaiting != 0 {
		t.Errorf("%d pulls wait, %v; want none", info.NumWaiting, err)
	}

	if m, err := pull("pinned", `{"batch":1,"group":"g","max_bytes":5}`).next(); err != nil || m.status() != "409 Message Size Exceeds MaxBytes" {
		t.Errorf("%+v, %v; want 409", m, err)
	}
	if info, err := b.consumerInfo("S", "pinned"); err != nil || len(info.PriorityGroups) != 1 || info.PriorityGroups[0].PinnedID != "" {
		t.Errorf("%+v, %v; want nobody pinned", info.PriorityGroups, err)
	}
	if m, err := pull("pinned", `{"batch":1,"group":"g","id":"of before"}`).next(); err != nil || m.status() != "423 Nats-Wrong-Pin-Id" {
		t.Errorf("%+v, %v; want 423: nobody is pinned any more", m, err)
	}

	// The id that a pinned client gets with each message counts against max_bytes.
	first, err = pull("pinned", `{"batch":1,"group":"g"}`).next()
	must(t, err)
	size = len(first.subject) + len(first.reply) + len(first.header) + len(first.payload)
	id := protocol.HeaderValue([]byte(first.header), "Nats-Pin-Id")
	b.send(first.reply, "", "", []byte("-NAK"))
	if m, err := pull("pinned", fmt.Sprintf(`{"batch":5,"group":"g","id":%q,"max_bytes":%d}`, id, size)).next(); err != nil || m.reply == "" {
		t.Errorf("%+v, %v; want the message", m, err)
	}
	if info, err := b.consumerInfo("S", "pinned"); err != nil || info.NumWaiting != 0 {
		t.Errorf("%d pulls wait, %v; want none", info.NumWaiting, err)
	}
}

// A pull whose body is just a number cannot name a group. It is served after those that do, whichever arrived
// first. [J-103]
func TestPullsWithoutGroup(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	must(t, b.createConsumer("S", map[string]any{
		"durable_name": "c", "ack_policy": "explicit", "priority_groups": []string{"g"}, "priority_policy": "prioritized",
	}))
	pull := func(body string) *inbox { return b.request(api.Prefix+api.PullPrefix+"S.c", "", []byte(body)) }
	number, empty := pull("1"), pull("")
	last, first := pull(`{"group":"g","priority":9}`), pull(`{"group":"g"}`)
	if info, err := b.consumerInfo("S", "c"); err != nil || info.NumWaiting != 4 {
		t.Fatalf("%d pulls wait, %v; want 4", info.NumWaiting, err)
	}
	fill(t, b, "a", "a", "a", "a")
	for i, in := range []*inbox{first, last, number, empty} {
		m, err := in.next()
		must(t, err)
		if m.seq() != uint64(i+1) {
			t.Errorf("pull %d got %+v; want message %d", i, m, i+1)
		}
	}
}
