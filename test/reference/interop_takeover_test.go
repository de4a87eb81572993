package reference_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// After a migration, a work queue keeps no job for the consumers that its mirror and sources had on the nats-server.
// [J-106]
func TestMigratedSourcesTakeOverTheirConsumers(t *testing.T) {
	t.Parallel()
	config := fmt.Sprintf("jetstream {store_dir: %q}", t.TempDir())
	old := harness.StartNATSServer(t, harness.CurrentNATS, config)
	nc := harness.Connect(t, old)
	call := func(subject, body string) string {
		return string(harness.Request(t, nc, "$JS.API."+subject, body).Data)
	}
	await := func(subject, text string) {
		t.Helper()
		harness.WaitUntil(t, subject+" has "+text, func() bool { return strings.Contains(call(subject, ""), text) })
	}
	call("STREAM.CREATE.Q", `{"name":"Q","subjects":["q.*"],"retention":"workqueue"}`)
	call("STREAM.CREATE.ALL", `{"name":"ALL","sources":[{"name":"Q"}]}`)
	call("STREAM.CREATE.PARTS", `{"name":"PARTS","sources":[{"name":"Q","filter_subject":"q.a"},{"name":"Q","filter_subject":"q.b"}]}`)
	call("STREAM.CREATE.MIRROR", `{"name":"MIRROR","mirror":{"name":"Q"}}`)
	await("STREAM.INFO.Q", `"consumer_count":4`)
	expectJobs := func(total int) {
		t.Helper()
		harness.Request(t, nc, "q.a", "job")
		harness.Request(t, nc, "q.b", "job")
		for _, name := range []string{"ALL", "PARTS", "MIRROR"} {
			await("STREAM.INFO."+name, fmt.Sprintf(`"messages":%d,`, total))
		}
		await("STREAM.INFO.Q", `"messages":0,`)
		await("STREAM.INFO.Q", `"consumer_count":4`)
	}
	expectJobs(2)
	old.Stop(t)
	srv := harness.Start(t, config)
	harness.AwaitHealthy(t, srv)
	nc = harness.Connect(t, srv)
	expectJobs(4)
}
