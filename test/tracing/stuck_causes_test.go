package tracing_test

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// causeTests bring about the causes that the server sees, and most of them end it again. Those that it infers from a
// long silence need fake time; see test/faults/simulation. [I-10]
var causeTests = map[string]func(s *fixture){
	"paused": func(s *fixture) {
		s.consume(`,"pause_until":"2100-01-01T00:00:00Z"`)
		s.publish("new", 2, 1)
		if x := s.explain(api.CausePaused, "2100-01-01", "2 messages wait"); len(x.Also) > 0 {
			s.Errorf("also: %v", x.Also)
		}
		s.expectOutput("--stream "+s.name+" --consumer c", 0, "c is paused: 2 messages wait")
	},
	"ack_denied": func(s *fixture) {
		s.consume(`,"max_ack_pending":3`)
		s.publish("new", 5, 1)
		nc := connectAsClient(s.T, s.server, "noack")
		msgs := s.fetch(nc, 3)
		s.answer(nc, "+ACK", msgs...)
		x := s.expect(api.CauseAckDenied, "3 of 3 messages are unacknowledged (max_ack_pending), and 2 wait behind them",
			`"noack-client" (user noack, on n`, "may not publish to $JS.ACK."+s.name+".c.> (", ".conf:11)")
		if len(x.Pending) != 3 {
			s.Fatalf("%+v", x)
		}
		p := x.Pending[0]
		if p.Seq != 1 || p.Subject != s.name+".new" || p.ID != "o-1" || p.Deliveries != 1 || p.Holder == nil || p.Holder.User != "noack" ||
			p.NextDelivery.Sub(*p.FirstDelivered).Round(10*time.Second) != 30*time.Second {
			s.Errorf("pending: %+v", p)
		}
		text, _ := s.run("--stream", s.name, "--consumer", "c")
		s.Log(text)
		expectText(s.T, text, s.name+" > c is stuck: 3 of 3", ".\nThe client", "HELD BY", "o-3", "noack-client\n", ".conf:11).\nRemedy: Allow")
		s.answer(s.admin, "+ACK", msgs...)
		s.fetch(s.admin, 2)
		s.expect(api.CauseHealthy)
	},
	"invented_ack": func(s *fixture) {
		s.consume("")
		s.publish("new", 1, 1)
		s.fetch(connectAsClient(s.T, s.server, "app"), 1)
		harness.Publish(s, connectAsClient(s.T, s.server, "noack"), "$JS.ACK."+s.name+".c.1.1.1.12345.0", "")
		s.explain(api.CauseHealthy)
	},
	"delivery_denied": func(s *fixture) {
		s.consume("")
		s.publish("secret", 1, 1)
		nc := connectAsClient(s.T, s.server, "picky")
		harness.Subscribe(s, nc, "box"+s.name+".*")
		s.pullTo(nc, "box"+s.name+".1", "1")
		s.await("the drop is known", func(x *api.ConsumerExplanation) bool { return strings.Contains(x.Text, "picky") })
		s.explain(api.CauseDeliveryLost, "message 1", `denied to the client "picky-client"`, ".conf:15)")
	},
	"inbox_denied": func(s *fixture) {
		s.consume("")
		s.publish("new", 1, 1)
		s.pullTo(connectAsClient(s.T, s.server, "noinbox"), nats.NewInbox(), "1")
		s.expect(api.CauseDeliveryLost, "reply subject")
		s.answer(s.admin, "+ACK", s.fetch(s.admin, 1)...)
		s.expect(api.CauseHealthy)
	},
	"inbox_denied_before_any_message": func(s *fixture) {
		s.consume("")
		nc := connectAsClient(s.T, s.server, "noinbox")
		s.pullTo(nc, nats.NewInbox(), "1")
		harness.Flush(s, nc)
		s.publish("new", 1, 1)
		s.expect(api.CauseDeliveryLost, "reply subject")
	},
	"stop_after_a_pull": func(s *fixture) {
		s.consume("")
		s.publish("new", 1, 1)
		raw, err := net.Dial("tcp", s.server.Addr())
		if err != nil {
			s.Fatal(err)
		}
		defer raw.Close()
		fmt.Fprintf(raw, "CONNECT {\"user\":\"app\",\"pass\":\"app\"}\r\nSUB gone%s 1\r\nPUB %s%[1]s.c gone%[1]s 0\r\n\r\nUNSUB 1\r\n",
			s.name, api.Prefix+api.PullPrefix)
		fmt.Fprint(raw, "PING\r\n")
		for r, line := bufio.NewReader(raw), ""; line != "PONG\r\n"; {
			line = testutil.Must(r.ReadString('\n'))
		}
		if x := s.ask(); x.Cause == api.CauseDeliveryLost {
			s.Errorf("%+v", x)
		}
	},
	"client_gone": func(s *fixture) {
		s.consume(`,"ack_wait":3600000000000` + impatient)
		s.publish("new", 2, 1)
		nc := connectAsClient(s.T, s.server, "app")
		s.fetch(nc, 1)
		nc.Close()
		s.expect(api.CauseNoClient, "1 message waits")
	},
	"delayed_nak": func(s *fixture) {
		s.consume(impatient)
		s.publish("new", 2, 1)
		nc := connectAsClient(s.T, s.server, "app")
		s.answer(nc, "-NAK 1h", s.fetch(nc, 1)...)
		nc.Close()
		s.expect(api.CauseNoClient, "1 message waits")
	},
	"absurd_ack": func(s *fixture) {
		s.consume(`,"backoff":[60000000000],"max_deliver":5`)
		s.publish("new", 1, 1)
		s.fetch(s.admin, 1)
		harness.Request(s, s.admin, "$JS.ACK."+s.name+".c.18446744073709551615.1.1.0.0", "")
		s.explain(api.CauseHealthy, "no message waits or")
	},
	"holder_after_many_messages": func(s *fixture) {
		s.consume("")
		s.publish("new", 40, 1) // more than a link has receipts for at once
		harness.Request(s, s.admin, s.name+".without-id", "")
		nc := connectAsClient(s.T, s.server, "app")
		sub := s.pull(nc, "40")
		for range 40 {
			s.answer(nc, "+ACK", harness.Next(s, sub))
		}
		s.pullTo(nc, sub.Subject, "1")
		s.await("the holder is known", func(x *api.ConsumerExplanation) bool {
			return len(x.Pending) == 1 && x.Pending[0].Seq == 41 && x.Pending[0].Holder != nil
		})
		out, _ := s.run("--stream", s.name, "--consumer", "c", "--json")
		expectText(s.T, out, `"id": ""`, `"name": "app-client"`)
	},
	"late_after_a_prompt_ack": func(s *fixture) {
		s.consume(`,"ack_wait":500000000`)
		s.publish("new", 2, 1)
		first := s.fetch(s.admin, 2)
		s.answer(s.admin, "+ACK", s.fetch(s.admin, 2)...)
		s.answer(s.admin, "+ACK", first...)
		s.expect(api.CauseAckLate, "ack_wait is 500ms")
	},
	"all_given_up": func(s *fixture) {
		s.consume(`,"max_deliver":2`)
		s.publish("new", 3, 1)
		s.answer(s.admin, "-NAK", s.fetch(s.admin, 3)...)
		s.answer(s.admin, "-NAK", s.fetch(s.admin, 3)...)
		s.expect(api.CauseRedelivering, "3 messages in a row", "NAK")
		s.publish("new", 1, 1)
		s.answer(s.admin, "+ACK", s.fetch(s.admin, 1)...)
		s.expect(api.CauseHealthy)
	},
	"limit_raised": func(s *fixture) {
		s.consume(`,"max_batch":2`)
		harness.Next(s, s.pull(s.admin, "5"))
		s.explain(api.CausePullRefused)
		s.consume(`,"max_batch":5`)
		s.explain(api.CauseHealthy)
	},
	"subject_renamed": func(s *fixture) {
		s.consume(`,"filter_subject":"STREAM.old"`)
		s.publish("old", 1, 1)
		s.answer(s.admin, "+ACK", s.fetch(s.admin, 1)...)
		s.await("it is idle", func(x *api.ConsumerExplanation) bool { return x.NumAckPending == 0 })
		if x := s.explain(api.CauseHealthy, "Its filter is "+s.name+".old and it last delivered "); strings.Contains(x.Text, "not match") {
			s.Error(x.Text)
		}
		s.publish("new", 3, 1)
		s.explain(api.CauseHealthy, "newest 3 messages do not match (the nearest subject is "+s.name+".new)")
		s.request("STREAM.MSG.DELETE."+s.name, `{"seq":3}`, new(api.SuccessResponse))
		expectText(s.T, s.ask().Text, "newest 2 messages do not match.") // no subjects without a permit
		s.request("STREAM.PURGE."+s.name, `{"keep":1}`, new(api.SuccessResponse))
		s.expect(api.CauseHealthy, s.name+".new") // it is no misspelling
	},
	"slow_consumer": func(s *fixture) {
		s.consume("")
		s.publish("new", 24, 512<<10)
		raw, err := net.Dial("tcp", s.server.Addr())
		if err != nil {
			s.Fatal(err)
		}
		defer raw.Close()
		const pull = `{"batch":24,"no_wait":true}`
		fmt.Fprintf(raw,
			"CONNECT {\"user\":\"app\",\"pass\":\"app\",\"name\":\"sleepy\",\"headers\":true}\r\nSUB slow%s 1\r\nPUB %s%s.c slow%[1]s %[4]d\r\n%s\r\n",
			s.name, api.Prefix+api.PullPrefix, s.name, len(pull), pull)
		s.await("the drop is known", func(x *api.ConsumerExplanation) bool { return strings.Contains(x.Text, "sleepy") })
		s.explain(api.CauseDeliveryLost, "slow consumer")
	},
	"max_batch": func(s *fixture) {
		s.consume(`,"max_batch":2`)
		s.publish("new", 1, 1)
		nc := connectAsClient(s.T, s.server, "app")
		harness.Next(s, s.pull(nc, "5"))
		s.explain(api.CausePullRefused, "max_batch", "MaxRequestBatch of 2")
		s.fetch(nc, 1)
		s.explain(api.CauseHealthy)
	},
	"max_waiting": func(s *fixture) {
		s.consume(`,"max_waiting":1`)
		nc := connectAsClient(s.T, s.server, "app")
		s.pull(nc, "1")
		harness.Next(s, s.pull(nc, "1"))
		s.explain(api.CausePullRefused, "max_waiting")
	},
	"priority_group": func(s *fixture) {
		s.consume(`,"priority_groups":["a"],"priority_policy":"overflow"`)
		harness.Next(s, s.pull(connectAsClient(s.T, s.server, "app"), `{"batch":1,"group":"b"}`))
		s.explain(api.CausePullRefused, "priority group")
	},
	"max_bytes": func(s *fixture) {
		s.consume("")
		s.publish("new", 1, 2000)
		harness.Next(s, s.pull(connectAsClient(s.T, s.server, "app"), `{"batch":1,"max_bytes":500}`))
		x := s.explain(api.CausePullRefused, "the next message, 1 ("+s.name+".new, id o-1), has", "max_bytes", "500")
		expectText(s.T, x.Remedy, "max_msg_size")
		expectText(s.T, s.ask().Text, "the next message, 1, has") // no subject or id without a permit
	},
	"pull_denied": func(s *fixture) {
		s.consume("")
		s.publish("new", 1, 1)
		s.pull(connectAsClient(s.T, s.server, "nopull"), "1")
		s.expect(api.CausePullRefused, `"nopull-client"`, "CONSUMER.MSG.NEXT."+s.name+".c (")
	},
	"no_client": func(s *fixture) {
		s.consume("")
		s.explain(api.CauseHealthy)
		s.publish("new", 3, 1)
		s.explain(api.CauseHealthy, "no client for ", "; 3 messages wait, the oldest for ")
		nc := connectAsClient(s.T, s.server, "app")
		s.answer(nc, "+ACK", s.fetch(nc, 1)...)
		nc.Close()
		s.await("the client is gone", func(x *api.ConsumerExplanation) bool { return strings.Contains(x.Text, "closed its connection") })
		s.explain(api.CauseHealthy, "2 messages wait")
		s.consume(impatient)
		s.expect(api.CauseNoClient, "2 messages wait", "closed its connection")
	},
	"no_subscriber": func(s *fixture) {
		s.consume(`,"deliver_subject":"to.STREAM","deliver_group":"workers"` + impatient)
		s.publish("new", 8, 1)
		s.explain(api.CauseNoClient, "to."+s.name, "workers")
		sub := harness.QueueSubscribe(s, connectAsClient(s.T, s.server, "app"), "to."+s.name, "workers")
		harness.Next(s, sub)
		s.await("the holder is known", func(x *api.ConsumerExplanation) bool { return len(x.Pending) == 8 && x.Pending[7].Holder != nil })
		if h := s.explain(api.CauseHealthy).Pending[7].Holder; h.Name != "app-client" || h.Server == "" {
			s.Errorf("holder: %+v", h)
		}
	},
	"ack_late": func(s *fixture) {
		s.consume(`,"ack_wait":200000000`)
		s.publish("new", 3, 1)
		nc := connectAsClient(s.T, s.server, "app")
		first := s.fetch(nc, 3)
		s.fetch(nc, 3) // the redeliveries
		s.answer(nc, "+ACK", first...)
		s.expect(api.CauseAckLate, "acknowledgements arrive up to ", "ack_wait is 200ms")
		s.expectOutput("--stream "+s.name+" --consumer c", 1, "c acknowledges too late: ")
		s.consume(`,"ack_wait":60000000000`)
		s.explain(api.CauseHealthy)
	},
	"max_ack_pending": func(s *fixture) {
		const config = `,"max_ack_pending":2,"max_deliver":5,"ack_wait":3600000000000`
		s.consume(config)
		s.publish("new", 3, 1)
		nc := connectAsClient(s.T, s.server, "app")
		msgs := s.fetch(nc, 2)
		s.explain(api.CauseHealthy, "2 of 2 messages", "1 waits")
		s.pull(s.admin, "1")
		nc.Close()
		s.consume(config + impatient)
		s.await("the client is gone", func(x *api.ConsumerExplanation) bool { return strings.Contains(x.Text, "disconnected") })
		s.expect(api.CauseMaxAckPending, "has disconnected with all 2")
		s.consume(config)
		s.answer(s.admin, "+ACK", msgs[0])
		s.expect(api.CauseHealthy)
	},
	"failing_message_at_the_limit": func(s *fixture) {
		s.consume(`,"max_ack_pending":1`)
		s.publish("new", 3, 1)
		s.answer(s.admin, "+ACK", s.fetch(s.admin, 1)...)
		for range 2 {
			s.answer(s.admin, "-NAK", s.fetch(s.admin, 1)...)
		}
		s.fetch(s.admin, 1)
		x := s.expect(api.CauseRedelivering, "message 2 ("+s.name+".new, id o-2) comes again", "3 deliveries", "NAK")
		expectText(s.T, x.Remedy, "message 2", "+TERM")
		if strings.Contains(x.Remedy, "max_ack_pending") {
			s.Errorf("%+v", x)
		}
		expectText(s.T, s.ask().Text, "message 2 comes again") // no subject or id without a permit
	},
	"many_pending": func(s *fixture) {
		s.consume(`,"max_ack_pending":25`)
		s.publish("new", 26, 1)
		s.fetch(s.admin, 25)
		if x := s.explain(api.CauseHealthy); len(x.Pending) != 20 {
			s.Errorf("the JSON has %d pending messages", len(x.Pending))
		}
		if text, _ := s.run("--stream", s.name, "--consumer", "c"); strings.Count(text, " o-") != 10 || !strings.Contains(text, "\nand 15 more\n") {
			s.Error(text)
		}
	},
	"nak": func(s *fixture) {
		s.consume("")
		s.publish("new", 1, 1)
		nc := connectAsClient(s.T, s.server, "app")
		s.answer(nc, "-NAK", s.fetch(nc, 1)...)
		second := s.fetch(nc, 1)
		s.explain(api.CauseHealthy)
		s.answer(nc, "-NAK", second...)
		third := s.fetch(nc, 1)
		if x := s.explain(api.CauseRedelivering, "3 deliveries", "NAK"); x.Pending[0].Deliveries != 3 || x.Pending[0].FirstDelivered == nil {
			s.Errorf("pending: %+v", x.Pending)
		}
		s.answer(nc, "+TERM", third...)
		s.expect(api.CauseHealthy)
	},
	"timeout": func(s *fixture) {
		s.consume(`,"ack_wait":100000000`)
		s.publish("new", 1, 1)
		s.pull(connectAsClient(s.T, s.server, "app"), "10000")
		s.expect(api.CauseRedelivering, "(ack_wait 100ms)")
	},
	"filter": func(s *fixture) {
		s.consume(`,"filter_subject":"STREAM.craeted"`)
		s.explain(api.CauseHealthy)
		for _, token := range []string{"shipped", "created", "returned", "cancelled.by.customer"} {
			s.publish(token, 1, 1)
		}
		s.explain(api.CauseFilterMatchesNothing, "nearest subjects are "+s.name+".created, ")
		s.consume(`,"filter_subject":"STREAM.created"`)
		s.fetch(s.admin, 1)
	},
	"start_seq": func(s *fixture) {
		s.publish("new", 1, 1)
		s.consume(`,"deliver_policy":"by_start_sequence","opt_start_seq":500`)
		s.explain(api.CauseNotStarted, "500")
	},
	"start_time": func(s *fixture) {
		s.consume(`,"deliver_policy":"by_start_time","opt_start_time":"2100-01-01T00:00:00Z"`)
		s.explain(api.CauseNotStarted, "2100-01-01")
	},
}

// smallBuffers lets a client become a slow consumer soon.
const smallBuffers = "max_pending: 4MB"

func TestCausesOnOneServer(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, serverConfig(t, "n0", stuckAccounts+smallBuffers))
	for name, test := range causeTests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newFixture(t, connectAsClient(t, srv, "app"), srv, ""))
		})
	}
}

// The clients are on another server than the stream's leader.
func TestCausesOnThreeServers(t *testing.T) {
	t.Parallel()
	servers := startThree(t, harness.Start, stuckAccounts+smallBuffers)
	for name, test := range causeTests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := servers
			if name == "no_subscriber" { // a queue group's holders are named within a route's budget, which the other tests spend
				servers = startThree(t, harness.Start, stuckAccounts+smallBuffers)
			}
			s := newFixture(t, connectAsClient(t, servers[0], "app"), nil, `,"num_replicas":3`)
			s.server = servers[(int(s.leader[1]-'0')+1)%3]
			s.admin = connectAsClient(t, s.server, "app")
			test(s)
		})
	}
}

func TestWorkingConsumersRaiseNoAlarm(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, serverConfig(t, "n0", stuckAccounts))
	nc := connectAsClient(t, srv, "app")
	s := newFixture(t, nc, srv, `,"retention":"workqueue"`)
	s.consume(`,"filter_subject":"STREAM.new","max_ack_pending":1`)
	s.publish("other", 1, 1)
	s.publish("new", 20, 1)
	for range 20 {
		msgs := s.fetch(nc, 1)
		if x := s.ask(); x.Cause != api.CauseHealthy {
			t.Fatalf("a busy consumer at its limit: %+v", x)
		}
		s.answer(nc, "+ACK", msgs...)
	}
	harness.Next(t, s.pull(nc, `{"batch":1,"expires":1000000}`))

	js, err := nc.JetStream()
	if err != nil {
		t.Fatal(err)
	}
	kv, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "B"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := kv.Put("key", nil); err != nil {
		t.Fatal(err)
	}
	if _, err := kv.Watch("absent"); err != nil {
		t.Fatal(err)
	}
	s.request("STREAM.CREATE.COPY", `{"name":"COPY","mirror":{"name":"KV_B"}}`, new(api.StreamCreateResponse))
	if _, err := js.SubscribeSync("$KV.B.>", nats.OrderedConsumer()); err != nil {
		t.Fatal(err)
	}
	if out, status := s.run("--all-streams"); status != 0 || strings.Count(out, " healthy ") != 4 || !strings.Contains(out, "COPY < KV_B (mirror)") {
		t.Errorf("status %d:\n%s", status, out)
	}
}

func TestMissingServersAreNamed(t *testing.T) {
	t.Parallel()
	servers := startThree(t, harness.StartBinary, stuckAccounts)
	single := newFixture(t, connectAsClient(t, servers[0], "app"), nil, "")
	single.consume("")
	down := int(single.leader[1] - '0')
	single.server = servers[(down+1)%3]
	single.admin = connectAsClient(t, single.server, "app")
	t.Run("replicated", func(t *testing.T) {
		s := newFixture(t, single.admin, single.server, `,"num_replicas":3`)
		s.consume("")
		s.publish("new", 1, 1)
		harness.Kill(t, servers[down])
		single.T = t
		single.expect(api.CauseNoLeader, "only server is missing: "+single.leader)

		harness.Kill(t, servers[(down+2)%3])
		s.await("both are missed", func(x *api.ConsumerExplanation) bool { return strings.Contains(x.Text, "2 of its 3") })
		s.explain(api.CauseNoLeader, single.leader, fmt.Sprint("n", (down+2)%3))
		single.explain(api.CauseNoLeader, single.leader)
		if out, status := s.run("--stream", s.name); status != 1 || !strings.Contains(out, "no_leader") {
			t.Errorf("status %d: %s", status, out)
		}
		// A meta leader that has lost its majority answers until it notices that, which may be after the stream has.
		harness.WaitUntil(t, "the meta group has no leader", func() bool {
			m, err := s.admin.RequestMsg(&nats.Msg{Subject: api.Prefix + "STREAM.NAMES", Header: nats.Header{api.AllowStaleHeader: {"true"}}}, time.Second)
			return err == nil && strings.Contains(string(m.Data), `"stale":true`)
		})
		if out, status := s.run("--all-streams"); status != 1 || strings.Count(out, " no_leader ") != 3 || !strings.Contains(out, "no meta leader") {
			t.Errorf("status %d: %s", status, out)
		}
		harness.WaitUntil(t, "the metrics count both", func() bool { return metric(t, s.server, api.CauseNoLeader) == "2" })
	})
}

func TestDeniedSubscriptionsAreNamed(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, serverConfig(t, "n0", stuckAccounts))
	s := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
	s.publish("new", 1, 1)
	s.consume(`,"deliver_subject":"to.STREAM"`)
	harness.Subscribe(t, connectAsClient(t, srv, "nopush"), "to."+s.name)
	s.explain(api.CauseNoClient, `"nopush-client"`, "may not subscribe", ".conf:16)")

	s.request("CONSUMER.DELETE."+s.name+".c", "", new(api.SuccessResponse))
	s.consume("")
	s.pull(connectAsClient(t, srv, "noinbox"), "1")
	s.expect(api.CauseDeliveryLost, `"noinbox-client"`, ".conf:14)")
}

func TestSubscriptionLimitIsNamed(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, serverConfig(t, "n0", stuckAccounts+"max_subscriptions: 20"))
	s := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
	s.publish("new", 1, 1)
	s.consume(`,"deliver_subject":"to.STREAM"`)
	full := connectAsClient(t, srv, "noack")
	for range 20 {
		harness.Subscribe(t, full, "other")
	}
	harness.Subscribe(t, full, "to."+s.name)
	s.explain(api.CauseNoClient, `"noack-client"`, "its limit on subscriptions, 20")
}

func TestSubscriptionLimitOfLeafnodeIsNamed(t *testing.T) {
	t.Parallel()
	limited := strings.Replace(stuckAccounts, "jetstream: enabled,", "jetstream: enabled, limits: {max_subscriptions: 50},", 1)
	hub := harness.Start(t, serverConfig(t, "n0", limited+`leafnodes { listen: "127.0.0.1:-1" }`))
	leaf := harness.Start(t, fmt.Sprintf(`leafnodes { remotes: [{url: "nats://app:app@%s"}] }`, hub.LeafAddr()))
	s := newFixture(t, connectAsClient(t, hub, "app"), hub, "")
	s.publish("new", 1, 1)
	s.consume(`,"deliver_subject":"to.STREAM"`)
	nc := harness.Connect(t, leaf)
	harness.AwaitDelivery(t, s.admin, nc, "probe")
	for i := range 50 {
		harness.Subscribe(t, nc, fmt.Sprint("other.", i))
	}
	harness.Subscribe(t, nc, "to."+s.name)
	s.await("the limit is named", func(x *api.ConsumerExplanation) bool {
		return strings.Contains(x.Text, "A leafnode connection has tried, but had reached its limit on subscriptions, 50.")
	})
}

// metric returns the number of SHOP's consumers with a cause, or "".
func metric(t *testing.T, srv harness.Server, cause api.Cause) string {
	_, page := harness.Get(t, srv, "/metrics")
	for line := range strings.Lines(string(page)) {
		if strings.HasPrefix(line, fmt.Sprintf(`midge_consumers{account="SHOP",account_name="SHOP",cause=%q`, cause)) {
			return strings.Fields(line)[1]
		}
	}
	return ""
}
