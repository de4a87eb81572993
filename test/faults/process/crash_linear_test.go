package process_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/kvmodel"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// A bucket is linearizable although its server is killed repeatedly: some sequential order of the clients' concurrent
// puts, updates, deletes and gets explains every response. [J-60] [J-51]
func TestLinearizable(t *testing.T) {
	seed := testutil.Seed(t)
	config := fmt.Sprintf("listen: \"127.0.0.1:-1\"\njetstream { store_dir: %q }", t.TempDir())
	h := &history{began: time.Now()}
	lives := max(*kills/4, 1)
	for life := range lives {
		srv := harness.StartBinary(t, config)
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		var wg sync.WaitGroup
		for client := range 5 {
			js, err := jetstream.New(dial(t, srv))
			if err != nil {
				t.Fatal(err)
			}
			kv, err := js.CreateOrUpdateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "b", History: 3})
			if err != nil {
				t.Fatal(err)
			}
			rng := rand.New(rand.NewPCG(seed, uint64(100*life+client)))
			wg.Go(func() { h.work(ctx, js, kv, client, rng, minOperationInterval) })
		}
		timer := time.NewTimer(200 * time.Millisecond)
		<-timer.C
		harness.Kill(t, srv)
		cancel()
		wg.Wait()
	}
	h.checkLinearizable(t)
}

// useBucket creates a bucket with three replicas, whose leader serves all reads, and starts a client on each server
// that uses it. The returned function stops the clients and checks that their history is linearizable.
func (x *trio) useBucket(seed uint64) (judge func()) {
	x.t.Helper()
	x.createStream(jetstream.StreamConfig{Name: "KV_b", Subjects: []string{"$KV.b.>"}, Replicas: 3, MaxMsgsPerSubject: 3})
	h := &history{began: time.Now()}
	ctx, cancel := context.WithCancel(x.t.Context())
	var clients sync.WaitGroup
	stop := func() { cancel(); clients.Wait() }
	x.t.Cleanup(stop)
	for client, js := range x.pinnedClients {
		var kv jetstream.KeyValue
		harness.WaitUntil(x.t, "each server knows the bucket", func() bool {
			var err error
			kv, err = js.KeyValue(ctx, "b")
			return err == nil
		})
		rng := rand.New(rand.NewPCG(seed, uint64(100+client)))
		clients.Go(func() { h.work(ctx, js, kv, client, rng, max(*pause, minOperationInterval)) })
	}
	return func() { stop(); h.checkLinearizable(x.t) }
}

func dial(t *testing.T, srv harness.Server) *nats.Conn {
	t.Helper()
	nc, err := harness.Dial(srv, nats.NoReconnect())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	return nc
}

// history is what all clients did.
type history struct {
	began time.Time

	mu  sync.Mutex
	all []porcupine.Operation
}

// checkLinearizable looks for an order of all operations that explains their responses.
func (h *history) checkLinearizable(t *testing.T) {
	t.Helper()
	result, info := porcupine.CheckOperationsVerbose(kvmodel.Model.ToModel(), h.all, time.Minute)
	t.Logf("%d operations on the bucket: %s", len(h.all), result)
	switch {
	case result == porcupine.Unknown:
		t.Error("the search for an order took too long")
	case result == porcupine.Illegal:
		file := t.ArtifactDir() + "/history.html"
		t.Errorf("no order explains the responses; see %s (%v)", file, porcupine.VisualizePath(kvmodel.Model.ToModel(), info, file))
	case !slices.ContainsFunc(h.all, func(o porcupine.Operation) bool { return o.Output.(kvmodel.Outcome).Refused }):
		t.Error("no write was refused: the clients did not meet")
	}
}

const (
	// keyRotationInterval is how long the same three keys are used. The search slows down with the length of a key's
	// history.
	keyRotationInterval = time.Second
	// minOperationInterval is the least time between two operations of a client.
	minOperationInterval = time.Millisecond
)

// work uses the bucket until ctx is over or the connection is closed for good.
func (h *history) work(ctx context.Context, js jetstream.JetStream, kv jetstream.KeyValue, client int, rng *rand.Rand, interval time.Duration) {
	seen := make(map[string]uint64)
	pace := time.NewTicker(interval)
	defer pace.Stop()
	for i := 0; ctx.Err() == nil && !js.Conn().IsClosed(); i++ {
		<-pace.C
		c := kvmodel.Operation{Key: fmt.Sprintf("%c%d", 'a'+rng.IntN(3), time.Since(h.began)/keyRotationInterval)}
		switch rng.IntN(6) {
		case 0, 1:
			c.Write, c.Value = true, fmt.Sprintf("%d.%d.%d", client, i, rng.Uint32())
		case 2, 3:
			c.Write = true
			c.Value = fmt.Sprintf("%d.%d.%d", client, i, rng.Uint32())
			c.Last = seen[c.Key]
		case 4:
			c.Write = rng.IntN(3) == 0
		}
		began := time.Since(h.began)
		try, cancel := context.WithTimeout(ctx, 5*time.Second)
		a := perform(try, js, kv, c)
		cancel()
		ended := time.Since(h.began)
		if a.Unknown && !c.Write {
			continue
		} else if a.Unknown && !js.Conn().IsClosed() {
			ended = math.MaxInt64 // the write may still take effect at any later time
		}
		h.mu.Lock()
		h.all = append(h.all, porcupine.Operation{ClientId: client, Input: c, Call: int64(began), Output: a, Return: int64(ended)})
		h.mu.Unlock()
		if a.Revision > 0 {
			seen[c.Key] = a.Revision
		}
	}
}

// perform performs an operation.
func perform(ctx context.Context, js jetstream.JetStream, kv jetstream.KeyValue, c kvmodel.Operation) (a kvmodel.Outcome) {
	var err error
	switch {
	case !c.Write:
		var e jetstream.KeyValueEntry
		e, err = kv.Get(ctx, c.Key)
		if err == nil {
			return kvmodel.Outcome{Entry: kvmodel.Entry{Value: string(e.Value()), Revision: e.Revision()}}
		}
		if errors.Is(err, jetstream.ErrKeyNotFound) {
			return kvmodel.Outcome{}
		}
	case c.Value == "": // like kv.Delete, which does not return the revision
		m := nats.NewMsg("$KV.b." + c.Key)
		m.Header.Set("KV-Operation", "DEL")
		var ack *jetstream.PubAck
		ack, err = js.PublishMsg(ctx, m)
		if err == nil {
			return kvmodel.Outcome{Entry: kvmodel.Entry{Revision: ack.Sequence}}
		}
	case c.Last == 0:
		a.Revision, err = kv.Put(ctx, c.Key, []byte(c.Value))
	default:
		a.Revision, err = kv.Update(ctx, c.Key, []byte(c.Value), c.Last)
	}
	var apiErr *jetstream.APIError
	a.Refused = errors.As(err, &apiErr) && apiErr.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequence
	a.Unknown = err != nil && !a.Refused
	return a
}
