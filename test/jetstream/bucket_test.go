package jetstream_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// noListerError is the error function of a lister that cannot fail.
func noListerError() error { return nil }

// Buckets can be looked up, updated and listed, and report their status.
func TestBuckets(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	cfg := jetstream.KeyValueConfig{
		Bucket: "b", History: 2, Compression: true, TTL: time.Hour, LimitMarkerTTL: time.Minute, Metadata: map[string]string{"owner": "me"},
	}
	must[jetstream.KeyValue](t)(js.CreateKeyValue(ctx, cfg))
	cfg.History = 3
	must[jetstream.KeyValue](t)(js.UpdateKeyValue(ctx, cfg))
	cfg.Description = "changed"
	must[jetstream.KeyValue](t)(js.CreateOrUpdateKeyValue(ctx, cfg))
	kv := must[jetstream.KeyValue](t)(js.KeyValue(ctx, "b"))
	must[uint64](t)(kv.Put(ctx, "k", []byte("value")))
	st := must[jetstream.KeyValueStatus](t)(kv.Status(ctx))
	if kv.Bucket() != "b" || st.History() != 3 || st.TTL() != time.Hour || st.LimitMarkerTTL() != time.Minute || !st.IsCompressed() ||
		st.BackingStore() != "JetStream" || st.Bytes() == 0 || st.Metadata()["owner"] != "me" || st.Config().Description != "changed" {
		t.Errorf("status %+v", st)
	}
	names, states := js.KeyValueStoreNames(ctx), js.KeyValueStores(ctx)
	if list := drainLister(t, names.Name(), names.Error); !slices.Equal(list, []string{"b"}) {
		t.Errorf("buckets %q", list)
	}
	if list := drainLister(t, states.Status(), states.Error); len(list) != 1 || list[0].Values() != 1 {
		t.Errorf("states of buckets: %v", list)
	}
}

// Keys are listed and watched by filter and from a revision, and a conditional delete fails if the key has changed.
func TestKeys(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	kv := must[jetstream.KeyValue](t)(js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "b", History: 3, LimitMarkerTTL: time.Minute}))
	for _, k := range []string{"a.1", "b.1", "c.1", "a.2"} {
		must[uint64](t)(kv.PutString(ctx, k, k))
	}
	e := must[jetstream.KeyValueEntry](t)(kv.Get(ctx, "c.1"))
	if e.Bucket() != "b" || e.Revision() != 3 || time.Since(e.Created()) > time.Hour || e.Delta() != 0 {
		t.Errorf("entry %+v", e)
	}
	lister := must[jetstream.KeyLister](t)(kv.ListKeysFiltered(ctx, "a.*", "b.*"))
	if list := slices.Sorted(slices.Values(drainLister(t, lister.Keys(), noListerError))); !slices.Equal(list, []string{"a.1", "a.2", "b.1"}) {
		t.Errorf("filtered keys %q", list)
	}
	if err := kv.Delete(ctx, "b.1", jetstream.LastRevision(1)); err == nil {
		t.Error("a key was deleted by an old revision")
	}
	check(t, kv.Delete(ctx, "b.1", jetstream.LastRevision(2)))
	check(t, kv.Purge(ctx, "c.1", jetstream.PurgeTTL(time.Hour)))
	lister = must[jetstream.KeyLister](t)(kv.ListKeys(ctx))
	if list := slices.Sorted(slices.Values(drainLister(t, lister.Keys(), noListerError))); !slices.Equal(list, []string{"a.1", "a.2"}) {
		t.Errorf("keys %q", list)
	}
	check(t, must[jetstream.KeyLister](t)(kv.ListKeys(ctx)).Stop())
	for what, w := range map[string]struct {
		keys []string
		opts []jetstream.WatchOpt
		want []string
	}{
		"no deletes":  {[]string{"a.*", "b.*"}, []jetstream.WatchOpt{jetstream.IgnoreDeletes()}, []string{"a.1", "a.2"}},
		"from 4":      {[]string{">"}, []jetstream.WatchOpt{jetstream.ResumeFromRevision(4)}, []string{"a.2", "b.1", "c.1"}},
		"two filters": {[]string{"a.2", "c.*"}, nil, []string{"a.2", "c.1"}},
	} {
		watcher := must[jetstream.KeyWatcher](t)(kv.WatchFiltered(ctx, w.keys, w.opts...))
		var got []string
		for e := harness.Receive(t, what, watcher.Updates()); e != nil; e = harness.Receive(t, what, watcher.Updates()) {
			got = append(got, e.Key())
		}
		check(t, watcher.Stop())
		if !slices.Equal(got, w.want) {
			t.Errorf("%s: watched %q, want %q", what, got, w.want)
		}
	}
}

// Object stores can be looked up, updated and listed. Objects are put as files or bytes, can be renamed, and can link
// to other stores.
func TestObjects(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	cfg := jetstream.ObjectStoreConfig{
		Bucket: "o", Compression: true, Storage: jetstream.FileStorage, TTL: time.Hour, Metadata: map[string]string{"owner": "me"},
	}
	must[jetstream.ObjectStore](t)(js.CreateObjectStore(ctx, cfg))
	cfg.Description = "one"
	must[jetstream.ObjectStore](t)(js.UpdateObjectStore(ctx, cfg))
	cfg.Description = "two"
	must[jetstream.ObjectStore](t)(js.CreateOrUpdateObjectStore(ctx, cfg))
	o := must[jetstream.ObjectStore](t)(js.ObjectStore(ctx, "o"))
	from, to := filepath.Join(t.TempDir(), "from"), filepath.Join(t.TempDir(), "to")
	data := bytes.Repeat([]byte("all work and no play "), 20_000)
	check(t, os.WriteFile(from, data, 0o600))
	info := must[*jetstream.ObjectInfo](t)(o.PutFile(ctx, from))
	check(t, o.GetFile(ctx, from, to))
	if back := must[[]byte](t)(os.ReadFile(to)); !bytes.Equal(back, data) {
		t.Errorf("%d bytes came back of %d", len(back), len(data))
	}
	if sum := must[[]byte](t)(jetstream.DecodeObjectDigest(info.Digest)); len(sum) != 32 {
		t.Errorf("digest %q", info.Digest)
	}
	check(t, o.UpdateMeta(ctx, from, jetstream.ObjectMeta{Name: "renamed", Description: "text"}))
	result := must[jetstream.ObjectResult](t)(o.Get(ctx, "renamed"))
	if i := must[*jetstream.ObjectInfo](t)(result.Info()); i.Description != "text" || result.Error() != nil {
		t.Errorf("after the change: %+v", i)
	}
	check(t, result.Close())
	must[*jetstream.ObjectInfo](t)(o.PutBytes(ctx, "small", []byte("bytes")))
	if b := must[[]byte](t)(o.GetBytes(ctx, "small")); string(b) != "bytes" {
		t.Errorf("small is %q", b)
	}
	check(t, o.Delete(ctx, "small"))
	if i := must[*jetstream.ObjectInfo](t)(o.GetInfo(ctx, "small", jetstream.GetObjectInfoShowDeleted())); !i.Deleted {
		t.Errorf("a deleted object: %+v", i)
	}
	if _, err := o.Get(ctx, "small", jetstream.GetObjectShowDeleted()); err != nil && !errors.Is(err, jetstream.ErrObjectNotFound) {
		t.Errorf("a deleted object is read: %v", err)
	}
	if l := must[[]*jetstream.ObjectInfo](t)(o.List(ctx, jetstream.ListObjectsShowDeleted())); len(l) != 2 {
		t.Errorf("%d objects with the deleted one, want 2", len(l))
	}
	other := must[jetstream.ObjectStore](t)(js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "other"}))
	if l := must[*jetstream.ObjectInfo](t)(o.AddBucketLink(ctx, "there", other)); l.Opts.Link.Bucket != "other" {
		t.Errorf("link %+v", l.Opts)
	}
	st := must[jetstream.ObjectStoreStatus](t)(o.Status(ctx))
	if st.Bucket() != "o" || st.Description() != "two" || st.TTL() != time.Hour || st.Storage() != jetstream.FileStorage || st.Replicas() != 1 ||
		st.Sealed() || st.Size() == 0 || st.BackingStore() != "JetStream" || st.Metadata()["owner"] != "me" || !st.IsCompressed() {
		t.Errorf("status %+v", st)
	}
	names, states := js.ObjectStoreNames(ctx), js.ObjectStores(ctx)
	if list := drainLister(t, names.Name(), names.Error); !slices.Equal(list, []string{"o", "other"}) {
		t.Errorf("stores %q", list)
	}
	if list := drainLister(t, states.Status(), states.Error); len(list) != 2 {
		t.Errorf("states of stores: %v", list)
	}
}
