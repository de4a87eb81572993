package jetstream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A slow disk does not count against a client: neither the sync that stores its message, nor the one that its answer
// has to wait for. [I-90]
func TestAttemptLeavesOutSyncs(t *testing.T) {
	const syncTime, workTime = 200 * time.Millisecond, 5 * time.Millisecond
	for answer, end := range map[string]api.AttemptEnd{"+ACK": api.AttemptAcknowledged, "-NAK": api.AttemptRefused, "+TERM": api.AttemptTerminated} {
		synctest.Test(t, func(t *testing.T) {
			faults := &vfs.Faults{FS: vfs.NewMem()}
			b := startBench(t, faults, nil)
			must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
			fill(t, b, "a") // so that there is a segment
			must(t, b.createConsumer("S", durableConsumerConfig("C", "deliver_policy", "new")))
			pull := b.request(api.Prefix+api.PullPrefix+"S.C", "", []byte("1"))
			synctest.Wait()
			faults.SetHook(func(_ int, op vfs.Op, name string) error {
				if op == vfs.OpSync && strings.Contains(name, ".seg") {
					<-time.After(syncTime)
				}
				return nil
			})

			b.request("a", "", nil)
			delivery, err := pull.next()
			must(t, err)
			b.request("a", "", nil)
			<-time.After(workTime)
			_, err = b.request(delivery.reply, "", []byte(answer)).next()
			must(t, err)
			faults.SetHook(nil)

			var found api.FindResponse
			must(t, b.requestAPI("STREAM.FIND.S", api.FindRequest{Seq: 2}, &found))
			m := found.Messages[0]
			a := m.Consumers[0].Attempts[0]
			if waited := a.Start.Sub(m.Time); waited != syncTime || a.Duration != workTime || a.End != end {
				t.Errorf("%s: the message has waited %v, and its attempt has taken %v and is %s", answer, waited, a.Duration, a.End)
			}
		})
	}
}
