package jetstream

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The cost of a message from its publish to the acknowledgement, singly and in batches. The disk is memory.
func BenchmarkPublish(b *testing.B) {
	for _, storage := range []string{"memory", "file"} {
		for _, together := range []int{1, 256} {
			b.Run(fmt.Sprintf("%s/%d", storage, together), func(b *testing.B) {
				w := startBench(b, vfs.NewMem(), func(o *Options) { o.SyncAlways = false })
				must(b, w.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "storage": storage, "max_msgs": 10_000}))
				acked := make(chan struct{}, together)
				_, err := w.account.AddHandler("acks", "", func(*core.Publisher, *core.Subscription, *core.Msg) bool {
					acked <- struct{}{}
					return true
				})
				must(b, err)
				subj := []byte("a")
				reply := []byte("acks")
				payload := make([]byte, 128)
				b.ReportAllocs()
				for n := 0; n < b.N; n += together {
					for range together {
						w.publish.PublishWithIntent(core.IntentServer, w.account, subj, reply, nil, payload)
					}
					w.publish.EndBatch()
					for range together {
						<-acked
					}
				}
			})
		}
	}
}

// The cost of a work queue message that is delivered, acknowledged and removed.
func BenchmarkWorkQueue(b *testing.B) {
	const together = 256
	w := startBench(b, vfs.NewMem(), func(o *Options) { o.SyncAlways = false })
	must(b, w.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "retention": "workqueue"}))
	must(b, w.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
	got := make(chan []byte, together)
	_, err := w.account.AddHandler("got", "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		got <- append([]byte(nil), m.Reply...)
		return true
	})
	must(b, err)
	done := make(chan struct{}, 1)
	_, err = w.account.AddHandler("done", "", func(*core.Publisher, *core.Subscription, *core.Msg) bool {
		done <- struct{}{}
		return true
	})
	must(b, err)
	payload, pull := make([]byte, 128), fmt.Append(nil, together)
	b.ReportAllocs()
	for n := 0; n < b.N; n += together {
		w.publish.PublishWithIntent(core.IntentServer, w.account, []byte(api.Prefix+api.PullPrefix+"S.C"), []byte("got"), nil, pull)
		for range together {
			w.publish.PublishWithIntent(core.IntentServer, w.account, []byte("a"), nil, nil, payload)
		}
		w.publish.EndBatch()
		for i := range together {
			ack, reply := <-got, []byte(nil)
			if i == together-1 {
				reply = []byte("done")
			}
			w.publish.PublishWithIntent(core.IntentServer, w.account, ack, reply, nil, nil)
		}
		w.publish.EndBatch()
		<-done
	}
}
