package server_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Where only the system account has users, leafnodes come in without credentials as clients
// do, on either port, until another account has users.
func TestLeafnodeBesideOnlySystemUsers(t *testing.T) {
	const config = `server_name: HUB
		system_account: SYS
		accounts { SYS { users: [{user: admin, password: pw}] }, %s }
		leafnodes { listen: "127.0.0.1:-1" }
		websocket { listen: "127.0.0.1:-1", no_tls: true }`
	t.Parallel()
	hub := harness.Start(t, fmt.Sprintf(config, ""))
	here := harness.Connect(t, hub)
	for name, url := range map[string]string{"TCP": leafURL(hub, ""), "WebSocket": hub.WebSocketURL()} {
		spoke := harness.Start(t, spokeConfig(name, url, "", ""))
		harness.AwaitDelivery(t, harness.Connect(t, spoke), here, "up."+name)
	}
	web, err := nats.Connect(hub.WebSocketURL())
	if err != nil {
		t.Fatal(err)
	}
	defer web.Close()
	harness.AwaitDelivery(t, web, here, "web")
	hub.Reload(t, fmt.Sprintf(config, "APP {}"))
	harness.WaitUntil(t, "the leafnodes have left", func() bool { return leafs(t, hub) == 0 })
}
