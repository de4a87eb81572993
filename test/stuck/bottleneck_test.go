package stuck_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/test/harness"
)

// expectBottleneck repeats step until the consumer falls behind with the phrase in its text, and then checks the remedy.
func (s *fixture) expectBottleneck(step func(), phrase, remedy string) {
	s.Helper()
	var last *api.ConsumerExplanation
	s.await(phrase, func(x *api.ConsumerExplanation) bool {
		last = x
		step()
		return x.Cause == api.CauseFallingBehind && strings.Contains(x.Text, phrase)
	})
	s.Log(last.Text, last.Remedy)
	isRedundant := func(n api.Note) bool { return n.Kind != api.NoteTimedOut && n.Kind != api.NoteMemory }
	if expectPhrases(s.T, last.Remedy, remedy); strings.HasPrefix(last.Remedy, "Add clients") || slices.ContainsFunc(last.Notes, isRedundant) {
		s.Errorf("%+v", last)
	}
}

// [I-10]
func TestBottleneckIsNamed(t *testing.T) {
	t.Parallel()
	srv := harness.StartBinary(t, serverConfig(t, "n0", accounts))
	t.Run("rate_limit", func(t *testing.T) {
		s := newFixture(t, connect(t, srv, "app"), srv, `,"max_msg_size":1024`)
		s.bind(`,"ack_policy":"none","rate_limit_bps":16000`)
		s.expectBottleneck(func() { s.publish("new", 4, 500) }, "rate_limit_bps holds deliveries to 16,000 bits (2,000 bytes) a second", "bits, not bytes")
	})
	t.Run("one_at_a_time", func(t *testing.T) {
		s := newFixture(t, connect(t, srv, "app"), srv, "")
		sub := s.bind(`,"max_ack_pending":1`)
		s.expectBottleneck(func() {
			s.publish("new", 4, 1)
			s.answer(s.admin, "+ACK", harness.Next(s, sub))
		}, "max_ack_pending of 1", "More clients do not help")
	})
	t.Run("small_batches", func(t *testing.T) {
		s := newFixture(t, connect(t, srv, "app"), srv, "")
		s.consume(`,"max_batch":2`)
		s.expectBottleneck(func() {
			s.publish("new", 6, 1)
			s.answer(s.admin, "+ACK", s.fetch(s.admin, 2)...)
		}, "No pull request is waiting", "max_batch")
	})
	t.Run("replay", func(t *testing.T) {
		s := newFixture(t, connect(t, srv, "app"), srv, "")
		// The messages that it replays have come more slowly than the new ones do.
		pace := time.NewTicker(200 * time.Millisecond)
		defer pace.Stop()
		for range 25 {
			<-pace.C
			s.publish("new", 1, 1)
		}
		s.bind(`,"ack_policy":"none","replay_policy":"original"`)
		s.expectBottleneck(func() { s.publish("new", 2, 1) }, "replay_policy original", "replay_policy instant")
	})
	t.Run("backoff", func(t *testing.T) {
		s := newFixture(t, connect(t, srv, "app"), srv, "")
		nc := connect(t, srv, "app")
		must(nc.Subscribe("to."+s.name, func(m *nats.Msg) {
			if must(m.Metadata()).NumDelivered > 1 {
				m.Ack()
			}
		}))
		harness.Flush(t, nc)
		s.consume(`,"deliver_subject":"to.STREAM","max_ack_pending":2,"max_deliver":9,"backoff":[100000000,60000000000]`)
		s.expectBottleneck(func() { s.publish("new", 4, 1) }, "its backoff puts off their redelivery by up to 1m0s", "shorten backoff")
	})
	t.Run("flow_control", func(t *testing.T) {
		s := newFixture(t, connect(t, srv, "app"), srv, `,"storage":"memory"`)
		// Without acknowledgements, progress would come in bursts that double with the window, and hide the trend for seconds.
		sub := s.bind(`,"max_ack_pending":-1,"flow_control":true,"idle_heartbeat":60000000000`)
		s.expectBottleneck(func() {
			s.publish("new", 4, 64<<10)
			if m := harness.Next(s, sub); len(m.Data) == 0 {
				s.answer(s.admin, "", m)
			} else {
				s.answer(s.admin, "+ACK", m)
			}
		}, "Flow control holds deliveries back", "read faster")
	})
	t.Run("nak_delay", func(t *testing.T) {
		s := newFixture(t, connect(t, srv, "app"), srv, "")
		sub := s.bind(`,"max_ack_pending":1`)
		s.publish("new", 2, 1)
		s.answer(s.admin, `-NAK {"delay":3600000000000}`, harness.Next(s, sub))
		s.expect(api.CauseMaxAckPending, "the delay that a client has asked for with NAK")
	})
}
