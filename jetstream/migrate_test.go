package jetstream

import (
	"fmt"
	"path"
	"testing"
	"testing/fstest"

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
