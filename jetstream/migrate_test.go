package jetstream

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/migrate"
	"github.com/midge-nats/midge/jetstream/natsstore/samples"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Accounts, streams and consumers whose names differ only in case stay apart when they are migrated to a
// case-insensitive file system, and the server finds them there.
func TestMigrationKeepsNamesApart(t *testing.T) {
	root, want := fstest.MapFS{}, map[string]string{}
	for _, account := range []string{"APP", "app"} {
		for _, name := range []string{"ORDERS", "orders"} {
			at := account + "/" + name
			want[at] = "of " + at
			samples.AddStream(root, account, name, fmt.Sprintf(`{"name":%q,"subjects":[%q],"storage":"file"}`, name, name),
				samples.AppendRecord(nil, name+"-1", 1, 1, name, "", want[at]))
			for _, c := range []string{"C", "c"} {
				config := fmt.Sprintf(`{"name":%q,"durable_name":%q,"ack_policy":"explicit","description":%q}`, c, c, c)
				root[path.Join(account, "streams", name, "obs", c, "meta.inf")] = &fstest.MapFile{Data: []byte(config)}
			}
		}
	}
	disk := vfs.Folding{FS: vfs.NewMem()}
	must(t, disk.MkdirAll("data"))
	for _, before := range []bool{false, true} {
		list, err := migrate.Import(migrate.Options{FS: disk, Dir: "data", Originals: root})
		if err != nil || len(list) != len(want) {
			t.Fatal(list, err)
		}
		for _, r := range list {
			if r.Err != nil || r.Before != before || len(r.Notes) > 0 {
				t.Errorf("%+v", r)
			}
		}
	}
	b := startBench(t, disk, func(o *Options) { o.MigrationSource = root })
	must(t, b.engine.EnableAccount(b.broker.Account("app"), api.Unlimited, nil))
	for at, payload := range want {
		account, name := path.Split(at)
		s := b.engine.account(path.Clean(account)).stream(name)
		if s == nil {
			t.Errorf("there is no %s\n%s", at, b.logged)
			continue
		}
		var rec store.Record
		if err := s.Messages.Load(1, &rec); err != nil || string(rec.Payload) != payload {
			t.Errorf("%s has %q, %v", at, rec.Payload, err)
		}
		must(t, s.Inspect(func() {
			if s.Consumer("C") == nil || s.Consumer("c") == nil {
				t.Errorf("%s has %d consumers\n%s", at, len(s.SortedConsumers()), b.logged)
			}
		}))
	}
}

// After a rollback, a stream that only nats-server has changed is migrated again. One that both servers have changed is
// offline until the operator has chosen.
func TestMigrationAfterRollback(t *testing.T) {
	const config = `{"name":"S","subjects":["s"],"storage":"file"}`
	first := samples.AppendRecord(nil, "S-1", 1, 1, "s", "", "first")
	both := samples.AppendRecord(slices.Clone(first), "S-1", 2, 2, "s", "", "second")
	publish := func(root fstest.MapFS) { samples.AddStream(root, "APP", "S", config, both) }
	addConsumer := func(root fstest.MapFS) {
		samples.AddConsumer(root, "APP", "S", "C", `{"name":"C","durable_name":"C","ack_policy":"explicit"}`, nil)
	}
	look := func(b *bench) error { _, err := b.streamInfo("S"); return err }
	put := func(b *bench) error { _, err := b.put("s", "midge's"); return err }
	request := func(subj string, body any) func(*bench) error {
		return func(b *bench) error { return b.requestAPI(subj, body, nil) }
	}
	for name, c := range map[string]struct {
		inMidge             func(*bench) error
		inOriginal          func(fstest.MapFS)
		messages, consumers int // 0 messages: the stream is offline
	}{
		"looked at":      {look, publish, 2, 0},
		"only consumers": {look, addConsumer, 1, 1},
		"deleted":        {request("STREAM.DELETE.S", nil), publish, 2, 0},
		"only midge":     {put, func(fstest.MapFS) {}, 2, 0},
		"published":      {put, publish, 0, 0},
		"purged":         {request("STREAM.PURGE.S", nil), publish, 0, 0},
		"updated":        {request("STREAM.UPDATE.S", streamConfig{"name": "S", "subjects": []string{"s", "t"}}), publish, 0, 0},
		"consumed":       {func(b *bench) error { return b.createConsumer("S", map[string]any{"durable_name": "D"}) }, publish, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				root, disk := fstest.MapFS{}, vfs.NewMem()
				samples.AddStream(root, "APP", "S", config, first)
				start := func() *bench { return startBench(t, disk, func(o *Options) { o.MigrationSource = root }) }
				b := start()
				must(t, c.inMidge(b))
				for range 2 { // time for a compaction, which merges the segments of both runs
					time.Sleep(3 * maintenanceTick)
					b.stop()
					b = start()
				}
				b.stop()
				c.inOriginal(root)
				b = start()
				info, err := b.streamInfo("S")
				if c.messages > 0 {
					if err != nil || int(info.State.Messages) != c.messages || info.State.Consumers != c.consumers {
						t.Errorf("%+v, %v\n%s", info, err, b.logged)
					}
					return
				}
				if apiErrorCode(err) != 10194 || !strings.Contains(err.Error(), "--again S") || put(b) == nil {
					t.Fatalf("the stream is not offline: %v", err)
				}
				b.stop()
				clear(root) // the operator keeps midge's stream
				must(t, look(start()))
			})
		})
	}
}
