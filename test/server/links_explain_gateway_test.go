package server_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// An explanation includes the receivers in other clusters, and each queue group only in the nearest cluster. [G-23]
func TestExplainSeesBehindGateways(t *testing.T) {
	t.Parallel()
	const accounts = `
		system_account: SYS
		accounts {
			SYS { users: [{user: sys, password: x}] }
			APP { users: [{user: app, password: x}], jetstream: enabled, exports: [{stream: news}], imports: [{service: {account: SVC, subject: "ask.*"}}] }
			SVC { users: [{user: svc, password: x}], exports: [{service: "ask.*"}], imports: [{stream: {account: APP, subject: news}}] }
		}
	`
	addr := harness.FreeAddr(t)
	far := harness.StartEmbedded(t, accounts+fmt.Sprintf(`server_name: far, jetstream { store_dir: %q }, gateway { name: FAR, listen: %q }`, t.TempDir(), addr))
	near := harness.StartEmbedded(t, accounts+fmt.Sprintf(`gateway { name: NEAR, listen: "127.0.0.1:-1", gateways: [{name: FAR, url: "nats://%s"}] }`, addr))
	connect := func(srv harness.Server, user string) *nats.Conn {
		return harness.Connect(t, srv, nats.UserInfo(user, "x"))
	}
	app := connect(far, "app")
	svc := connect(far, "svc")
	local := connect(near, "app")
	sys := connect(near, "sys")
	harness.Subscribe(t, app, "orders.*")
	harness.QueueSubscribe(t, app, "work.*", "q")
	harness.QueueSubscribe(t, local, "work.near", "q")
	harness.Subscribe(t, svc, "ask.price")
	harness.Subscribe(t, svc, "news")
	harness.Request(t, app, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["stored"]}`)
	harness.AwaitDelivery(t, local, app, "probe")
	harness.AwaitDelivery(t, connect(near, "svc"), svc, "probe")
	harness.AwaitDelivery(t, sys, connect(far, "sys"), "probe")

	const gateway = `Gateway \"FAR\"`
	for subject, want := range map[string]string{
		"orders.new": gateway, "work.far": gateway, "ask.price": gateway, "news": gateway, "stored": gateway,
		"work.near": "of user app", "ask.nobody": `"no interest"`, "odrers.new": `"nearest":["orders.*"]`, "$JS.API.INFO": "the JetStream API",
	} {
		m := harness.Request(t, sys, "$SYS.REQ.SERVER."+sys.ConnectedServerId()+".EXPLAIN", fmt.Sprintf(`{"user":"app","subject":%q}`, subject))
		if got := string(m.Data); !strings.Contains(got, want) || (want != gateway && strings.Contains(got, gateway)) {
			t.Errorf("%s: want only %s, got %s", subject, want, got)
		}
	}
}
