package jetstream

import (
	"testing"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// A stream that is being deleted stops before it leaves its account. Requests in between get "stream not found".
func TestConsumerRequestsDuringStreamDelete(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S"}))
	acc := b.engine.account("APP")
	acc.stream("S").Stop()
	if err := b.createConsumer("S", map[string]any{"durable_name": "C"}); apiErrorCode(err) != 10059 {
		t.Errorf("create: %v", err)
	}
	if _, err := b.consumerInfo("S", "C"); apiErrorCode(err) != 10059 {
		t.Errorf("info: %v", err)
	}
}
