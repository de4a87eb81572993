package tracing_test

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

// onDisk asks for the history on disk, which a simulated server does not keep by default.
const onDisk = "trace { history { max_bytes: 1MB } }\n"

func storeConfig(dir string) string { return fmt.Sprintf("jetstream { store_dir: %q }\n", dir) }

func stepsFile(dir string) string {
	return filepath.Join(dir, "jetstream", "$G", "midge.state", "flows", "steps")
}

func TestPeriodSelectsSteps(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		config := storeConfig(t.TempDir()) + onDisk
		srv := harness.StartEmbedded(t, config)
		nc, start := connectWithName(t, srv, "", "shop"), time.Now().Truncate(flows.Step)
		harness.QueueSubscribe(t, nc, "news", "readers")
		time.Sleep(time.Second) // away from the ends of the steps
		for i := range 3 {
			send(t, nc, "news", 1<<i)
			time.Sleep(flows.Step)
		}
		srv.Stop(t)
		nc = harness.Connect(t, harness.StartEmbedded(t, config))
		r := askFlows(t, nc, flows.Query{Since: start.Add(flows.Step), Until: start.Add(2 * flows.Step)})
		if got := describe(r, flows.Send); got != "$G shop news 2" || r.Until.Sub(r.Since) != flows.Step {
			t.Errorf("got %q from %v until %v", got, r.Since, r.Until)
		}
		if total := askFlows(t, nc, flows.Query{}).Total; len(total) != 3 || total[2].Messages != 4 {
			t.Errorf("the total is %+v", total)
		}
	})
}

func TestFinishedStepsOutlastKill(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	srv := harness.StartBinary(t, storeConfig(dir))
	nc := connectWithName(t, srv, "", "shop")
	harness.QueueSubscribe(t, nc, "news", "readers")
	send(t, nc, "news", 1)
	harness.WaitUpTo(t, time.Minute, "the step is saved", func() bool { return isSaved(dir, "news") })
	harness.Kill(t, srv)
	expectFlows(t, harness.Connect(t, harness.StartBinary(t, storeConfig(dir))), flows.Send, "$G shop news 1")
}

func TestNextTenantSeesNoEarlierFlows(t *testing.T) {
	const with, without = "accounts { A { users: [{user: a, password: a}] } }", "accounts { B { users: [{user: b, password: b}] } }"
	harness.Simulate(t, func(t *testing.T) {
		store := storeConfig(t.TempDir()) + onDisk
		srv := harness.StartEmbedded(t, store+with)
		send(t, connectWithName(t, srv, "a", "first"), "news", 1)
		srv.Stop(t)
		time.Sleep(time.Second)
		harness.StartEmbedded(t, store+without).Stop(t)
		time.Sleep(time.Second)

		srv = harness.StartEmbedded(t, store+with)
		second := connectWithName(t, srv, "a", "second")
		send(t, second, "news", 1)
		expectNoMention(t, expectFlows(t, second, flows.Send, "A second news 1"), "first")
		send(t, second, "untaken", 1)
		for _, config := range []string{without, with} {
			time.Sleep(time.Second)
			srv.Reload(t, store+config)
		}
		time.Sleep(time.Second)
		third := connectWithName(t, srv, "a", "third")
		send(t, third, "news", 1)
		expectNoMention(t, expectFlows(t, third, flows.Send, "A third news 1"), "second")
	})
}
