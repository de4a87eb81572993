package jetstream_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A create that reaches its server only after a stream of that name was created and deleted does not bring the
// stream back. [JC-24]
func TestLateCreateDoesNotUndoADelete(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := startCabled(t, func(server int) string { return fmt.Sprintf("server_tags: [N%d]", server+1) })
		var jsz struct {
			Meta struct{ Leader string } `json:"meta_cluster"`
		}
		harness.GetJSON(t, c.servers[outsider], "/jsz", &jsz)
		leader := indexOf(jsz.Meta.Leader)
		slow, js := (leader+1)%coreOnly, c.connect(leader)
		on := func(name string, server int) jetstream.StreamConfig {
			return jetstream.StreamConfig{Name: name, Placement: &jetstream.Placement{Tags: []string{fmt.Sprint("N", server+1)}}}
		}
		create := func(config jetstream.StreamConfig) {
			retry(t, "the stream is created", func(ctx context.Context) error {
				_, err := js.CreateStream(ctx, config)
				return err
			})
		}
		create(on("FIRST", slow)) // so the meta leader knows the server

		inbox := nats.NewInbox()
		late := harness.Subscribe(t, js.Conn(), inbox)
		c.stallReplication(slow)
		check(t, js.Conn().PublishRequest("$JS.API.STREAM.CREATE.S", inbox, must[[]byte](t)(json.Marshal(on("S", slow)))))
		create(on("S", leader))
		check(t, js.DeleteStream(t.Context(), "S"))
		c.release()

		// This request follows the late attempt over the same route.
		retry(t, "the slow server responds", func(ctx context.Context) error { return errOf(js.Stream(ctx, "FIRST")) })
		if _, err := js.Stream(t.Context(), "S"); !errors.Is(err, jetstream.ErrStreamNotFound) {
			t.Errorf("info of the deleted stream: %v", err)
		}
		create(on("S", slow))
		// The proxy sends no response if it gave up while its attempt was still under way.
		if n, _, err := late.Pending(); err == nil && n > 0 {
			if response := must[*nats.Msg](t)(late.NextMsg(timeout)).Data; !strings.Contains(string(response), `"error"`) {
				t.Errorf("the late create gets the response %s", response)
			}
		}
	})
}
