package jetstream_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// With default_js_domain, a leafnode's clients reach the hub's streams without naming its domain, unless
// their account has JetStream on the leafnode. [J-122] [leafnode.md 10]
func TestDefaultDomain(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub := node(t, "HUB", fmt.Sprintf(`jetstream { store_dir: %q, domain: hub }, leafnodes { listen: "127.0.0.1:-1" }`, t.TempDir()))
		for want, own := range map[string]string{"hub": "", "edge": fmt.Sprintf("jetstream { store_dir: %q, domain: edge }", t.TempDir())} {
			leaf := node(t, "LEAF_"+want,
				fmt.Sprintf("default_js_domain { APP: hub }, leafnodes { remotes: [ { url: %q, account: APP } ] }\n%s", leafURL(t, hub), own))
			_, js := client(t, leaf, "")
			info := eventually(t, "account info", func() (*jetstream.AccountInfo, error) { return js.AccountInfo(t.Context()) })
			if info.Domain != want {
				t.Errorf("domain %q has responded, want %q", info.Domain, want)
			}
		}
	})
}
