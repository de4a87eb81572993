package jetstream

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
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

// A mirror or source that cannot store the next message says why in the log, but not at each retry. [J-93]
func TestBlockedMirrorOrSourceIsLogged(t *testing.T) {
	origin := map[string]any{"name": "FROM"}
	for why, cfg := range map[string]streamConfig{
		"message size exceeds maximum allowed":  {"sources": []any{origin}, "max_msg_size": 100},
		"maximum messages exceeded":             {"sources": []any{origin}, "discard": "new", "max_msgs": 1},
		"maximum messages per subject exceeded": {"mirror": origin, "discard": "new", "discard_new_per_subject": true, "max_msgs_per_subject": 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := startBench(t, vfs.NewMem(), nil)
			cfg["name"] = "DEST"
			must(t, errors.Join(b.createStream(streamConfig{"name": "FROM"}), b.createStream(cfg)))
			for _, size := range []int{1, 200, 1} {
				_, err := b.put("FROM", strings.Repeat("x", size))
				must(t, err)
			}
			<-time.After(time.Minute)
			if n := strings.Count(b.logged.String(), "'APP > DEST' cannot store the next message from its origin: "+why); n != 1 {
				t.Errorf("%q is logged %d times in\n%s", why, n, b.logged)
			}
		})
	}
}

// A mirror that holds back its flow control response because it is full does not blame flow control. [J-152]
func TestFullMirrorIsNotStalledOnFlowControl(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, errors.Join(b.createStream(streamConfig{"name": "FROM"}),
			b.createStream(streamConfig{"name": "DEST", "mirror": map[string]any{"name": "FROM"}, "discard": "new", "max_msgs": 1})))
		for range 48 {
			_, err := b.put("FROM", strings.Repeat("x", 128<<10))
			must(t, err)
		}
		<-time.After(time.Minute)
		info, err := b.streamInfo("DEST")
		must(t, err)
		if info.Mirror.Lag == 0 || info.Mirror.Error != nil {
			t.Errorf("the mirror has %+v", info.Mirror)
		}
	})
}
