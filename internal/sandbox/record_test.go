package sandbox_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/sandbox"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/server"
)

// The message goes from a leafnode server over a gateway to a queue subscriber. A watch follows it too.
func TestRecordAcrossServers(t *testing.T) {
	t.Parallel()
	c := &cluster{Sandbox: sandbox.New(1), t: t}
	gateway, leaf := harness.FreePort(t), harness.FreePort(t)
	c.add(fmt.Sprintf("gateway { name: G0, listen: 127.0.0.1:%d }", gateway))
	c.add(fmt.Sprintf(`gateway { name: G1, listen: 127.0.0.1:-1, gateways: [{name: G0, url: "nats://127.0.0.1:%d"}] }
		leafnodes { listen: 127.0.0.1:%d }
		trace { sample: [{account: A, subject: a}] }`, gateway, leaf))
	c.add(fmt.Sprintf(`leafnodes { remotes: [{url: "nats://a:a@127.0.0.1:%d", account: A}] }`, leaf))
	samples := subscribe(t, c.connect(1, "admin", nats.UserInfo("sys", "sys")), watch.SampleSubject)
	nc, sub := c.connect(2, "shop"), testutil.Must(c.connect(0, "worker").QueueSubscribeSync("*", "q"))
	harness.WaitUntil(t, "the subscription is known", func() bool {
		publish(t, nc, "probe", "x")
		n, _, _ := sub.Pending()
		return n > 0
	})
	sent := &nats.Msg{Subject: "a", Data: []byte{0xff, 0}, Header: nats.Header{"k": {"1", "2: 3"}}}
	check(t, nc.PublishMsg(sent))
	got := testutil.Must(sub.NextMsg(timeout))
	for got.Subject != "a" {
		got = testutil.Must(sub.NextMsg(timeout))
	}
	expect(t, "the subscriber gets the message unchanged", got.Equal(sent), true)

	var m sandbox.Message
	check(t, json.Unmarshal(testutil.Must(json.Marshal(c.recorded("a", 1)[0])), &m))
	expect(t, "deliveries", len(m.Deliveries), 1)
	want := sandbox.Message{
		Seq: m.Seq, Time: m.Time, Server: "n2", Account: "A", Subject: "a", Headers: sent.Header, Data: sent.Data,
		Client: "shop", ClientID: testutil.Must(nc.GetClientID()), User: "a", Outcome: sandbox.Delivered,
		Deliveries: []sandbox.Delivery{{Server: "n0", Client: "worker", ClientID: m.Deliveries[0].ClientID, Subscription: "*", Queue: "q"}},
	}
	if !reflect.DeepEqual(m, want) {
		t.Errorf("got %#v\nwant %#v", m, want)
	}
	var result watch.Result
	check(t, json.Unmarshal([]byte(receive(t, samples, 1)), &result))
	expect(t, "watched message", result.Server+" "+result.Subject, "n1 a")
}

func TestUndelivered(t *testing.T) {
	c := startCluster(t, 1)
	nc := c.connect(0, "app")
	js := c.addStream(nc, nats.StreamConfig{MaxMsgs: 1, Discard: nats.DiscardNew})
	testutil.Must(js.Publish("s.a", []byte("1")))
	stored := testutil.Must(js.GetMsg("S", 1))
	expect(t, "stored message", fmt.Sprintf("%s %d", stored.Data, len(stored.Header)), "1 0")
	check(t, testutil.Must(testutil.Must(js.PullSubscribe("s.a", "C")).Fetch(1))[0].AckSync())
	publish(t, nc, "s.a", "2")
	publish(t, nc, "typo", "3")
	publish(t, c.connect(0, "mute", nats.UserInfo("mute", "mute")), "s.a", "4")
	c.recorded("s.a", 3)
	list := c.Record.Undelivered()
	expect(t, fmt.Sprint("undelivered ", list), len(list), 3)
	for i, want := range []string{"maximum messages exceeded", `"typo" from "app" on n0: dropped: nobody subscribes`, "publish_denied"} {
		if !strings.Contains(list[i].String(), want) {
			t.Errorf("%v lacks %q", list[i], want)
		}
	}
}

// A leader that loses its quorum before the commit cannot tell whether the next leader will store the message.
func TestOutcomeIsUnknownAfterLostLeader(t *testing.T) {
	c := startCluster(t, 3)
	js := c.addStream(c.connect(0, "setup"), nats.StreamConfig{})
	name := testutil.Must(js.StreamInfo("S")).Cluster.Leader
	leader := slices.IndexFunc(c.servers, func(s *server.Server) bool { return s.Name() == name })
	nc := c.connect(leader, "app")
	c.servers[(leader+1)%3].Shutdown()
	c.servers[(leader+2)%3].Shutdown()
	publish(t, nc, "s.a", "1")

	// The outcome is also unknown while the stream's report is overdue, so wait for the report.
	var m sandbox.Message
	harness.WaitUntil(t, "the leader gives up", func() bool {
		m = testutil.Must(c.Record.Messages(t.Context(), sandbox.Query{Subject: "s.a"}))[0]
		return len(m.Drops) > 0
	})
	expect(t, "drops", fmt.Sprint(m.Drops), "[stream_unconfirmed]")
	expect(t, "outcome", m.Outcome, sandbox.Unknown)
	expect(t, "listed as undelivered", strings.Contains(fmt.Sprint(c.Record.Undelivered()), m.String()), true)
}

func TestRecordLimits(t *testing.T) {
	c := startCluster(t, 1)
	nc := c.connect(0, "app")
	publish(t, nc, "a", strings.Repeat("x", 10_005))
	expect(t, "oldest message", c.recorded("a", 10_000)[0].Seq, 6)
	large := make([]byte, 1<<20)
	for range 63 {
		check(t, nc.Publish("b", large))
	}
	check(t, nc.FlushTimeout(timeout))
	c.recorded(">", 61)
}

func TestQuery(t *testing.T) {
	c := startCluster(t, 1)
	found := make(chan []sandbox.Message, 1)
	go func() {
		list, _ := c.Record.Messages(t.Context(), sandbox.Query{Subject: "a.>", Account: "A", Client: "app", Count: 2, Wait: timeout})
		found <- list
	}()
	nc := c.connect(0, "app")
	publish(t, nc, "a.b", "1")
	publish(t, nc, "b", "2")
	publish(t, c.connect(0, "other"), "a.b", "3")
	publish(t, c.connect(0, "app", nats.UserInfo("b", "b")), "a.b", "4")
	publish(t, nc, "a.c", "5")
	list := harness.Receive(t, "the result", found)
	expect(t, "matches", len(list), 2)
	expect(t, "payloads", string(list[0].Data)+string(list[1].Data), "15")
	expect(t, "matches after the wait", len(testutil.Must(c.Record.Messages(t.Context(), sandbox.Query{Count: 9, Wait: time.Millisecond}))), 5)
	for _, q := range []sandbox.Query{{Subject: "a..b"}, {Count: -1}, {Count: 10_001}, {Wait: -1}, {Wait: time.Hour}} {
		if _, err := c.Record.Messages(t.Context(), q); err == nil {
			t.Errorf("%+v was accepted", q)
		}
	}
}
