package replica

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// The largest atomic batch fits into an entry, a frame and a record of the journal, and reaches all replicas.
func TestLargestBatchIsReplicated(t *testing.T) {
	withTrioFrom(t, startDurableTrio, func(t *testing.T, x *trio) {
		const messages = 24
		b, payload := x.brokers[0], make([]byte, 1<<20-200)
		env := b.stream.Env
		env.MaxBufferedBytes = 32 << 20
		*env.Limits() = api.AssetLimits{MaxBatchSize: messages, MaxBatchTimeout: time.Minute, MaxBatchInflightPerStream: 1, MaxBatchInflightTotal: 1}
		for i := 1; i <= messages; i++ {
			header := fmt.Sprintf("%s\r\nNats-Batch-Id: b\r\nNats-Batch-Sequence: %d\r\n", api.HeaderVersion, i)
			var reply []byte
			if i == messages {
				header, reply = header+"Nats-Batch-Commit: 1\r\n", []byte("_INBOX.b")
			}
			b.client.PublishToUserSubject(b.account, []byte("s.x"), reply, nil, []byte(header+"\r\n"), payload)
			b.client.EndBatch()
			synctest.Wait() // the stream's inbox has room for only one message of this size
		}
		select {
		case response := <-x.responses:
			if !strings.Contains(response, `"count":24`) {
				t.Fatalf("the response is %s", response)
			}
		case <-time.After(time.Second):
			t.Fatal("no response")
		}
		<-time.After(time.Second)
		for i, b := range x.brokers {
			if n := b.stream.Messages.State().Messages; n != messages {
				t.Errorf("N%d has %d messages, want %d", i, n, messages)
			}
		}
	})
}
