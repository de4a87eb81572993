package reference_test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/trace"
)

// A traced acknowledgement does not reach a nats-server, which would execute it: neither directly, nor through midge.
// [trace.md 13]
func TestTracedAckDoesNotReachNATSServer(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, start harness.Starter) {
		addr := harness.FreeAddr(t)
		hub := start(t, fmt.Sprintf("jetstream { store_dir: %q }\nleafnodes { listen: %q }", t.TempDir(), addr))
		harness.SkipIfOlderThan(t, hub, "2.11.0", "message tracing")
		leaf := harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s"}] }`, addr))
		nc := harness.Connect(t, hub)
		harness.Request(t, nc, "$JS.API.STREAM.CREATE.JOBS", `{"name":"JOBS","retention":"workqueue"}`)
		harness.Request(t, nc, "$JS.API.CONSUMER.CREATE.JOBS.w", `{"stream_name":"JOBS","config":{"durable_name":"w","ack_policy":"explicit"}}`)
		harness.Request(t, nc, "JOBS", "a job")
		ack := harness.Request(t, nc, "$JS.API.CONSUMER.MSG.NEXT.JOBS.w", "1").Reply
		harness.AwaitDelivery(t, harness.Connect(t, leaf), nc, "ready")

		for url, want := range map[string]string{hub.URL(): "is not traced", leaf.URL(): trace.NotDeliveredWouldExecute} {
			out, err := exec.Command(harness.Binary(t), "trace", ack, "--no-context", "-s", url).CombinedOutput()
			if !strings.Contains(string(out), want) {
				t.Errorf("no %q in\n%s%v", want, out, err)
			}
		}
		var info struct{ State struct{ Messages int } }
		harness.RequestJSON(t, nc, "$JS.API.STREAM.INFO.JOBS", "", &info)
		if info.State.Messages != 1 {
			t.Error("the job is gone")
		}
	})
}
