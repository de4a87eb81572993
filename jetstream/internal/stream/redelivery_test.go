package stream

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// stateCounter is a store that counts how often its only consumer looks at its state.
type stateCounter struct {
	store.TimedStream
	looks int
}

type countedConsumer struct {
	store.Consumer
	looks *int
}

func (s *stateCounter) Consumer(name string) (store.Consumer, error) {
	c, err := s.TimedStream.Consumer(name)
	return countedConsumer{c, &s.looks}, err
}

func (c countedConsumer) State() *store.ConsumerState {
	*c.looks++
	return c.Consumer.State()
}

// Ack waits that end one after the other are redelivered on time, without a scan of all pending messages for each.
func TestStaggeredAckWaitsNeedNoScans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n, nakked = 1000, 900
		b := newRemovalBench(t, api.StreamConfig{})
		counter := &stateCounter{TimedStream: b.stream.Messages}
		b.stream.consumerEnv.Messages = counter
		c := b.addPushConsumer(t, api.ConsumerConfig{Durable: "C"}, n)
		cfg := *c.Config()
		cfg.AckWait = n * time.Second
		if err := b.stream.UpdateConsumer(c, &cfg); err != nil {
			t.Fatal(err)
		}
		var got []uint64
		var nakSubject string
		b.watch = func(m *core.Msg) {
			tokens, _ := acksubject.Parse(m.Reply)
			got = append(got, tokens.StreamSeq)
			if tokens.StreamSeq == nakked {
				nakSubject = string(m.Reply)
			}
		}
		for range n {
			b.fill(1, "", alternatingSubject)
			b.deliver()
			<-time.After(time.Second)
		}
		counter.looks = 0
		for seq := uint64(1); seq < nakked; seq++ {
			got = nil
			b.run(func() {
				if seq == 10 {
					b.publish(nakSubject, "", "", "-NAK 5s")
				}
			})
			b.deliver()
			want := []uint64{seq}
			if seq == 15 {
				want = append(want, nakked)
			}
			if !slices.Equal(got, want) {
				t.Fatalf("second %d: redelivered %v, want %v", seq, got, want)
			}
			<-time.After(time.Second)
		}
		if counter.looks > 50*n {
			t.Errorf("%d redeliveries have looked at the consumer's state %d times", n, counter.looks)
		}
	})
}
