package jetstream_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

// oldCluster began with the last release, and has a stream S with a consumer C.
type oldCluster struct {
	*jsCluster
	numStored int // messages in S; each has its sequence as its body and id
}

// publish stores n more messages through a server.
func (s *oldCluster) publish(server, n int) {
	s.t.Helper()
	for range n {
		s.numStored++
		text := fmt.Sprint(s.numStored)
		retry(s.t, "message "+text+" is stored", func(ctx context.Context) error {
			return errOf(s.clients[server].Publish(ctx, "S", []byte(text), jetstream.WithMsgID(text)))
		})
	}
}

// expectWhole checks that all servers are healthy, that S has each message once, and that C has kept its position.
func (s *oldCluster) expectWhole() {
	const replicas = 3
	s.t.Helper()
	s.awaitAllHealthy()
	s.publish(0, 1)
	for server := range replicas {
		s.leaderOf("S", replicas)
		s.moveLeaderTo("S", server)
		s.expectMessages("S", uint64(s.numStored))
		for seq := range uint64(s.numStored) {
			retry(s.t, "a message is read", func(ctx context.Context) error {
				stream, err := s.clients[server].Stream(ctx, "S")
				if err != nil {
					return err
				}
				m, err := stream.GetMsg(ctx, seq+1)
				if err == nil && string(m.Data) != fmt.Sprint(seq+1) {
					s.t.Fatalf("message %d is %q", seq+1, m.Data)
				}
				return err
			})
		}
	}
	s.takeNext("S", "C", 2)
}

// A replicated memory stream comes through a rolling upgrade whole. [JC-59] [JC-115]
func TestUpgradeOfMemoryStreams(t *testing.T) {
	t.Parallel()
	s := &oldCluster{jsCluster: startLastReleaseCluster(t)}
	config := jetstream.StreamConfig{Name: "S", Replicas: 3, Storage: jetstream.MemoryStorage}
	retry(t, "S is created", func(ctx context.Context) error { return errOf(s.clients[0].CreateStream(ctx, config)) })
	s.leaderOf("S", 3)
	s.publish(0, 5)
	retry(t, "C is created", func(ctx context.Context) error {
		return errOf(s.clients[0].CreateConsumer(ctx, "S", jetstream.ConsumerConfig{Durable: "C"}))
	})
	s.takeNext("S", "C", 1)
	for i := range s.servers {
		s.stop(i)
		s.servers[i] = nil
		s.publish((i+1)%3, 2)
		s.start(i)
		s.awaitAllHealthy()
		s.publish(i, 2)
	}
	s.expectWhole()
}
