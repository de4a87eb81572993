package jetstream

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/store/subjects"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Reads that take several steps are exact although keys are overwritten meanwhile. [J-13] [JC-58]
func TestLongReadsBesidePublisher(t *testing.T) {
	const keys = 2*subjects.StepSubjects + 100
	forEachStorage(t, func(t *testing.T, storage string) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"k.>"}, "storage": storage, "max_msgs_per_subject": 1}))
		writer := b.broker.NewPublisher(core.KindJetStream)
		acks := b.listen("acks")
		written := 0
		write := func(n int) error {
			for reply := ""; n > 0; n, written = n-1, written+1 {
				if n == 1 {
					reply = "acks"
				}
				writer.PublishWithIntent(core.IntentServer, b.account, fmt.Appendf(nil, "k.%05d.v", written*7919%keys), []byte(reply), nil, nil)
			}
			writer.EndBatch()
			_, err := acks.next()
			return err
		}
		for written < keys {
			must(t, write(500))
		}
		// A subject with an older message makes the consumers need a list of the last messages.
		must(t, b.requestAPI("STREAM.UPDATE.S", streamConfig{"name": "S", "subjects": []string{"k.>"}, "storage": storage, "max_msgs_per_subject": 2}, nil))
		must(t, write(10))
		stop, failed := make(chan struct{}), make(chan error, 1)
		go func() {
			var err error
			for i := 0; i < 2000 && err == nil; i++ {
				select {
				case <-stop:
					failed <- nil
					return
				default:
					err = write(10)
				}
			}
			failed <- err
		}()
		for i, filter := range []string{">", "k.>", "k.*.v"} {
			var list api.StreamInfoResponse
			must(t, b.requestAPI("STREAM.INFO.S", map[string]any{"subjects_filter": filter, "offset": keys - 3}, &list))
			if got := list.State.Subjects; list.Total != keys || len(got) != 3 || got[fmt.Sprintf("k.%05d.v", keys-3)] == 0 {
				t.Errorf("%s: the last of %d subjects are %v", filter, list.Total, got)
			}
			var created api.ConsumerResponse
			must(t, b.requestAPI("CONSUMER.CREATE.S", map[string]any{"stream_name": "S", "config": map[string]any{
				"name": fmt.Sprint("C", i), "deliver_policy": "last_per_subject", "filter_subject": filter, "inactive_threshold": int64(1e12),
			}}, &created))
			// Messages that are stored while the list is made are pending as well.
			if st, err := b.streamInfo("S"); err != nil || created.NumPending < keys || created.NumPending > st.State.Messages {
				t.Errorf("%s: %d messages are pending, want %d", filter, created.NumPending, keys)
			}
		}
		close(stop)
		must(t, <-failed)
	})
}
