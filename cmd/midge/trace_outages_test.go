package main

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/test/harness"
)

// Each command that finds no subscriber, or too few servers, names the route that is down. [I-24]
func TestCommandsNameRouteThatIsDown(t *testing.T) {
	t.Parallel()
	const accounts = `
		system_account: SYS
		accounts { SYS { users: [{user: sys, password: x}] }, APP { users: [{user: app, password: x}] } }`
	one := harness.StartEmbedded(t, "server_name: one"+accounts+harness.Cluster{Name: "identity"}.String())
	two := harness.StartEmbedded(t, "server_name: two"+accounts+harness.Cluster{Name: "Identity"}.WithRoutesTo(one).String())
	gap := "route to " + one.ClusterAddr() + ": the cluster names differ"
	for command, want := range map[string]string{
		"trace a --user app":                               "run: midge explain a --account APP",
		"trace --request a --user app":                     "run: midge explain a --account APP",
		"find --id 1 --user app":                           gap,
		"explain a --as app --user sys":                    "remedy: give all servers of the cluster the same cluster name",
		"trace watch a --account APP --for 1ms --user sys": `Server "two" has no route`,
	} {
		var got string
		harness.WaitUntil(t, command+" names the route", func() bool {
			p := newTestProgram(nil)
			var out strings.Builder
			p.stdout = &out
			p.run(strings.Fields(command + " --password x -s " + two.URL()))
			got = out.String() + p.errs.String()
			return strings.Contains(got, gap)
		})
		if t.Log(got); !strings.Contains(got, want) {
			t.Errorf("%s does not print %q", command, want)
		}
	}
}
