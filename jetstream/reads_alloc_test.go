//go:build !race

package jetstream

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A client's key-value get allocates nothing, even if there are too many keys for the cache of subject matches.
func TestDirectGetAllocs(t *testing.T) {
	// With a real clock, a read that is slow by chance would send the next gets to the workers.
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"k.*"}, "allow_direct": true}))
		const bursts = 32
		var gets [][]byte
		for i := range bursts * allocBurst {
			b.send(fmt.Sprint("k.", i), "", "", make([]byte, 100))
			gets = append(gets, fmt.Append(nil, api.Prefix+api.DirectPrefix+"S.k.", i))
		}
		_, err := b.put("k.last", "last")
		must(t, err)
		got := b.signalEachBurst(t, "got")
		reply := []byte("got")
		client := b.engine.broker.NewPublisher(core.KindClient)
		burst := func() {
			for _, subj := range gets[:allocBurst] {
				client.PublishWithIntent(core.IntentServer, b.account, subj, reply, nil, nil)
			}
			gets = gets[allocBurst:]
			client.EndBatch()
			<-got
		}
		if n := testing.AllocsPerRun(bursts-1, burst) / allocBurst; n > 0.2 { // the cache grows at first
			t.Errorf("a get allocates %.2f times, want none", n)
		}
	})
}

// A batch get allocates its copy of each message, and nothing for the headers.
func TestBatchGetAllocs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"k"}, "allow_direct": true}))
		const numMessages = 500
		for range numMessages {
			_, err := b.put("k", "value")
			must(t, err)
		}
		ended := make(chan struct{}, 1)
		_, err := b.account.AddHandler("got", "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			if len(m.Payload()) == 0 {
				ended <- struct{}{}
			}
			return true
		})
		must(t, err)
		get := func() {
			b.send(api.Prefix+api.DirectPrefix+"S", "got", "", fmt.Appendf(nil, `{"seq":1,"batch":%d}`, numMessages))
			<-ended
		}
		if n := testing.AllocsPerRun(5, get) / numMessages; n > 1.5 {
			t.Errorf("a batch allocates %.2f times for each message, want 1", n)
		}
	})
}
