package process_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

const timeout = 30 * time.Second

// A server that is killed under load keeps every acknowledged message, whether it syncs before each acknowledgement or
// every two minutes: under the same sequence, in each publisher's order, without duplicates or gaps. Consumers skip
// nothing, and redeliver no message whose acknowledgement was confirmed. [J-60] [J-62] [J-67] [J-71]
func TestKill(t *testing.T) {
	for _, sync := range []string{"always", "2m"} {
		t.Run(sync, func(t *testing.T) {
			seed := testutil.Seed(t)
			rng := rand.New(rand.NewPCG(seed, 1))
			config := fmt.Sprintf("listen: \"127.0.0.1:-1\"\njetstream { store_dir: %q, sync_interval: %q }", t.TempDir(), sync)
			l := newLoad()
			torn := 0
			for round := range *kills {
				srv := harness.StartBinary(t, config)
				l.work(t, srv, 1+rng.IntN(2000))
				torn += strings.Count(srv.Log(), "a write was not finished")
				if t.Failed() {
					t.Fatalf("in round %d", round)
				}
			}
			srv := harness.StartBinary(t, config)
			t.Logf("%d kills, %d or more in the middle of a write", *kills, torn)
			l.audit(t, srv)
		})
	}
}

// load is the clients of a stream, across all restarts of its server.
type load struct {
	publishers []*publisher
	confirmer  *confirmer
	reader     *reader
}

func newLoad() *load {
	l := &load{confirmer: &confirmer{seqs: map[uint64]bool{}}, reader: &reader{seqs: map[uint64]bool{}}}
	for who, window := range []int{1, 1, 1, 16, 100} { // publishes in flight
		l.publishers = append(l.publishers, &publisher{id: who, window: window})
	}
	return l
}

// work runs all clients until acks more messages are acknowledged, and then kills the server.
func (l *load) work(t *testing.T, srv harness.Server, acks int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	connect := func() jetstream.JetStream {
		nc, err := harness.Dial(srv, nats.NoReconnect())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		js, err := jetstream.New(nc)
		if err != nil {
			t.Fatal(err)
		}
		return js
	}
	js := connect()
	s, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}, Duplicates: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	for name, consume := range map[string]func(context.Context, jetstream.Consumer){"confirmer": l.confirmer.work, "reader": l.reader.work} {
		c, err := s.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{
			Durable: name, AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Second, MaxAckPending: 500,
		})
		if err != nil {
			t.Fatal(err)
		}
		wg.Go(func() { consume(ctx, c) })
	}
	acked := make(chan struct{}, 1000)
	for _, p := range l.publishers {
		js := connect()
		wg.Go(func() { p.work(ctx, js, acked) })
	}
	for range acks {
		select {
		case <-acked:
		case <-ctx.Done():
			t.Error("the server does not acknowledge any more")
		}
	}
	harness.Kill(t, srv)
	cancel()
	wg.Wait()
}

// audit compares the stream with what was acknowledged to each client.
func (l *load) audit(t *testing.T, srv harness.Server) {
	t.Helper()
	js, err := jetstream.New(harness.Connect(t, srv))
	if err != nil {
		t.Fatal(err)
	}
	s, err := js.Stream(t.Context(), "S")
	if err != nil {
		t.Fatal(err)
	}
	// Nothing removes messages in this test, so every sequence that was ever assigned must have a message.
	state := s.CachedInfo().State
	if state.FirstSeq != 1 || state.Msgs != state.LastSeq || state.NumDeleted != 0 {
		t.Errorf("%d messages from sequence %d to %d, %d of them missing", state.Msgs, state.FirstSeq, state.LastSeq, state.NumDeleted)
	}
	have := make([][]storedMessage, len(l.publishers))
	for _, m := range readAll(t, s, state.Msgs) {
		who := int(m.Subject()[len("s.")] - '0')
		meta, err := m.Metadata()
		if err != nil {
			t.Fatal(err)
		}
		have[who] = append(have[who], storedMessage{meta.Sequence.Stream, string(m.Data())})
	}
	acked := 0
	for who, p := range l.publishers {
		acked += p.audit(t, have[who])
	}
	t.Logf("%d messages, %d of them acknowledged", state.Msgs, acked)
	l.confirmer.audit(t, js, state.LastSeq)
	l.reader.audit(t, js, state.LastSeq)
}

// readAll returns all messages of a stream.
func readAll(t *testing.T, s jetstream.Stream, count uint64) []jetstream.Msg {
	t.Helper()
	c, err := s.OrderedConsumer(t.Context(), jetstream.OrderedConsumerConfig{})
	if err != nil {
		t.Fatal(err)
	}
	var msgs []jetstream.Msg
	for uint64(len(msgs)) < count {
		batch, err := c.Fetch(int(min(1000, count-uint64(len(msgs)))), jetstream.FetchMaxWait(timeout))
		if err != nil {
			t.Fatal(err)
		}
		n := len(msgs)
		for m := range batch.Messages() {
			msgs = append(msgs, m)
		}
		if batch.Error() != nil || len(msgs) == n {
			t.Fatalf("read %d of %d messages: %v", len(msgs), count, batch.Error())
		}
	}
	return msgs
}
