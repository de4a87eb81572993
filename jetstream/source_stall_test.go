package jetstream

import (
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// If the origin's consumer sends heartbeats but none of its pending messages, the source creates a new one
// after a while. nats-server 2.9 sometimes does that after a link was down.
func TestStalledOriginGetsANewConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		requests := b.listen("FAR.API.CONSUMER.CREATE.FROM")
		defer requests.close()
		must(t, b.createStream(streamConfig{"name": "DEST", "sources": []any{
			map[string]any{"name": "FROM", "external": map[string]any{"api": "FAR.API"}},
		}}))
		deliver, created := "", 0
		for began := time.Now(); time.Since(began) < 20*time.Minute; <-time.After(time.Second) {
			if m, ok := requests.poll(); ok {
				var r api.ConsumerRequest
				must(t, json.Unmarshal([]byte(m.payload), &r))
				deliver, created = r.Config.DeliverSubject, created+1
				b.send(m.reply, "", "", fmt.Appendf(nil, `{"config":{"ack_policy":"none","deliver_subject":%q},"num_pending":1}`, deliver))
				synctest.Wait()
				if created == 3 {
					b.send(deliver, fmt.Sprintf("$JS.ACK.FROM.C.1.1.1.%d.0", time.Now().UnixNano()), "", []byte("it comes"))
					synctest.Wait()
					break
				}
			}
			b.send(deliver, "", api.HeaderVersion+" 100 Idle Heartbeat\r\nNats-Last-Consumer: 0\r\nNats-Last-Stream: 0\r\n\r\n", nil)
		}
		info, err := b.streamInfo("DEST")
		must(t, err)
		if info.State.Messages != 1 || created != 3 {
			t.Errorf("the sourcing stream has %d messages after %d consumers", info.State.Messages, created)
		}
	})
}
