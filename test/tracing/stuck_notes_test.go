package tracing_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// expectNote waits for a note, and checks the phrases and the exit status of the command, with and without --consumer.
func (s *fixture) expectNote(kind api.NoteKind, status int, phrases ...string) string {
	s.Helper()
	s.await("there is a note "+string(kind), func(x *api.ConsumerExplanation) bool {
		return slices.ContainsFunc(x.Notes, func(n api.Note) bool { return n.Kind == kind })
	})
	s.expectOutput("--stream "+s.name, status, phrases...)
	return s.expectOutput("--stream "+s.name+" --consumer c", status, phrases...)
}

// send publishes a message that the stream may refuse, and waits for the response.
func (s *fixture) send(token string, size int, header nats.Header) {
	s.Helper()
	if _, err := s.admin.RequestMsg(&nats.Msg{Subject: s.name + "." + token, Header: header, Data: make([]byte, size)}, 10*time.Second); err != nil {
		s.Fatal(err)
	}
}

// handle fetches and acknowledges n messages.
func (s *fixture) handle(n int) {
	s.Helper()
	s.answer(s.admin, "+ACK", s.fetch(s.admin, n)...)
	s.await("they are acknowledged", func(x *api.ConsumerExplanation) bool { return x.NumAckPending == 0 })
}

// bind creates a push consumer with a subscriber, which stays healthy however long the test takes.
func (s *fixture) bind(options string) *nats.Subscription {
	s.Helper()
	sub := harness.Subscribe(s, s.admin, "to."+s.name)
	s.consume(`,"deliver_subject":"to.STREAM"` + options)
	return sub
}

// [I-15]
func TestNotes(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, serverConfig(t, "n0", stuckAccounts))
	for name, c := range map[string]struct {
		stream string
		test   func(s *fixture)
	}{
		"uneventful": {"", func(s *fixture) {
			s.consume("")
			s.publish("new", 2, 1)
			s.handle(2)
			if out := s.expectOutput("--stream "+s.name+" --consumer c", 0, "is healthy"); strings.Count(out, "\n") != 1 {
				s.Errorf("more than one line: %s", out)
			}
		}},
		"recreated": {"", checkRecreation},
		"reset": {"", func(s *fixture) {
			s.consume("")
			s.publish("new", 2, 1)
			s.request("CONSUMER.RESET."+s.name+".c", `{"seq":3}`, new(api.ConsumerResponse))
			s.expectNote(api.NoteReset, 0, "from sequence 1 to 3", "skips")
		}},
		"full": {`,"max_msgs":1,"discard":"new"`, func(s *fixture) {
			s.bind(`,"ack_policy":"none"`)
			s.publish("new", 3, 1)
			s.expectNote(api.NoteRefused, 1, "refused 2 messages", "max_msgs is 1", `"app-client"`, "stored nothing since")
			s.request("STREAM.PURGE."+s.name, "", new(api.PurgeResponse))
			s.send("new", 1, nil)
			s.expectNote(api.NoteRefused, 0, "refused 2 messages")
		}},
		"large": {`,"max_msg_size":10`, func(s *fixture) {
			s.consume("")
			s.send("new", 11, nil)
			s.expectNote(api.NoteRefused, 0, "max_msg_size is 10, and it has 11 bytes")
		}},
		"expected": {"", func(s *fixture) {
			s.bind(`,"ack_policy":"none"`)
			s.publish("new", 1, 1)
			s.send("new", 1, nats.Header{"Nats-Expected-Last-Msg-Id": {"other"}})
			s.expectNote(api.NoteRefused, 0, "wrong last msg ID: o-1")
			s.flags = []string{"--user", "noget", "--password", "noget"}
			for _, args := range []string{"", " --consumer c"} {
				if out := s.expectOutput("--stream "+s.name+args, 0, "wrong last msg ID."); strings.Contains(out, "o-1") {
					s.Errorf("an id is shown: %s", out)
				}
			}
		}},
		"duplicates": {"", func(s *fixture) {
			s.bind(`,"ack_policy":"none"`)
			s.publish("new", 1, 1)
			s.send("new", 2, nats.Header{"Nats-Msg-Id": {"o-1"}})
			s.expectNote(api.NoteDuplicates, 0, "discarded 1 message", "payload differs")
		}},
		"interest": {`,"retention":"interest"`, func(s *fixture) {
			s.publish("new", 2, 1)
			s.expectOutput("--stream "+s.name, 0, "discarded 2 messages", "interest retention", "There are no consumers")
		}},
		"gap": {`,"retention":"workqueue"`, func(s *fixture) {
			s.consume(`,"filter_subject":"STREAM.new"`)
			s.publish("old", 2, 1)
			s.publish("new", 1, 1)
			s.handle(1)
			s.expectNote(api.NoteUnclaimed, 0, "2 messages that no consumer's filter matches")
			// Matching more subjects would hold up the publishers. [I-3]
			for i := range 10_000 {
				if err := s.admin.Publish(fmt.Sprint(s.name, ".old-", i), nil); err != nil {
					s.Fatal(err)
				}
			}
			s.publish("old", 1, 1)
			if notes := s.explain(api.CauseHealthy).Notes; len(notes) > 0 {
				s.Errorf("with 10,001 subjects: %+v", notes)
			}
		}},
		"ended": {"", func(s *fixture) {
			s.consume(`,"max_deliver":1`)
			s.publish("new", 3, 1)
			msgs := s.fetch(s.admin, 3)
			s.answer(s.admin, "-NAK", msgs[0])
			s.answer(s.admin, "+TERM", msgs[1:]...)
			s.await("all have ended", func(x *api.ConsumerExplanation) bool { return x.NumAckPending == 0 })
			out := s.expectNote(api.NoteGivenUp, 1, "give up message 1", "terminated 2 messages, last message 3", "app-client")
			expectText(s.T, out, "midge find --stream "+s.name+" --seq 1 --server "+s.server.URL()+" --user app --password PASSWORD\n")
		}},
		"evicted": {`,"max_msgs":2`, func(s *fixture) {
			s.consume("")
			s.publish("new", 5, 1)
			out := s.expectNote(api.NoteRemoved, 1, "max_msgs removed 3 messages")
			expectText(s.T, out, "\nProblem: the stream's max_msgs removed", "or raise the limit")
			s.handle(2)
			s.expectNote(api.NoteRemoved, 0, "max_msgs removed 3 messages")
		}},
		"expired": {`,"max_age":100000000`, func(s *fixture) {
			s.consume("")
			s.publish("new", 2, 1)
			s.await("they have expired", func(x *api.ConsumerExplanation) bool { return x.NumPending == 0 })
			s.expectNote(api.NoteRemoved, 0, "max_age removed 2 messages")
		}},
		"purged": {"", func(s *fixture) {
			s.consume("")
			s.publish("new", 100, 1)
			s.handle(1)
			s.request("STREAM.PURGE."+s.name, "", new(api.PurgeResponse))
			s.expectNote(api.NoteRemoved, 0, "a purge removed 99 messages")
		}},
		"crashed": {"", func(s *fixture) {
			s.consume(`,"ack_wait":3600000000000`)
			s.publish("new", 1, 1)
			nc := connectAsClient(s.T, s.server, "app")
			s.fetch(nc, 1)
			nc.Close()
			s.expectNote(api.NoteHeld, 0, "has disconnected with 1 message")
		}},
		"backoff": {"", func(s *fixture) {
			sub := s.bind(`,"backoff":[50000000,3600000000000],"max_deliver":5`)
			s.publish("new", 1, 1)
			harness.Next(s, sub)
			s.answer(s.admin, "+ACK", harness.Next(s, sub))
			s.expectNote(api.NoteTimedOut, 0, "backoff 50ms, 1h0m0s")
		}},
		"delayed": {"", func(s *fixture) {
			s.consume("")
			s.publish("new", 1, 1)
			s.answer(s.admin, `-NAK {"delay":3600000000000}`, s.fetch(s.admin, 1)...)
			s.expectNote(api.NotePaced, 0, "1 message waits for the delay")
		}},
		"rate": {`,"max_msg_size":2000`, func(s *fixture) {
			s.publish("new", 5, 1000)
			s.bind(`,"ack_policy":"none","rate_limit_bps":8`)
			s.expectNote(api.NotePaced, 0, "rate_limit_bps")
		}},
		"pinned": {"", func(s *fixture) {
			s.consume(`,"priority_policy":"pinned_client","priority_groups":["g"],"ack_wait":3600000000000`)
			s.publish("new", 1, 1)
			harness.Next(s, s.pull(s.admin, `{"batch":1,"group":"g"}`))
			s.pull(s.admin, `{"batch":1,"group":"g"}`)
			s.expectNote(api.NotePaced, 0, "pinned_client passes over 1")
		}},
		"outside": {"", func(s *fixture) {
			s.consume(`,"filter_subject":"elsewhere.>"`)
			s.expectNote(api.NoteFilter, 1, "matches none of the stream's subjects", "never had a message")
		}},
		"transform": {`,"subject_transform":{"src":">","dest":"eu.>"}`, func(s *fixture) {
			s.consume(`,"filter_subject":"STREAM.new"`)
			s.publish("new", 1, 1)
			s.expectOutput("--stream "+s.name+" --consumer c", 1, "filter_matches_nothing", "as eu.> (subject_transform)")
		}},
		"settings": {"", func(s *fixture) {
			s.publish("new", 2, 1)
			s.consume(`,"deliver_policy":"new","headers_only":true`)
			s.explain(api.CauseHealthy, "before sequence 3 (deliver_policy new)", "headers_only")
		}},
		"late": {`,"retention":"interest"`, func(s *fixture) {
			s.publish("new", 1, 1)
			s.consume("")
			s.command = "find"
			s.expectOutput("--stream "+s.name+" --seq 1", 1, "the consumer was created at ", "the message was gone by then")
		}},
		"sources": {"", checkSources},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.test(newFixture(t, connectAsClient(t, srv, "app"), srv, c.stream))
		})
	}
}

func checkRecreation(s *fixture) {
	s.publish("new", 2, 1)
	s.consume("")
	for range 2 {
		s.handle(2)
		s.request("CONSUMER.DELETE."+s.name+".c", "", new(api.SuccessResponse))
		s.consume("")
	}
	s.handle(2)
	s.expectNote(api.NoteRecreated, 0, `the client "app-client" (user app), and created again, 2 times`,
		"sequence 1 (deliver_policy all)", "reached 2, so it repeats messages")
}

func checkSources(s *fixture) {
	s.publish("new", 3, 1)
	for i, c := range []struct {
		config, phrase string
		status         int
	}{
		{`"mirror":{"name":"STREAM"},"max_msg_size":1`, "max_msg_size is 1", 1},
		{`"sources":[{"name":"STREAM"}],"max_msgs":1,"discard":"new"`, "max_msgs is 1", 1},
		{`"sources":[{"name":"STREAM","filter_subject":"STREAM.nwe"}]`, "has none that it selects (filter " + s.name + ".nwe)", 0},
		{`"mirror":{"name":"STREAM","filter_subject":"STREAM.nwe"}`, "that it selects (filter " + s.name + ".nwe)", 0},
		{`"sources":[{"name":"absent"}]`, "Correct the origin's name", 1},
		{`"mirror":{"name":"STREAM","external":{"api":"$JS.hbu.API"}}`, "(asked at $JS.hbu.API)", 1},
	} {
		name := fmt.Sprint("copy", i)
		s.request("STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,%s}`, name, strings.ReplaceAll(c.config, "STREAM", s.name)), new(api.StreamCreateResponse))
		harness.WaitUntil(s, c.phrase, func() bool {
			var resp api.StreamExplainResponse
			s.request("STREAM.EXPLAIN."+name, "", &resp)
			return strings.Contains(fmt.Sprint(resp.Sources), strings.Split(c.phrase, " (filter")[0]) // it has no permit
		})
		s.expectOutput("--stream "+name, c.status, c.phrase)
	}
}

// [I-15]
func TestQuotaIsNotedInCluster(t *testing.T) {
	t.Parallel()
	servers := startThree(t, harness.Start, "accounts { SHOP { jetstream: {max_file: 30000}, users: [{user: app, password: app}] } }")
	s := newFixture(t, connectAsClient(t, servers[0], "app"), servers[0], `,"num_replicas":3`)
	s.server = servers[(int(s.leader[1]-'0')+1)%len(servers)]
	s.consume("")
	s.send("new", 40000, nil)
	s.expectNote(api.NoteRefused, 1, "resource limits exceeded for account", "30000 bytes")

	out, status := s.run("--all-streams", "--json")
	var list struct{ Streams []struct{ Notes []api.Note } }
	if err := json.Unmarshal([]byte(out), &list); err != nil || status != 1 || len(list.Streams) != 1 || !api.HasProblem(list.Streams[0].Notes) {
		t.Errorf("status %d, %v: %s", status, err, out)
	}
	testutil.Must(s.admin.Request(s.name+".new", nil, 10*time.Second))
	s.handle(1)
	s.request("CONSUMER.DELETE."+s.name+".c", "", new(api.SuccessResponse))
	s.consume(`,"deliver_policy":"new"`)
	s.expectNote(api.NoteRecreated, 0, "app-client")
}
