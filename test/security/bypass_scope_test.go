package security_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// scopeAccounts has, for the stream on "k.>" of the account A, users who may write all keys and users who may write
// some. The other accounts reach all keys or some through imports.
const scopeAccounts = `
	system_account: SYS
	accounts {
		SYS {}
		A {
			jetstream: true
			users: [
				{user: admin, password: pw}
				{user: all, password: pw, permissions: {publish: ["k.*", "k.*.>", "far.>"]}}
				{user: some, password: pw, permissions: {publish: ["k.own.>", "far.own.>", "$KV.b.own"]}}
				{user: denied, password: pw, permissions: {publish: {deny: ["k.other.a", "far.other.a"]}}}
			]
			mappings { "far.>": "k.>" }
			exports: [{service: "k.>"}]
			imports: [{stream: {account: WIDE, subject: "out.>"}, to: "k.>"}, {stream: {account: NARROW, subject: "out.own.>"}, to: "k.own.>"}]
		}
		WIDE {
			users: [{user: wide, password: pw}, {user: wideSome, password: pw, permissions: {publish: ["in.own.>", "out.own.>"]}}]
			imports: [{service: {account: A, subject: "k.>"}, to: "in.>"}]
			exports: [{stream: "out.>"}]
		}
		NARROW {
			users: [{user: narrow, password: pw}]
			imports: [{service: {account: A, subject: "k.own.>"}, to: "in.own.>"}]
			exports: [{stream: "out.own.>"}]
		}
	}
`

func connectAs(t *testing.T, srv harness.Server, user string) *nats.Conn {
	t.Helper()
	return harness.Connect(t, srv, nats.UserInfo(user, "pw"))
}

func newMsg(subject string, headers ...string) *nats.Msg {
	m := nats.NewMsg(subject)
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		m.Header.Set(name, value)
	}
	return m
}

// callAPI fails the test unless a request to the JetStream API succeeds.
func callAPI(t *testing.T, nc *nats.Conn, subject, body string) {
	t.Helper()
	if got := string(harness.Request(t, nc, "$JS.API."+subject, body).Data); strings.Contains(got, `"error"`) {
		t.Fatalf("%s: %s", subject, got)
	}
}

// storedSubjects returns the sorted subjects of a stream's messages.
func storedSubjects(t *testing.T, nc *nats.Conn, stream string) []string {
	t.Helper()
	var info struct {
		State struct{ Subjects map[string]int }
	}
	harness.RequestJSON(t, nc, "$JS.API.STREAM.INFO."+stream, `{"subjects_filter":">"}`, &info)
	return slices.Sorted(maps.Keys(info.State.Subjects))
}

func awaitStored(t *testing.T, nc *nats.Conn, stream, subject string) {
	t.Helper()
	harness.WaitUntil(t, subject+" is stored", func() bool { return slices.Contains(storedSubjects(t, nc, stream), subject) })
}

// startScopeSystem starts a server with the stream K, and returns it with a connection of the administrator.
func startScopeSystem(t *testing.T) (harness.Server, *nats.Conn) {
	t.Helper()
	srv := harness.StartEmbedded(t, scopeAccounts+fmt.Sprintf(`jetstream { store_dir: %q }
		server_name: home, leafnodes { listen: "127.0.0.1:-1" }, mqtt { listen: "127.0.0.1:-1" }`, t.TempDir()))
	admin := connectAs(t, srv, "admin")
	callAPI(t, admin, "STREAM.CREATE.K", keysConfig+"}")
	return srv, admin
}

const (
	keysConfig = `{"name":"K","subjects":["k.>"],"storage":"memory","allow_rollup_hdrs":true,"allow_msg_schedules":true,"allow_atomic":true`
	farFuture  = "Nats-Schedule: @at 2200-01-01T00:00:00Z"

	requestTimeout = 10 * time.Second
)

// way is a connection from which messages under prefix reach the stream K.
type way struct {
	name        string
	nc          *nats.Conn
	prefix      string
	mayWriteAll bool
}

// checkWay sends messages that affect other subjects, and checks that they do so only if their sender may write those.
func checkWay(t *testing.T, admin *nats.Conn, w way) {
	t.Helper()
	harness.WaitUntil(t, w.name+" reaches the stream", func() bool {
		harness.Publish(t, w.nc, w.prefix+"own.ready", "")
		return slices.Contains(storedSubjects(t, admin, "K"), "k.own.ready")
	})
	own := w.prefix + "own.a"
	for _, c := range []struct {
		name, witness string // the subject that the message removes, or that it is stored on
		isOwn         bool
		m             *nats.Msg
	}{
		{"rollup of all", "-k.other.a", false, newMsg(own, "Nats-Rollup: ALL")},
		{"batch", "-k.other.a", false, newMsg(own, "Nats-Rollup: all", "Nats-Batch-Id: b", "Nats-Batch-Sequence: 1", "Nats-Batch-Commit: 1")},
		{"cancel", "-k.other.a", false, newMsg(own, "Nats-Scheduler: k.other.a", "Nats-Schedule-Next: purge")},
		{"schedule", "+k.own.a", false, newMsg(own, farFuture, "Nats-Schedule-Target: k.other.a")},
		{"own schedule", "+k.own.a", true, newMsg(own, farFuture, "Nats-Schedule-Target: k.own.b")},
		{"own cancel", "-k.own.old", true, newMsg(own, "Nats-Scheduler: k.own.old", "Nats-Schedule-Next: purge")},
		{"own wildcard", "-k.own.old", true, newMsg(w.prefix+"own.*", "Nats-Rollup: sub")},
	} {
		callAPI(t, admin, "STREAM.PURGE.K", "")
		for _, subject := range []string{"k.other.a", "k.own.old"} {
			if _, err := admin.RequestMsg(newMsg(subject, farFuture, "Nats-Schedule-Target: k.target"), requestTimeout); err != nil {
				t.Fatal(err)
			}
		}
		harness.PublishMsg(t, w.nc, c.m)
		harness.Publish(t, w.nc, w.prefix+"own.end", "")
		awaitStored(t, admin, "K", "k.own.end")
		hasEffect := slices.Contains(storedSubjects(t, admin, "K"), c.witness[1:]) == (c.witness[0] == '+')
		if hasEffect != (w.mayWriteAll || c.isOwn) {
			t.Errorf("%s, %s: takes effect: %v", w.name, c.name, hasEffect)
		}
	}
	callAPI(t, admin, "STREAM.PURGE.K", "")
}

// waysOn returns the ways of the users of scopeAccounts on a server.
func waysOn(t *testing.T, srv harness.Server) (ways []way) {
	t.Helper()
	for _, w := range []way{
		{name: "admin", prefix: "k.", mayWriteAll: true},
		{name: "all", prefix: "k.", mayWriteAll: true},
		{name: "all", prefix: "far.", mayWriteAll: true},
		{name: "some", prefix: "k."},
		{name: "some", prefix: "far."},
		{name: "denied", prefix: "k."},
		{name: "wide", prefix: "in.", mayWriteAll: true},
		{name: "wide", prefix: "out.", mayWriteAll: true},
		{name: "wideSome", prefix: "in."},
		{name: "wideSome", prefix: "out."},
		{name: "narrow", prefix: "in."},
		{name: "narrow", prefix: "out."},
	} {
		w.nc, w.name = connectAs(t, srv, w.name), w.name+" on "+w.prefix
		ways = append(ways, w)
	}
	return ways
}

// [J-182]
func TestNobodyRemovesWhatTheyMayNotWrite(t *testing.T) {
	t.Parallel()
	srv, admin := startScopeSystem(t)
	for _, w := range waysOn(t, srv) {
		checkWay(t, admin, w)
	}
}

// [J-182]
func TestNobodyRemovesThroughRouteOrGateway(t *testing.T) {
	t.Parallel()
	gateways := []string{harness.FreeAddr(t), harness.FreeAddr(t)}
	gateway := func(name, listen string) string {
		return fmt.Sprintf(`gateway { name: %s, listen: %q, gateways: [{name: C, url: "nats://%s"}, {name: D, url: "nats://%s"}] }
			`, name, listen, gateways[0], gateways[1])
	}
	servers := harness.Cluster{ListsAll: true}.Start(t, harness.StartEmbedded, 2, func(i int) string {
		return scopeAccounts + gateway("C", []string{gateways[0], "127.0.0.1:-1"}[i]) +
			fmt.Sprintf("server_name: s%d, server_tags: [s%[1]d], jetstream { store_dir: %q }", i, t.TempDir())
	})
	far := harness.StartEmbedded(t, scopeAccounts+gateway("D", gateways[1]))
	admin := connectAs(t, servers[0], "admin")
	harness.WaitUntil(t, "the stream is created", func() bool {
		m, err := admin.Request("$JS.API.STREAM.CREATE.K", []byte(keysConfig+`,"placement":{"tags":["s0"]}}`), requestTimeout)
		return err == nil && !strings.Contains(string(m.Data), `"error"`)
	})
	for _, w := range slices.Concat(waysOn(t, servers[1]), waysOn(t, far)) {
		checkWay(t, admin, w)
	}
}

// The permissions of a leafnode count, and so do those of its clients. [J-182]
func TestNobodyRemovesThroughLeafnode(t *testing.T) {
	t.Parallel()
	hub, admin := startScopeSystem(t)
	for _, link := range []string{"admin", "all", "some", "denied"} {
		edge := harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s:pw@%s"}] }
			authorization { users: [{user: free, password: pw}, {user: some, password: pw, permissions: {publish: ["k.own.>", "far.own.>"]}}] }`,
			link, hub.LeafAddr()))
		for _, prefix := range []string{"k.", "far."} {
			checkWay(t, admin, way{link + " on " + prefix, connectAs(t, edge, "free"), prefix, link == "admin" || link == "all"})
			checkWay(t, admin, way{"a client behind " + link + " on " + prefix, connectAs(t, edge, "some"), prefix, false})
		}
		edge.Stop(t)
	}
}

// Messages to one subject cross a link together, unless they need more than their own bytes. [J-182]
func TestRollupInBurstIsChecked(t *testing.T) {
	t.Parallel()
	hub, admin := startScopeSystem(t)
	edge := harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { remotes: [{url: "nats://admin:pw@%s"}] }
		authorization { users: [{user: some, password: pw, permissions: {publish: "k.own.>"}}] }`, hub.LeafAddr()))
	prober := connectAs(t, edge, "some")
	harness.WaitUntil(t, "the edge reaches the stream", func() bool {
		harness.Publish(t, prober, "k.own.ready", "")
		return len(storedSubjects(t, admin, "K")) > 0
	})
	harness.Request(t, admin, "k.other.a", "")
	w := harness.OpenWire(t, edge)
	rollup := func(kind string) string { return "HPUB k.own.a 30 30|NATS/1.0|Nats-Rollup: " + kind + "|||" }
	w.Send(t, `CONNECT {"user":"some","pass":"pw","headers":true,"verbose":false}|`+rollup("sub")+rollup("sub")+rollup("all")+"PUB k.own.end 0||")
	awaitStored(t, admin, "K", "k.own.end")
	if got := storedSubjects(t, admin, "K"); !slices.Contains(got, "k.other.a") {
		t.Errorf("left are %q", got)
	}
}

// [J-182]
func TestDeviceRemovesOnlyWhatItMayWrite(t *testing.T) {
	t.Parallel()
	srv, admin := startScopeSystem(t)
	for _, user := range []string{"some", "denied"} {
		d := harness.ConnectDevice(t, srv, harness.MQTTOptions{Version: 5, ID: user, User: user, Password: "pw"})
		for qos := range byte(3) {
			callAPI(t, admin, "STREAM.PURGE.K", "")
			harness.Request(t, admin, "k.other.a", "")
			d.Publish("k/own/a", "", qos, harness.UserProperty.EncodeStrings("Nats-Rollup", "all"))
			d.Publish("k/own/end", "", qos)
			awaitStored(t, admin, "K", "k.own.end")
			if got := storedSubjects(t, admin, "K"); !slices.Equal(got, []string{"k.other.a", "k.own.end"}) {
				t.Errorf("%s, QoS %d: left are %q", user, qos, got)
			}
		}
	}
}

// A deny list knows nothing of the wildcards in a published subject, and a transform can make one. [J-182]
func TestWildcardSubjectNeedsAllThatItMatches(t *testing.T) {
	t.Parallel()
	srv, admin := startScopeSystem(t)
	callAPI(t, admin, "STREAM.UPDATE.K", keysConfig+`,"subject_transform":{"src":"k.split.*","dest":"k.{{split(1,-)}}"}}`)
	harness.Request(t, admin, "k.other.a", "")
	denied := connectAs(t, srv, "denied")
	for _, m := range []*nats.Msg{
		newMsg("k.*.a", "Nats-Rollup: sub"), newMsg("k.>", "KV-Operation: DEL"), newMsg("k.split.other-*", "Nats-Rollup: sub"),
		newMsg("k.*.a", farFuture, "Nats-Schedule-Target: k.own.a"),
	} {
		if ack, err := denied.RequestMsg(m, requestTimeout); err != nil || !strings.Contains(string(ack.Data), "not permitted") {
			t.Errorf("%s with %v: %v, %v", m.Subject, m.Header, ack, err)
		}
	}
}

// A copy of a message removes nothing that has come from elsewhere. [J-182]
func TestCopiedRollupStaysWithItsOrigin(t *testing.T) {
	t.Parallel()
	srv, admin := startScopeSystem(t)
	callAPI(t, admin, "STREAM.UPDATE.K", keysConfig+`,"republish":{"src":"k.>","dest":"copy.>"}}`)
	// A mirror that is created before its origin reports an error.
	for _, c := range []struct{ name, config string }{
		{"REPUBLISHED", `"subjects":["copy.>","r"]`}, {"SHARED", `"subjects":["s"],"sources":[{"name":"K"}]`},
		{"ONLY", `"sources":[{"name":"K"}]`}, {"MIRROR", `"mirror":{"name":"SHARED"}`},
	} {
		callAPI(t, admin, "STREAM.CREATE."+c.name, fmt.Sprintf(`{"name":%q,"storage":"memory","allow_rollup_hdrs":true,%s}`, c.name, c.config))
	}
	for _, subject := range []string{"r", "s", "k.old"} {
		harness.Request(t, admin, subject, "")
	}
	awaitStored(t, admin, "ONLY", "k.old")
	harness.PublishMsg(t, connectAs(t, srv, "all"), newMsg("k.new", "Nats-Rollup: all"))
	for stream, want := range map[string]string{"REPUBLISHED": "copy.new r", "SHARED": "k.new s", "MIRROR": "k.new s", "ONLY": "k.new"} {
		awaitStored(t, admin, stream, strings.Fields(want)[0])
		got := storedSubjects(t, admin, stream)
		if stream != "ONLY" {
			got = slices.DeleteFunc(got, func(s string) bool { return strings.HasSuffix(s, ".old") })
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s has %q, want %s", stream, got, want)
		}
	}
}

// The response to a request would replace the value of the key that is its reply subject. [J-182]
func TestKeyIsNoReplySubjectOfOthers(t *testing.T) {
	t.Parallel()
	srv, admin := startScopeSystem(t)
	heard := harness.Subscribe(t, admin, "$KV.>")
	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"user":"some","pass":"pw","verbose":false}|PUB k.own.a $KV.b.other 0||PUB k.own.a $KV.b.own 0||`)
	w.ExpectLines(t, `-ERR 'Permissions Violation for Publish with Reply of "$KV.b.other"'`)
	leaf := harness.OpenLeaf(t, srv)
	leaf.Send(t, `CONNECT {"user":"some","pass":"pw","name":"x"}|LMSG k.own.a $KV.b.other 0||`)
	leaf.ExpectAlive(t)
	if m := harness.Next(t, heard); m.Subject != "$KV.b.own" {
		t.Errorf("a response on %s", m.Subject)
	}
	harness.Request(t, admin, "k.end", "")
	harness.ExpectNothing(t, admin, heard)
}

// A reply subject can lead to a bucket without being one of its subjects. [J-182]
func TestBucketStoresNoResponse(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, fmt.Sprintf(`jetstream { store_dir: %q }
		accounts {
			A {
				jetstream: true
				users: [{user: admin, password: pw}, {user: reader, password: pw, permissions: {publish: ["$JS.API.INFO", "src"]}}]
				mappings { "cfg.*": "$KV.b.{{wildcard(1)}}" }
				exports: [{service: "$KV.b.>"}, {service: "$JS.API.INFO"}]
			}
			B {
				users: [{user: guest, password: pw, permissions: {publish: info}}]
				imports: [
					{service: {account: A, subject: "$KV.b.>"}, to: "keys.>"}, {service: {account: A, subject: "$KV.b.>"}, to: "kv.$KV.b.>"}
					{service: {account: A, subject: "$JS.API.INFO"}, to: info}
				]
			}
		}`, t.TempDir()))
	admin := connectAs(t, srv, "admin")
	callAPI(t, admin, "STREAM.CREATE.KV_b", `{"name":"KV_b","subjects":["$KV.b.>"],"storage":"memory"}`)
	callAPI(t, admin, "STREAM.CREATE.KV_log", `{"name":"KV_log","subjects":["log"],"storage":"memory"}`)
	callAPI(t, admin, "STREAM.CREATE.S", `{"name":"S","subjects":["src"],"storage":"memory","republish":{"src":"src","dest":"$KV.b.copy"}}`)
	heard := harness.Subscribe(t, admin, "$KV.b.>")

	reader, guest := connectAs(t, srv, "reader"), connectAs(t, srv, "guest")
	harness.PublishMsg(t, reader, &nats.Msg{Subject: "$JS.API.INFO", Reply: "cfg.mapped"})
	harness.Next(t, heard)
	harness.PublishMsg(t, guest, &nats.Msg{Subject: "info", Reply: "keys.imported"})
	harness.Next(t, heard)
	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"user":"guest","pass":"pw","verbose":false}|PUB info kv.$KV.b.prefixed 0||`)
	w.ExpectLines(t, `-ERR 'Permissions Violation for Publish with Reply of "kv.$KV.b.prefixed"'`)

	harness.PublishMsg(t, reader, &nats.Msg{Subject: "src", Reply: "log"})
	awaitStored(t, admin, "KV_log", "log") // it only has the name of a bucket
	awaitStored(t, admin, "KV_b", "$KV.b.copy")
	if got := storedSubjects(t, admin, "KV_b"); len(got) != 1 {
		t.Errorf("the bucket has %q, want only the republished message", got)
	}
}

// A schedule copies only a subject that its sender could get from the stream. [J-182]
func TestScheduleCopiesOnlyWhatItsSenderMayRead(t *testing.T) {
	const accounts = `accounts { A { jetstream: true, users: [
		{user: admin, password: pw}
		{user: writer, password: pw, permissions: {publish: "k.>"}}
		{user: denied, password: pw, permissions: {publish: {deny: "$JS.API.>"}}}
		{user: reader, password: pw, permissions: {publish: ["k.>", "$JS.API.STREAM.MSG.GET.K", "$JS.hub.API.STREAM.MSG.GET.K"]}}
		{user: getter, password: pw, permissions: {publish: ["k.>", "$JS.API.DIRECT.GET.K.k.own.>"]}}
		{user: consumer, password: pw, permissions: {publish: ["k.>", "$JS.hub.API.CONSUMER.CREATE.K.*.k.own.>"]}}
	] } }
	`
	harness.Simulate(t, func(t *testing.T) {
		hub := harness.StartEmbedded(t, accounts+fmt.Sprintf(`jetstream { domain: hub, store_dir: %q }, leafnodes { listen: "127.0.0.1:-1" }`, t.TempDir()))
		callAPI(t, connectAs(t, hub, "admin"), "STREAM.CREATE.K", keysConfig+"}")
		startEdge := func(user string) harness.Server {
			return harness.StartEmbedded(t, accounts+fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s:pw@%s", account: A}] }`, user, hub.LeafAddr()))
		}
		edge := startEdge("admin")
		for user, want := range map[string]string{"admin": "own other", "writer": "", "denied": "", "reader": "own other", "getter": "own", "consumer": "own"} {
			ways := map[string]*nats.Conn{
				"on the hub": connectAs(t, hub, user), "on a leafnode": connectAs(t, edge, user), "as a leafnode": connectAs(t, startEdge(user), "admin"),
			}
			time.Sleep(time.Second) // simulated
			for where, nc := range ways {
				for _, source := range []string{"own", "other"} {
					m := newMsg("k.schedule", farFuture, "Nats-Schedule-Target: k.copy", "Nats-Schedule-Source: k."+source+".a")
					got := string(testutil.Must(nc.RequestMsg(m, requestTimeout)).Data)
					if strings.Contains(got, "error") == strings.Contains(want, source) {
						t.Errorf("%s %s, with the source %s: %s", user, where, source, got)
					}
				}
			}
		}
	})
}
