package jetstream

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A consumer forgets a message that has reached max_deliver when the message is removed. [J-45]
func TestConsumerForgetsRemovedMessageAtMaxDeliver(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "max_msgs": 4}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit", "max_deliver": 2}))
	fill(t, b, "a", "a", "a", "a")
	for range 2 {
		got, err := b.fetch("S", "C", 4)
		must(t, err)
		for _, m := range got {
			b.send(m.reply, "", "", []byte("-NAK"))
		}
	}
	remembers := func(after string, want int) {
		t.Helper()
		if info, err := b.consumerInfo("S", "C"); err != nil || info.NumRedelivered != want {
			t.Errorf("after %s: %d redelivered, %v; want %d", after, info.NumRedelivered, err, want)
		}
	}
	remembers("giving up", 4)
	must(t, b.requestAPI("STREAM.MSG.DELETE.S", map[string]any{"seq": 2}, nil))
	remembers("a removal", 3)
	fill(t, b, "a", "a")
	remembers("the limit", 2)
	must(t, b.requestAPI("STREAM.PURGE.S", nil, nil))
	remembers("a purge", 0)
}

// A message that has reached max_deliver leaves a work queue on a late ACK or TERM, and the consumer forgets
// it. A TERM publishes an advisory with its reason. [J-45]
func TestLateAckAfterMaxDeliver(t *testing.T) {
	for _, end := range []string{"+ACK", "+TERM bad"} {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "retention": "workqueue"}))
		must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit", "max_deliver": 2}))
		fill(t, b, "a")
		dead := b.listen(events.AdvisoryPrefix + "CONSUMER.MSG_TERMINATED.>")
		var reply string
		for range 2 {
			got, err := b.fetch("S", "C", 1)
			must(t, err)
			reply = got[0].reply
			b.send(reply, "", "", []byte("-NAK"))
		}
		b.send(reply, "", "", []byte(end))
		if info, err := b.consumerInfo("S", "C"); err != nil || info.NumRedelivered != 0 {
			t.Errorf("%s: %d redelivered, %v; want none", end, info.NumRedelivered, err)
		}
		expectStreamState(t, b, end, 0, 2)
		advisories := ""
		for m, some := dead.poll(); some; m, some = dead.poll() {
			advisories += m.payload
		}
		if want := strings.Count(end, "bad"); strings.Count(advisories, `"reason":"bad"`) != want || strings.Count(advisories, `"deliveries":2`) != want {
			t.Errorf("%s: the advisories are %q", end, advisories)
		}
	}
}

// A purge advances consumers to the stream's first message, even if limits have already removed all messages that the
// purge covers. A later consumer reset starts from that position.
func TestPurgeOfRemovedMessages(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "max_msgs": 1}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
	fill(t, b, "a", "a", "a")
	must(t, b.requestAPI("STREAM.PURGE.S", map[string]any{"seq": 2}, nil))
	if info, err := b.consumerInfo("S", "C"); err != nil || info.AckFloor.Stream != 2 || info.NumPending != 1 {
		t.Errorf("%+v, %v; want the floor at 2 and one message pending", info, err)
	}
}

// A removed message is no longer pending, even if the consumer's filter has changed since: the next one takes
// its place at once. [J-42]
func TestRemovedMessagesAreNotAckPending(t *testing.T) {
	for name, remove := range map[string]func(b *bench) error{
		"deleted": func(b *bench) error { return b.requestAPI("STREAM.MSG.DELETE.S", map[string]any{"seq": 1}, nil) },
		"purged":  func(b *bench) error { return b.requestAPI("STREAM.PURGE.S", map[string]any{"filter": "a"}, nil) },
		"limit":   func(b *bench) error { _, err := b.put("b", "text"); return err },
	} {
		t.Run(name, func(t *testing.T) {
			b := startBench(t, vfs.NewMem(), nil)
			must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a", "b"}, "max_msgs": 2}))
			fill(t, b, "a", "b")
			cfg := map[string]any{"durable_name": "C", "ack_policy": "explicit", "max_ack_pending": 1}
			must(t, b.createConsumer("S", cfg))
			if got, err := b.fetch("S", "C", 1); err != nil || len(got) != 1 {
				t.Fatalf("%d messages, %v; want the first", len(got), err)
			}
			cfg["filter_subject"] = "b"
			must(t, b.createConsumer("S", cfg))
			must(t, remove(b))
			if got, err := b.fetch("S", "C", 1); err != nil || len(got) != 1 || got[0].subject != "b" {
				t.Errorf("%+v, %v; want the second message", got, err)
			}
		})
	}
}

// A message that an interest stream removes after a consumer's filter has changed is no longer pending either.
// [J-27] [J-42]
func TestNewFilterReleasesAckPending(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a", "b"}, "retention": "interest"}))
	cfg := map[string]any{"durable_name": "C", "ack_policy": "explicit", "max_ack_pending": 1}
	must(t, b.createConsumer("S", cfg))
	fill(t, b, "a", "b")
	if got, err := b.fetch("S", "C", 1); err != nil || len(got) != 1 {
		t.Fatalf("%d messages, %v; want the first", len(got), err)
	}
	cfg["filter_subject"] = "b"
	must(t, b.createConsumer("S", cfg))
	expectStreamState(t, b, "after the change", 1, 2)
	if got, err := b.fetch("S", "C", 1); err != nil || len(got) != 1 || got[0].subject != "b" {
		t.Errorf("%+v, %v; want the second message", got, err)
	}
}

// An interest stream keeps no message that precedes the start sequences of all its consumers. [J-27]
func TestNothingIsKeptBeforeTheStart(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a", "b"}, "retention": "interest"}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit", "deliver_policy": "by_start_sequence", "opt_start_seq": 4}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "D", "ack_policy": "explicit", "filter_subject": "b"}))
	fill(t, b, "a", "b", "a", "a")
	expectStreamState(t, b, "with a message for another consumer", 2, 2)
}
