package tracing_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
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
			sender = "from a publisher on or behind server N0"
		}
		text := s.run(t, 0, "--id", "retry").Stdout()
		expectText(t, text, "; sent again at ", ", a duplicate, "+sender+"\n")
		if strings.Contains(text, "unknown") {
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
		expectText(t, s.run(t, notDone, "--id", "gone").Stdout(), "a retry or another message is unknown", "which is gone")
		// The comparison would let this user guess the payload. [I-3]
		if text := s.run(t, notDone, as("blind", "--stream", "SECRET", "--seq", "2", "--json")...).Stdout(); strings.Contains(text, "differs") {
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
	expectText(t, s.run(t, 0, "--id", "well").Stdout(), "Other accounts and plain subscribers", "  midge explain S.a --account SHOP --server nats://")
	expectText(t, s.run(t, notDone, as("partner", "--id", "well", "--js-api-prefix", "JS.SHOP.API")...).Stdout(), " --account ACCOUNT --server nats://")
	expectText(t, s.run(t, 1, "--id", "absent").Stdout(), "search with --stream and --seq")
	expectText(t, s.run(t, 1, "--subject", "S.b").Stdout(), "  midge explain S.b --account SHOP --server nats://")
	expectText(t, s.run(t, 1, "--header", "A:b").Stdout(), "never reached a stream is found only with --id")

	publishCore(t, s.js.Conn(), "nobody.listens", "lost")
	check(t, s.js.Conn().Flush())
	if text := s.run(t, 1, "--id", "lost").Stdout(); !strings.Contains(text, "Remedy: Check that the subscriber runs") ||
		strings.Contains(text, "midge explain") {
		t.Errorf("want a remedy instead of a command in:\n%s", text)
	}
}

// The text names the setting that has kept a message from its client. [I-1]
func TestCausesInConfiguration(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S", MaxMsgSize: 200})
	all := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "all", FilterSubject: "S.a", AckPolicy: jetstream.AckAllPolicy})
	none := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "none", FilterSubject: "S.b", AckPolicy: jetstream.AckNonePolicy})
	s.publish(t, "S.a", "skipped")
	s.publish(t, "S.a", "later")
	s.publish(t, "S.b", "sent")
	s.publish(t, "S.c", "unmatched")
	next(t, all)
	check(t, next(t, all).DoubleAck(t.Context()))
	next(t, none)
	expectText(t, s.run(t, notDone, "--id", "skipped").Stdout(), "perhaps only by the acknowledgement of a later message, because ack_policy is all")
	expectText(t, s.run(t, notDone, "--id", "sent").Stdout(), "by its delivery, because ack_policy is none")
	expectText(t, s.run(t, 0, "--id", "unmatched").Stdout(), "No consumer's filter matches this message")

	if _, err := s.js.Publish(t.Context(), "S.a", make([]byte, 300), jetstream.WithMsgID("large")); err == nil {
		t.Fatal("the stream has taken the large message")
	}
	expectText(t, s.run(t, 1, "--id", "large").Stdout(),
		"stream_limits: it is larger than the stream allows", "max_msg_size is 200, and it has 332 bytes", "Remedy: Raise the stream's max_msg_size")
}

func TestRequestExceedsMaxPayload(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "max_payload: 1024")
	s.createStream(t, jetstream.StreamConfig{Name: "S"})
	expectText(t, s.run(t, 2, "--header", "A:"+strings.Repeat("x", 1024)).Stderr(), "raise max_payload")
}

// A stream that a single server could not open is named, although the usual list of names lacks it. [I-1]
func TestUnopenedStream(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	config := fmt.Sprintf("jetstream { store_dir: %q }\n%s", dir, findAccounts)
	s := &system{servers: []harness.Server{harness.StartEmbedded(t, config)}}
	s.js = s.connect(t, "app")
	for _, name := range []string{"BROKEN", "WELL"} {
		s.createStream(t, jetstream.StreamConfig{Name: name})
		s.publish(t, name+".a", name)
	}
	s.servers[0].Stop(t)
	files := must[[]string](t)(filepath.Glob(filepath.Join(dir, "jetstream", "SHOP", "BROKEN", "*.meta")))
	for _, name := range files {
		check(t, os.WriteFile(name, []byte("junk"), 0o600))
	}
	s.servers[0] = harness.StartEmbedded(t, config)
	expectText(t, s.run(t, 2, "--id", "BROKEN").Stdout(), "Unknown: cannot search stream BROKEN: ", "offline")
	a := s.find(t, notDone, "--id", "WELL")
	a.expect(t, "WELL:1")
	if len(a.Unknown) != 1 || a.Unknown[0].Stream != "BROKEN" {
		t.Errorf("%+v", a)
	}
}

// A lock that is taken is no loss. [I-23]
func TestFailedCreateInBucket(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	locks := must[jetstream.KeyValue](t)(s.js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "locks"}))
	must[uint64](t)(locks.Create(t.Context(), "a", nil))
	if _, err := locks.Create(t.Context(), "a", nil); err == nil {
		t.Fatal("the key was created twice")
	}
	if text := s.run(t, 0, "--subject", "$KV.locks.a").Stdout(); !strings.Contains(text, "another writer of the key was first") ||
		strings.Contains(text, "Remedy") {
		t.Error(text)
	}
}
