package reference_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The state directory on a volume does not keep nats-server from starting there, and is left alone. [J-79]
func TestNATSServerStartsOnMidgesVolume(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, startPeer harness.Starter) {
		dir := t.TempDir()
		config := fmt.Sprintf("jetstream { store_dir: %q }", dir)
		midge := harness.StartBinary(t, config)
		stream{t, midge}.ask("CREATE.Q", `{"name":"Q","subjects":["q"]}`)
		stream{t, midge}.publish(3)
		midge.Stop(t)

		peer := startPeer(t, config)
		stream{t, peer}.ask("CREATE.OTHER", `{"name":"OTHER"}`)
		peer.Stop(t)
		if _, err := os.Stat(layout.StandalonePlace.Dir(dir)); err != nil {
			t.Fatal(err)
		}
		stream{t, harness.StartBinary(t, config)}.awaitMessageCount("Q", 3)
	})
}
