package jetstream

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// With Causes, a stuck consumer without a backlog and its stream come before the busy ones. [I-14]
func TestBusiestStreamsBeginWithStuckOnes(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	for _, name := range []string{"A", "B"} {
		must(t, b.createStream(streamConfig{"name": name, "subjects": []string{name + ".*"}, "storage": "memory"}))
		_, err := b.put(name+".new", "")
		must(t, err)
	}
	startWorker := func(stream, name string) {
		must(t, b.createConsumer(stream, map[string]any{"durable_name": name, "ack_policy": "explicit", "ack_wait": 3600e9}))
		_, err := b.fetch(stream, name, 1)
		must(t, err)
	}
	for i := range maxBusiestConsumers + 1 {
		startWorker("A", fmt.Sprint("C", i))
		if i > 0 {
			startWorker("B", fmt.Sprint("C", i))
		}
	}
	must(t, b.createConsumer("B", map[string]any{"durable_name": "typo", "ack_policy": "explicit", "filter_subject": "B.nwe"}))
	s := b.engine.Jsz(api.JszOptions{Busiest: 1, Causes: true}).Details[0].Streams[0]
	if s.Name != "B" || s.Consumers[0].Name != "typo" || s.Causes["typo"] != api.CauseFilterMatchesNothing ||
		s.Causes[s.Consumers[1].Name] != api.CauseHealthy {
		t.Errorf("stream %s begins with consumer %s, and has the causes %v", s.Name, s.Consumers[0].Name, s.Causes)
	}
}
