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
