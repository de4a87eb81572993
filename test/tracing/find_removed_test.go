package tracing_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// What is said about a message that is gone. The cases share a server. [I-21] [I-22] [I-23]
func TestRemovedMessages(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")

	t.Run("filters alternate", func(t *testing.T) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "W", Retention: jetstream.WorkQueuePolicy})
		s.fill(t, "W", 2000)
		for _, c := range []jetstream.Consumer{
			createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "1", FilterSubject: "W.1"}),
			createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "2", FilterSubject: "W.2"}),
		} {
			for m := range must[jetstream.MessageBatch](t)(c.Fetch(200)).Messages() {
				check(t, m.Ack())
			}
		}
		awaitMessages(t, stream, 1600)
		s.find(t, 0, "--stream", "W", "--seq", "1").expect(t, "W:1").expectStates(t, map[string]string{"1": "acknowledged", "2": "filtered"})
	})

	t.Run("narrowed", func(t *testing.T) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "N"})
		s.publish(t, "N.a", "n")
		check(t, stream.DeleteMsg(t.Context(), 1))
		s.find(t, 1, "--id", "n", "--subject", "other.x").expect(t, "")
		s.find(t, 1, "--stream", "N", "--seq", "1", "--subject", "other.x").expect(t, "")
		s.find(t, 1, "--stream", "N", "--seq", "1", "--since", "0s").expect(t, "")
		for args, want := range map[string]bool{
			"--id n --subject N.> --since 1h": false, "--id n --subject N.b": true, "--stream N --seq 1 --until 1h": true, "--stream N --seq 1": false,
		} {
			if m := s.find(t, 0, strings.Fields(args)...).expect(t, "N:1"); m.Unverified != want {
				t.Errorf("%s: %+v", args, m)
			}
		}
	})

	t.Run("large purge", func(t *testing.T) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "P"})
		var used []string
		for i := range 10 {
			used = append(used, fmt.Sprint("P.", i))
		}
		for name, filters := range map[string][]string{"covering": {"P.>"}, "counted": used, "doubtful": {"P.5"}, "other": {"P.x"}} {
			createConsumer(t, stream, jetstream.ConsumerConfig{Durable: name, FilterSubjects: filters})
		}
		s.fill(t, "P", 2000)
		check(t, stream.Purge(t.Context()))
		m := s.find(t, 1, "--stream", "P", "--seq", "1505").expect(t, "P:1505") // too late for a record of its own
		m.expectStates(t, map[string]string{"covering": "waiting", "counted": "waiting", "doubtful": "waiting", "other": "filtered"})
		for _, c := range m.Consumers {
			if c.Missed != (c.Name != "other") || c.Uncertain != (c.Name == "doubtful") {
				t.Errorf("%+v", c)
			}
		}
	})

	t.Run("replaced value", func(t *testing.T) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "KV_b", MaxMsgsPerSubject: 1})
		createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "watcher", AckPolicy: jetstream.AckNonePolicy})
		s.publish(t, "KV_b.key", "")
		s.publish(t, "KV_b.key", "")
		expectText(t, s.run(t, 0, "--stream", "KV_b", "--seq", "1").Stdout(), "a newer value has replaced it")
	})

	t.Run("no permit", func(t *testing.T) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "SECRET", MaxMsgs: 1})
		createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "telltale", FilterSubject: "SECRET.a"})
		s.publish(t, "SECRET.a", "")
		s.publish(t, "SECRET.b", "")
		if text := s.run(t, 1, as("blind", "--stream", "SECRET", "--seq", "1", "--json")...).Stdout(); strings.Contains(text, "telltale") {
			t.Errorf("the output names the consumer whose filter matches:\n%s", text)
		}
	})

	t.Run("restored", func(t *testing.T) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "R"})
		s.fill(t, "R", 3)
		check(t, next(t, createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "picky"})).Term())
		createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "filtered", FilterSubject: "R.2"})
		check(t, stream.DeleteMsg(t.Context(), 2))
		s.backUpAndRestore(t, "R")
		s.find(t, 1, "--id", "R-1").expect(t, "R:1").expectStates(t, map[string]string{"picky": "terminated", "filtered": "filtered"})
		m := s.find(t, 1, "--stream", "R", "--seq", "2").expect(t, "R:2")
		m.expectStates(t, map[string]string{"picky": "waiting", "filtered": "waiting"})
		if m.RemovedBy != "unknown" || !m.Consumers[0].Uncertain {
			t.Errorf("%+v", m)
		}
	})
}

// backUpAndRestore replaces a stream by its backup, which must fit into one chunk.
func (s *system) backUpAndRestore(t *testing.T, stream string) {
	t.Helper()
	nc := s.js.Conn()
	chunks := harness.Subscribe(t, nc, "chunks")
	harness.Request(t, nc, "$JS.API.STREAM.SNAPSHOT."+stream, `{"deliver_subject":"chunks"}`)
	archive := harness.Next(t, chunks).Data
	check(t, s.js.DeleteStream(t.Context(), stream))
	var resp struct {
		Subject string `json:"deliver_subject"`
	}
	harness.RequestJSON(t, nc, "$JS.API.STREAM.RESTORE."+stream, `{"config":{"num_replicas":1}}`, &resp)
	must[*nats.Msg](t)(nc.Request(resp.Subject, archive, timeout))
	harness.Request(t, nc, resp.Subject, "")
}

// A tracing domain hides who has asked for a removal. [I-3]
func TestTracingDomainHidesRequester(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "trace { domain: inner, view: opaque }")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
	s.publish(t, "S.a", "")
	check(t, stream.Purge(t.Context()))
	if m := s.find(t, 0, as("deaf", "--stream", "S", "--seq", "1")...).expect(t, "S:1"); m.RemovedBy != "purge" || m.RequestedBy.Name+m.RequestedBy.User != "" {
		t.Errorf("%+v", m)
	}
}

// The message that has rolled another up is named, and its subject and id only with a permit. [I-3] [I-22]
func TestRollupIsNamed(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		for name, scope := range map[string]string{"SECRET": "all", "ONE": "sub"} {
			s.createStream(t, jetstream.StreamConfig{Name: name, AllowRollup: true})
			s.publish(t, name+".a", "")
			s.publish(t, name+".b", "")
			s.publish(t, name+".a", "snapshot", "Nats-Rollup", scope)
			text := s.run(t, 0, "--stream", name, "--seq", "1").Stdout()
			expectText(t, text, "removed by a rollup", "The rollup was "+name+" 3, id snapshot, on "+name+".a. Its header Nats-Rollup: "+scope,
				"allow_rollup_hdrs")
			if strings.Contains(text, "SUBJECT") || strings.Contains(text, "publish with Nats-Rollup: sub") != (scope == "all") {
				t.Errorf("wrong advice:\n%s", text)
			}
		}
		expectText(t, s.run(t, notDone, as("blind", "--stream", "SECRET", "--seq", "1")...).Stdout(), "The rollup was SECRET 3.\n")
	})
}

// A stream that was created again knows nothing of its earlier messages, so the output gives its age. [I-1]
func TestRecreatedStream(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	config := jetstream.StreamConfig{Name: "M", Storage: jetstream.MemoryStorage}
	s.createStream(t, config)
	s.publish(t, "M.a", "old")
	check(t, s.js.DeleteStream(t.Context(), "M"))
	s.createStream(t, config)
	s.publish(t, "M.a", "new")
	want := []string{"Stream M was created at ", "just after its server started; it has memory storage", "its sequences began again"}
	expectText(t, s.run(t, 1, "--id", "old").Stdout(), want...)
	expectText(t, s.run(t, 0, "--stream", "M", "--seq", "1").Stdout(), want...)
	if text := s.run(t, 0, "--id", "new").Stdout(); strings.Contains(text, "was created") {
		t.Errorf("the age of the stream is beside the point:\n%s", text)
	}
	c := harness.StartCommand(t, "explain", "--stream", "M", "-s", s.servers[0].URL(), "--user", "app", "--password", "app")
	if status := c.Wait(t); status != 0 {
		t.Errorf("exit status %d", status)
	}
	expectText(t, c.Stdout(), "has memory storage, and its server started", "It was created just after that")

	check(t, must[jetstream.Stream](t)(s.js.Stream(t.Context(), "M")).Purge(t.Context()))
	if text := s.run(t, 0, "--stream", "M", "--seq", "1").Stdout(); strings.Contains(text, "was created") {
		t.Errorf("the purge explains it:\n%s", text)
	}
}
