package jetstream

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Of several NAKs for a message the last one counts. [J-43]
func TestLaterNakWins(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	fill(t, b, "a", "a")
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
	got, err := b.fetch("S", "C", 2)
	must(t, err)
	b.send(got[0].reply, "", "", []byte("-NAK"))
	b.send(got[1].reply, "", "", []byte("-NAK"))
	b.send(got[0].reply, "", "", []byte("-NAK 1h"))
	if again, err := b.fetch("S", "C", 2); err != nil || len(again) != 1 || again[0].seq() != 2 {
		t.Errorf("again: %+v, %v; want message 2 alone", again, err)
	}
}

// A message that one consumer of an interest stream has delivered max_deliver times stays as a dead letter,
// whatever other consumers do and across a restart, until that consumer is deleted. [J-27] [J-45]
func TestMessageAtMaxDeliverStaysInInterestStream(t *testing.T) {
	for _, deliveries := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewMem()
			b := startBench(t, disk, nil)
			must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "retention": "interest"}))
			must(t, b.createConsumer("S", map[string]any{
				"durable_name": "bill", "ack_policy": "explicit", "ack_wait": time.Second, "max_deliver": deliveries,
			}))
			must(t, b.createConsumer("S", map[string]any{"durable_name": "mail", "ack_policy": "explicit"}))
			given := b.listen(events.AdvisoryPrefix + "CONSUMER.MAX_DELIVERIES.>")
			fill(t, b, "a", "a")
			for range deliveries {
				_, err := b.fetch("S", "bill", 1)
				must(t, err)
				<-time.After(2 * time.Second)
			}
			if _, err := given.next(); err != nil {
				t.Errorf("no advisory: %v", err)
			}
			read := func(consumer string) {
				got, err := b.fetch("S", consumer, 2)
				must(t, err)
				for _, m := range got {
					b.send(m.reply, "", "", nil)
				}
			}
			read("mail")
			read("bill")
			expectStreamState(t, b, "when the others are through", 1, 1)
			b.stop()
			b = startBench(t, disk, nil)
			expectStreamState(t, b, "after a restart", 1, 1)
			if info, err := b.consumerInfo("S", "bill"); err != nil || info.NumRedelivered != deliveries-1 {
				t.Errorf("%d messages were delivered again, %v; want %d", info.NumRedelivered, err, deliveries-1)
			}
			must(t, b.requestAPI("CONSUMER.DELETE.S.bill", nil, nil))
			expectStreamState(t, b, "when the consumer is gone", 0, 3)
		})
	}
}
