package jetstream_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// filler fills a server with random streams, messages and consumers.
type filler struct {
	t   *testing.T
	ctx context.Context
	js  jetstream.JetStream
	rng *rand.Rand
	n   int // of streams
}

// stream makes one stream, and uses it.
func (f *filler) stream() {
	f.n++
	name := fmt.Sprintf("S%d", f.n)
	cfg := jetstream.StreamConfig{Name: name, Subjects: []string{name + ".>"}}
	switch f.rng.IntN(5) {
	case 0:
		cfg.MaxMsgs = 20 + f.rng.Int64N(40)
	case 1:
		cfg.MaxBytes = 20_000 + f.rng.Int64N(60_000)
	case 2:
		cfg.MaxMsgsPerSubject = 1 + f.rng.Int64N(4)
	case 3:
		cfg.Retention = jetstream.WorkQueuePolicy
	}
	s := must[jetstream.Stream](f.t)(f.js.CreateStream(f.ctx, cfg))
	c := must[jetstream.Consumer](f.t)(s.CreateConsumer(f.ctx, jetstream.ConsumerConfig{Durable: "C", AckWait: time.Hour, MaxAckPending: -1}))
	for range 30 + f.rng.IntN(60) {
		switch f.rng.IntN(12) {
		case 0:
			f.remove(s)
		case 1:
			f.fetchAndAck(c)
		default:
			f.publish(name)
		}
	}
	if f.rng.IntN(4) == 0 {
		check(f.t, s.Purge(f.ctx, jetstream.WithPurgeSubject(name+".1")))
	}
}

func (f *filler) publish(stream string) {
	m := nats.NewMsg(fmt.Sprintf("%s.%d", stream, f.rng.IntN(8)))
	m.Data = []byte(strings.Repeat("x", f.rng.IntN(2000)))
	if f.rng.IntN(3) == 0 {
		m.Header.Set("Number", fmt.Sprint(f.rng.IntN(1000)))
	}
	must[*jetstream.PubAck](f.t)(f.js.PublishMsg(f.ctx, m))
}

// remove deletes a message that may be there.
func (f *filler) remove(s jetstream.Stream) {
	st := must[*jetstream.StreamInfo](f.t)(s.Info(f.ctx)).State
	if st.Msgs == 0 {
		return
	}
	seq := st.FirstSeq + f.rng.Uint64N(st.LastSeq-st.FirstSeq+1)
	do := s.DeleteMsg
	if f.rng.IntN(2) == 0 {
		do = s.SecureDeleteMsg
	}
	if err := do(f.ctx, seq); err != nil && !errors.Is(err, jetstream.ErrMsgDeleteUnsuccessful) {
		var api *jetstream.APIError
		if !errors.As(err, &api) {
			f.t.Fatal(err)
		}
	}
}

// fetchAndAck fetches some messages and acknowledges most of them.
func (f *filler) fetchAndAck(c jetstream.Consumer) {
	batch := must[jetstream.MessageBatch](f.t)(c.FetchNoWait(1 + f.rng.IntN(6)))
	for m := range batch.Messages() {
		if f.rng.IntN(4) > 0 {
			check(f.t, m.DoubleAck(f.ctx))
		}
	}
}
