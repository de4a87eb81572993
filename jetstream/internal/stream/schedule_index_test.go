package stream

import (
	"fmt"
	"maps"
	"math"
	"runtime"
	"slices"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// scheduleBench is a stream that allows schedules.
type scheduleBench struct {
	*bench
	t *testing.T
}

func newScheduleBench(t *testing.T) scheduleBench {
	cfg := &api.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Storage: api.FileStorage, Replicas: 3, AllowMsgSchedules: true}
	if err := cfg.Prepare(&api.StreamEnv{Account: api.Unlimited, MaxPayload: 1 << 20}, false); err != nil {
		t.Fatal(err)
	}
	b := scheduleBench{newBench(t, cfg), t}
	t.Cleanup(b.stop)
	return b
}

func (b scheduleBench) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b scheduleBench) put(subj, header string) {
	b.turn(action{do: func(b *bench) { b.publish(subj, "", header, "") }})
}

func (b scheduleBench) schedule(subj string) {
	b.put(subj, api.HeaderVersion+"\r\nNats-Schedule: @at 2200-01-01T00:00:00Z\r\nNats-Schedule-Target: s.target\r\n\r\n")
}

func (b scheduleBench) fill(numSubjects int) {
	for i := range numSubjects {
		b.put(fmt.Sprint("s.plain.", i), "")
	}
}

// expectAfterElection changes the leader, and checks the subjects of the schedules that the new one runs.
func (b scheduleBench) expectAfterElection(another bool, want ...string) {
	b.t.Helper()
	b.check(b.stepDownAndElect(another))
	if got := slices.Sorted(maps.Keys(b.stream.scheduler.bySubject)); !slices.Equal(got, want) {
		b.t.Fatalf("the new leader has the schedules %q, want %q", got, want)
	}
}

func TestNewLeaderFindsEverySchedule(t *testing.T) {
	b := newScheduleBench(t)
	b.schedule("s.first")
	b.fill(3 * scheduleReadsPerEntry)
	b.schedule("s.last")
	b.check(b.commit())
	b.check(b.stream.Messages.Sync())
	b.replicate(t)

	// The follower has read only a part of its messages.
	b.schedule("s.new")
	b.schedule("s.overwritten")
	b.put("s.overwritten", "")
	b.check(b.commit())
	b.expectAfterElection(true, "s.first", "s.last", "s.new")

	// The leader prunes its index while the removals are uncommitted.
	b.turn(action{do: func(b *bench) {
		b.call(func() { _, _ = b.stream.storeForWrite().Purge(store.Purge{Filter: "s.first"}) }) // the commit reports any error
	}})
	for range 50 {
		b.schedule("s.new")
		b.schedule("s.uncommitted")
	}
	b.expectAfterElection(false, "s.first", "s.last", "s.new")

	for range 200 {
		b.schedule("s.new")
		b.check(b.commit())
	}
	for _, s := range b.replicas {
		if n := len(s.scheduleIndex.seqs) + len(s.scheduleIndex.pruned); n > 20 {
			t.Errorf("a replica lists %d messages for three schedules", n)
		}
	}
	b.expectAfterElection(true, "s.first", "s.last", "s.new")
}

// The test counts the allocations of the whole process, so it must not be parallel.
func TestNewLeaderPassesOverSubjectsWithoutSchedules(t *testing.T) {
	const numSubjects = 10_000
	b := newScheduleBench(t)
	b.replicate(t)
	b.schedule("s.plan")
	bytesPerElection := func() uint64 {
		b.check(b.commit())
		least := uint64(math.MaxUint64)
		var before, after runtime.MemStats
		for range 4 {
			runtime.ReadMemStats(&before)
			b.expectAfterElection(true, "s.plan")
			runtime.ReadMemStats(&after)
			least = min(least, after.TotalAlloc-before.TotalAlloc)
		}
		return least
	}
	without := bytesPerElection()
	b.fill(numSubjects)
	// A list of the subjects' last sequences alone takes 8 bytes for each.
	if with := bytesPerElection(); with > without+4*numSubjects {
		t.Errorf("a leader change allocates %d bytes with %d further subjects, and %d without", with, numSubjects, without)
	}
}
