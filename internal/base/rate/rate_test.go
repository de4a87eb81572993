package rate

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
)

// countAllowed returns how many of 1000 simultaneous events the bucket allows.
func countAllowed(t *testing.T, b *Bucket, now mono.Time, l Limit) (n int) {
	t.Helper()
	for range 1000 {
		hasRoom := b.HasRoom(now, l)
		if b.TryAdd(now, l) != hasRoom {
			t.Fatalf("after %d events, TryAdd and HasRoom disagree", n)
		}
		if hasRoom {
			n++
		}
	}
	return n
}

func TestBucketRefillsUpToItsBurst(t *testing.T) {
	var b Bucket
	now, limit := mono.Now(), Limit{Interval: time.Second, Burst: 5}
	for i, step := range []struct {
		pause time.Duration
		want  int
	}{{0, 5}, {time.Second - 1, 0}, {1, 1}, {3 * time.Second, 3}, {time.Hour, 5}} {
		now = now.Add(step.pause)
		if got := countAllowed(t, &b, now, limit); got != step.want {
			t.Errorf("step %d allows %d events, want %d", i, got, step.want)
		}
	}
	if got := countAllowed(t, &b, now, PerSecond(-1)); got != 1000 {
		t.Errorf("a full bucket without a limit allows %d events", got)
	}
}

func TestPerSecond(t *testing.T) {
	for n, want := range map[int]int{-1: 1000, 0: 0, 1: 1, 3: 3, 999: 999, 2e9: 1000} {
		if got := countAllowed(t, new(Bucket), mono.Now(), PerSecond(n)); got != want {
			t.Errorf("PerSecond(%d) allows %d events, want %d", n, got, want)
		}
	}
}

func TestLevel(t *testing.T) {
	var b Bucket
	now := mono.Now()
	b.Add(now, 2*time.Second)
	b.Add(now.Add(time.Second), 7*time.Second)
	for after, want := range map[time.Duration]time.Duration{time.Second: 8 * time.Second, 10 * time.Second: 0, -time.Hour: 0} {
		if got := b.Level(now.Add(after)); got != want {
			t.Errorf("the level after %v is %v, want %v", after, got, want)
		}
	}
}

func TestConcurrentCallersShareTheBurst(t *testing.T) {
	var (
		b       Bucket
		allowed atomic.Int64
		callers sync.WaitGroup
	)
	now := mono.Now()
	for range 4 {
		callers.Go(func() {
			for range 50_000 {
				if b.TryAdd(now, PerSecond(100_000)) {
					allowed.Add(1)
				}
			}
		})
	}
	callers.Wait()
	if allowed.Load() != 100_000 {
		t.Errorf("%d events were allowed, want 100000", allowed.Load())
	}
}
