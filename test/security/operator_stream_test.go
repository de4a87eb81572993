package security_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Claims say what an account may store, from the moment that they are pushed.
// [J-123]
func TestClaimsLimitStreams(t *testing.T) {
	r := newRealm(t)
	config := r.config(t, fullResolverConfig(t.TempDir()), r.app.public, r.account(t, r.app, "APP", nil))
	srv := harness.StartEmbedded(t, config+fmt.Sprintf("\njetstream { store_dir: %q }\n", t.TempDir()))
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)
	asApp, _ := user(t, r.app, nil)
	nc := harness.Connect(t, srv, asApp)
	js, err := nc.JetStream()
	if err != nil {
		t.Fatal(err)
	}
	create := func(name string) error {
		_, err := js.AddStream(&nats.StreamConfig{Name: name, Storage: nats.MemoryStorage})
		return err
	}
	says := func(err error, text string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%v, want %q", err, text)
		}
	}
	enabled := func() bool {
		var page struct {
			Account struct {
				JetStream bool `json:"jetstream_enabled"`
			} `json:"account_detail"`
		}
		_, body := harness.Get(t, srv, "/accountz?acc="+r.app.public)
		if err := json.Unmarshal(body, &page); err != nil {
			t.Fatal(err)
		}
		return page.Account.JetStream
	}
	says(create("A"), "not enabled for account")
	if enabled() {
		t.Error("the page says that the account stores")
	}
	limit := func(streams int64) {
		push(t, sys, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
			c.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: 1 << 20, DiskStorage: 1 << 20, Streams: streams, Consumer: -1}
		}))
	}
	limit(1)
	if err := create("A"); err != nil {
		t.Fatal(err)
	}
	if !enabled() {
		t.Error("the page does not say that the account stores")
	}
	says(create("B"), "maximum number of streams reached")
	limit(2)
	if err := create("B"); err != nil {
		t.Error(err)
	}
	push(t, sys, r.account(t, r.app, "APP", nil))
	says(create("C"), "not enabled for account")
}

// Limits by the number of replicas: account info shows each tier, and a stream for
// which there is none is refused. [J-123] [J-124]
func TestClaimedTiers(t *testing.T) {
	r := newRealm(t)
	config := r.config(t, fullResolverConfig(t.TempDir()), r.app.public, r.account(t, r.app, "APP", nil))
	srv := harness.StartEmbedded(t, config+fmt.Sprintf("\njetstream { store_dir: %q }\n", t.TempDir()))
	asSystem, _ := user(t, r.system, nil)
	sys := harness.Connect(t, srv, asSystem)
	asApp, _ := user(t, r.app, nil)
	js, err := harness.Connect(t, srv, asApp).JetStream()
	if err != nil {
		t.Fatal(err)
	}
	tiers := func(names ...string) {
		push(t, sys, r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
			c.Limits.JetStreamLimits = jwt.JetStreamLimits{}
			c.Limits.JetStreamTieredLimits = make(jwt.JetStreamTieredLimits)
			for _, name := range names {
				c.Limits.JetStreamTieredLimits[name] = jwt.JetStreamLimits{MemoryStorage: 1 << 20, DiskStorage: 1 << 20, Streams: 1, Consumer: -1}
			}
		}))
	}
	create := func(name string, replicas int, want string) {
		t.Helper()
		_, err := js.AddStream(&nats.StreamConfig{Name: name, Storage: nats.MemoryStorage, Replicas: replicas})
		if got := fmt.Sprint(err); !strings.Contains(got, want) {
			t.Errorf("stream %s with %d replicas: %s, want %s", name, replicas, got, want)
		}
	}
	const noTier = "no JetStream default or applicable tiered limit present"
	tiers("R3")
	create("A", 1, noTier)
	create("A", 3, "replicas > 1 not supported")
	tiers("R1", "R3")
	create("A", 1, "<nil>")
	create("B", 1, "maximum number of streams reached")
	create("B", 5, noTier)
	info, err := js.AccountInfo()
	if err != nil {
		t.Fatal(err)
	}
	if info.Streams != 1 || info.Limits.MaxMemory != 0 || len(info.Tiers) != 2 || info.Tiers["R1"].Streams != 1 || info.Tiers["R3"].Streams != 0 ||
		info.Tiers["R3"].Limits.MaxMemory != 1<<20 {
		t.Errorf("account info %+v", info)
	}
}

// A client of a server without streams can use those of another server in the cluster,
// if the claims of its account allow JetStream. [J-123]
func TestClaimedStreamsFromElsewhere(t *testing.T) {
	r := newRealm(t)
	claims := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1}
	})
	start := func(name, more string, join ...harness.Server) harness.Server {
		cluster := harness.Cluster{}.WithRoutesTo(join...).String()
		return harness.StartEmbedded(t, r.config(t, fullResolverConfig(t.TempDir()), r.app.public, claims)+cluster+"server_name: "+name+"\n"+more)
	}
	streams := start("STREAMS", fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir()))
	member := start("MEMBER", "", streams)
	asApp, _ := user(t, r.app, nil)
	js, err := harness.Connect(t, member, asApp).JetStream(nats.MaxWait(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	harness.WaitUntil(t, "a stream is made on the other server", func() bool {
		_, err := js.AddStream(&nats.StreamConfig{Name: "S"})
		return err == nil
	})
}

// After a restart, streams are served before any client of their account connects, because their publishers may be
// connected to another server. [J-74]
func TestClaimedStreamsAfterRestart(t *testing.T) {
	r := newRealm(t)
	claims := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1}
	})
	config := r.config(t, fullResolverConfig(t.TempDir()), r.app.public, claims) + fmt.Sprintf("\njetstream { store_dir: %q }\n", t.TempDir())
	srv := harness.StartEmbedded(t, config)
	asApp, _ := user(t, r.app, nil)
	js, err := harness.Connect(t, srv, asApp).JetStream()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.AddStream(&nats.StreamConfig{Name: "S"}); err != nil {
		t.Fatal(err)
	}
	srv.Stop(t)
	srv = harness.StartEmbedded(t, config)
	harness.WaitUntil(t, "the stream is there", func() bool {
		var page struct{ Streams int }
		_, body := harness.Get(t, srv, "/jsz")
		return json.Unmarshal(body, &page) == nil && page.Streams == 1
	})
}
