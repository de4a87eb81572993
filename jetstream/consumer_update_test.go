package jetstream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// A consumer that is or becomes durable is not deleted for inactivity. Neither its earlier threshold applies,
// nor the default for consumers without a durable name, which clients often omit in an update. [J-32] [J-47]
func TestDurableConsumersDoNotExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		update := func(name string, cfg map[string]any) {
			cfg["ack_policy"] = "explicit"
			must(t, b.requestAPI("CONSUMER.CREATE.S."+name, map[string]any{"stream_name": "S", "config": cfg}, nil))
		}
		update("promoted", map[string]any{"name": "promoted"})
		update("promoted", map[string]any{"name": "promoted", "durable_name": "promoted"})
		update("unnamed", map[string]any{"name": "unnamed", "durable_name": "unnamed"})
		update("unnamed", map[string]any{"name": "unnamed"})
		update("unnamed", map[string]any{"name": "unnamed", "max_batch": 5})
		update("passing", map[string]any{"name": "passing"})
		<-time.After(time.Minute)
		for name, stays := range map[string]bool{"promoted": true, "unnamed": true, "passing": false} {
			if _, err := b.consumerInfo("S", name); (err == nil) != stays {
				t.Errorf("%s after a minute: %v; stays should be %v", name, err, stays)
			}
		}
	})
}

// Every change of a consumer's pause deadline publishes an advisory, so that subscribers know the current state. That
// includes a deadline in the past, which does not pause the consumer. [J-104]
func TestPausePublishesAdvisory(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
	in := b.listen("$JS.EVENT.ADVISORY.CONSUMER.PAUSE.S.C")
	defer in.close()
	for _, step := range []struct{ until, advisory string }{
		{"2020-01-01T00:00:00Z", `"paused":false`}, {"2099-01-01T00:00:00Z", `"paused":true`}, {"", `"paused":false`}, {"", ""},
	} {
		body := map[string]any{}
		if step.until != "" {
			body["pause_until"] = step.until
		}
		must(t, b.requestAPI("CONSUMER.PAUSE.S.C", body, nil))
		m, some := in.poll()
		if some != (step.advisory != "") || !strings.Contains(m.payload, step.advisory) {
			t.Errorf("until %q: advisory %q, want %s", step.until, m.payload, step.advisory)
		}
	}
}

// The deliver subject of a push consumer can change only while it has no subscriber. The unacknowledged messages are
// then redelivered to the new subject. [J-32]
func TestDeliverSubjectChangesOnlyWhenUnbound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		deliverTo := func(in *inbox) error {
			return b.createConsumer("S", durableConsumerConfig("C", "deliver_subject", in.subject, "ack_wait", time.Hour))
		}
		old, next := b.listen("old"), b.listen("next")
		must(t, deliverTo(old))
		fill(t, b, "a")
		expectStatus(t, old, "")
		if err := deliverTo(next); apiErrorCode(err) != 10013 {
			t.Errorf("while the consumer is bound: %v", err)
		}
		expectSilence(t, next, "after the refused update")
		old.close()
		synctest.Wait()
		must(t, deliverTo(next))
		if m := expectStatus(t, next, ""); m.seq() != 1 {
			t.Errorf("got %+v, want the first message again", m)
		}
	})
}
