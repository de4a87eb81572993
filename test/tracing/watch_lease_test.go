package tracing_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/test"
)

// startWatchCluster starts the cluster of A and B.
func startWatchCluster(t *testing.T) (a, b harness.Server) {
	a = startWatchServer(t, "A", harness.Cluster{}.String())
	b = startWatchServer(t, "B", harness.Cluster{}.WithRoutesTo(a).String())
	awaitWatchSystem(t, a, b)
	return a, b
}

// watchRequestJSON returns a request for a watch on orders.> in APP. more adds or overrides members.
func watchRequestJSON(id, more string) string {
	return fmt.Sprintf(`{"id":%q,"account":"APP","subject":"orders.>"%s}`, id, more)
}

// requestWatch sends a request to the client's own server, and returns the error code of the first response, or 0.
func requestWatch(t *testing.T, nc *nats.Conn, id, more string) int {
	t.Helper()
	var r struct{ Error struct{ Code int } }
	harness.RequestJSON(t, nc, watch.RequestSubject(nc.ConnectedServerId()), watchRequestJSON(id, more), &r)
	return r.Error.Code
}

// [D-24]
func TestWatchIsLoggedAndAnnounced(t *testing.T) {
	t.Parallel()
	a, b := startWatchCluster(t)
	auditor := watchClient(t, b, "admin", "")
	events := harness.Subscribe(t, auditor, "$SYS.SERVER."+auditor.ConnectedServerId()+".WATCH.*")
	if status := runWatch(t, a, "--for", "50ms", "--user", "second").Wait(t); status != 0 {
		t.Fatalf("exit status %d", status)
	}
	startWatch(t, a).Interrupt(t)
	for _, want := range []string{"watch_start second ", "watch_end second stopped", "watch_start admin ", "watch_end admin stopped"} {
		var e struct {
			Type, Reason string
			Watch        watch.Request
			Client       struct{ User, Host, Server string }
		}
		data := harness.Next(t, events).Data
		if json.Unmarshal(data, &e) != nil || !strings.HasSuffix(e.Type+" "+e.Client.User+" "+e.Reason, want) ||
			e.Client.Server != "A" || e.Client.Host != "127.0.0.1" || e.Watch.Subject != "orders.>" {
			t.Errorf("want %s, got %s", want, data)
		}
	}
	for _, srv := range []harness.Server{a, b} {
		for _, want := range []string{`started for user "second" (host "127.0.0.1"`, `on server "A"): account "APP"`, `ended for user "second"`} {
			if !strings.Contains(srv.Log(), want) {
				t.Errorf("the log lacks %q", want)
			}
		}
	}
}

// A watch lives as long as it is renewed, and at most ten seconds longer. [D-24]
func TestWatchLeaseExpires(t *testing.T) {
	test.Synctest(t, func(t *testing.T) {
		opts, _, err := conf.Parse(watchAccounts, "test")
		if err != nil {
			t.Fatal(err)
		}
		opts.DontListen, opts.NoSigs = true, true
		srv := harness.StartWithOptions(t, opts)
		admin := harness.ConnectTo(t, "", nats.InProcessServer(srv), nats.UserInfo("admin", "x"))
		pub := harness.ConnectTo(t, "", nats.InProcessServer(srv), nats.UserInfo("app", "x"))
		ends, results := harness.Subscribe(t, admin, "$SYS.SERVER.*.WATCH.END"), harness.Subscribe(t, admin, watch.ResultPrefix+"w")
		var renewed time.Time
		for range 20 {
			requestWatch(t, admin, "w", "")
			renewed = time.Now()
			if m, err := ends.NextMsg(3 * time.Second); err == nil {
				t.Fatalf("a renewed watch has ended: %s", m.Data)
			}
			harness.Publish(t, pub, "orders.new", "")
			harness.Next(t, results)
		}
		if m := harness.Next(t, ends); time.Since(renewed) > 10*time.Second || !strings.Contains(string(m.Data), "lease expired") {
			t.Errorf("after %v: %s", time.Since(renewed), m.Data)
		}
		harness.Publish(t, pub, "orders.new", "")
		synctest.Wait()
		harness.ExpectNothing(t, admin, results)
	})
}

// [D-24]
func TestWatchSurvivesChangesOfServers(t *testing.T) {
	t.Parallel()
	// The addresses of stopped servers are still dialed, so they stay reserved for this test.
	reserved := func(seed ...harness.Server) string {
		return fmt.Sprintf("listen: %q", harness.FreeAddr(t)) + harness.Cluster{Listen: harness.FreeAddr(t)}.WithRoutesTo(seed...).String()
	}
	listeners := reserved()
	a := startWatchServer(t, "A", listeners)
	w := startWatch(t, a)
	publish := func(srv harness.Server, subject string) {
		harness.Publish(t, watchClient(t, srv, "shop", ""), subject, "")
		w.AwaitOutput(t, subject)
	}
	a.Reload(t, "server_name: A, max_payload: 64k"+watchAccounts+listeners)
	publish(a, "orders.reloaded")
	b := startWatchServer(t, "B", harness.Cluster{}.WithRoutesTo(a).String())
	w.AwaitOutput(t, `Server "B" has joined the watch`)
	publish(b, "orders.joined")
	a.Stop(t)
	if !strings.Contains(a.Log(), "server shutdown; 1 reported") {
		t.Error("the end of the watch is not in the log")
	}
	w.AwaitOutput(t, `Connected to server "B"`)
	c := startWatchServer(t, "C", reserved(b))
	w.AwaitOutput(t, `Server "C" has joined the watch`)
	publish(c, "orders.reconnected")

	// A user who is removed loses the watch, and still gets the summary.
	c.Stop(t)
	b.Reload(t, "server_name: B"+strings.Replace(watchAccounts, "user: admin", "user: successor", 1)+harness.Cluster{}.WithRoutesTo(a).String())
	w.AwaitOutput(t, "3 messages shown", ": the connection was lost", `to the end: server "A" has shut down`, "the server has closed the connection")
}

// [D-24]
func TestWatchLimit(t *testing.T) {
	t.Parallel()
	harness.Binary(t) // build it before the leases begin to run out
	srv := startWatchServer(t, "A", `trace { sample: [ {account: APP, subject: ">", rate: 1} ] }`)
	admin := watchClient(t, srv, "admin", "")
	for i := range 2 * 16 { // start and renew
		if code := requestWatch(t, admin, fmt.Sprint(i%16), ""); code != 0 {
			t.Fatalf("request %d: error %d", i, code)
		}
	}
	runWatch(t, srv).AwaitOutput(t, "16 watches are already running")
	requestWatch(t, admin, "0", `,"stop":true`)
	startWatch(t, srv)
}

// Only a request of a system user to that user's own server starts a watch, and that server says who asked. [D-20]
// [D-24]
func TestWatchRequestsAreChecked(t *testing.T) {
	t.Parallel()
	a, b := startWatchCluster(t)
	admin := watchClient(t, a, "admin", "")
	importer := watchClient(t, a, "importer", "")
	adminB := watchClient(t, b, "admin", "")
	const claim = `,"rate":1,"reply":"r","requester":{"user":"somebody else"}`
	body, own := []byte(watchRequestJSON("refused", claim)), watch.RequestSubject(admin.ConnectedServerId())
	relay, remote := "$SYS.SERVER."+admin.ConnectedServerId()+".WATCH", watch.RequestSubject(adminB.ConnectedServerId())
	for _, nc := range []*nats.Conn{admin, importer} {
		harness.PublishMsg(t, nc, &nats.Msg{Subject: relay, Reply: "r", Data: body})
		harness.PublishMsg(t, nc, &nats.Msg{Subject: remote, Reply: "r", Data: body})
	}
	harness.PublishMsg(t, importer, &nats.Msg{Subject: own, Reply: "r", Data: body})
	harness.PublishMsg(t, admin, &nats.Msg{Subject: own, Reply: "r", Data: body, Header: nats.Header{"Nats-Trace-Dest": {"t"}, "Nats-Trace-Only": {"true"}}})
	for _, more := range []string{
		`,"id":"a.>"`, `,"id":""`, `,"rate":1e30`, `,"rate":-1`, `,"subject":"a..b"`, `,"account":""`, `,`, `,"user":"` + strings.Repeat("u", 2000) + `"`,
	} {
		if code := requestWatch(t, admin, "refused", more); code != 400 {
			t.Errorf("%.20s: code %d, want 400", more, code)
		}
	}
	requestWatch(t, admin, "good", claim)
	if code := requestWatch(t, admin, "good", `,"subject":">"`); code != 409 {
		t.Errorf("changing a watch: code %d, want 409", code)
	}
	if code := requestWatch(t, watchClient(t, a, "second", ""), "good", claim); code != 409 {
		t.Errorf("renewing another user's watch: code %d, want 409", code)
	}
	for _, srv := range []harness.Server{a, b} {
		harness.WaitUntil(t, "the watch starts", func() bool { return strings.Contains(srv.Log(), `Watch good started for user "admin"`) })
		if strings.Contains(srv.Log(), "Watch refused") {
			t.Error("a request that should be refused has started a watch")
		}
	}
}
