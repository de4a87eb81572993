package main

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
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
		"explain a --as app --user sys":                    "behind that link, give all servers of the cluster the same cluster name",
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
		t.Log(got)
		if !strings.Contains(got, want) {
			t.Errorf("%s does not print %q", command, want)
		}
	}
}

// The links that do not fit are counted, and for one behind a leafnode connection the explanation is to be asked there.
func TestCommandsCountLinksThatAreDown(t *testing.T) {
	t.Parallel()
	var remotes string
	for range 10 {
		remotes += `{url: "nats://` + harness.FreeAddr(t) + `", account: APP},`
	}
	hub := harness.StartEmbedded(t, `server_name: hub, system_account: SYS
		accounts { SYS { users: [{user: sys, password: x}] }, APP { users: [{user: app, password: x}] } }
		leafnodes { listen: "127.0.0.1:-1", remotes: [`+remotes+`] }`)
	edge := harness.StartEmbedded(t, `leafnodes { remotes: [{url: "nats://app:x@`+hub.LeafAddr()+`"}] }`)
	for command, want := range map[string]string{
		"trace a -s " + edge.URL(): "  and 5 more\nFor the error and its remedy, as a user of the system account of server \"hub\"",
		"trace watch a --account APP --for 1ms --user sys --password x -s " + hub.URL(): "has 3 more links that are down",
	} {
		harness.WaitUntil(t, command+" prints "+want, func() bool {
			p := newTestProgram(nil)
			var out strings.Builder
			p.stdout = &out
			p.run(strings.Fields(command))
			return strings.Contains(out.String()+p.errs.String(), want)
		})
	}
}

// A missing trace points at the link, not at the service. Where a domain hides the account, the command has a
// placeholder.
func TestRequestRemedyNamesSilentServer(t *testing.T) {
	t.Parallel()
	awaitOutput := func(command, want string) {
		harness.WaitUntil(t, command+" prints "+want, func() bool {
			p := newTestProgram(nil)
			var out strings.Builder
			p.stdout = &out
			p.run(strings.Fields(command))
			return strings.Contains(out.String(), want)
		})
	}
	hub := harness.StartEmbedded(t, `leafnodes { listen: "127.0.0.1:-1" }`)
	harness.OpenLeaf(t, hub).Send(t, `CONNECT {"name":"mute","headers":true,"protocol":3}|LS+ a|`)
	awaitOutput("trace --request a --timeout 200ms --response-timeout 50ms -s "+hub.URL(), `from "mute". That server or the link to it may be stalled`)
	awaitOutput("trace --request a --timeout 200ms -s "+harness.StartEmbedded(t, "trace { view: opaque }").URL(), "midge explain a --account ACCOUNT")
}
