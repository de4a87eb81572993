package find_test

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

// A duplicate is a loss if it is another message, and not if it is a retry. [I-1] [I-23]
func TestDuplicates(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "SECRET"})
		for _, id := range []string{"retry", "payload", "subject", "gone"} {
			s.publish(t, "SECRET.a", id)
		}
		check(t, stream.DeleteMsg(t.Context(), 4))
		s.publish(t, "SECRET.a", "retry", "Attempt", "2")
		must[*jetstream.PubAck](t)(s.js.Publish(t.Context(), "SECRET.a", []byte("other"), jetstream.WithMsgID("payload")))
		s.publish(t, "SECRET.b", "subject")
		s.publish(t, "SECRET.b", "gone")

		sender := "from client mailer (user app)"
		if len(s.servers) > 1 && stream.CachedInfo().Cluster.Leader != "N0" {
			sender = "from a publisher behind router N0"
		}
		text := s.run(t, 0, "--id", "retry").Stdout()
		if expectText(t, text, "; sent again at ", ", a duplicate, "+sender+"\n"); strings.Contains(text, "unknown") {
			t.Errorf("the retry was not compared:\n%s", text)
		}
		for _, part := range []string{"payload", "subject"} {
			text := s.run(t, 1, "--id", part).Stdout()
			expectText(t, text, "ANOTHER message with the same id was discarded", "its "+part+" differs", sender, "Remedy: Publish the discarded message again")
			if strings.Contains(text, "sent again") {
				t.Errorf("another message is called a retry:\n%s", text)
			}
		}
		expectText(t, s.run(t, 1, "--subject", "SECRET.b").Stdout(), "ANOTHER message", "the original is SECRET 3")
		expectText(t, s.run(t, 0, "--id", "gone").Stdout(), "a retry or another message is unknown", "which is gone")
		// The comparison would let this user guess the payload. [I-3]
		if text := s.run(t, 0, as("blind", "--stream", "SECRET", "--seq", "2", "--json")...).Stdout(); strings.Contains(text, "differs") {
			t.Errorf("a user who may not get the message sees the comparison:\n%s", text)
		}
	})
}

// A result that explains no missing message ends with a command that sees more.
func TestNextCommand(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	s.createStream(t, jetstream.StreamConfig{Name: "S"})
	s.publish(t, "S.a", "well")
	expectText(t, s.run(t, 0, "--id", "well").Stdout(), "Other accounts and plain subscribers", "  midge explain S.a --account SHOP\n")
	expectText(t, s.run(t, 0, as("partner", "--id", "well", "--js-api-prefix", "JS.SHOP.API")...).Stdout(), " --account ACCOUNT\n")
	expectText(t, s.run(t, 1, "--id", "absent").Stdout(), "  midge explain SUBJECT --account SHOP\n")
	expectText(t, s.run(t, 1, "--subject", "S.b").Stdout(), "  midge explain S.b --account SHOP\n")
	expectText(t, s.run(t, 1, "--header", "A:b").Stdout(), "never reached a stream is found only with --id")

	publishCore(t, s.js.Conn(), "nobody.listens", "lost")
	check(t, s.js.Conn().Flush())
	if text := s.run(t, 1, "--id", "lost").Stdout(); !strings.Contains(text, "Remedy: Check the spelling") || strings.Contains(text, "midge explain") {
		t.Errorf("want a remedy instead of a command in:\n%s", text)
	}
}
