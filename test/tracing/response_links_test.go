package tracing_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/trace"
)

const acceptsLeafnodes = `leafnodes { listen: "127.0.0.1:-1" }` + "\n"

// startForeignLeaf starts a leafnode that is outside its hub's watches. options are those of its remote.
func startForeignLeaf(t *testing.T, hub harness.Server, user, options string) harness.Server {
	t.Helper()
	return startWatchServer(t, "F", responseAccounts+
		fmt.Sprintf(`leafnodes { remotes: [ {url: "nats://%s:x@%s", account: APP, %s} ] }`, user, hub.LeafAddr(), options))
}

func startResponseCluster(t *testing.T, config string, names ...string) []harness.Server {
	t.Helper()
	servers := harness.Cluster{}.Start(t, harness.StartEmbedded, len(names), func(i int) string { return watchConfig(names[i], config+watchStore(t)) })
	awaitWatchSystem(t, servers...)
	return servers
}

// awaitSubscription returns when the server of from knows all subscriptions that nc has made.
func awaitSubscription(t *testing.T, from, nc *nats.Conn) {
	t.Helper()
	subject := "ready" + nats.NewInbox()
	serve(t, nc, subject, "", 0)
	awaitInterest(t, from, subject)
}

// A client cannot have a message traced that comes from behind a link, or that a link hides from it. [I-42]
func TestResponseTraceRevealsNothingBehindLinks(t *testing.T) {
	t.Parallel()
	hub := startWatchServer(t, "HUB", responseAccounts+acceptsLeafnodes+harness.Cluster{}.String())
	peer := startWatchServer(t, "B", responseAccounts+harness.Cluster{}.WithRoutesTo(hub).String())
	leaf := startForeignLeaf(t, hub, "limited", "")
	denyingLeaf := startWatchServer(t, "D", responseAccounts+
		fmt.Sprintf(`leafnodes { remotes: [ {url: "nats://cautious:x@%s", account: APP} ] }`, hub.LeafAddr()))
	harness.Subscribe(t, watchClient(t, hub, "app", "owner of the inbox"), "_INBOX.other.*")
	for _, c := range []struct {
		spyOn, victimOn harness.Server
		reply           string
		isFromVictim    bool
	}{{hub, peer, "public.news", false}, {leaf, hub, "secret.news", true}, {denyingLeaf, hub, "_INBOX.other.1", true}} {
		t.Run(c.reply, func(t *testing.T) {
			spy, victim := watchClient(t, c.spyOn, "app", "spy"), watchClient(t, c.victimOn, "app", "victim")
			requests, traces := harness.Subscribe(t, victim, "to."+c.reply), harness.Subscribe(t, spy, "traces."+c.reply)
			harness.Subscribe(t, spy, c.reply)
			awaitSubscription(t, spy, victim)
			awaitSubscription(t, victim, spy)
			harness.PublishMsg(t, spy,
				&nats.Msg{Subject: requests.Subject, Reply: c.reply, Header: nats.Header{trace.DestHeader: {traces.Subject}, trace.ResponseHeader: {"1m"}}})
			harness.Next(t, requests)
			harness.Next(t, traces)
			harness.Next(t, traces)
			publisher := victim
			if !c.isFromVictim {
				publisher = watchClient(t, c.victimOn, "app", "stranger")
			}
			harness.Publish(t, publisher, c.reply, "")
			for range 2 { // a trace would follow the batch of its message
				harness.Flush(t, publisher)
				awaitSubscription(t, publisher, spy)
			}
			harness.ExpectNothing(t, spy, traces)
		})
	}
}

// Other subscribers and links change no verdict. [I-41]
func TestResponseBesideTaps(t *testing.T) {
	t.Parallel()
	for name, remote := range map[string]string{"tap on leafnode": "", "leafnode denies inboxes": `deny_imports: "_INBOX.lost.>"`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hub := startWatchServer(t, "HUB", responseAccounts+acceptsLeafnodes)
			far, service := watchClient(t, startForeignLeaf(t, hub, "app", remote), "app", "far"), watchClient(t, hub, "app", "svc")
			requests := harness.Subscribe(t, service, "orders.*")
			harness.Subscribe(t, far, ">")
			harness.Subscribe(t, watchClient(t, hub, "app", "tap"), "_INBOX.lost.>")
			harness.WaitUntil(t, "the hub knows the tap", func() bool {
				_, err := service.Request("anything", nil, 50*time.Millisecond)
				return err != nats.ErrNoResponders
			})
			w := startWatch(t, hub, "--json", "--response-timeout", "20s")

			near := watchClient(t, hub, "app", "")
			inbox := harness.Subscribe(t, near, "_INBOX.lost.near")
			harness.PublishMsg(t, near, &nats.Msg{Subject: "orders.near", Reply: inbox.Subject})
			m := harness.Next(t, requests)
			inbox.Unsubscribe()
			harness.Flush(t, near)
			m.Respond(nil)
			expectWatched(t, w, "orders.near", "dropped no_interest svc", true)

			harness.PublishMsg(t, far, &nats.Msg{Subject: "orders.far", Reply: "_INBOX.lost.far"})
			harness.Next(t, requests).Respond(nil)
			if r := awaitResult(t, w, "orders.far", 0); r.Failed != (remote != "") {
				t.Errorf("behind the leafnode: %s", summarizeVerdict(r.Response))
			}
		})
	}
}

// [I-40] [I-41]
func TestResponseInCluster(t *testing.T) {
	t.Parallel()
	servers := startResponseCluster(t, responseAccounts, "A", "B", "C")
	asker := watchClient(t, servers[0], "app", "")
	w := startWatch(t, servers[0], "--json", "--rate", "1000", "--response-timeout", "5s")

	t.Run("one reply subject", func(t *testing.T) {
		responses := harness.Subscribe(t, asker, "fixed")
		for i, key := range []string{"b", "c"} {
			nc := watchClient(t, servers[1+i], "app", key)
			nc.Subscribe("orders.key.*", func(m *nats.Msg) {
				if strings.HasSuffix(m.Subject, key) {
					m.Respond(nil)
				}
			})
			awaitSubscription(t, asker, nc)
			awaitSubscription(t, nc, asker)
		}
		for _, subject := range []string{"orders.key.1b", "orders.key.2c", "orders.key.3b"} {
			harness.PublishMsg(t, asker, &nats.Msg{Subject: subject, Reply: responses.Subject})
			harness.Next(t, responses)
			if r := awaitResult(t, w, subject, 0); r.Failed {
				t.Errorf("%s: %s", subject, summarizeVerdict(r.Response))
			}
		}
	})

	t.Run("response from a third server through an import", func(t *testing.T) {
		first, second := watchClient(t, servers[1], "other", "first"), watchClient(t, servers[2], "other", "second")
		first.Subscribe("open.relay", func(m *nats.Msg) { second.Publish(m.Reply, nil) })
		harness.Flush(t, first)
		awaitSubscription(t, watchClient(t, servers[0], "other", ""), first)
		awaitSubscription(t, second, watchClient(t, servers[0], "other", ""))
		harness.Request(t, asker, "orders.open.relay", "")
		expectWatched(t, w, "orders.open.relay", "delivered", false)
	})

	t.Run("replicated stream", func(t *testing.T) {
		addWatchStream(t, asker, &nats.StreamConfig{Name: "R3", Subjects: []string{"orders.stored.*"}, Replicas: 3})
		for i, srv := range servers {
			subject := fmt.Sprint("orders.stored.", i)
			awaitInterest(t, watchClient(t, srv, "app", ""), "orders.stored.ready")
			r := traceRequest(t, srv, subject)
			if got := summarizeVerdict(&r.Response.Response); got != "delivered stream R3" || len(r.Response.Unseen) > 0 {
				t.Errorf("from server %d: %s, %q", i, got, r.Response.Unseen)
			}
			expectWatched(t, w, subject, "delivered stream R3", false)
		}
	})
}

// [I-1] [I-40] [I-41]
func TestResponseRefusedByLink(t *testing.T) {
	t.Parallel()
	a := startWatchServer(t, "A", responseAccounts+acceptsLeafnodes+"max_payload: 64k\n"+harness.Cluster{}.String())
	b := startWatchServer(t, "B", responseAccounts+harness.Cluster{Options: `permissions { export { deny: "answers.denied" } }`}.WithRoutesTo(a).String())
	leaf := startWatchServer(t, "L", responseAccounts+fmt.Sprintf(`leafnodes { remotes: [
		{url: "nats://app:x@%[1]s", account: APP}, {url: "nats://admin:x@%[1]s", account: SYS} ] }`, a.LeafAddr()))
	awaitWatchSystem(t, a, b, leaf)
	large := watchClient(t, leaf, "app", "svc")
	small := watchClient(t, b, "app", "svc")
	asker := watchClient(t, a, "app", "")
	large.Subscribe("orders.large", func(m *nats.Msg) { m.Respond(make([]byte, 100_000)) })
	serve(t, small, "orders.small", "", 0)
	harness.Subscribe(t, asker, "answers.*")
	for _, service := range []*nats.Conn{large, small} {
		awaitSubscription(t, asker, service)
		awaitSubscription(t, service, asker)
	}
	w := startWatch(t, a, "--json", "--response-timeout", "20s")
	for _, c := range [][5]string{
		{"orders.large", "answers.1", "link_limit", "the same max_payload", "L"},
		{"orders.small", "answers.denied", "subscription_denied", "Allow the reply subject", "B"},
	} {
		r := traceRequest(t, a, c[0], "--reply", c[1])
		r.expect(t, "dropped "+c[2]+" svc", c[4])
		if !strings.Contains(r.Response.Remedy, c[3]) {
			t.Errorf("%s: the remedy is %q", c[2], r.Response.Remedy)
		}
		expectWatched(t, w, c[0], "dropped "+c[2]+" svc", true)
	}
}

// [I-1] [I-40] [I-41]
func TestResponseLostInMappingBehindImport(t *testing.T) {
	t.Parallel()
	srv := startWatchServer(t, "A", strings.Replace(responseAccounts, "jetstream: enabled", `mappings { lost: [ {destination: lost, weight: "0%"} ] }`, 1))
	other := watchClient(t, srv, "other", "billing")
	serve(t, other, "open.ok", "", 0)
	serve(t, other, "closed.ok", "", 0)
	w := startWatch(t, srv, "--json", "--response-timeout", "20s")
	for subject, verdict := range map[string]string{"orders.open.ok": "dropped mapping billing", "orders.closed.ok": "dropped mapping"} {
		traceRequest(t, srv, subject, "--reply", "lost", "--response-timeout", "10s").expect(t, verdict, "A")
		expectWatched(t, w, subject, "dropped mapping billing", true)
	}
}
