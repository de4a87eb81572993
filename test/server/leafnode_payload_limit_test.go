package server_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Each end of a link learns the payload limit of the other end's account, also after a reload. It drops larger
// messages, so they do not close the link. [L-38]
func TestAccountPayloadLimitIsAnnounced(t *testing.T) {
	t.Parallel()
	const account = "no_auth_user: a, accounts { A { users: [{user: a, password: a}], limits { max_payload: %d } } }\n"
	for limited, name := range []string{"hub", "spoke"} {
		t.Run(name, func(t *testing.T) {
			limits := []int{9000, 9000}
			limits[limited] = 200
			hubConfig := account + `leafnodes { listen: "127.0.0.1:-1" }`
			hub := harness.StartEmbedded(t, fmt.Sprintf(hubConfig, limits[0]))
			spokeConfig := account + `leafnodes { remotes: [{url: "nats://a:a@` + hub.LeafAddr() + `", account: A}] }`
			servers := []harness.Server{hub, harness.StartEmbedded(t, fmt.Sprintf(spokeConfig, limits[1]))}
			from, to := harness.Connect(t, servers[1-limited]), harness.Connect(t, servers[limited])
			sub := harness.Subscribe(t, to, "data")
			for _, limit := range []int{200, 100, 300} {
				servers[limited].Reload(t, fmt.Sprintf([]string{hubConfig, spokeConfig}[limited], limit))
				harness.AwaitDelivery(t, from, to, fmt.Sprint("connected.", limit))
				harness.AwaitDelivery(t, from, to, fmt.Sprint("settled.", limit)) // a new link announces its interest in random order
				harness.Publish(t, from, "data", strings.Repeat("x", limit+1))
				harness.Publish(t, from, "data", strings.Repeat("x", limit))
				harness.Expect(t, sub, "data", strings.Repeat("x", limit))
			}
		})
	}
}
