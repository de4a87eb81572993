package jetstream

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A rollup terminates each pending message that it removes, and a purge none. [J-56]
func TestRollupTerminatesPendingMessages(t *testing.T) {
	for _, storage := range []string{"file", "memory"} {
		for rollup, want := range map[string]int{"sub": 2, "all": 3, "": 0} {
			b := startBench(t, vfs.NewMem(), nil)
			must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a", "b"}, "storage": storage, "allow_rollup_hdrs": true}))
			must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
			fill(t, b, "a", "b", "a", "a")
			_, err := b.fetch("S", "C", 3)
			must(t, err)
			dead := b.listen(events.AdvisoryPrefix + "CONSUMER.MSG_TERMINATED.S.C")
			if rollup == "" {
				must(t, b.requestAPI("STREAM.PURGE.S", nil, nil))
			} else {
				b.send("a", "", headerBlock("Nats-Rollup", rollup), nil)
			}
			_, err = b.consumerInfo("S", "C") // follows the rollup
			must(t, err)
			got := 0
			for m, some := dead.poll(); some; m, some = dead.poll() {
				got += strings.Count(m.payload, "Unacknowledged message was deleted")
			}
			if got != want {
				t.Errorf("%s, rollup %q: %d advisories, want %d", storage, rollup, got, want)
			}
		}
	}
}

// The consumer of a mirror or source is announced like any other. [J-56]
func TestDirectConsumerHasAdvisories(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	in := b.listen(events.AdvisoryPrefix + "CONSUMER.*.S.D")
	config := map[string]any{"name": "D", "deliver_subject": "x", "ack_policy": "none", "direct": true}
	must(t, b.requestAPI("CONSUMER.CREATE.S.D", map[string]any{"stream_name": "S", "config": config}, nil))
	must(t, b.requestAPI("CONSUMER.DELETE.S.D", nil, nil))
	for _, want := range []string{`"action":"create"`, `"action":"delete"`} {
		if m, _ := in.poll(); !strings.Contains(m.payload, want) {
			t.Errorf("the advisory is %q, want %s", m.payload, want)
		}
	}
}
