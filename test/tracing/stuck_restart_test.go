package tracing_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/jetstream/api"
)

// seenFaults has faults that happen once, so that a later leader cannot see them for itself.
var seenFaults = map[string]struct {
	stream, consumer string
	cause            func(*fixture)
	phrase           string
}{
	"full": {`,"max_msgs":2,"discard":"new"`, "", func(s *fixture) { s.send("new", 1, nil) }, "the stream refused 1 message"},
	"lost": {`,"max_msgs":1`, "", func(*fixture) {}, "max_msgs removed 1 message that it had not delivered"},
	"ack":  {"", `,"ack_wait":600000000000`, denyAck, "may not publish to $JS.ACK."},
	"pull": {"", `,"max_batch":1`, func(s *fixture) { s.pull(s.admin, "5") }, "(max_batch)"},
	"given_up": {"", `,"max_deliver":2`, func(s *fixture) {
		for range 2 {
			s.answer(s.admin, "-NAK", s.fetch(s.admin, 2)...)
		}
	}, "until max_deliver, because the client answers with NAK"},
	"late": {"", `,"max_deliver":1,"ack_wait":1000000`, func(s *fixture) {
		msgs := s.fetch(s.admin, 2)
		s.await("they are given up", func(x *api.ConsumerExplanation) bool { return x.NumAckPending == 0 })
		s.answer(s.admin, "+ACK", msgs...)
	}, "(2 were late)"},
	"kicked": {"", `,"ack_policy":"none"`, func(s *fixture) {
		nc := harness.Connect(s, s.server, nats.UserInfo("app", "app"), nats.Name(s.name), nats.NoReconnect())
		s.fetch(nc, 1)
		kick(s.T, s.server, nc)
	}, "an operator kicked it"},
}

func denyAck(s *fixture) {
	nc := connectAsClient(s.T, s.server, "noack")
	s.answer(nc, "+ACK", s.fetch(nc, 1)...)
}

func (s *fixture) restart(config string) {
	s.server.Stop(s)
	s.server = harness.Start(s, config)
	s.admin = connectAsClient(s.T, s.server, "app")
}

func (s *fixture) expectFailure(phrase string) {
	s.Helper()
	s.await("it fails", func(x *api.ConsumerExplanation) bool { return diagnosis.Fails(&x.Diagnosis) })
	s.expectOutput("--stream "+s.name, 1, phrase)
}

func (s *fixture) leaderIndex() int { return slices.Index([]string{"n0", "n1", "n2"}, s.leader) }

// [I-12]
func TestEvidenceOutlastsRestarts(t *testing.T) {
	t.Parallel()
	for name, fault := range seenFaults {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := serverConfig(t, "n0", stuckAccounts)
			srv := harness.Start(t, config)
			s := newFixture(t, connectAsClient(t, srv, "app"), srv, fault.stream)
			s.consume(fault.consumer)
			s.publish("new", 2, 1)
			fault.cause(s)
			s.expectFailure(fault.phrase)
			s.restart(config)
			s.restart(config)
			s.expectFailure(fault.phrase)
		})
	}
}

// [I-12]
func TestEvidenceOutlastsAStepDown(t *testing.T) {
	t.Parallel()
	servers := startThree(t, harness.Start, stuckAccounts)
	for name, fault := range seenFaults {
		t.Run(name, func(t *testing.T) {
			s := newFixture(t, connectAsClient(t, servers[0], "app"), servers[0], fault.stream+`,"num_replicas":3`)
			s.server = servers[s.leaderIndex()]
			s.admin = connectAsClient(t, s.server, "app")
			s.consume(fault.consumer)
			s.publish("new", 2, 1)
			fault.cause(s)
			s.expectFailure(fault.phrase)
			s.request("STREAM.LEADER.STEPDOWN."+s.name, "", new(api.SuccessResponse))
			harness.WaitUntil(t, "another server leads", func() bool {
				var info api.StreamInfoResponse
				err := tryRequest(s.admin, "STREAM.INFO."+s.name, "", &info)
				return err == nil && info.Cluster.Leader != "" && info.Cluster.Leader != s.leader
			})
			s.expectFailure(fault.phrase)
		})
	}
}

// A remedy that has come with the restart is not given again. [I-12]
func TestRestartLiftsADenial(t *testing.T) {
	t.Parallel()
	config := serverConfig(t, "n0", stuckAccounts)
	srv := harness.Start(t, config)
	s := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
	s.consume(`,"ack_wait":600000000000`)
	s.publish("new", 1, 1)
	nc := connectAsClient(t, srv, "noack")
	msgs := s.fetch(nc, 1)
	s.answer(nc, "+ACK", msgs...)
	s.awaitCause(api.CauseAckDenied)

	s.restart(strings.Replace(config, "$JS.ACK.>", "other", 1))
	nc = connectAsClient(t, s.server, "noack")
	if x := s.explain(api.CauseAckDenied, "Its permissions allow that now"); !slices.Contains(x.Unknown, api.CauseAckLate) {
		t.Errorf("before any acknowledgement, only %v are unknown", x.Unknown)
	}
	s.answer(nc, "+ACK", msgs...)
	s.expect(api.CauseHealthy)
}

// [I-14]
func TestStreamOfAMissingServerIsCounted(t *testing.T) {
	t.Parallel()
	servers := startThree(t, harness.StartBinary, stuckAccounts)
	s := newFixture(t, connectAsClient(t, servers[0], "app"), servers[0], "")
	i := s.leaderIndex()
	servers[i].Stop(t)
	a, b := servers[(i+1)%3], servers[(i+2)%3]
	harness.WaitUntil(t, "one of the others counts it", func() bool {
		return metric(t, a, api.CauseNoLeader)+metric(t, b, api.CauseNoLeader) == "1"
	})
}
