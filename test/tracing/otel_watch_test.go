package tracing_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const (
	watchedAccounts = `
		system_account: SYS
		accounts { SYS { users: [ {user: admin, password: x} ] }, APP { jetstream: enabled, users: [ {user: app, password: x} ] } }
	`
	watchedPublisherSpan = "00f067aa0ba902b7"
)

// startWatchedPair starts the servers A and B with their trace blocks, and a stream on B. It returns A, the rest of its
// configuration, and a client of it.
func startWatchedPair(t *testing.T, traceA, traceB string) (a harness.Server, config string, pub *nats.Conn) {
	config = "server_name: A" + watchedAccounts + harness.Cluster{Listen: harness.FreeAddr(t)}.String()
	a = harness.StartBinary(t, config+traceA)
	b := harness.StartBinary(t, fmt.Sprintf("server_name: B, jetstream { store_dir: %q }", t.TempDir())+
		watchedAccounts+harness.Cluster{}.WithRoutesTo(a).String()+traceB)
	pub, receiver := harness.Connect(t, a, nats.UserInfo("app", "x")), harness.Connect(t, b, nats.UserInfo("app", "x"))
	js, _ := receiver.JetStream()
	harness.WaitUntil(t, "the stream is created", func() bool {
		_, err := js.AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*"}})
		return err == nil
	})
	harness.AwaitDelivery(t, pub, receiver, "probe")
	harness.AwaitDelivery(t, harness.Connect(t, b, nats.UserInfo("admin", "x")), harness.Connect(t, a, nats.UserInfo("admin", "x")), "probe")
	return a, config, pub
}

// spansOf returns the spans of the first trace that is about a subject.
func (c *collector) spansOf(subject string) []span {
	for _, id := range c.traces() {
		if list := c.trace(id); list[0].attributes["messaging.destination.name"] == subject {
			return list
		}
	}
	return nil
}

// expectWatchedTree checks that the message on a subject has exactly one chain of spans, below the given parent.
func (c *collector) expectWatchedTree(t *testing.T, subject, parent string) {
	t.Helper()
	harness.WaitUntil(t, "the spans of "+subject, func() bool { return len(c.spansOf(subject)) >= 3 })
	list := c.spansOf(subject)
	for _, name := range []string{"route A", "route B", "store ORDERS"} {
		i := slices.IndexFunc(list, func(s span) bool { return s.Name == name && s.parent == parent })
		if i < 0 || len(list) != 3 {
			t.Fatalf("%s: want 3 spans, with %q below %q, got %v", subject, name, parent, list)
		}
		parent = list[i].id
	}
}

// A standing watch exports one tree for each message, whether or not servers export that message anyway. [D-26]
func TestStandingWatchExportsSpans(t *testing.T) {
	for _, bExports := range []bool{true, false} {
		t.Run(fmt.Sprint("B exports=", bExports), func(t *testing.T) {
			t.Parallel()
			c := newCollector(t)
			const sample = `sample: [ {account: APP, subject: "orders.>", rate: 100}, {account: APP, subject: "orders.*", rate: 100} ]`
			exporting, traceB := fmt.Sprintf(`trace { otlp { url: %q, interval: "20ms" }, %s }`, c.URL, sample), ""
			if bExports {
				traceB = exporting
			}
			a, config, pub := startWatchedPair(t, "trace { "+sample+" }", traceB)
			a.Reload(t, config+exporting)
			harness.WaitUntil(t, "the reload", func() bool { return strings.Contains(a.Log(), "Reloaded server configuration") })
			for flags, subject := range []string{"orders.unsampled", "orders.sampled"} {
				parent := fmt.Sprintf("00-%032x-%s-%02x", flags+1, watchedPublisherSpan, flags)
				harness.PublishMsg(t, pub, &nats.Msg{Subject: subject, Header: nats.Header{"traceparent": {parent}}})
			}
			harness.Publish(t, pub, "unwatched", "")
			harness.Publish(t, pub, "orders.plain", "")
			c.expectWatchedTree(t, "orders.plain", "")
			a.Stop(t) // sends the remaining spans, so that duplicates would show
			c.expectWatchedTree(t, "orders.unsampled", watchedPublisherSpan)
			c.expectWatchedTree(t, "orders.sampled", watchedPublisherSpan)
			if ids := c.traces(); len(ids) != 3 || ids[0] != fmt.Sprintf("%032x", 1) || ids[1] != fmt.Sprintf("%032x", 2) {
				t.Errorf("traces %v, want the publisher's two and a new one", ids)
			}
		})
	}
}

// [D-26]
func TestStandingWatchWithoutSystemAccount(t *testing.T) {
	c := newCollector(t)
	srv := harness.StartBinary(t, fmt.Sprintf(`no_sys_acc: true, server_name: A
		trace { otlp { url: %q, interval: "20ms" }, sample: [ {account: "$G", subject: ">", rate: 1} ] }`, c.URL))
	harness.Publish(t, harness.Connect(t, srv), "orders.new", "")
	harness.WaitUntil(t, "the span", func() bool { return count(c.spansOf("orders.new"), "route A") == 1 })
}

// [D-23]
func TestWatchCommandExportsSpans(t *testing.T) {
	t.Parallel()
	c := newCollector(t)
	a, _, pub := startWatchedPair(t, "", "")
	w := harness.StartCommand(t, "trace", "watch", "orders.>", "--account", "APP", "--server", a.URL(), "--user", "admin", "--password", "x", "--otlp", c.URL)
	w.AwaitOutput(t, "Watching ")
	harness.Publish(t, pub, "orders.new", "")
	w.AwaitOutput(t, "A → B → stream ORDERS")
	w.Interrupt(t)
	w.AwaitOutput(t, "The collector accepted 3 spans")
	c.expectWatchedTree(t, "orders.new", "")
}

// The command and a standing watch both show what consumers do with a watched message, with default settings. [D-42]
// [O-48]
func TestWatchesFollowStoredMessage(t *testing.T) {
	t.Parallel()
	ofCommand, ofServer := newCollector(t), newCollector(t)
	page := filepath.Join(t.TempDir(), "watch.html")
	a, _, pub := startWatchedPair(t,
		fmt.Sprintf(`trace { otlp { url: %q, interval: "20ms" }, sample: [ {account: APP, subject: "orders.>"} ] }`, ofServer.URL), "")
	worker := harness.Connect(t, a, nats.UserInfo("app", "x"), nats.Name("worker"))
	for _, name := range []string{"billing", "audit"} {
		harness.Request(t, pub, "$JS.API.CONSUMER.CREATE.ORDERS."+name,
			fmt.Sprintf(`{"stream_name":"ORDERS","config":{"durable_name":%q,"ack_policy":"explicit"}}`, name))
	}
	w := harness.StartCommand(t, "trace", "watch", "orders.>", "--account", "APP", "--server", a.URL(), "--user", "admin", "--password", "x",
		"--otlp", ofCommand.URL, "--html", page)
	w.AwaitOutput(t, "Watching ")
	harness.PublishMsg(t, pub, &nats.Msg{Subject: "orders.new", Header: nats.Header{"Nats-Msg-Id": {"order-7"}}})
	for _, answer := range []string{"-NAK", "+ACK"} {
		harness.Request(t, worker, harness.Request(t, worker, "$JS.API.CONSUMER.MSG.NEXT.ORDERS.billing", "1").Reply, answer)
	}
	w.AwaitOutput(t, "orders.new, message 1 of ORDERS: Acknowledged by 1 of 2 consumers", "has not pulled it")
	w.Interrupt(t)
	w.AwaitOutput(t, "The collector accepted 6 spans")
	w.Wait(t)
	if html, err := os.ReadFile(page); !strings.Contains(string(html), "Acknowledged by 1 of 2 consumers") {
		t.Errorf("the page has no timeline: %v", err)
	}
	a.Stop(t)
	for _, c := range []*collector{ofCommand, ofServer} {
		list := c.spansOf("orders.new")
		var got []string
		for _, s := range list {
			a := s.attributes
			if s.parent == spanCalled(list, "store ORDERS") {
				got = append(got, strings.Join([]string{s.Name, a["messaging.nats.settled"], a["messaging.nats.client.name"], a["messaging.message.id"]}, ","))
			}
		}
		want := []string{"deliver billing,ack,worker,order-7", "deliver billing,nak,worker,order-7", "wait audit,unknown,,order-7"}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("below the store span are %q, want %q", got, want)
		}
	}
}
