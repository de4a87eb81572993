package system_test

import (
	"errors"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
)

// When this server first receives the statistics of another server, it immediately publishes its own, including whether
// it serves streams. The other server counts as active until it announces its shutdown. [M-9]
func TestPeerDiscoveryAndShutdown(t *testing.T) {
	b := newBench(t, false)
	own := &api.Claim{Since: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Streams: true}
	b.claim.Store(own)
	b.listen(b.account, "$SYS.SERVER.NID.STATSZ")
	if err := errors.Join(b.system.WatchServers(), b.system.Start()); err != nil {
		t.Fatal(err)
	}
	tell := func(subject, body string) {
		b.requestPublisher.PublishInternalWithIntent(core.IntentServer, b.account, []byte(subject), nil, nil, []byte(body))
		b.requestPublisher.EndBatch()
	}
	b.listen(b.account, "_INBOX.x")
	servers := func() float64 {
		b.requestPublisher.PublishInternalWithIntent(core.IntentServer, b.account, []byte("$SYS.REQ.SERVER.PING"), []byte("_INBOX.x"), nil, nil)
		b.requestPublisher.EndBatch()
		return b.next().decodeJSON(t)["statsz"].(map[string]any)["active_servers"].(float64)
	}
	for _, other := range []struct {
		id, body string
		claim    *api.Claim
	}{
		{
			"N1", `{"server":{"name":"one","domain":"hub"},"claim":{"since":"2025-01-02T03:04:05Z","streams":true}}`,
			&api.Claim{Since: own.Since.AddDate(-1, 0, 0), Streams: true},
		},
		{"N2", `{"server":{"name":"one","domain":"hub"},"statsz":{"start":"2026-01-02T03:04:05Z"}}`, nil},
		{
			"N3", `{"server":{"name":"one","domain":"hub","jetstream":true},"statsz":{"start":"2026-01-02T03:04:05Z"}}`,
			&api.Claim{Since: own.Since, Streams: true, Foreign: true},
		},
	} {
		tell("$SYS.SERVER."+other.id+".STATSZ", other.body)
		m := <-b.serverSeenCalls
		if m.name != "one" || m.domain != "hub" || (m.claim == nil) != (other.claim == nil) || (m.claim != nil && *m.claim != *other.claim) {
			t.Errorf("%s: heard %+v, %+v", other.body, m, m.claim)
		}
		if c, ok := b.next().decodeJSON(t)["claim"].(map[string]any); !ok || c["streams"] != true || c["since"] != "2026-01-02T03:04:05Z" {
			t.Errorf("the new server is told %v", c)
		}
	}
	if n := servers(); n != 4 {
		t.Errorf("%v servers, want 4", n)
	}
	tell("$SYS.SERVER.N2.SHUTDOWN", "{}")
	tell("$SYS.SERVER.N3.STATSZ", "this is no JSON")
	if n := servers(); n != 3 {
		t.Errorf("%v servers after one has gone, want 3", n)
	}
}
