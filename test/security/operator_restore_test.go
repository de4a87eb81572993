package security_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// An account with only an R3 tier restores its backup, within the limits of that tier. [J-121] [JC-65]
func TestRestoreInTheOnlyTier(t *testing.T) {
	r := newRealm(t)
	claims := r.account(t, r.app, "APP", func(c *jwt.AccountClaims) {
		c.Limits.JetStreamLimits = jwt.JetStreamLimits{}
		c.Limits.JetStreamTieredLimits = jwt.JetStreamTieredLimits{"R3": {DiskStorage: 100_000, Streams: -1, Consumer: -1}}
	})
	srv := r.startCluster(t, claims, "")[2]
	asApp, _ := user(t, r.app, nil)
	nc := harness.Connect(t, srv, asApp)
	js, err := nc.JetStream()
	if err != nil {
		t.Fatal(err)
	}
	harness.WaitUntil(t, "the stream is made", func() bool {
		_, err := js.AddStream(&nats.StreamConfig{Name: "S", Replicas: 3})
		return err == nil
	})
	if _, err := js.Publish("S", make([]byte, 60_000)); err != nil {
		t.Fatal(err)
	}
	type response struct {
		Subject string `json:"deliver_subject"`
		Error   struct{ Description string }
	}
	chunks := harness.Subscribe(t, nc, "chunks")
	harness.RequestJSON(t, nc, "$JS.API.STREAM.SNAPSHOT.S", `{"deliver_subject":"chunks"}`, new(response))
	archive := harness.Next(t, chunks).Data // zeros fit into one chunk
	if err := js.DeleteStream("S"); err != nil {
		t.Fatal(err)
	}
	restore := func(name string, replicas int) (refusal string) {
		var res response
		harness.RequestJSON(t, nc, "$JS.API.STREAM.RESTORE."+name, fmt.Sprintf(`{"config":{"num_replicas":%d}}`, replicas), &res)
		if res.Subject != "" {
			if err := nc.PublishRequest(res.Subject, "ignored", archive); err != nil {
				t.Fatal(err)
			}
			harness.RequestJSON(t, nc, res.Subject, "", &res)
		}
		return res.Error.Description
	}
	if refusal := restore("S", 1); !strings.Contains(refusal, "no JetStream default or applicable tiered limit") {
		t.Errorf("with one replica: %q", refusal)
	}
	if refusal := restore("S", 3); refusal != "" {
		t.Fatal(refusal)
	}
	harness.WaitUntil(t, "the stream has its replicas", func() bool {
		info, err := js.StreamInfo("S")
		return err == nil && info.Config.Replicas == 3 && info.State.Msgs == 1 && len(info.Cluster.Replicas) == 2 &&
			info.Cluster.Replicas[0].Current && info.Cluster.Replicas[1].Current
	})
	if refusal := restore("T", 3); !strings.Contains(refusal, "resource limits exceeded for account") {
		t.Errorf("more than the tier has left: %q", refusal)
	}
}
