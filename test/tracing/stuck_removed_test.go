package tracing_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// The record of a large removal names only some consumers. The notes of the others do not understate their loss. [I-1]
// [I-15]
func TestLargePurgeIsNotedForManyConsumers(t *testing.T) {
	t.Parallel()
	const numMessages, numConsumers = store.MaxListedRemovals + 808, 150
	srv := harness.StartEmbedded(t, serverConfig(t, "n0", ""))
	s := newFixture(t, connectAsClient(t, srv, "app"), srv, `,"storage":"memory"`)
	for i := range numConsumers {
		body := fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"c%d","ack_policy":"explicit"}}`, s.name, i)
		s.request(fmt.Sprintf("CONSUMER.CREATE.%s.c%d", s.name, i), body, new(api.ConsumerResponse))
	}
	for range numMessages - 1 {
		if err := s.admin.Publish(s.name+".new", nil); err != nil {
			t.Fatal(err)
		}
	}
	s.send("new", 0, nil)
	s.request("STREAM.PURGE."+s.name, "", new(api.PurgeResponse))
	out, _ := s.run("--stream", s.name)
	if n := strings.Count(out, " 9,000 messages that it had not "); n != numConsumers {
		t.Errorf("%d of %d consumers have the whole loss:\n%s", n, numConsumers, out)
	}
}
