package tracing_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// expectStates checks the consumer's states of the messages from firstSeq on, as midge find reports them.
func (s *fixture) expectStates(firstSeq int, want ...api.DeliveryState) {
	s.Helper()
	s.ask() // the stream has then handled what this connection has sent
	for i, state := range want {
		out, _ := s.run("--stream", s.name, "--seq", fmt.Sprint(firstSeq+i), "--json")
		var answer struct {
			Messages []struct{ Consumers []api.ConsumerMessageState }
		}
		if err := json.NewDecoder(strings.NewReader(out)).Decode(&answer); err != nil || len(answer.Messages) != 1 || len(answer.Messages[0].Consumers) != 1 {
			s.Fatalf("%v: %s", err, out)
		}
		if got := answer.Messages[0].Consumers[0]; got.State != state {
			s.Errorf("message %d: want %s, got %+v", firstSeq+i, state, got)
		}
	}
}

// A message that was given up, terminated or passed over is never called acknowledged. [I-21]
func TestOnlyAcknowledgedMessagesAreCalledSo(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, serverConfig(t, "n0", stuckAccounts))
	for name, test := range map[string]func(s *fixture){
		"ack_after_giving_up": func(s *fixture) {
			s.consume(`,"max_deliver":1`)
			s.publish("new", 2, 1)
			m := s.fetch(s.admin, 2)
			s.answer(s.admin, "-NAK", m...)
			s.answer(s.admin, "+ACK", m[1])
			s.expectStates(1, api.StateMaxDeliveries, api.StateAcknowledged)
			s.expectOutput("--stream "+s.name+" --id o-2", 0, "acknowledged: late, after the consumer had given it up")
			expectText(s.T, s.ask().Text, "1 message was given up")
		},
		"ack_all": func(s *fixture) {
			s.consume(`,"ack_policy":"all"`)
			s.publish("new", 3, 1)
			m := s.fetch(s.admin, 3)
			s.answer(s.admin, "+TERM", m[1])
			s.answer(s.admin, "+ACK", m[2])
			s.expectStates(1, api.StateAcknowledged, api.StateTerminated, api.StateAcknowledged)
		},
		"eviction": func(s *fixture) {
			s.consume(`,"max_ack_pending":2000`)
			for range 1003 {
				if err := s.admin.Publish(s.name+".new", nil); err != nil {
					s.Fatal(err)
				}
			}
			m := s.fetch(s.admin, 1003)
			s.answer(s.admin, "+TERM", m[0])
			s.answer(s.admin, "+ACK", m[1])
			s.answer(s.admin, "+TERM", m[2:1002]...)
			// The consumer has forgotten the details of the first termination.
			s.expectStates(1, api.StateTerminated, api.StateAcknowledged, api.StateTerminated)
		},
		"reset": func(s *fixture) {
			s.consume("")
			s.publish("new", 5, 1)
			m := s.fetch(s.admin, 3)
			s.answer(s.admin, "+ACK", m[0])
			s.answer(s.admin, "+TERM", m[1])
			s.request("CONSUMER.RESET."+s.name+".c", `{"seq":5}`, new(api.ConsumerResetResponse))
			s.expectStates(1, api.StateAcknowledged, api.StateTerminated, api.StateBeforeStart, api.StateBeforeStart, api.StateWaiting)
			s.request("CONSUMER.RESET."+s.name+".c", `{"seq":2}`, new(api.ConsumerResetResponse))
			s.answer(s.admin, "+ACK", s.fetch(s.admin, 3)...)
			s.expectStates(2, api.StateAcknowledged, api.StateAcknowledged, api.StateAcknowledged)
		},
		"changed_filter": func(s *fixture) {
			s.consume(`,"filter_subject":"STREAM.b"`)
			s.publish("a", 1, 1)
			s.publish("b", 1, 1)
			s.answer(s.admin, "+ACK", s.fetch(s.admin, 1)...)
			s.expectStates(1, api.StateFiltered, api.StateAcknowledged)
			s.consume(`,"filter_subject":"STREAM.*"`)
			s.expectStates(1, api.StateFiltered, api.StateAcknowledged)
		},
		"last_per_subject": func(s *fixture) {
			s.publish("a", 1, 1)
			s.publish("b", 2, 1)
			s.consume(`,"deliver_policy":"last_per_subject","filter_subject":"STREAM.*"`)
			s.expectStates(2, api.StateBeforeStart, api.StateWaiting)
			s.answer(s.admin, "+ACK", s.fetch(s.admin, 2)...)
			s.expectStates(1, api.StateAcknowledged, api.StateBeforeStart, api.StateAcknowledged)
		},
		"removal": func(s *fixture) {
			s.consume("")
			s.publish("new", 5, 1)
			s.answer(s.admin, "+ACK", s.fetch(s.admin, 3)[0])
			s.request("STREAM.MSG.DELETE."+s.name, `{"seq":2}`, new(api.SuccessResponse))
			s.request("STREAM.PURGE."+s.name, `{"seq":5}`, new(api.PurgeResponse))
			s.answer(s.admin, "+ACK", s.fetch(s.admin, 1)...)
			s.expectStates(1, api.StateAcknowledged, api.StateUnacknowledged, api.StateUnacknowledged, api.StateWaiting, api.StateAcknowledged)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
			s.command = "find"
			test(s)
		})
	}
}

// A terminated message stays so, and one that was given up counts as acknowledged late. [I-21] [I-91]
func TestStatesAfterARestart(t *testing.T) {
	t.Parallel()
	config := serverConfig(t, "n0", stuckAccounts)
	srv := harness.Start(t, config)
	s := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
	s.command = "find"
	s.consume(`,"max_deliver":1`)
	s.publish("new", 4, 1)
	m := s.fetch(s.admin, 4)
	s.answer(s.admin, "+TERM", m[1])
	s.answer(s.admin, "-NAK", m[2])
	s.ask()
	srv.Stop(t)

	s.server = harness.Start(t, config)
	s.admin = connectAsClient(t, s.server, "app")
	s.answer(s.admin, "+ACK", m[:3]...)
	s.expectStates(1, api.StateAcknowledged, api.StateTerminated, api.StateAcknowledged, api.StateUnacknowledged)
}

// The timeline does not leave it at a timeout if the client has acknowledged, and was denied that. [I-90]
func TestTimelineShowsDeniedAck(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, serverConfig(t, "n0", stuckAccounts))
	s := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
	s.command = "find"
	s.consume(`,"ack_wait":100000000`)
	s.publish("new", 1, 1)
	nc := connectAsClient(t, srv, "noack")
	s.answer(nc, "+ACK", s.fetch(nc, 1)...)
	s.awaitCause(api.CauseAckDenied)
	s.answer(s.admin, "+ACK", s.fetch(s.admin, 1)...)
	s.awaitCause(api.CauseHealthy)
	out, _ := s.run("--stream", s.name, "--seq", "1")
	t.Log(out)
	if !strings.Contains(out, "timed out, acknowledgement denied") || strings.Count(out, "acknowledgement denied") != 1 {
		t.Error("want the denial beside the first attempt only")
	}
}
