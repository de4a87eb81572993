package reference_test

import (
	"fmt"
	"net/http"
	"os"
	"testing"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// helmProbes has the startup, readiness and liveness probes of the official Helm chart.
var helmProbes = []string{"/healthz", "/healthz?js-server-only=true", "/healthz?js-enabled-only=true"}

func awaitHelmProbes(t *testing.T, srv harness.Server) {
	t.Helper()
	for _, probe := range helmProbes {
		harness.WaitUntil(t, probe+" returns 200", func() bool {
			resp := testutil.MustIn[*http.Response](t)(http.Get(srv.MonitorURL() + probe))
			defer resp.Body.Close()
			return resp.StatusCode == http.StatusOK
		})
	}
}

// After the rollback of docs/how-to/migrate.md, the pod of a nats-server passes all its probes. [J-79]
func TestRollbackPassesHelmProbes(t *testing.T) {
	const account = `accounts { %q { jetstream: enabled, users: [{user: app}] } }, no_auth_user: app`
	for name, c := range map[string]struct {
		accounts            string
		isKilled, isUpgrade bool
	}{
		"global account":       {},
		"after a crash":        {isKilled: true},
		"after an upgrade":     {isUpgrade: true},
		"other account":        {accounts: fmt.Sprintf(account, "APP")},
		"name that is escaped": {accounts: fmt.Sprintf(account, "shop.münchen")},
	} {
		t.Run(name, func(t *testing.T) {
			harness.ForEachNATSRelease(t, func(t *testing.T, startPeer harness.Starter) {
				dir := t.TempDir()
				config := fmt.Sprintf("jetstream { store_dir: %q }\n%s", dir, c.accounts)
				peer := startPeer(t, config)
				stream{t, peer}.ask("CREATE.Q", `{"name":"Q","subjects":["q"]}`)
				stream{t, peer}.publish(1)
				peer.Stop(t)

				midge := harness.StartBinary(t, config)
				if c.isUpgrade {
					midge.Stop(t)
					testutil.Check(t, os.Rename(layout.StandalonePlace.Dir(dir), layout.ClusteredPlace.Dir(dir)))
					midge = harness.StartBinary(t, config)
				}
				awaitHelmProbes(t, midge)
				stream{t, midge}.publish(2)
				if c.isKilled {
					harness.Kill(t, midge)
				} else {
					midge.Stop(t)
				}

				peer = startPeer(t, config)
				awaitHelmProbes(t, peer)
				stream{t, peer}.awaitMessageCount("Q", 1)
				peer.Stop(t)
				stream{t, harness.StartBinary(t, config)}.awaitMessageCount("Q", 3)
			})
		})
	}
}
