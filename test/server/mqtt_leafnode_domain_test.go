package server_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The prefix of the hub's domain is no way to the API for a user who is denied $JS.API.>, so it gives no right to the
// state. [L-14] [P-32]
func TestDomainPrefixOpensNoStateToLeafnode(t *testing.T) {
	t.Parallel()
	users := `no_auth_user: app, authorization { users: [{user: app}, {user: u, password: pw, permissions: {publish: {deny: ["$JS.API.>", secret]}}}] }`
	srv := harness.StartEmbedded(t, hubListener+"\n"+users+jetStreamBlock(t, "domain: hub")+listener(""))
	p := connectPeerWith(t, srv, `,"user":"u","pass":"pw"`, "$MQTT.sess.>")
	connect(t, srv, persistent5("d")).Subscribe("a", 1)
	check(t, "session records", p.received(), "[]")
}
