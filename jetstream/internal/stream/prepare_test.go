package stream

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A filtered consumer or purge that begins or ends in the middle of a stream is counted before the stream's goroutine
// gets the request.
func TestPreparedRequestsScanNoIndexes(t *testing.T) {
	const subjects, segments, from, filter = 10_000, 10, 10_001, "s.1.*"
	synctest.Test(t, func(t *testing.T) {
		b := newRemovalBench(t, api.StreamConfig{})
		s, second := b.stream, time.Now().Add(time.Second/2)
		for range segments {
			b.fill(subjects, "", func(i int) string { return fmt.Sprintf("s.%d.%d", i%2, i) })
			if err := s.FileStore().EndSegment(); err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Second)
		}
		var reads atomic.Int64
		b.disk.SetHook(func(_ int, op vfs.Op, name string) error {
			if op == vfs.OpRead && strings.HasSuffix(name, format.IndexSuffix) {
				reads.Add(1)
			}
			return nil
		})
		check := func(name string, want uint64, count func() uint64) {
			before := reads.Swap(0)
			if got, during := count(), reads.Swap(0); got != want || before < segments || during > 0 {
				t.Errorf("%s: %d messages, want %d; %d reads before the turn, and %d in it", name, got, want, before, during)
			}
		}
		for _, cfg := range []api.ConsumerConfig{
			{Durable: "TIME", FilterSubject: filter, DeliverPolicy: api.DeliverByStartTime, OptStartTime: &second},
			{Durable: "SEQ", FilterSubject: filter, DeliverPolicy: api.DeliverByStartSequence, OptStartSeq: from},
		} {
			prepared := s.PrepareConsumer(&cfg)
			if err := cfg.Prepare(&api.ConsumerEnv{Stream: s.Config()}, false); err != nil {
				t.Fatal(err)
			}
			check(cfg.Durable, (segments-1)*subjects/2, func() uint64 {
				c, err := s.AddPreparedConsumer(cfg.Durable, &cfg, prepared)
				if err != nil {
					t.Fatal(err)
				}
				return c.Backlog()
			})
		}
		start := s.PreparePurge(store.Purge{Filter: filter, Seq: from})
		check("purge", subjects/2, func() uint64 { return start().NumPurged() })
	})
}
