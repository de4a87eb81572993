package jetstream_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

// The ids of removed messages pass through snapshots between this release and the last, and through an upgrade. They
// take several parts of a snapshot. [J-23] [JC-44]
func TestMessageIDsBesideTheLastRelease(t *testing.T) {
	t.Parallel()
	const numIDs = 30
	s := startLastReleaseCluster(t)
	config := jetstream.StreamConfig{Name: "S", Replicas: 3, MaxMsgs: 1}
	retry(t, "S is created", func(ctx context.Context) error { return errOf(s.clients[0].CreateStream(ctx, config)) })
	s.leaderOf("S", 3)
	publishAll := func(mustBeDuplicates bool) {
		t.Helper()
		for i := 1; i <= numIDs; i++ {
			retry(t, "a message is acknowledged", func(ctx context.Context) error {
				ack, err := s.clients[1].Publish(ctx, "S", nil, jetstream.WithMsgID(fmt.Sprintf("%d-%030000d", i, i)))
				if err == nil && (ack.Sequence != uint64(i) || (mustBeDuplicates && !ack.Duplicate)) {
					t.Fatalf("message %d is acknowledged with %+v", i, ack)
				}
				return err
			})
		}
	}
	publishAll(false)
	s.stop(0)
	s.start(0)
	s.awaitAllHealthy()
	for _, step := range []struct{ from, to int }{{0, 1}, {1, 0}} {
		s.moveLeaderTo("S", step.from)
		s.scale(config, 1)
		s.scale(config, 3)
		s.moveLeaderTo("S", step.to)
		publishAll(true)
	}
}
