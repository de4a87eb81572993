package jetstream

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

// A key is purged while the sourcing stream is disconnected, and the marker expires before it reconnects. The
// sourcing stream keeps the key, since the origin may also have lost it. The log names the key, unless a limit
// may have removed it or the sourcing stream does not allow rollups. [J-94] [J-97]
func TestPurgedWhileSourceWasDisconnected(t *testing.T) {
	purge := func(keys ...string) func(*edgeHubPair) error {
		return func(p *edgeHubPair) error {
			for _, key := range keys {
				if _, err := p.edge.put(key, "", "KV-Operation", "PURGE", "Nats-Rollup", "sub", "Nats-TTL", "2s"); err != nil {
					return err
				}
			}
			return nil
		}
	}
	mirror := func(c streamConfig) {
		c["mirror"] = c["sources"].([]any)[0]
		delete(c, "sources")
	}
	for name, c := range map[string]struct {
		keys   string
		origin streamConfig // overrides for the origin's configuration
		hub    func(streamConfig)
		away   func(*edgeHubPair) error
		want   string // text expected in the log
	}{
		"one key of several":       {keys: "a b c", away: purge("a.b"), want: `only this stream has: 1. `},
		"the first, in a mirror":   {keys: "a b c", hub: mirror, away: purge("a.a"), want: `only this stream has: 1. `},
		"rollups are not allowed":  {keys: "a b", hub: func(c streamConfig) { c["allow_rollup_hdrs"] = false }, away: purge("a.a")},
		"a limit may have done it": {keys: "a b", origin: streamConfig{"max_msgs": 100}, away: purge("a.a")},
		"it was too old":           {keys: "a b", origin: streamConfig{"max_age": 20 * time.Second}, hub: mirror, away: purge()},
		"the stream was purged": {keys: "a b c", hub: mirror, want: "only this stream has: 3", away: func(p *edgeHubPair) error {
			for range 5 {
				if _, err := p.edge.put("a.a", "more"); err != nil {
					return err
				}
			}
			return p.edge.requestAPI("STREAM.PURGE.FROM", nil, nil)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newEdgeHubPair(2)
				defer p.stop()
				check := func(err error) {
					t.Helper()
					if err != nil {
						t.Fatalf("%v\nedge:\n%s\nhub:\n%s", err, p.edge.logged, p.hub.logged)
					}
				}
				check(p.startEdge())
				check(p.startHub())
				check(p.connect())
				bucket := streamConfig{"max_msgs_per_subject": 1, "allow_rollup_hdrs": true, "allow_msg_ttl": true}
				origin, far := maps.Clone(bucket), maps.Clone(bucket)
				maps.Copy(origin, c.origin)
				origin["name"], origin["subjects"] = "FROM", []string{"a.*"}
				check(p.edge.createStream(origin))
				far["name"], far["sources"] = "DEST", []any{map[string]any{"name": "FROM", "external": map[string]any{"api": "FAR.API"}}}
				if c.hub != nil {
					c.hub(far)
				}
				check(p.hub.createStream(far))
				for key := range strings.FieldsSeq(c.keys) {
					_, err := p.edge.put("a."+key, "value")
					check(err)
				}
				<-time.After(5 * time.Second)
				p.hubInterest.disconnect()
				check(c.away(p))
				<-time.After(time.Minute)
				_, err := p.edge.put("a.new", "value")
				check(err)
				check(p.connect())
				<-time.After(time.Minute)
				for key := range strings.FieldsSeq(c.keys + " new") {
					if last := p.hub.engine.account("APP").stream("DEST").Messages.NumPending(store.NewFilter("a."+key), 1); last != 1 {
						t.Errorf("the sourcing stream has %d messages of %s, want 1", last, key)
					}
				}
				if logged := fmt.Sprint(p.hub.logged); strings.Contains(logged, "only this stream has") != (c.want != "") || !strings.Contains(logged, c.want) {
					t.Errorf("the log does not say %q:\n%s", c.want, logged)
				}
			})
		})
	}
}
