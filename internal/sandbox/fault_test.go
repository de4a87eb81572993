package sandbox_test

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/sandbox"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/trace"
)

func TestDropAndDuplicate(t *testing.T) {
	c := startCluster(t, 1)
	nc := c.connect(0, "app")
	sub := subscribe(t, nc, "a.*")
	c.inject(sandbox.Fault{Subject: "a.*", Action: sandbox.Drop, Count: 2})
	twice := c.inject(sandbox.Fault{Subject: "a.>", Action: sandbox.Duplicate})
	publish(t, nc, "a.b", "1234")
	expect(t, "hits", [2]int{c.Faults.List()[0].Hits, c.Faults.List()[1].Hits}, [2]int{2, 2})
	expect(t, "first removal", c.Faults.Remove(twice.ID), true)
	expect(t, "second removal", c.Faults.Remove(twice.ID), false)
	publish(t, nc, "a.b", "56")
	expect(t, "received", receive(t, sub, 6), "334456")
	ledger := testutil.Must(c.connect(0, "admin", nats.UserInfo("sys", "sys")).Request("$SYS.REQ.SERVER.PING.DROPZ", nil, timeout))
	if !strings.Contains(string(ledger.Data), `"injected_fault":2`) {
		t.Errorf("the ledger lacks the two drops: %s", ledger.Data)
	}
}

func TestFaultSelection(t *testing.T) {
	c := startCluster(t, 1)
	c.inject(sandbox.Fault{Subject: "old", Account: "A", Client: "worker", Action: sandbox.Drop})
	c.inject(sandbox.Fault{Subject: ">", Client: sandbox.ControlClient, Action: sandbox.Drop})
	check(t, c.servers[0].Reload())
	worker := c.connect(0, "worker")
	sub := subscribe(t, worker, "new")
	publish(t, worker, "old", "1")
	publish(t, worker, "new", "2")
	publish(t, c.connect(0, "other"), "old", "3")
	publish(t, c.connect(0, "worker", nats.UserInfo("b", "b")), "old", "4")
	publish(t, c.connect(0, "worker", nats.UserInfo("mute", "mute")), "old", "5")
	publish(t, c.connect(0, sandbox.ControlClient), "old", "6")
	expect(t, "received", receive(t, sub, 3), "236")
	expect(t, "hits", c.Faults.List()[0].Hits, 1)
}

func TestProbabilityRepeatsAfterReset(t *testing.T) {
	c := startCluster(t, 1)
	nc := c.connect(0, "app")
	var hit [2][400]bool
	for run := range hit {
		c.Reset()
		c.inject(sandbox.Fault{Subject: "a", Action: sandbox.Drop, Probability: 0.25})
		publish(t, nc, "a", strings.Repeat("x", 400))
		for i, m := range c.recorded("a", 400) {
			hit[run][i] = m.Fault == sandbox.Drop
		}
	}
	expect(t, "messages hit in the second run", hit[1], hit[0])
	if n := c.Faults.List()[0].Hits; n < 70 || n > 130 {
		t.Errorf("%d hits, want about 100", n)
	}
}

func TestDelay(t *testing.T) {
	c := startCluster(t, 1)
	nc, leaving := c.connect(0, "app"), c.connect(0, "leaving")
	sub := subscribe(t, nc, "a")
	c.inject(sandbox.Fault{Subject: "a", Action: sandbox.Delay, Delay: time.Hour, Count: 1})
	c.inject(sandbox.Fault{Subject: "*", Action: sandbox.Delay, Delay: 50 * time.Millisecond})
	began := time.Now()
	publish(t, leaving, "a", "0123456789")
	leaving.Close()
	expect(t, "received", receive(t, sub, 9), "123456789")
	expect(t, "waited for the delay", time.Since(began) >= 50*time.Millisecond, true)
	_, err := nc.Request("nobody", nil, timeout)
	expect(t, "delayed request", err, nats.ErrNoResponders)
	expect(t, "outcome of the held message", c.Record.Undelivered()[0].Outcome, sandbox.Pending)
	c.servers[0].Shutdown()
	expect(t, "outcome after the shutdown", c.Record.Undelivered()[0].Outcome, sandbox.Dropped)
}

// The requests share one reply subject, and only the reply to the first is lost.
func TestDropReply(t *testing.T) {
	c := startCluster(t, 1)
	nc := c.connect(0, "app")
	service, inbox := subscribe(t, c.connect(0, "service"), "a"), subscribe(t, nc, "inbox")
	c.inject(sandbox.Fault{Subject: "a", Action: sandbox.DropReply, Count: 1})
	publish(t, nc, "a", "0")
	expect(t, "message without a reply subject", receive(t, service, 1), "0")
	check(t, nc.PublishRequest("a", "inbox", []byte("1")))
	check(t, nc.PublishRequest("a", "inbox", []byte("2")))
	check(t, nc.FlushTimeout(timeout))
	for range 2 {
		m := testutil.Must(service.NextMsg(timeout))
		expect(t, "reply subject", m.Reply, "inbox")
		check(t, m.Respond(m.Data))
	}
	expect(t, "first reply", receive(t, inbox, 1), "2")
	expect(t, "drop of the reply", strings.Join(c.recorded("inbox", 2)[0].Drops, ","), "injected_fault")
}

func TestFaultsOnReplicatedStream(t *testing.T) {
	c := startCluster(t, 3)
	c.addStream(c.connect(0, "admin"), nats.StreamConfig{})
	for i := range c.servers {
		nc := c.connect(i, "app")
		js, inbox := testutil.Must(nc.JetStream(nats.MaxWait(timeout))), subscribe(t, nc, nats.NewInbox())
		first := testutil.Must(js.Publish("s.first", nil, nats.RetryAttempts(100))).Sequence
		c.Reset()
		for _, f := range []sandbox.Fault{
			{Action: sandbox.NoResponders}, {Action: sandbox.Reject, ErrCode: 10077}, {Action: sandbox.DropReply}, {Action: sandbox.Duplicate},
		} {
			f.Subject, f.Count = "s.a", 1
			c.inject(f)
		}
		_, err := nc.Request("s.a", nil, timeout)
		expect(t, "no_responders", err, nats.ErrNoResponders)
		_, err = js.Publish("s.a", nil)
		if e, ok := errors.AsType[*nats.APIError](err); !ok || e.ErrorCode != 10077 || e.Code != 503 {
			t.Fatalf("reject: got %v, want error 10077", err)
		}
		check(t, nc.PublishRequest("s.a", inbox.Subject, nil))
		expect(t, "sequence after the lost acknowledgement", testutil.Must(js.Publish("s.a", nil, nats.MsgId(inbox.Subject))).Sequence, first+2)
		n, _, err := inbox.Pending()
		check(t, err)
		expect(t, "acknowledgements despite drop_reply", n, 0)
		list := c.recorded("s.a", 4)
		expect(t, "outcome with drop_reply", list[2].Outcome, sandbox.Stored)
		expect(t, "recorded sequence", list[2].Streams[0].Seq, first+1)
		expect(t, "the second copy is a duplicate", list[3].Streams[1].Duplicate, true)
		expect(t, "undelivered", len(c.Record.Undelivered()), 3)
	}
}

func TestDisconnect(t *testing.T) {
	c := startCluster(t, 1)
	nc, victim := c.connect(0, "app"), c.connect(0, "victim")
	sub := subscribe(t, nc, "*")
	c.inject(sandbox.Fault{Subject: "b", Action: sandbox.Disconnect})
	for _, subject := range []string{"a", "b", "b", "c"} {
		_ = victim.Publish(subject, []byte(subject)) // fails once the client has noticed the disconnect
	}
	harness.WaitUntil(t, "the publisher is disconnected", victim.IsClosed)
	publish(t, nc, "d", "d")
	expect(t, "received", receive(t, sub, 2), "ad")
	expect(t, "hits", c.Faults.List()[0].Hits, 1)
}

func TestFaultsInTraces(t *testing.T) {
	c := startCluster(t, 1)
	nc := c.connect(0, "app")
	traces := subscribe(t, nc, "traces")
	c.inject(sandbox.Fault{Subject: "a", Action: sandbox.Drop, Count: 1})
	c.inject(sandbox.Fault{Subject: "a", Action: sandbox.Delay, Delay: time.Millisecond, Count: 1})
	for _, want := range []struct{ only, fault, err string }{
		{"true", "injected fault 1 (drop)", trace.NotDeliveredInjectedFault},
		{"false", "injected fault 1 (drop)", trace.NotDeliveredInjectedFault},
		{"false", "injected fault 2 (delay)", ""},
		{"false", "", ""},
	} {
		check(t, nc.PublishMsg(&nats.Msg{Subject: "a", Header: nats.Header{trace.DestHeader: {"traces"}, trace.OnlyHeader: {want.only}}}))
		in := testutil.Must(trace.Parse([]byte(receive(t, traces, 1)), "")).Ingress()
		expect(t, "fault", in.Fault, want.fault)
		expect(t, "error", in.Error, want.err)
	}
}

// addJSON adds the fault that text describes to a new sandbox.
func addJSON(text string) (f sandbox.Fault, err error) {
	if err := json.Unmarshal([]byte(text), &f); err != nil {
		return f, err
	}
	return sandbox.New(1).Faults.Add(f)
}

func TestInvalidFaults(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		`"subject":""`:                       "subject is missing",
		`"subject":"a..b"`:                   "not valid",
		`"action":"explode"`:                 "must be one of",
		`"count":-1`:                         "negative",
		`"probability":0`:                    "probability",
		`"probability":1.5`:                  "probability",
		`"delay":"1s"`:                       "only to the action delay",
		`"action":"delay"`:                   "positive delay",
		`"action":"delay","delay":"25h"`:     "at most",
		`"delay":"soon"`:                     "not a duration",
		`"action":"reject"`:                  "needs the err_code",
		`"action":"reject","err_code":75613`: "not the code",
		`"err_code":10077`:                   "only to the action reject",
		`"cont":1`:                           "unknown field",
	} {
		if _, err := addJSON(`{"subject":"a","action":"drop",` + fields + `}`); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", fields, err, want)
		}
	}
}

// An accepted fault is unchanged by a round trip through JSON.
func FuzzFault(f *testing.F) {
	f.Add(`{"subject":"a.>","action":"delay","delay":"200ms","probability":0.5,"count":2,"client":"c"}`)
	f.Add(`{"subject":"*","action":"reject","err_code":10071,"account":"A"}`)
	f.Fuzz(func(t *testing.T, text string) {
		if fault, err := addJSON(text); err == nil {
			expect(t, "fault", testutil.Must(addJSON(string(testutil.Must(json.Marshal(fault))))), fault)
		}
	})
}
