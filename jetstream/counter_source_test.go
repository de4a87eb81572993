package jetstream

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A counter that sources another keeps track of its sources when clients increment it, also in batches. A
// Nats-Counter-Sources header from a client is ignored. [J-99] [ADR-49]
func TestCounterKeepsItsSources(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "C", "subjects": []string{"c"}, "allow_msg_counter": true}))
	must(t, b.createStream(streamConfig{
		"name": "T", "subjects": []string{"t"}, "allow_msg_counter": true, "allow_atomic": true,
		"sources": []any{map[string]any{"name": "C", "subject_transforms": []any{map[string]any{"src": "c", "dest": "t"}}}},
	}))
	count := func(subj, by string, more ...string) {
		t.Helper()
		_, err := b.put(subj, "", append([]string{"Nats-Incr", by}, more...)...)
		must(t, err)
	}
	arrived := func(messages uint64, total string) {
		t.Helper()
		b.await(t, "T", func(i *api.StreamInfo) bool { return i.State.Messages == messages })
		var rec store.Record
		must(t, b.engine.account("APP").stream("T").Messages.LastFor("t", 0, &rec))
		var got struct {
			Value string `json:"val"`
		}
		must(t, json.Unmarshal(rec.Payload, &got))
		if got.Value != total {
			t.Errorf("the total is %s after %d messages, want %s", got.Value, messages, total)
		}
	}
	count("c", "5", "Nats-Counter-Sources", `{"C":{"c":"100"}}`)
	arrived(1, "5")
	count("t", "10", "Nats-Counter-Sources", `{"C":{"c":"100"}}`)
	count("t", "10", "Nats-Batch-Id", "b", "Nats-Batch-Sequence", "1")
	count("t", "10", "Nats-Batch-Id", "b", "Nats-Batch-Sequence", "2", "Nats-Batch-Commit", "1")
	arrived(4, "35")
	count("c", "1")
	arrived(5, "36")
}

// A counter leaves out a sourced message that no counter has stored. [J-99]
func TestCounterSkipsSourcedText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "FROM", "subjects": []string{"c"}}))
		for _, payload := range []string{"text", `{"val":"x"}`, `{"val":"5"}`} {
			_, err := b.put("c", payload)
			must(t, err)
		}
		must(t, b.createStream(streamConfig{"name": "COUNTS", "subjects": []string{"n"}, "allow_msg_counter": true}))
		_, err := b.put("n", "", "Nats-Incr", "7")
		must(t, err)
		sources := []any{map[string]any{"name": "FROM"}, map[string]any{"name": "COUNTS"}}
		must(t, b.createStream(streamConfig{"name": "S", "allow_msg_counter": true, "sources": sources}))
		<-time.After(time.Second)
		if got, _ := payloadsAfter(b, "S", 0); len(got) != 1 || got[0] != `{"val":"7"}` {
			t.Errorf("the stream has %q, want only the value 7", got)
		}
	})
}
