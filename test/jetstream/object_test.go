package jetstream_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// An object store keeps large objects in chunks.
func TestObjectStore(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	ctx, js := open(t, srv)
	obs := must[jetstream.ObjectStore](t)(js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "o"}))
	big := make([]byte, 8<<20)
	must[int](t)(rand.Read(big))
	info := must[*jetstream.ObjectInfo](t)(obs.Put(ctx, jetstream.ObjectMeta{Name: "big", Description: "bytes"}, bytes.NewReader(big)))
	if info.Size != uint64(len(big)) || info.Chunks != 64 {
		t.Errorf("put %d bytes in %d chunks", info.Size, info.Chunks)
	}
	r := must[jetstream.ObjectResult](t)(obs.Get(ctx, "big"))
	back := must[[]byte](t)(io.ReadAll(r))
	if !bytes.Equal(back, big) {
		t.Errorf("%d bytes came back other than %d went in", len(back), len(big))
	}
	must[*jetstream.ObjectInfo](t)(obs.PutString(ctx, "small", "text"))
	must[*jetstream.ObjectInfo](t)(obs.PutString(ctx, "small", "other"))
	if s := must[string](t)(obs.GetString(ctx, "small")); s != "other" {
		t.Errorf("small is %q", s)
	}
	must[*jetstream.ObjectInfo](t)(obs.AddLink(ctx, "link", must[*jetstream.ObjectInfo](t)(obs.GetInfo(ctx, "small"))))
	if s := must[string](t)(obs.GetString(ctx, "link")); s != "other" {
		t.Errorf("link leads to %q", s)
	}
	if l := must[[]*jetstream.ObjectInfo](t)(obs.List(ctx)); len(l) != 3 {
		t.Errorf("%d objects listed", len(l))
	}
	w := must[jetstream.ObjectWatcher](t)(obs.Watch(ctx))
	for range 3 {
		harness.Receive(t, "object", w.Updates())
	}
	if o := harness.Receive(t, "the end of what is there", w.Updates()); o != nil {
		t.Errorf("want nil, got %+v", o)
	}
	check(t, w.Stop())
	check(t, obs.Delete(ctx, "big"))
	if _, err := obs.Get(ctx, "big"); !errors.Is(err, jetstream.ErrObjectNotFound) {
		t.Errorf("deleted object: %v", err)
	}
	check(t, obs.Seal(ctx))
	if _, err := obs.PutString(ctx, "more", "x"); err == nil {
		t.Error("a sealed store took an object")
	}
	check(t, js.DeleteObjectStore(ctx, "o"))
}
