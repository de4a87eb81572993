package stuck_test

import (
	"strings"
	"testing"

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
	if expectPhrases(s.T, last.Remedy, remedy); strings.HasPrefix(last.Remedy, "Add clients") || len(last.Notes) > 0 {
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
	t.Run("nak_delay", func(t *testing.T) {
		s := newFixture(t, connect(t, srv, "app"), srv, "")
		sub := s.bind(`,"max_ack_pending":1`)
		s.publish("new", 2, 1)
		s.answer(s.admin, `-NAK {"delay":3600000000000}`, harness.Next(s, sub))
		s.expect(api.CauseMaxAckPending, "the delay that a client has asked for with NAK")
	})
}
