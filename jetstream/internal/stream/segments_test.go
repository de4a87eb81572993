package stream

// In these tests a stream has many segments.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// newSegmentedBench returns a stream with segments of the given number of messages each, and all their indexes.
func newSegmentedBench(t *testing.T, segments, each int, subject func(i int) string) *bench {
	t.Helper()
	b := newRemovalBench(t, api.StreamConfig{})
	for n := range segments {
		b.fill(each, "", func(i int) string { return subject(n*each + i) })
		if err := errors.Join(b.commit(), b.stream.FileStore().EndSegment()); err != nil {
			t.Fatal(err)
		}
	}
	return b.killAndOpen(t, b.stream.Config()) // so that no index is still being written
}

// countIndexesRead returns how many indexes f reads.
func (b *bench) countIndexesRead(f func()) int {
	names := map[string]bool{}
	b.disk.SetHook(func(_ int, op vfs.Op, name string) error {
		if op == vfs.OpRead && strings.HasSuffix(name, format.IndexSuffix) {
			names[name] = true
		}
		return nil
	})
	defer b.disk.SetHook(nil)
	f()
	return len(names)
}

// A lowered limit drops whole segments that no consumer needs, and removes exactly what it would remove one by one.
func TestLoweredLimitDropsSegments(t *testing.T) {
	const segments, each, left = 4, 4 * stepMessages, 100
	limits := map[string]func(c *api.StreamConfig){
		"max_msgs":  func(c *api.StreamConfig) { c.MaxMsgs = left },
		"max_bytes": func(c *api.StreamConfig) { c.MaxBytes = left * int64(store.FileMsgBytes(5, 0, 1)) },
	}
	for name, lower := range limits {
		for _, variant := range []string{"alone", "replicated", "consumer ahead", "consumer behind"} {
			t.Run(name+"/"+variant, func(t *testing.T) {
				b := newSegmentedBench(t, segments, each, alternatingSubject)
				wantSteps := 2 * segments
				switch variant {
				case "replicated":
					b.replicate(t)
				case "consumer ahead":
					b.addPushConsumer(t, api.ConsumerConfig{Durable: "A", DeliverPolicy: api.DeliverLast}, 1)
				case "consumer behind":
					b.addPushConsumer(t, api.ConsumerConfig{Durable: "A", FilterSubject: "s.a.*"}, 1)
					wantSteps = segments * each / stepMessages
				}
				s := b.stream
				b.run(func() { b.call(func() { limitCase(lower, left).start(t, s) }) })
				steps := 1
				for ; s.hasRemovalWork(); steps++ {
					s.continueRemovals()
				}
				if steps > wantSteps || steps < wantSteps/2 {
					t.Errorf("the removal took %d steps, want about %d", steps, wantSteps)
				}
				b.finishSteps(t, left)
				for _, replica := range append(b.replicas[:], s) {
					if replica == nil {
						continue
					}
					first, ofSubject := replica.Messages.State().FirstSeq, replica.Messages.SubjectState("s.a.0").Messages
					if first != segments*each-left+1 || ofSubject != left/20 {
						t.Errorf("the stream begins at %d, and has %d messages on s.a.0", first, ofSubject)
					}
				}
			})
		}
	}
}

// The subject s.rare is on the first message of each 100th segment.
const rareSegments, rareSegmentMsgs, rareEvery = 301, 16, 100

func newBenchWithRareSubject(t *testing.T) *bench {
	return newSegmentedBench(t, rareSegments, rareSegmentMsgs, func(i int) string {
		if i%(rareSegmentMsgs*rareEvery) == 0 {
			return "s.rare"
		}
		return "s.other"
	})
}

// maxIndexesPerStep is a little more than a step may read, and less than lies between two messages on s.rare.
const maxIndexesPerStep = 70

func TestConsumerSearchesInSteps(t *testing.T) {
	b := newBenchWithRareSubject(t)
	var got []string
	b.watch = func(m *core.Msg) { got = append(got, strings.Split(string(m.Reply), ".")[5]) }
	cfg := api.ConsumerConfig{Durable: "A", FilterSubject: "s.rare", DeliverSubject: "push", AckPolicy: api.AckNone}
	if err := cfg.Prepare(&api.ConsumerEnv{Stream: b.stream.Config()}, false); err != nil {
		t.Fatal(err)
	}
	if _, err := b.stream.AddConsumer("A", &cfg); err != nil {
		t.Fatal(err)
	}
	for len(b.stream.runnable) > 0 {
		if n := b.countIndexesRead(func() { b.stream.runConsumerDeliveries(deliveryBudget) }); n > maxIndexesPerStep {
			t.Errorf("one turn has read %d indexes", n)
		}
	}
	b.deliver()
	var want []string
	for n := 0; n < rareSegments; n += rareEvery {
		want = append(want, fmt.Sprint(rareSegmentMsgs*n+1))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the consumer has delivered the sequences %v, want %v", got, want)
	}
}

func TestPurgeSearchesInSteps(t *testing.T) {
	b := newBenchWithRareSubject(t)
	var result *PurgeResult
	step := func() {
		b.run(func() { b.call(func() { result = b.stream.PreparePurge(store.Purge{Filter: "s.rare"})() }) })
	}
	for result == nil || b.stream.hasRemovalWork() {
		if n := b.countIndexesRead(step); n > maxIndexesPerStep {
			t.Errorf("one step has read %d indexes", n)
		}
		step = b.stream.continueRemovals
	}
	b.finishSteps(t, rareSegmentMsgs*rareSegments-4)
	if n, err := result.Wait(); n != 4 || err != nil {
		t.Errorf("purged %d messages, %v", n, err)
	}
}

// When the messages have to come from a slow disk, the steps of a removal get smaller instead of longer.
func TestRemovalStepsEndInTime(t *testing.T) {
	const segmentMsgs, readTime = 128, time.Millisecond
	fewOfInterest := longRemovalCases["interest"]
	fewOfInterest.size, fewOfInterest.want = 5120, 2560
	cases := map[string]longRemovalCase{
		"few messages":        purgeCase(store.Purge{Filter: "s.a.0"}, 5120-256, 5120),
		"few of interest":     fewOfInterest,
		"few of each subject": limitCase(func(c *api.StreamConfig) { c.MaxMsgsPerSubject = 1200 }, 20*1200),
	}
	for _, name := range []string{"filter", "wildcard rollup", "per-subject limit", "interest"} {
		cases[name] = longRemovalCases[name]
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newRemovalBench(t, c.cfg)
				b.addPushConsumer(t, api.ConsumerConfig{Durable: "A", FilterSubject: "s.a.*"}, 1)
				b.addPushConsumer(t, api.ConsumerConfig{Durable: "B", FilterSubject: "s.b.*"}, 1)
				for from := 0; from < cmp.Or(c.size, longRemovalSize); from += segmentMsgs {
					b.fill(segmentMsgs, "", func(i int) string { return alternatingSubject(from + i) })
					if err := errors.Join(b.commit(), b.stream.FileStore().EndSegment()); err != nil {
						t.Fatal(err)
					}
					synctest.Wait()
				}
				b.disk.SetHook(func(_ int, op vfs.Op, name string) error {
					if op == vfs.OpRead && !strings.HasSuffix(name, format.IndexSuffix) {
						<-time.After(readTime)
					}
					return nil
				})
				s := b.stream
				step := func() { b.run(func() { b.call(func() { c.start(t, s) }) }) }
				var longest, total time.Duration
				for isFirst := true; isFirst || s.hasRemovalWork(); isFirst = false {
					start := time.Now()
					step()
					longest = max(longest, time.Since(start))
					total += time.Since(start)
					step = s.continueRemovals
				}
				if longest > 5*stepTime || total < 6*stepTime {
					t.Errorf("the longest step took %v of %v", longest, total)
				}
				b.disk.SetHook(nil)
				b.finishSteps(t, c.want)
			})
		})
	}
}
