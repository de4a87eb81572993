package jetstream

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// With Busiest, /jsz shows only the streams with the largest backlogs, each with a few consumers.
func TestBusiestStreams(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	const streams, consumers, shown = 14, maxBusiestConsumers + 1, 2
	for i := range streams {
		name := fmt.Sprintf("S%02d", i)
		must(t, b.createStream(streamConfig{"name": name, "subjects": []string{name + ".*"}, "storage": "memory"}))
		for j := range consumers {
			must(t, b.createConsumer(name,
				map[string]any{"durable_name": fmt.Sprintf("C%d", j), "ack_policy": "explicit", "filter_subject": fmt.Sprintf("%s.%d", name, j)}))
		}
	}
	put := func(subject string, n int) {
		for range n {
			_, err := b.put(subject, "")
			must(t, err)
		}
	}
	put("S07.4", 3)
	put("S07.1", 1)
	put("S13.2", 9)
	if got, err := b.fetch("S13", "C2", 4); err != nil || len(got) != 4 { // not acknowledged, so still in the backlog
		t.Fatalf("%d messages, %v", len(got), err)
	}
	p := b.engine.Jsz(api.JszOptions{Busiest: shown})
	if p.Streams != streams || len(p.Details) != 1 || len(p.Details[0].Streams) != shown {
		t.Fatalf("of %d streams %+v are shown", p.Streams, p.Details)
	}
	for i, want := range []struct {
		name, consumer string
		waiting        uint64
	}{{"S13", "C2", 9}, {"S07", "C4", 4}} {
		s := p.Details[0].Streams[i]
		if s.Name != want.name || s.Waiting == nil || *s.Waiting != want.waiting || len(s.Consumers) != maxBusiestConsumers ||
			s.Consumers[0].Name != want.consumer || s.State.Consumers != consumers {
			t.Errorf("stream %d is %+v, want %+v", i, s, want)
		}
	}
}
