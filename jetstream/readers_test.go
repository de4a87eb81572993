package jetstream

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// An edge server keeps messages for a stream on the hub that sources them. If the sourcing ends in any way while the
// link is down, the sourcing consumer on the edge is deleted as soon as the edge is reachable again, even if the hub
// was killed meanwhile. If somebody has since created a new consumer of the same name, that consumer is not deleted.
// [J-27] [J-93]
func TestEndedSourceKeepsNothing(t *testing.T) {
	from := map[string]any{"name": "FROM", "external": map[string]any{"api": "FAR.API"}}
	file, memory := streamConfig{"name": "DEST", "sources": []any{from}}, streamConfig{"name": "DEST", "sources": []any{from}, "storage": "memory"}
	remove := func(p *edgeHubPair) error { return p.hub.requestAPI("STREAM.DELETE.DEST", nil, nil) }
	for name, c := range map[string]struct {
		hub          streamConfig
		end          func(*edgeHubPair) error
		kill, remade bool
	}{
		"deleted":           {hub: file, end: remove},
		"deleted, killed":   {hub: file, end: remove, kill: true},
		"in memory, killed": {hub: memory, end: func(*edgeHubPair) error { return nil }, kill: true},
		"source taken out, killed": {hub: file, end: func(p *edgeHubPair) error {
			return p.hub.requestAPI("STREAM.UPDATE.DEST", streamConfig{"name": "DEST", "subjects": []string{"b"}}, nil)
		}, kill: true},
		"mirror deleted, killed":      {hub: streamConfig{"name": "DEST", "mirror": from}, end: remove, kill: true},
		"deleted, made by hand since": {hub: file, end: remove, remade: true},
		"deleted, sourced again, killed": {
			hub: file, end: func(p *edgeHubPair) error { return errors.Join(remove(p), p.hub.createStream(file)) }, kill: true, remade: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newEdgeHubPair(1) // seed 1 gives the edge an interest stream
				defer p.stop()
				check := func(err error) {
					t.Helper()
					if err != nil {
						t.Fatalf("%v\nedge:\n%s\nhub:\n%s", err, p.edge.logged, p.hub.logged)
					}
				}
				check(errors.Join(p.startEdge(), p.startHub(), p.connect()))
				check(p.edge.createStream(streamConfig{"name": "FROM", "subjects": []string{"a"}, "retention": p.retention}))
				check(p.hub.createStream(c.hub))
				<-time.After(time.Second)
				check(p.publish(3))
				<-time.After(5 * time.Second)
				names := func() []string {
					var a struct{ Consumers []string }
					check(p.edge.requestAPI("CONSUMER.NAMES.FROM", nil, &a))
					return a.Consumers
				}
				reader := names()
				if kept, _ := payloadsAfter(p.edge, "FROM", 0); len(reader) != 1 || len(kept) != 0 {
					t.Fatalf("the edge has consumers %v and %d messages that were sourced", reader, len(kept))
				}
				p.hubInterest.disconnect()
				check(c.end(p))
				if c.kill {
					old := p.hub
					p.hubDisk = p.hubDisk.Crash(p.rng)
					old.stop()
					check(p.startHub())
				}
				check(p.publish(5))
				if c.remade && !c.kill {
					check(p.edge.requestAPI("CONSUMER.DELETE.FROM."+reader[0], nil, nil))
					check(p.edge.createConsumer("FROM", map[string]any{"durable_name": reader[0], "ack_policy": "explicit"}))
				}
				<-time.After(10 * time.Minute)
				check(p.connect())
				<-time.After(time.Minute)
				kept, _ := payloadsAfter(p.edge, "FROM", 0)
				if left := names(); (len(left) > 0) != c.remade || len(kept) > 0 {
					t.Errorf("the edge has consumers %v and %d messages\n%s", left, len(kept), p.hub.logged)
				}
				if !c.remade && !strings.Contains(p.hub.logged.String(), "is deleted") {
					t.Errorf("the log says nothing:\n%s", p.hub.logged)
				}
			})
		})
	}
}

// The power fails as soon as a stream's directory is marked as deleted. Its consumer at the origin is still deleted.
// [J-93]
func TestCrashInDeleteLeavesNoConsumerAtOrigin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newEdgeHubPair(1)
		defer p.stop()
		disk := &vfs.Faults{FS: p.hubDisk}
		must(t, errors.Join(p.startEdge(), p.startHubOn(disk), p.connect()))
		must(t, p.edge.createStream(streamConfig{"name": "FROM", "subjects": []string{"a"}, "retention": p.retention}))
		from := map[string]any{"name": "FROM", "external": map[string]any{"api": "FAR.API"}}
		must(t, p.hub.createStream(streamConfig{"name": "DEST", "sources": []any{from}}))
		expectConsumers := func(want int) {
			t.Helper()
			<-time.After(time.Minute)
			var a struct{ Consumers []string }
			must(t, p.edge.requestAPI("CONSUMER.NAMES.FROM", nil, &a))
			if len(a.Consumers) != want {
				t.Fatalf("the edge has consumers %v, want %d\n%s", a.Consumers, want, p.hub.logged)
			}
		}
		expectConsumers(1)
		p.hubInterest.disconnect()
		var crashed *vfs.Mem
		disk.SetHook(func(_ int, op vfs.Op, name string) (err error) {
			if op == vfs.OpSyncDir && strings.HasSuffix(name, "/DEST") && crashed == nil {
				err = p.hubDisk.SyncDir(name)
				crashed = p.hubDisk.Crash(p.rng)
			}
			return err
		})
		must(t, p.hub.requestAPI("STREAM.DELETE.DEST", nil, nil))
		p.hub.stop()
		p.hubDisk = crashed
		must(t, errors.Join(p.startHub(), p.connect()))
		expectConsumers(0)
	})
}
