package security_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A cluster that has missed a push gets the token from another cluster, although its own servers agree.
func TestTokensCrossGateways(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	port := harness.FreePort(t)
	west := func(dir string, join ...harness.Server) harness.Server {
		return harness.StartEmbedded(t, r.config(t, fullResolverConfig(dir))+harness.Cluster{Name: "WEST"}.WithRoutesTo(join...).String()+fmt.Sprintf(`
			gateway { name: WEST, listen: "127.0.0.1:-1", gateways: [{name: EAST, url: "nats://127.0.0.1:%d"}] }`, port))
	}
	dir := t.TempDir()
	first := west(dir)
	second := west(t.TempDir(), first)
	asSystem, _ := user(t, r.system, nil)
	harness.AwaitDelivery(t, harness.Connect(t, first, asSystem), harness.Connect(t, second, asSystem), "route")

	harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, r.account(t, r.app, "APP", nil))+
		fmt.Sprintf(`gateway { name: EAST, listen: "127.0.0.1:%d" }`, port))
	harness.WaitUntil(t, "WEST has the token", func() bool {
		_, err := os.Stat(filepath.Join(dir, r.app.public+".jwt"))
		return err == nil
	})
}
