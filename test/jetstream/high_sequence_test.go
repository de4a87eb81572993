package jetstream_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// A stream that starts at the highest first_seq grows past 2^63, and works there like any other.
func TestSequencesBeyondTheHighestStart(t *testing.T) {
	const first = uint64(api.MaxSeq)
	for _, storage := range []jetstream.StorageType{jetstream.FileStorage, jetstream.MemoryStorage} {
		t.Run(storage.String(), func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				s, ctx := startCluster(t, 3, 0), t.Context()
				_, js := s.client()
				st := s.create(jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}, Replicas: 3, FirstSeq: first, Storage: storage}, 0)
				s.create(jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: "S"}, Replicas: 3, Storage: storage}, 0)
				for i, subj := range []string{"s.a", "s.a", "s.b", "s.c", "s.b", "s.d"} {
					if ack := must[*jetstream.PubAck](t)(js.Publish(ctx, subj, nil)); ack.Sequence != first+uint64(i) {
						t.Fatalf("message %d has sequence %d", i, ack.Sequence)
					}
				}
				must[jetstream.Consumer](t)(st.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "all"}))
				last := must[jetstream.Consumer](t)(st.CreateConsumer(ctx, jetstream.ConsumerConfig{
					Durable: "last", DeliverPolicy: jetstream.DeliverLastPerSubjectPolicy, FilterSubject: "s.*",
				}))
				check(t, st.DeleteMsg(ctx, first+3))
				if n := must[*jetstream.ConsumerInfo](t)(last.Info(ctx)).NumPending; n != 3 {
					t.Errorf("%d last messages are pending, want 3", n)
				}
				s.takeNext("S", "all", first)
				s.takeNext("S", "last", first+1)
				s.takeNext("S", "last", first+4)

				s.moveLeader("S")
				s.takeNext("S", "all", first+1)
				s.takeNext("S", "last", first+5)
				s.await("the mirror", func() error {
					info, err := s.describe(js, "M")
					if err == nil && info.State.LastSeq != first+5 {
						err = fmt.Errorf("it is at %d", info.State.LastSeq)
					}
					return err
				})
				s.leaderOf("M", 3)

				check(t, st.Purge(ctx, jetstream.WithPurgeSequence(first+4)))
				s.expectCode(s.conns[0], "STREAM.PURGE.S", fmt.Sprintf(`{"seq":%d}`, first+7), 10003)

				// A replica that is added gets a snapshot.
				config := st.CachedInfo().Config
				s.scale(config, 1)
				s.scale(config, 3)
				s.moveLeader("S")
				var left []uint64
				harness.WaitUntil(t, "the stream's info", func() bool {
					info, err := s.describe(js, "S")
					if err == nil {
						left = []uint64{info.State.Msgs, info.State.FirstSeq, info.State.LastSeq}
					}
					return err == nil
				})
				if want := []uint64{2, first + 4, first + 5}; !slices.Equal(left, want) {
					t.Errorf("messages, first and last sequence are %v, want %v", left, want)
				}
				s.takeNext("S", "all", first+4)
			})
		})
	}
}
