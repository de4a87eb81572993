package jetstream_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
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

// A client that names no domain writes to the buckets of the default one. The account's own mappings and the client's
// deny rules still apply. [J-122]
func TestDefaultDomainTakesWritesToBuckets(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub := node(t, "HUB", fmt.Sprintf(`jetstream { store_dir: %q, domain: hub }, leafnodes { listen: "127.0.0.1:-1" }`, t.TempDir()))
		leaf := harness.StartEmbedded(t, fmt.Sprintf(`
			accounts { APP {
				users: [{user: app, password: pw, permissions: {publish: {deny: "$KV.prices.secret"}}}]
				mappings: {"$KV.prices.old": "$JS.hub.API.$KV.prices.new"}
			} }
			default_js_domain { APP: hub }
			leafnodes { remotes: [{url: %q, account: APP}] }`, leafURL(t, hub)))
		nc := harness.Connect(t, leaf, nats.UserInfo("app", "pw"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		js, err := jetstream.New(nc)
		if err != nil {
			t.Fatal(err)
		}
		kv := eventually(t, "the bucket", func() (jetstream.KeyValue, error) {
			return js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "prices"})
		})
		for key, isAllowed := range map[string]bool{"tea": true, "old": true, "secret": false} {
			if _, err := kv.PutString(t.Context(), key, "1"); (err == nil) != isAllowed {
				t.Errorf("put %s: %v", key, err)
			}
		}
		for key, exists := range map[string]bool{"tea": true, "new": true, "old": false, "secret": false} {
			if _, err := kv.Get(t.Context(), key); (err == nil) != exists {
				t.Errorf("get %s: %v", key, err)
			}
		}
	})
}
