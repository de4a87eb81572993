package tracing_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// Hidden records neither displace a user's own nor show in the answer's "more", on whichever server they are. [I-3]
func TestFindCountsOnlyVisibleRecords(t *testing.T) {
	t.Parallel()
	const users = `accounts { A { users: [{user: a, password: a}, {user: deaf, password: deaf, permissions: {subscribe: {deny: "secret.>"}}}] } }
		`
	servers := harness.Cluster{}.Start(t, harness.StartEmbedded, 2, func(i int) string { return fmt.Sprintf("server_name: S%d\n", i) + users + leafPort })
	edge := harness.StartEmbedded(t, leafConfig("EDGE", "a", servers[0].LeafAddr(), ""))
	a := connectAs(t, servers[1], "a")
	harness.PublishMsg(t, a, newMsg("open", "x"))
	harness.PublishMsg(t, a, newMsg("$MQTT.pub.secret.x", "x"))
	flood := "|" + strings.Repeat("HPUB secret.x 28 28|NATS/1.0|Nats-Msg-Id: x|||", drops.MaxLimit+100)
	for srv, user := range map[harness.Server]string{servers[1]: `"user":"a","pass":"a",`, edge: ""} {
		w := harness.OpenWire(t, srv)
		w.Send(t, "CONNECT {"+user+`"headers":true,"verbose":false}`+flood)
		w.ExpectAlive(t)
	}
	if got := find(t, a, drops.Query{Subject: "$MQTT.>"}).Drops; len(got) != 1 {
		t.Errorf("the carried subject has the records %+v", got)
	}
	for _, srv := range servers {
		deaf := connectAs(t, srv, "deaf")
		if awaitAnswer(t, deaf, drops.Query{ID: "x"}, "[S1:open] [EDGE S0 S1] []").More ||
			awaitAnswer(t, deaf, drops.Query{Subject: "secret.x"}, "[] [EDGE S0 S1] []").More {
			t.Error("the answer tells that hidden records match")
		}
	}
}

// A dropped delivery is found by its message's subject, and only by those who may subscribe to that. [I-3] [I-30]
func TestFindDeliveryByStoredSubject(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, fmt.Sprintf(`jetstream { store_dir: %q }
		accounts { A { jetstream: enabled, users: [{user: a, password: a}, {user: deaf, password: deaf, permissions: {subscribe: {deny: "orders.secret"}}}] } }`, t.TempDir()))
	a, deaf := connectAs(t, srv, "a"), connectAs(t, srv, "deaf")
	harness.Request(t, a, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["orders.>"]}`)
	harness.PublishMsg(t, a, newMsg("orders.secret", "x"))
	harness.Subscribe(t, deaf, "*.*")
	harness.Subscribe(t, a, "to.c")
	harness.Request(t, a, "$JS.API.CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"name":"c","deliver_subject":"to.c","ack_policy":"explicit"}}`)
	harness.WaitUntil(t, "the delivery has a record", func() bool {
		got := find(t, a, drops.Query{Subject: "orders.secret"}).Drops
		return len(got) > 0 && got[0].Subject == "to.c" && got[0].ID == "x" && got[0].Seq == 1
	})
	if got := find(t, deaf, drops.Query{ID: "x"}).Drops; len(got) != 0 {
		t.Errorf("the user finds %+v", got)
	}
}

// An opaque domain names a stream or a consumer only over a link that may ask the JetStream API about it. [I-3] [D-7]
func TestFindHidesStreamsOfOpaqueDomain(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, leafPort+fmt.Sprintf(`server_name: HUB
		jetstream { store_dir: %q, domain: hub }
		trace { domain: acme, view: opaque }
		accounts { A { jetstream: enabled, users: [
			{user: a, password: a}
			{user: noget, password: noget, permissions: {publish: {deny: "$JS.hub.API.STREAM.>"}}}
			{user: noinfo, password: noinfo, permissions: {publish: {deny: "$JS.hub.API.CONSUMER.>"}}}
		] } }`, t.TempDir()))
	edges := make(map[string]*nats.Conn)
	for _, user := range []string{"noget", "noinfo"} {
		edges[user] = harness.Connect(t, harness.StartEmbedded(t, leafConfig(user, user, hub.LeafAddr(), "request_isolation: true")))
	}
	a := connectAs(t, hub, "a")
	harness.Request(t, a, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["stored"],"max_msgs":1}`)
	harness.Request(t, a, "$JS.API.CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit"}}`)
	for range 2 {
		harness.Request(t, a, "stored", "")
	}
	q := drops.Query{Stream: "S", Seq: 1}
	if e := awaitAnswer(t, a, q, "[acme:stored] [acme noget noinfo] []").Drops[0]; e.Consumer != "c" {
		t.Errorf("a client of the domain finds %+v", e)
	}
	if e := awaitAnswer(t, edges["noinfo"], q, "[acme:stored] [acme noinfo] []").Drops[0]; e.Consumer != "" || e.To != nil {
		t.Errorf("an outsider learns %+v", e)
	}
	awaitAnswer(t, edges["noget"], q, "[] [acme noget] []")
}

// Only those who may ask for the account's connections learn the names of other users. [I-53]
func TestFindHidesOtherUsers(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, leafPort+`server_name: HUB
		accounts { A { users: [
			{user: a, password: a}
			{user: api, password: api, permissions: {publish: ["$JS.API.>", "own"]}}
			{user: connz, password: connz, permissions: {publish: ["$JS.API.>", "$SYS.REQ.ACCOUNT.PING.CONNZ"]}}
		] } }`)
	edge := harness.StartEmbedded(t, leafConfig("EDGE", "api", hub.LeafAddr(), ""))
	a, limited := connectAs(t, hub, "a"), connectAs(t, hub, "api")
	harness.PublishMsg(t, a, newMsg("other", "x"))
	harness.PublishMsg(t, limited, newMsg("own", "x"))
	for i, c := range []struct {
		asker         *nats.Conn
		subject, user string
	}{
		{limited, "other", ""},
		{limited, "own", "api"},
		{harness.Connect(t, edge), "other", ""},
		{connectAs(t, hub, "connz"), "other", "a"},
		{a, "own", "api"},
	} {
		answer := awaitAnswer(t, c.asker, drops.Query{Subject: c.subject}, "[HUB:"+c.subject+"] [EDGE HUB] []")
		if got := answer.Drops[0].From.User; got != c.user {
			t.Errorf("case %d: the sender is %q, want %q", i, got, c.user)
		}
	}
}
