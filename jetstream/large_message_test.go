package jetstream

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// A consumer keeps nothing of a large message once it has delivered it.
func TestIdleConsumersKeepNoLargeMessage(t *testing.T) {
	const consumers, size = 40, 1_000_000
	b := startBench(t, vfs.OS{}, func(o *Options) { o.Dir = t.TempDir() })
	held := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // a sync.Pool survives one collection
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	_, err := b.put("a", strings.Repeat("x", size))
	must(t, err)
	before := held()
	for i := range consumers {
		name := fmt.Sprint("C", i)
		must(t, b.createConsumer("S", map[string]any{"durable_name": name, "ack_policy": "explicit", "deliver_policy": []string{"all", "last"}[i%2]}))
		if got, err := b.fetch("S", name, 1); err != nil || len(got) != 1 {
			t.Fatalf("%s gets %d messages: %v", name, len(got), err)
		}
	}
	if each := (held() - before) / consumers; each > size/4 {
		t.Errorf("each consumer takes %d bytes", each)
	}
}
