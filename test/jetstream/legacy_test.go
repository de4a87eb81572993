package jetstream_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// legacy returns the legacy API and a stream L on l.* with messages 0 to n-1, each on the subject of its number.
func legacy(t *testing.T, srv harness.Server, n int, opts ...nats.JSOpt) nats.JetStreamContext {
	t.Helper()
	js := must[nats.JetStreamContext](t)(harness.Connect(t, srv).JetStream(opts...))
	must[*nats.StreamInfo](t)(js.AddStream(&nats.StreamConfig{Name: "L", Subjects: []string{"l.*"}, AllowDirect: true, AllowMsgTTL: true}))
	for i := range n {
		must[*nats.PubAck](t)(js.Publish(fmt.Sprintf("l.%d", i), fmt.Append(nil, i)))
	}
	return js
}

// drainChannel takes all of a channel.
func drainChannel[T any](ch <-chan T) (list []T) {
	for v := range ch {
		list = append(list, v)
	}
	return list
}

// The legacy API: streams and consumers are managed, messages read one by one.
func TestLegacyManager(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	js := legacy(t, srv, 6, nats.APIPrefix("$JS.API"))
	must[*nats.StreamInfo](t)(js.UpdateStream(&nats.StreamConfig{
		Name: "L", Subjects: []string{"l.*"}, AllowDirect: true, AllowMsgTTL: true, Description: "d",
	}))
	if i := must[*nats.StreamInfo](t)(js.StreamInfo("L", &nats.StreamInfoRequest{SubjectsFilter: "l.*"})); i.Config.Description != "d" ||
		len(i.State.Subjects) != 6 {
		t.Errorf("stream info %+v", i)
	}
	a := drainChannel(js.Streams())
	b := drainChannel(js.StreamsInfo())
	c := drainChannel(js.StreamNames(nats.StreamListFilter("l.1")))
	if len(a) != 1 || len(b) != 1 || !slices.Equal(c, []string{"L"}) {
		t.Errorf("streams %v %v %q", a, b, c)
	}
	if name := must[string](t)(js.StreamNameBySubject("l.7")); name != "L" {
		t.Errorf("l.7 belongs to %q", name)
	}
	for what, opts := range map[string][]nats.JSOpt{"plain": nil, "direct": {nats.DirectGet()}, "next": {nats.DirectGetNext("l.2")}} {
		if m := must[*nats.RawStreamMsg](t)(js.GetMsg("L", 3, opts...)); m.Subject != "l.2" || m.Sequence != 3 {
			t.Errorf("%s: %+v", what, m)
		}
	}
	check(t, js.DeleteMsg("L", 1))
	check(t, js.SecureDeleteMsg("L", 2))
	if _, err := js.GetMsg("L", 1); !errors.Is(err, nats.ErrMsgNotFound) {
		t.Errorf("a deleted message: %v", err)
	}
	must[*nats.ConsumerInfo](t)(js.AddConsumer("L", &nats.ConsumerConfig{Durable: "c", AckPolicy: nats.AckExplicitPolicy}))
	must[*nats.ConsumerInfo](t)(js.UpdateConsumer("L", &nats.ConsumerConfig{Durable: "c", AckPolicy: nats.AckExplicitPolicy, Description: "d"}))
	listed := drainChannel(js.Consumers("L"))
	if b, c := drainChannel(js.ConsumersInfo("L")), drainChannel(js.ConsumerNames("L")); len(listed) != 1 ||
		len(b) != 1 || !slices.Equal(c, []string{"c"}) {
		t.Errorf("consumers %v %v %q", listed, b, c)
	}
}

// The legacy API: publish expectations and asynchronous publishing.
func TestLegacyPublish(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	errs := make(chan error, 1)
	js := legacy(t, srv, 1, nats.PublishAsyncMaxPending(4), nats.PublishAsyncErrHandler(func(_ nats.JetStream, _ *nats.Msg, err error) { errs <- err }))
	a := must[*nats.PubAck](t)(js.PublishMsg(&nats.Msg{Subject: "l.x"}, nats.MsgId("id"), nats.ExpectStream("L"), nats.ExpectLastSequence(1)))
	b := must[*nats.PubAck](t)(js.Publish("l.x", nil, nats.MsgId("id")))
	must[*nats.PubAck](t)(js.Publish("l.x", nil, nats.ExpectLastMsgId("id"), nats.ExpectLastSequencePerSubject(2), nats.MsgTTL(time.Hour)))
	if a.Sequence != 2 || !b.Duplicate {
		t.Errorf("acknowledged %+v, and again %+v", a, b)
	}
	for i := range 3 {
		f := must[nats.PubAckFuture](t)(js.PublishMsgAsync(&nats.Msg{Subject: "l.x", Data: fmt.Append(nil, i)}))
		if ack := harness.Receive(t, "acknowledgement", f.Ok()); ack.Sequence != uint64(4+i) || string(f.Msg().Data) != fmt.Sprint(i) {
			t.Errorf("message %d: %+v", i, ack)
		}
	}
	f := must[nats.PubAckFuture](t)(js.PublishAsync("l.x", nil, nats.ExpectLastSequence(1)))
	var apiErr nats.JetStreamError
	if err := harness.Receive(t, "error", f.Err()); !errors.As(err, &apiErr) || apiErr.APIError().ErrorCode != nats.JSErrCodeStreamWrongLastSequence {
		t.Errorf("a wrong sequence: %v", err)
	}
	harness.Receive(t, "error of the handler", errs)
	harness.Receive(t, "the end", js.PublishAsyncComplete())
	if n := js.PublishAsyncPending(); n != 0 {
		t.Errorf("%d are pending", n)
	}
	js.CleanupPublisher()
}

// The legacy API: every kind of subscription, with its options.
func TestLegacySubscribe(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	const n = 6
	js := legacy(t, srv, n)
	ch := make(chan *nats.Msg, 10*n)
	put := func(m *nats.Msg) { ch <- m }
	third := must[*nats.RawStreamMsg](t)(js.GetMsg("L", 3)).Time
	for _, s := range []struct {
		name  string
		sub   func() (*nats.Subscription, error)
		first int
		count int
	}{
		{"callback", func() (*nats.Subscription, error) {
			return js.Subscribe("l.*", put, nats.DeliverAll(), nats.AckAll(), nats.MaxAckPending(n), nats.Description("d"))
		}, 0, n},
		{"queue", func() (*nats.Subscription, error) {
			return js.QueueSubscribe("l.*", "q", put, nats.ConsumerName("q"), nats.MaxDeliver(2), nats.InactiveThreshold(time.Minute))
		}, 0, n},
		{"channel", func() (*nats.Subscription, error) {
			return js.ChanSubscribe("l.*", ch, nats.AckNone(), nats.StartSequence(3), nats.ReplayInstant())
		}, 2, n - 2},
		{"channel of a queue", func() (*nats.Subscription, error) {
			return js.ChanQueueSubscribe("l.*", "r", ch, nats.StartTime(third), nats.BackOff([]time.Duration{time.Minute}), nats.MaxDeliver(3))
		}, 2, n - 2},
		{"last", func() (*nats.Subscription, error) {
			return js.Subscribe("l.*", put, nats.DeliverLast(), nats.ConsumerMemoryStorage(), nats.ConsumerReplicas(1), nats.RateLimit(1<<30))
		}, n - 1, 1},
		{"last per subject", func() (*nats.Subscription, error) {
			return js.Subscribe("l.*", put, nats.DeliverLastPerSubject(), nats.HeadersOnly())
		}, 0, n},
		{"filters", func() (*nats.Subscription, error) {
			return js.Subscribe("", put, nats.BindStream("L"), nats.ConsumerFilterSubjects("l.4", "l.5"), nats.ReplayOriginal())
		}, 4, 2},
	} {
		sub, err := s.sub()
		if err != nil {
			t.Fatalf("%s: %v", s.name, err)
		}
		for i := range s.count {
			if m := harness.Receive(t, s.name, ch); m.Subject != fmt.Sprintf("l.%d", s.first+i) {
				t.Fatalf("%s: message %d is on %s", s.name, i, m.Subject)
			}
		}
		must[*nats.ConsumerInfo](t)(sub.ConsumerInfo())
		check(t, sub.Unsubscribe())
	}
	fresh := must[*nats.Subscription](t)(js.SubscribeSync("l.*", nats.DeliverNew()))
	must[*nats.PubAck](t)(js.Publish("l.new", nil))
	harness.Expect(t, fresh, "l.new", "")
}

// The legacy API: pulls of one message, of a batch, with limits, and from an existing consumer.
func TestLegacyPull(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	js := legacy(t, srv, 6)
	sub := must[*nats.Subscription](t)(js.PullSubscribe("l.*", "c", nats.PullMaxWaiting(10), nats.MaxRequestBatch(2),
		nats.MaxRequestExpires(time.Minute), nats.MaxRequestMaxBytes(1<<20)))
	if _, err := sub.Fetch(3, nats.MaxWait(timeout)); err == nil {
		t.Error("a batch over the consumer's limit was served")
	}
	for _, m := range must[[]*nats.Msg](t)(sub.Fetch(2, nats.MaxWait(timeout), nats.PullHeartbeat(time.Second))) {
		check(t, errors.Join(m.InProgress(), m.AckSync()))
	}
	bound := must[*nats.Subscription](t)(js.PullSubscribe("", "", nats.Bind("L", "c"), nats.SkipConsumerLookup()))
	batch := must[nats.MessageBatch](t)(bound.FetchBatch(2, nats.PullMaxBytes(1<<10), nats.MaxWait(timeout)))
	list := drainChannel(batch.Messages())
	harness.Receive(t, "the end of the batch", batch.Done())
	check(t, batch.Error())
	if len(list) != 2 || string(list[0].Data) != "2" {
		t.Fatalf("a batch of %d", len(list))
	}
	check(t, errors.Join(list[0].Nak(), list[1].Term()))
	// Fetch through sub instead of bound. The status about leftover bytes may still be on its way to bound, where
	// the client would mistake it for the response to this pull.
	again := must[[]*nats.Msg](t)(sub.Fetch(1, nats.MaxWait(timeout)))
	if meta := must[*nats.MsgMetadata](t)(again[0].Metadata()); meta.NumDelivered != 2 || meta.Sequence.Stream != 3 {
		t.Errorf("after nak: %+v", meta)
	}
	check(t, again[0].NakWithDelay(time.Minute))
}

// The legacy API: buckets.
func TestLegacyKeyValue(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	js := must[nats.JetStreamContext](t)(harness.Connect(t, srv).JetStream())
	must[nats.KeyValue](t)(js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "b", History: 3, TTL: time.Hour, Compression: true}))
	kv := must[nats.KeyValue](t)(js.KeyValue("b"))
	first := must[uint64](t)(kv.Create("k", []byte("1")))
	if _, err := kv.Create("k", nil); !errors.Is(err, nats.ErrKeyExists) {
		t.Errorf("created twice: %v", err)
	}
	must[uint64](t)(kv.Update("k", []byte("2"), first))
	must[uint64](t)(kv.Put("l", []byte("3")))
	must[uint64](t)(kv.PutString("m", "4"))
	e, old := must[nats.KeyValueEntry](t)(kv.Get("k")), must[nats.KeyValueEntry](t)(kv.GetRevision("k", first))
	if e.Bucket() != "b" || e.Key() != "k" || string(e.Value()) != "2" || e.Revision() != 2 ||
		e.Operation() != nats.KeyValuePut || e.Delta() != 0 || e.Created().IsZero() || string(old.Value()) != "1" {
		t.Errorf("entry %+v, before it %q", e, old.Value())
	}
	watch := func(w nats.KeyWatcher, err error) (keys []string) {
		t.Helper()
		check(t, err)
		for e := harness.Receive(t, "entry", w.Updates()); e != nil; e = harness.Receive(t, "entry", w.Updates()) {
			keys = append(keys, e.Key())
		}
		if ctx := w.Context(); ctx != nil {
			check(t, ctx.Err())
		}
		check(t, w.Stop())
		if err := harness.Receive(t, "end of the watch", w.Error()); err != nil {
			t.Errorf("the watch ended with %v", err)
		}
		return keys
	}
	check(t, kv.Delete("l", nats.LastRevision(3)))
	for what, got := range map[string][2][]string{
		"all":      {watch(kv.WatchAll(nats.IncludeHistory(), nats.MetaOnly())), {"k", "k", "l", "m", "l"}},
		"one":      {watch(kv.Watch("k", nats.Context(t.Context()))), {"k"}},
		"filtered": {watch(kv.WatchFiltered([]string{"k", "l"}, nats.IgnoreDeletes())), {"k"}},
	} {
		if !slices.Equal(got[0], got[1]) {
			t.Errorf("%s: watched %q, want %q", what, got[0], got[1])
		}
	}
	lister := must[nats.KeyLister](t)(kv.ListKeys())
	if a, b := must[[]string](t)(kv.Keys()), drainChannel(lister.Keys()); !slices.Equal(a, []string{"k", "m"}) || !slices.Equal(b, a) {
		t.Errorf("keys %q, listed %q", a, b)
	}
	if err := lister.Stop(); err != nil && !errors.Is(err, nats.ErrBadSubscription) { // it may have ended by itself
		t.Errorf("stop the list: %v", err)
	}
	if err := harness.Receive(t, "end of the list", lister.Error()); err != nil {
		t.Errorf("the list ended with %v", err)
	}
	check(t, kv.Purge("k"))
	if h := must[[]nats.KeyValueEntry](t)(kv.History("k")); len(h) != 1 {
		t.Errorf("%d entries after a purge", len(h))
	}
	check(t, kv.PurgeDeletes(nats.DeleteMarkersOlderThan(-1)))
	st := must[nats.KeyValueStatus](t)(kv.Status())
	if kv.Bucket() != "b" || st.Bucket() != "b" || st.Values() != 1 || st.History() != 3 || st.TTL() != time.Hour ||
		st.BackingStore() != "JetStream" || st.Bytes() == 0 || !st.IsCompressed() || st.Config().Bucket != "b" {
		t.Errorf("status %+v", st)
	}
	if a, b := drainChannel(js.KeyValueStoreNames()), drainChannel(js.KeyValueStores()); !slices.Equal(a, []string{"b"}) || len(b) != 1 {
		t.Errorf("buckets %q, %d states", a, len(b))
	}
	check(t, js.DeleteKeyValue("b"))
}

// The legacy API: objects.
func TestLegacyObjects(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	js := must[nats.JetStreamContext](t)(harness.Connect(t, srv).JetStream())
	must[nats.ObjectStore](t)(js.CreateObjectStore(&nats.ObjectStoreConfig{
		Bucket: "o", Description: "d", TTL: time.Hour, Compression: true, Metadata: map[string]string{"owner": "me"},
	}))
	o := must[nats.ObjectStore](t)(js.ObjectStore("o"))
	data := bytes.Repeat([]byte("0123456789"), 30_000)
	must[*nats.ObjectInfo](t)(o.Put(&nats.ObjectMeta{Name: "a"}, bytes.NewReader(data)))
	must[*nats.ObjectInfo](t)(o.PutBytes("b", data))
	must[*nats.ObjectInfo](t)(o.PutString("c", "text"))
	from, to := filepath.Join(t.TempDir(), "from"), filepath.Join(t.TempDir(), "to")
	check(t, os.WriteFile(from, data, 0o600))
	must[*nats.ObjectInfo](t)(o.PutFile(from))
	check(t, o.GetFile(from, to))
	for _, back := range [][]byte{must[[]byte](t)(o.GetBytes("a")), must[[]byte](t)(os.ReadFile(to))} {
		if !bytes.Equal(back, data) {
			t.Errorf("%d bytes came back of %d", len(back), len(data))
		}
	}
	info := must[*nats.ObjectInfo](t)(o.GetInfo("c"))
	must[*nats.ObjectInfo](t)(o.AddLink("link", info))
	if s := must[string](t)(o.GetString("link")); s != "text" {
		t.Errorf("the link leads to %q", s)
	}
	check(t, o.UpdateMeta("c", &nats.ObjectMeta{Name: "d"}))
	r := must[nats.ObjectResult](t)(o.Get("d"))
	if i := must[*nats.ObjectInfo](t)(r.Info()); i.Name != "d" || r.Error() != nil {
		t.Errorf("the renamed object: %+v", i)
	}
	check(t, errors.Join(r.Close(), o.Delete("b")))
	other := must[nats.ObjectStore](t)(js.CreateObjectStore(&nats.ObjectStoreConfig{Bucket: "other"}))
	must[*nats.ObjectInfo](t)(o.AddBucketLink("there", other))
	if a, b := must[[]*nats.ObjectInfo](t)(o.List()), must[[]*nats.ObjectInfo](t)(o.List(nats.ListObjectsShowDeleted())); len(b) != len(a)+1 {
		t.Errorf("%d objects, %d with the deleted one", len(a), len(b))
	}
	w := must[nats.ObjectWatcher](t)(o.Watch(nats.IgnoreDeletes()))
	for harness.Receive(t, "object", w.Updates()) != nil {
	}
	check(t, errors.Join(w.Stop(), o.Seal()))
	st := must[nats.ObjectStoreStatus](t)(o.Status()) // sealing removes the TTL
	if st.Bucket() != "o" || st.Description() != "d" || st.TTL() != 0 || st.Storage() != nats.FileStorage ||
		st.Replicas() != 1 || !st.Sealed() || st.Size() == 0 || st.BackingStore() != "JetStream" || st.Metadata()["owner"] != "me" || !st.IsCompressed() {
		t.Errorf("status %+v", st)
	}
	// the client library returns the stream names
	if a, b := drainChannel(js.ObjectStoreNames()), drainChannel(js.ObjectStores()); !slices.Equal(a, []string{"OBJ_o", "OBJ_other"}) || len(b) != 2 {
		t.Errorf("stores %q, %d states", a, len(b))
	}
	check(t, js.DeleteObjectStore("o"))
}

// The response to a create request shows the stream's sources: the legacy API looks for the transforms there. [J-93]
func TestLegacyCreatesWithSources(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	js := must[nats.JetStreamContext](t)(harness.Connect(t, srv).JetStream())
	must[*nats.StreamInfo](t)(js.AddStream(&nats.StreamConfig{Name: "ORIGIN", Subjects: []string{"o.>"}}))
	maps := []nats.SubjectTransformConfig{{Source: "o.>", Destination: "copy.>"}}
	info := must[*nats.StreamInfo](t)(js.AddStream(&nats.StreamConfig{
		Name: "COPY", Sources: []*nats.StreamSource{{Name: "ORIGIN", SubjectTransforms: maps}},
	}))
	if len(info.Sources) != 1 || !slices.Equal(info.Sources[0].SubjectTransforms, maps) {
		t.Errorf("the stream reports the sources %+v", info.Sources)
	}
	info = must[*nats.StreamInfo](t)(js.AddStream(&nats.StreamConfig{Name: "MIRROR", Mirror: &nats.StreamSource{Name: "ORIGIN"}}))
	if info.Mirror == nil || info.Mirror.Name != "ORIGIN" {
		t.Errorf("the stream is said to mirror %+v", info.Mirror)
	}
}
