package tracing_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

const findSubject = "$JS.API." + drops.FindRequest

// find asks for the drops of the client's account.
func find(t *testing.T, nc *nats.Conn, q drops.Query) (a drops.Answer) {
	t.Helper()
	body, err := json.Marshal(q)
	if err != nil {
		t.Fatal(err)
	}
	harness.RequestJSON(t, nc, findSubject, string(body), &a)
	if a.Drops == nil {
		t.Fatalf("%s is refused", body)
	}
	return a
}

// summarize returns the server and subject of each drop, the servers that were searched, and those that were not.
func summarize(a drops.Answer) string {
	var found, searched, missing []string
	for _, e := range a.Drops {
		found = append(found, e.Server+":"+e.Subject)
	}
	slices.Sort(found)
	for _, c := range a.Searched {
		searched = append(searched, c.Server)
	}
	for _, g := range a.Missing {
		missing = append(missing, g.Server)
	}
	return fmt.Sprint(found, searched, missing)
}

// awaitAnswer repeats a query until its answer has the given summary, as it must once the links are up.
func awaitAnswer(t *testing.T, nc *nats.Conn, q drops.Query, want string) (a drops.Answer) {
	t.Helper()
	var got string
	defer func() {
		if got != want {
			t.Logf("the answer is %s: %+v", got, a)
		}
	}()
	harness.WaitUntil(t, "the answer is "+want, func() bool {
		a = find(t, nc, q)
		got = summarize(a)
		return got == want
	})
	return a
}

const (
	twoAccounts = "accounts { A { users: [{user: a, password: a}] }, B { users: [{user: b, password: b}] } }\n"
	leafPort    = "leafnodes { listen: \"127.0.0.1:-1\" }\n"
)

// leafConfig returns the configuration of a leafnode whose global account connects to addr as the given user.
func leafConfig(name, user, addr, options string) string {
	return fmt.Sprintf("server_name: %s\nleafnodes { remotes: [{url: \"nats://%s:%[2]s@%s\"\n%s}] }\n", name, user, addr, options)
}

// Each server of a system is searched once, whichever is asked, and only for the asker's account. Those that have left
// are named. [I-23]
func TestFindAcrossServers(t *testing.T) {
	t.Parallel()
	east, west := harness.FreeAddr(t), harness.FreeAddr(t)
	gateway := func(name, listen string) string {
		return fmt.Sprintf("gateway { name: %s, listen: %q, gateways: [{name: EAST, url: \"nats://%s\"}, {name: WEST, url: \"nats://%s\"}] }\n",
			name, listen, east, west)
	}
	one := harness.StartEmbedded(t, "server_name: ONE\n"+twoAccounts+leafPort+gateway("EAST", east)+harness.Cluster{Name: "EAST"}.String()+"system_account: B")
	two := harness.StartEmbedded(t, "server_name: TWO\n"+twoAccounts+leafPort+gateway("EAST", "127.0.0.1:-1")+
		harness.Cluster{Name: "EAST"}.WithRoutesTo(one).String()+"system_account: B")
	far := harness.StartEmbedded(t, "server_name: FAR\n"+twoAccounts+gateway("WEST", west)+"system_account: B")
	// The two leafnodes are a cluster, which closes a loop.
	edge1 := harness.StartEmbedded(t, leafConfig("EDGE1", "a", one.LeafAddr(), "")+harness.Cluster{Name: "EDGE"}.String())
	edge2 := harness.StartEmbedded(t, leafConfig("EDGE2", "a", two.LeafAddr(), "")+harness.Cluster{Name: "EDGE"}.WithRoutesTo(edge1).String())
	clients := []*nats.Conn{connectAs(t, one, "a"), connectAs(t, two, "a"), connectAs(t, far, "a"), harness.Connect(t, edge1), harness.Connect(t, edge2)}
	for _, nc := range clients {
		awaitAnswer(t, nc, drops.Query{ID: "x"}, "[] [EDGE1 EDGE2 FAR ONE TWO] []")
	}
	harness.PublishMsg(t, connectAs(t, two, "b"), newMsg("of.b", "x"))
	for _, nc := range clients {
		harness.PublishMsg(t, nc, newMsg("s", "x"))
	}
	for _, nc := range clients {
		awaitAnswer(t, nc, drops.Query{ID: "x"}, "[EDGE1:s EDGE2:s FAR:s ONE:s TWO:s] [EDGE1 EDGE2 FAR ONE TWO] []")
	}
	far.Stop(t)
	edge1.Stop(t)
	edge2.Stop(t)
	awaitAnswer(t, clients[0], drops.Query{ID: "x"}, "[ONE:s TWO:s] [ONE TWO] [EDGE1 EDGE2 the cluster WEST]")
	two.Stop(t)
	awaitAnswer(t, clients[0], drops.Query{ID: "x"}, "[ONE:s] [ONE] [EDGE1 TWO the cluster WEST]")
}

// A link that stalls, and a server that keeps no history, make the answer incomplete. [I-1]
func TestFindNamesSilentServers(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, "server_name: HUB\n"+twoAccounts+leafPort)
	proxy := harness.NewFaultProxy(t, hub.LeafAddr())
	harness.StartEmbedded(t, leafConfig("SLOW", "a", proxy.Addr(), "compression: off"))
	harness.OpenLeaf(t, hub).Send(t, `CONNECT {"user":"a","pass":"a","name":"OLD","headers":true}|`)
	a := connectAs(t, hub, "a")
	awaitAnswer(t, a, drops.Query{}, "[] [HUB SLOW] [OLD]")
	proxy.DropTraffic()
	if got := find(t, a, drops.Query{}); summarize(got) != "[] [HUB] [OLD SLOW]" || !strings.Contains(got.Missing[1].Why, "in time") {
		t.Errorf("the answer is %+v", got)
	}
}

// A user learns neither a subject that it may not subscribe to, nor a header of a stream that it may not read, nor a
// client of another account. [I-3]
func TestFindRespectsPermissions(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, fmt.Sprintf(`server_name: S
		max_payload: 1024
		jetstream { store_dir: %q, domain: hub }
		accounts {
			A { jetstream: enabled, exports: [{service: ask}], users: [
				{user: a, password: a}
				{user: deaf, password: deaf, permissions: {subscribe: {deny: "*.secret"}}}
				{user: noget, password: noget, permissions: {publish: {deny: "$JS.API.STREAM.MSG.GET.S"}}}
				{user: nohub, password: nohub, permissions: {publish: {deny: "$JS.hub.API.STREAM.MSG.GET.*"}}}
				{user: nofind, password: nofind, permissions: {publish: {deny: "$JS.API.DROPS.>"}}}
			] }
			B { users: [{user: b, password: b}], imports: [{service: {account: A, subject: ask}}] }
		}`, t.TempDir()))
	a := connectAs(t, srv, "a")
	harness.Request(t, a, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["stored"]}`)
	for range 2 {
		if _, err := a.RequestMsg(newMsg("stored", "twice"), nats.DefaultTimeout); err != nil {
			t.Fatal(err)
		}
	}
	harness.PublishMsg(t, a, newMsg("top.secret", "hidden"))
	harness.PublishMsg(t, connectAs(t, srv, "b"), newMsg("ask", "imported"))

	for user, want := range map[string]string{
		"a": "[S:ask S:stored S:top.secret]", "deaf": "[S:ask S:stored]", "noget": "[S:ask S:top.secret]", "nohub": "[S:ask S:top.secret]",
	} {
		if got := find(t, connectAs(t, srv, user), drops.Query{TraceID: traceID}); summarize(got) != want+" [S] []" || got.Restricted != (user != "a") {
			t.Errorf("%s finds %+v", user, got)
		}
	}
	got := find(t, connectAs(t, srv, "noget"), drops.Query{Stream: "S", Seq: 1}).Drops
	if len(got) != 1 || got[0].Reason != "duplicate" || got[0].Subject+got[0].ID+got[0].TraceID != "" || got[0].From != nil {
		t.Errorf("by sequence, the user finds %+v", got)
	}
	if got := find(t, a, drops.Query{ID: "imported"}).Drops; len(got) != 1 || got[0].From != nil {
		t.Errorf("the exporter finds %+v", got)
	}
	if got := find(t, connectAs(t, srv, "b"), drops.Query{ID: "hidden"}).Drops; len(got) != 0 {
		t.Errorf("an account without JetStream finds another's %+v", got)
	}
	if m := harness.Request(t, connectAs(t, srv, "nofind"), "$JS.hub.API.DROPS.FIND", ""); !strings.Contains(string(m.Data), `"code":403`) {
		t.Errorf("under the domain's prefix, a denied request gets %s", m.Data)
	}
	for _, body := range []string{"{", `{"subject":"a b"}`, `{"seq":-1}`} {
		if m := harness.Request(t, a, findSubject, body); !strings.Contains(string(m.Data), `"code":400`) {
			t.Errorf("%s gets %s", body, m.Data)
		}
	}
	for i := range 50 {
		harness.PublishMsg(t, a, newMsg("many", fmt.Sprint(i)))
	}
	if m := harness.Request(t, a, findSubject, ""); len(m.Data) > 1024 || !strings.Contains(string(m.Data), `"more":true`) {
		t.Errorf("beyond max_payload, the answer is %s", m.Data)
	}
}

// A leafnode connection carries no record that its permissions hide, in either direction. [I-3]
func TestFindRespectsLeafnodePermissions(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, leafPort+fmt.Sprintf(`server_name: HUB
		jetstream { store_dir: %q, domain: hub }
		accounts { A { jetstream: enabled, users: [
			{user: a, password: a}
			{user: some, password: some, permissions: {subscribe: {deny: "hub.secret"}, publish: {deny: "$JS.API.STREAM.MSG.GET.S"}}}
			{user: none, password: none, permissions: {subscribe: {deny: "$JS.API.>"}, publish: {deny: "$JS.API.>"}}}
		] } }`, t.TempDir()))
	some := harness.Connect(t, harness.StartEmbedded(t, leafConfig("SOME", "some", hub.LeafAddr(), `deny_exports: ["edge.secret"]`)))
	none := harness.Connect(t, harness.StartEmbedded(t, leafConfig("NONE", "none", hub.LeafAddr(), "")))
	alone := harness.Connect(t, harness.StartEmbedded(t, leafConfig("ALONE", "a", hub.LeafAddr(), "request_isolation: true")))
	a := connectAs(t, hub, "a")
	harness.Request(t, a, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["stored"]}`)
	for _, subject := range []string{"stored", "stored", "hub.secret", "hub.open"} {
		harness.PublishMsg(t, a, newMsg(subject, "x"))
	}
	harness.PublishMsg(t, some, newMsg("edge.secret", "x"))
	harness.PublishMsg(t, some, newMsg("edge.open", "x"))
	harness.PublishMsg(t, none, newMsg("other", "x"))
	q := drops.Query{ID: "x"}
	awaitAnswer(t, a, q, "[HUB:hub.open HUB:hub.secret HUB:stored SOME:edge.open] [ALONE HUB SOME] [NONE]")
	if !awaitAnswer(t, some, q, "[HUB:hub.open SOME:edge.open SOME:edge.secret] [HUB SOME] [NONE]").Restricted {
		t.Error("the answer does not say that it is restricted")
	}
	awaitAnswer(t, none, q, "[NONE:other] [NONE] [HUB]")
	awaitAnswer(t, alone, q, "[HUB:hub.open HUB:hub.secret HUB:stored] [ALONE HUB] []")
}

// An opaque domain answers as one server, except to its insiders, and one with the view none shows nothing. [I-3] [D-7]
// [D-12]
func TestFindRespectsTracingDomain(t *testing.T) {
	t.Parallel()
	servers := harness.Cluster{}.Start(t, harness.StartEmbedded, 2, func(i int) string {
		return leafPort + fmt.Sprintf(`server_name: INNER%d
			trace { domain: acme, view: opaque, insiders: ["A/ops"], redact: ["nats-msg-*"] }
			accounts {
				A { users: [{user: a, password: a}, {user: ops, password: ops}] }
				B { users: [{user: b, password: b}], msg_trace: {view: none} }
			}`, i)
	})
	edge := harness.Connect(t, harness.StartEmbedded(t, leafConfig("EDGE", "a", servers[0].LeafAddr(), "")))
	harness.PublishMsg(t, connectAs(t, servers[1], "a", nats.Name("INNER")), newMsg("inside", "x"))
	harness.PublishMsg(t, connectAs(t, servers[1], "b"), newMsg("inside", "x"))
	harness.PublishMsg(t, edge, newMsg("outside", "x"))
	q := drops.Query{TraceID: traceID}
	awaitAnswer(t, connectAs(t, servers[0], "ops"), q, "[EDGE:outside INNER1:inside] [EDGE INNER0 INNER1] []")
	awaitAnswer(t, connectAs(t, servers[0], "a"), q, "[EDGE:outside acme:inside] [EDGE acme] []")
	awaitAnswer(t, connectAs(t, servers[0], "b"), q, "[] [] [a tracing domain]")
	for _, e := range awaitAnswer(t, edge, q, "[EDGE:outside acme:inside] [EDGE acme] []").Drops {
		if e.Server == "acme" && (e.From != nil || e.ID != "") {
			t.Errorf("an outsider learns %+v", e)
		}
	}
	awaitAnswer(t, edge, drops.Query{ID: "x"}, "[EDGE:outside] [EDGE acme] []")
}
