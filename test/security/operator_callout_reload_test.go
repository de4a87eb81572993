package security_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A reload that removes an account closes the connections that the service has placed there, and no others. The service
// cannot place new ones there. [A-24] [C-18]
func TestReloadRemovesAccountOfCalloutUsers(t *testing.T) {
	t.Parallel()
	s := &service{issuer: newKey(t, nkeys.CreateAccount), judge: byPassword}
	config := func(more string) string {
		return fmt.Sprintf(`accounts { AUTH { users: [{user: auth, password: auth}] }, APP {}, %s }
			authorization { timeout: 15, auth_callout { issuer: %s, auth_users: [auth], account: AUTH } }
			leafnodes { listen: "127.0.0.1:-1", authorization { timeout: 15 } }`, more, s.issuer.public) + mqttListener
	}
	srv := harness.StartEmbedded(t, config("OTHER {}"))
	s.run(t, harness.Connect(t, srv, nats.UserInfo("auth", "auth")))
	join := func(account string) (map[string]*harness.Wire, *harness.Device) {
		wires := map[string]*harness.Wire{"client": harness.OpenWire(t, srv), "leafnode": harness.OpenLeaf(t, srv)}
		for _, w := range wires {
			w.Send(t, fmt.Sprintf(`CONNECT {"verbose":false,"user":"u","pass":%q,"name":%[1]q}|`, account))
			w.ExpectAlive(t)
		}
		return wires, harness.ConnectDevice(t, srv, harness.MQTTOptions{ID: "d", Version: 5, User: "u", Password: account})
	}
	kept, keptDevice := join("APP")
	removed, removedDevice := join("OTHER")

	srv.Reload(t, config(""))
	t.Run("new login", func(t *testing.T) { expectRefused(t, srv, nats.UserInfo("u", "OTHER")) })
	if code := removedDevice.AwaitClose(); code != 0x87 {
		t.Errorf("DISCONNECT has the code %#x", code)
	}
	keptDevice.Ping()
	for kind := range kept {
		t.Run(kind, func(t *testing.T) {
			removed[kind].ReadUntilClosed(t)
			kept[kind].ExpectAlive(t)
		})
	}

	srv.Reload(t, config("OTHER {}"))
	harness.Flush(t, harness.Connect(t, srv, nats.UserInfo("u", "OTHER")))
}
