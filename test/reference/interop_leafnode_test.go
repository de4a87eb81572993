package reference_test

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// With no_advertise, the INFO of a current nats-server has no leafnode_urls. A spoke still tells its leafnode port from
// its client port. [leafnode.md 2.1]
func TestHubThatDoesNotAdvertise(t *testing.T) {
	for _, release := range []string{harness.OldNATS, harness.CurrentNATS} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			leafAddr := harness.FreeAddr(t)
			hub := harness.StartNATSServer(t, release, fmt.Sprintf("leafnodes { listen: %q, no_advertise: true }", leafAddr))
			dial := func(addr string) harness.Server {
				return harness.StartEmbedded(t, fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s"}] }`, addr))
			}
			harness.AwaitDelivery(t, harness.Connect(t, hub), harness.Connect(t, dial(leafAddr)), "a")
			harness.AwaitLog(t, dial(hub.Addr()), "attempted to connect to wrong port")
		})
	}
}
