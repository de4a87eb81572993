package subjects

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
)

func orderName(i int) []byte { return fmt.Appendf(nil, "orders.r%d.%d", i%16, i) }

func orderTable(n int) *Table {
	t := new(Table)
	for i := range n {
		t.AddMessage(t.Intern(orderName(i)), uint64(i+1))
	}
	return t
}

// A new subject moves neither the entries of a large table nor more than a few of its slots.
func TestLargeTableGrowsInSteps(t *testing.T) {
	const from, to = 5 * StepSubjects, 14 * StepSubjects
	table, numGrowths := orderTable(from), 0
	entry, name := table.Entry(0), &table.Name(0)[0]
	for i := from; i < to; i++ {
		size, before := len(table.slots), table.growth.numCopied
		table.Intern(orderName(i))
		after := table.growth.numCopied
		if len(table.slots) != size {
			after = i
			numGrowths++
		}
		if after-before > growthCopiedIDs || 5*table.Len() > 4*len(table.slots) {
			t.Fatalf("subject %d has moved %d others, and there are %d slots", i, after-before, len(table.slots))
		}
	}
	if numGrowths != 2 || entry != table.Entry(0) || name != &table.Name(0)[0] {
		t.Errorf("the slots have grown %d times, want 2; or the first subject has moved", numGrowths)
	}
	for i := range to + 100 {
		if id, ok := table.Get(orderName(i)); ok != (i < to) || (ok && id != ID(i)) {
			t.Fatalf("subject %d has the ID %d", i, id)
		}
	}
}

// busyLock lets a writer run before each step of a reader.
type busyLock struct {
	sync.Mutex
	write func()
}

func (l *busyLock) Lock() {
	l.Mutex.Lock()
	l.write()
}

func TestSnapshotIgnoresLaterChanges(t *testing.T) {
	const n, wantSteps = 3*StepSubjects + 10, 4
	for name, renumber := range map[string]func(*Table){
		"same IDs": func(*Table) {}, "reset": (*Table).Reset, "compaction": func(t *Table) { t.Compact() },
	} {
		table, r := orderTable(n), rand.New(rand.NewPCG(1, 2))
		change := func() {
			for range 500 {
				pick := func() ID { return table.Intern(orderName(r.IntN(n + 1000))) }
				table.AddMessage(pick(), r.Uint64())
				table.SubtractMessages(pick(), 1)
				table.SetFirst(pick(), r.Uint64())
				table.RestoreEntry(orderName(r.IntN(n)), 7, 1, r.Uint64(), true)
			}
		}
		change()
		want, got := map[string]Entry{}, map[string]Entry{}
		for id := range ID(table.Len()) {
			if e := table.Entry(id); e.Messages > 0 {
				want[string(table.Name(id))] = *e
			}
		}
		steps, visits := 0, 0
		table.Snapshot().Read(&busyLock{write: func() {
			steps++
			if steps == 2 {
				renumber(table)
			}
			change()
		}}, func(name []byte, e *Entry) {
			got[string(name)] = *e
			visits++
		})
		if isEqual := maps.Equal(got, want); !isEqual || visits != len(want) || steps != wantSteps {
			t.Errorf("%s: %d of %d subjects in %d steps; equal: %t", name, visits, len(want), steps, isEqual)
		}
	}
}

// HasHash is exact at each stage of its filter, which in the end saves most lookups.
func TestHasHashLooksUpFewSubjects(t *testing.T) {
	table, m := orderTable(5*StepSubjects), NewMatcher([]string{"orders.r3.*"})
	lookups := 0
	for range 8 { // the matches outgrow the first filter
		for range StepSubjects / 2 {
			table.Intern(orderName(table.Len()))
		}
		m.ExpectHashes(table, 2400)
		lookups = 0
		for id := range ID(table.Len()) {
			hash := table.Entry(id).Hash
			if got := m.HasHash(table, hash); got != (id%16 == 3) {
				t.Fatalf("%s matches: %t", table.Name(id), got)
			}
			if id%16 == 3 && !m.MayHaveHash(table, hash) {
				t.Fatalf("%s is ruled out", table.Name(id))
			}
			if !m.rulesOut(hash) {
				lookups++
			}
		}
	}
	if lookups > table.Len()/16+table.Len()/100 {
		t.Errorf("%d lookups for %d subjects, of which a sixteenth match", lookups, table.Len())
	}
}
