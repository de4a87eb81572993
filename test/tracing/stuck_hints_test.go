package tracing_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// expectOutput runs the command, and checks its exit status and that its output has each of the phrases.
func (s *fixture) expectOutput(args string, status int, phrases ...string) string {
	s.Helper()
	out, got := s.run(strings.Fields(args)...)
	if got != status {
		s.Errorf("status %d, want %d: %s", got, status, out)
	}
	s.Log(out)
	expectText(s.T, out, phrases...)
	return out
}

// [I-11] [I-14]
func TestOfflineStreamOfSingleServerIsReported(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	config := fmt.Sprintf("jetstream { store_dir: %q }\n%s", dir, stuckAccounts)
	srv := harness.StartBinary(t, config)
	s := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
	s.consume("")
	s.admin.Close()
	srv.Stop(t)
	for _, path := range testutil.Must(filepath.Glob(filepath.Join(dir, "jetstream", "SHOP", s.name, "*.meta"))) {
		if err := os.WriteFile(path, []byte("junk"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s.server = harness.StartBinary(t, config)
	s.admin = connectAsClient(t, s.server, "app")
	s.expectOutput("--all-streams", 1, s.name, "no_leader", "offline")
	if n := metric(t, s.server, api.CauseNoLeader); n != "1" {
		t.Errorf("the metrics count %q", n)
	}
	var names api.StreamNamesResponse
	s.request("STREAM.NAMES", "", &names)
	if names.Total != 0 {
		t.Errorf("other clients get %v", names.Streams)
	}
}

func TestSmallMaxPayloadIsNotTakenForDenial(t *testing.T) {
	t.Parallel()
	config := func(limits string) string {
		return fmt.Sprintf("accounts { SHOP { jetstream: enabled, users: [{user: app, password: app}], %s } }\n", limits)
	}
	store := serverConfig(t, "n0", "")
	srv := harness.Start(t, store+config(""))
	s := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
	s.consume("")
	s.publish("new", 1, 1)
	s.fetch(s.admin, 1)
	s.admin.Close()
	srv.Stop(t)
	s.server = harness.Start(t, store+config("limits: {max_payload: 64}"))
	out, _ := s.run("--stream", s.name, "--consumer", "c")
	if !strings.Contains(out, "exceeds max_payload") || strings.Contains(out, "may not read") {
		t.Error(out)
	}
}

// [I-10]
func TestHints(t *testing.T) {
	t.Parallel()
	for name, servers := range map[string][]harness.Server{
		"single": {harness.Start(t, serverConfig(t, "n0", stuckAccounts))}, "cluster": startThree(t, harness.Start, stuckAccounts),
	} {
		run := func(what string, test func(s *fixture)) {
			t.Run(name+"/"+what, func(t *testing.T) {
				t.Parallel()
				s := newFixture(t, connectAsClient(t, servers[0], "app"), servers[0], fmt.Sprintf(`,"num_replicas":%d`, len(servers)))
				if len(servers) > 1 {
					s.server = servers[(int(s.leader[1]-'0')+1)%len(servers)]
				}
				test(s)
			})
		}
		run("deletion", checkDeletionIsExplained)
		run("receivers", checkReceiversAreNamed)
		run("groups", checkOtherQueueGroupsAreNamed)
	}
}

func checkDeletionIsExplained(s *fixture) {
	ask := "--stream " + s.name + " --consumer "
	s.consume(`,"inactive_threshold":50000000`)
	harness.WaitUntil(s, "the consumer is deleted", func() bool {
		var names api.ConsumerNamesResponse
		s.request("CONSUMER.NAMES."+s.name, "", &names)
		return names.Total == 0
	})
	for i := range 40 { // more of each kind than are remembered
		name, key := fmt.Sprint("churn", i), []string{"name", "durable_name"}[i%2]
		s.request("CONSUMER.CREATE."+s.name+"."+name, fmt.Sprintf(`{"stream_name":%q,"config":{%q:%q}}`, s.name, key, name), new(api.ConsumerResponse))
		s.request("CONSUMER.DELETE."+s.name+"."+name, "", new(api.SuccessResponse))
	}
	s.expectOutput(ask+"c", 2, "not found in", "it was deleted", "inactive_threshold of 50ms")
	s.expectOutput(ask+"churn38", 2, `at the request of the client "app-client" (user app)`)
	if out := s.expectOutput(ask+"churn0", 2, "not found in"); strings.Contains(out, "was deleted") {
		s.Errorf("the list has no limit: %s", out)
	}
	s.consume("")
	s.request("CONSUMER.DELETE."+s.name+".c", "", new(api.SuccessResponse))
	s.expectOutput(ask+"c", 2, `at the request of the client "app-client" (user app)`)
}

func checkReceiversAreNamed(s *fixture) {
	s.consume("")
	work := func(user string) {
		s.publish("new", 1, 1)
		nc := connectAsClient(s.T, s.server, user)
		s.answer(nc, "+ACK", s.fetch(nc, 1)...)
		s.await("it is acknowledged", func(x *api.ConsumerExplanation) bool { return x.NumAckPending == 0 })
	}
	work("app")
	work("app")
	if x := s.expect(api.CauseHealthy); strings.Contains(x.Text, "app-client") {
		s.Errorf("clients of one name are listed: %s", x.Text)
	}
	work("noget")
	s.await("both are named", func(x *api.ConsumerExplanation) bool { return strings.Contains(x.Text, "different names") })
	s.explain(api.CauseHealthy, `"app-client" (user app), "noget-client" (user noget).`)
}

func checkOtherQueueGroupsAreNamed(s *fixture) {
	s.publish("new", 1, 1)
	s.consume(`,"deliver_subject":"to.STREAM","deliver_group":"refunds"`)
	nc := connectAsClient(s.T, s.server, "app")
	testutil.Must(nc.QueueSubscribeSync("*."+s.name, "wildcard"))
	testutil.Must(nc.QueueSubscribeSync("to."+s.name, "workers"))
	s.await("the group is named", func(x *api.ConsumerExplanation) bool { return strings.Contains(x.Text, "workers") })
	x := s.explain(api.CauseNoClient, "The queue group workers subscribes to it.")
	expectText(s.T, x.Remedy, "deliver_group")
}
