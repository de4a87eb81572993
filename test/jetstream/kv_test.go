package jetstream_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A bucket keeps the latest value of each key, and some history.
func TestKeyValue(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	cfg := jetstream.KeyValueConfig{Bucket: "b", History: 5}
	kv := must[jetstream.KeyValue](t)(js.CreateKeyValue(ctx, cfg))
	must[jetstream.KeyValue](t)(js.CreateKeyValue(ctx, cfg)) // the same again
	rev := must[uint64](t)(kv.Create(ctx, "k", []byte("1")))
	if _, err := kv.Create(ctx, "k", []byte("x")); !errors.Is(err, jetstream.ErrKeyExists) {
		t.Errorf("create again: %v", err)
	}
	rev = must[uint64](t)(kv.Update(ctx, "k", []byte("2"), rev))
	if _, err := kv.Update(ctx, "k", []byte("x"), rev-1); err == nil {
		t.Error("an update from an old revision was taken")
	}
	must[uint64](t)(kv.PutString(ctx, "other.key", "v"))
	e := must[jetstream.KeyValueEntry](t)(kv.Get(ctx, "k"))
	if string(e.Value()) != "2" || e.Revision() != rev {
		t.Errorf("k is %q at %d", e.Value(), e.Revision())
	}
	if e := must[jetstream.KeyValueEntry](t)(kv.GetRevision(ctx, "k", 1)); string(e.Value()) != "1" {
		t.Errorf("revision 1 is %q", e.Value())
	}
	keys := must[[]string](t)(kv.Keys(ctx))
	slices.Sort(keys)
	if !slices.Equal(keys, []string{"k", "other.key"}) {
		t.Errorf("keys %q", keys)
	}
	if h := must[[]jetstream.KeyValueEntry](t)(kv.History(ctx, "k")); len(h) != 2 {
		t.Errorf("%d entries of history", len(h))
	}
	check(t, kv.Delete(ctx, "k"))
	if _, err := kv.Get(ctx, "k"); !errors.Is(err, jetstream.ErrKeyNotFound) {
		t.Errorf("deleted key: %v", err)
	}
	must[uint64](t)(kv.Create(ctx, "k", []byte("3"))) // a deleted key can be created
	check(t, kv.Purge(ctx, "k"))
	if h := must[[]jetstream.KeyValueEntry](t)(kv.History(ctx, "k")); len(h) != 1 || h[0].Operation() != jetstream.KeyValuePurge {
		t.Errorf("history after purge: %v", h)
	}
	check(t, kv.PurgeDeletes(ctx, jetstream.DeleteMarkersOlderThan(-1)))
	st := must[jetstream.KeyValueStatus](t)(kv.Status(ctx))
	if st.Bucket() != "b" || st.Values() != 1 {
		t.Errorf("status: %q with %d values", st.Bucket(), st.Values())
	}
	check(t, js.DeleteKeyValue(ctx, "b"))
}

// Watchers get the current values, then an end marker, then updates.
func TestKeyValueWatch(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	kv := must[jetstream.KeyValue](t)(js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "w", History: 3}))
	must[uint64](t)(kv.PutString(ctx, "a.1", "x"))
	must[uint64](t)(kv.PutString(ctx, "a.1", "y"))
	must[uint64](t)(kv.PutString(ctx, "b.1", "z"))
	w := must[jetstream.KeyWatcher](t)(kv.Watch(ctx, "a.*"))
	if e := harness.Receive(t, "the value", w.Updates()); e == nil || string(e.Value()) != "y" {
		t.Fatalf("first update %v", e)
	}
	if e := harness.Receive(t, "the end of what is there", w.Updates()); e != nil {
		t.Fatalf("want nil, got %v", e)
	}
	must[uint64](t)(kv.PutString(ctx, "a.2", "new"))
	if e := harness.Receive(t, "the change", w.Updates()); e == nil || e.Key() != "a.2" {
		t.Fatalf("change %v", e)
	}
	check(t, w.Stop())
	all := must[jetstream.KeyWatcher](t)(kv.WatchAll(ctx, jetstream.IncludeHistory(), jetstream.MetaOnly()))
	n := 0
	for e := range all.Updates() {
		if e == nil {
			break
		}
		if len(e.Value()) != 0 {
			t.Errorf("meta only has a value %q", e.Value())
		}
		n++
	}
	if n != 4 {
		t.Errorf("%d entries with history, want 4", n)
	}
	check(t, all.Stop())
}

// Keys can live for a limited time, and leave a marker.
func TestKeyValueTTL(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	kv := must[jetstream.KeyValue](t)(js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "t", LimitMarkerTTL: time.Minute}))
	w := must[jetstream.KeyWatcher](t)(kv.WatchAll(ctx, jetstream.UpdatesOnly()))
	must[uint64](t)(kv.Create(ctx, "k", []byte("v"), jetstream.KeyTTL(time.Second)))
	if e := harness.Receive(t, "the value", w.Updates()); e == nil || e.Operation() != jetstream.KeyValuePut {
		t.Fatalf("first %v", e)
	}
	if e := must[jetstream.KeyValueEntry](t)(kv.Get(ctx, "k")); string(e.Value()) != "v" {
		t.Fatalf("value %q", e.Value())
	}
	check(t, w.Stop())
}
