package jetstream_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Rarely used options of the legacy API: durable consumers by the first form of the request, publish retries, watchers
// of updates only, deleted objects.
func TestLegacyOptions(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	js := legacy(t, srv, 1, nats.UseLegacyDurableConsumers(), nats.PublishAsyncTimeout(timeout))
	if i := must[*nats.ConsumerInfo](t)(js.AddConsumer("L", &nats.ConsumerConfig{Durable: "d", AckPolicy: nats.AckExplicitPolicy})); i.Name != "d" {
		t.Errorf("consumer %+v", i)
	}
	must[*nats.PubAck](t)(js.Publish("l.1", nil, nats.RetryWait(10*time.Millisecond), nats.RetryAttempts(3)))
	future := must[nats.PubAckFuture](t)(js.PublishAsync("l.2", nil, nats.StallWait(timeout)))
	if a := harness.Receive(t, "the acknowledgement", future.Ok()); a.Sequence != 3 {
		t.Errorf("acknowledged %+v", a)
	}
	if _, err := js.Publish("nobody", nil, nats.RetryWait(time.Millisecond), nats.RetryAttempts(2)); err == nil {
		t.Error("a message for no stream is acknowledged")
	}

	kv := must[nats.KeyValue](t)(js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "B"}))
	must[uint64](t)(kv.PutString("k", "old"))
	w := must[nats.KeyWatcher](t)(kv.Watch("k", nats.UpdatesOnly()))
	must[uint64](t)(kv.PutString("k", "new"))
	if e := harness.Receive(t, "the update", w.Updates()); e == nil || string(e.Value()) != "new" {
		t.Errorf("the first update is %v", e)
	}
	check(t, w.Stop())

	objects := must[nats.ObjectStore](t)(js.CreateObjectStore(&nats.ObjectStoreConfig{Bucket: "O"}))
	must[*nats.ObjectInfo](t)(objects.PutString("gone", "x"))
	check(t, objects.Delete("gone"))
	if i := must[*nats.ObjectInfo](t)(objects.GetInfo("gone", nats.GetObjectInfoShowDeleted())); !i.Deleted {
		t.Errorf("a deleted object is %+v", i)
	}
	must[nats.ObjectResult](t)(objects.Get("gone", nats.GetObjectShowDeleted()))
}
