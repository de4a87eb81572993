package subjects

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// randomSubject joins up to five of the given tokens.
func randomSubject(r *rand.Rand, tokens ...string) string {
	parts := make([]string, 1+r.IntN(5))
	for i := range parts {
		parts[i] = tokens[r.IntN(len(tokens))]
	}
	return strings.Join(parts, ".")
}

// Walks, pages and matchers find what testing each subject finds, however the order was built. The tokens are prefixes
// of each other, and have bytes on both sides of the separator.
func TestIndexAgreesWithScan(t *testing.T) {
	seed := testutil.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	for round := range 12 {
		tokens := []string{"a", "ab", "a-", "a/", "b", "a\x00", "*", "\xff", ""}[:8+round%2]
		prefix := []string{"", "", "p."}[round%3]
		var table Table
		live := map[string]bool{}
		add := func() {
			for range r.IntN(3000) {
				name := prefix + randomSubject(r, tokens...)
				table.RestoreEntry([]byte(name), 1, 1, 1, false)
				live[name] = true
			}
		}
		table.Load(100, add)
		matchers := map[*Matcher][]string{}
		for range 4 {
			add()
			if r.IntN(3) == 0 {
				for id := ID(0); int(id) < table.Len(); id += 2 {
					table.SubtractMessages(id, 1)
					delete(live, string(table.Name(id)))
				}
				table.Compact()
			}
			var filters []string
			for range 3 {
				filters = append(filters, prefix+strings.TrimSuffix(randomSubject(r, "a", "ab", "a-", "b", "c", "*", "*")+".>", []string{"", ".>"}[r.IntN(2)]))
			}
			filters = append(filters, prefix+">")
			names := slices.Sorted(maps.Keys(live))
			for i, filter := range filters {
				matchers[NewMatcher(filters[i:i+1])] = filters[i : i+1]
				var got []string
				w := walk{pattern: filter}
				for done := false; !done; {
					_, done = w.advance(&table, 1+r.IntN(200), func(id ID) { got = append(got, string(table.Name(id))) })
				}
				if want := slices.DeleteFunc(slices.Clone(names), func(s string) bool { return !subject.Matches(s, filter) }); !slices.Equal(got, want) {
					t.Fatalf("seed %d, round %d: the walk for %q finds %d subjects, want %d", seed, round, filter, len(got), len(want))
				}
			}
			matchers[NewMatcher(filters[:3])] = filters[:3]
			for m, filters := range matchers {
				var want []ID
				for id := range ID(table.Len()) {
					if m.matchesAll || slices.ContainsFunc(filters, func(f string) bool { return subject.Matches(table.Name(id), f) }) {
						want = append(want, id)
					}
				}
				if got := slices.Collect(m.MatchingIDs(&table)); !slices.Equal(got, want) || m.numMatching != len(want) {
					t.Fatalf("seed %d, round %d: %q matches %d subjects, want %d", seed, round, filters, len(got), len(want))
				}
			}
		}
	}
}

// deviceTable returns a table with the subjects REGION.N.a and REGION.N.b for n/2 devices in four regions. The subject
// with ID i has one message, with the sequence n-i.
func deviceTable(n int) *Table {
	var t Table
	for i := range n {
		device := i / 2 * 7919 % (n / 2)
		t.AddMessage(t.Intern(fmt.Appendf(nil, "r%d.%d.%c", device%4, device, 'a'+i%2)), uint64(n-i))
	}
	return &t
}

func TestWalkCostsWhatItMatches(t *testing.T) {
	table := deviceTable(100_000)
	for filter, want := range map[string]int{"r1.4001.*": 2, "r1.4001.>": 2, "r1.none.*": 0, "none.>": 0, "*.4001.a": 1, "*.4001.*": 2, "*": 0} {
		got, w := 0, walk{pattern: filter}
		if cost, _ := w.advance(table, math.MaxInt, func(ID) { got++ }); got != want || cost > 100 {
			t.Errorf("%s: %d matches at a cost of %d, want %d matches", filter, got, cost, want)
		}
	}
}

// hookLock counts the steps of a read, and calls between before each.
type hookLock struct {
	steps   int
	between func()
}

func (l *hookLock) Lock() {
	l.steps++
	if l.between != nil {
		l.between()
	}
}

func (*hookLock) Unlock() {}

func TestMatcherScansOnlyWhenItMust(t *testing.T) {
	const n = 100_000
	table := deviceTable(n)
	for _, c := range []struct {
		filters            []string
		matches            int
		minSteps, maxSteps int
	}{
		{[]string{"r1.4001.*"}, 2, 1, 1},
		{[]string{"r1.4001.*", "*.4002.>", "r3.4003.a"}, 5, 1, 1},
		{[]string{"*.*.a"}, n / 2, n / StepSubjects, n/StepSubjects + 3},
	} {
		var lock hookLock
		if got := NewMatcher(c.filters).MatchInSteps(table, &lock); got != c.matches || lock.steps < c.minSteps || lock.steps > c.maxSteps {
			t.Errorf("%q: %d matches in %d steps, want %d in %d to %d", c.filters, got, lock.steps, c.matches, c.minSteps, c.maxSteps)
		}
	}
}

// A store that reloads its state renumbers its subjects.
func TestMatcherNoticesAnotherTable(t *testing.T) {
	var before, after Table
	before.Intern([]byte("a.1"))
	before.Intern([]byte("b.1"))
	after.Intern([]byte("b.1"))
	after.Intern([]byte("a.1"))
	m := NewMatcher([]string{"a.*"})
	m.MatchNewSubjects(&before)
	if got := slices.Collect(m.MatchingIDs(&after)); !slices.Equal(got, []ID{1}) {
		t.Errorf("the IDs are %v, want [1]", got)
	}
}

func TestLastSeqsInSteps(t *testing.T) {
	const n = 4 * StepSubjects
	table := deviceTable(n)
	lastOf := func(id ID, upTo uint64) (uint64, error) {
		if last := table.Entry(id).Last; last <= upTo {
			return last, nil
		}
		return 0, nil
	}
	lock := hookLock{between: func() {
		table.AddMessage(table.Intern(fmt.Appendf(nil, "r0.new%d.b", table.Len())), uint64(table.Len()+1))
	}}
	m := NewMatcher([]string{"*.*.b"})
	m.PrepareLastSeqs(table, &lock, n, lastOf)
	seqs, ok := m.TakeLastSeqs(table, n)
	if !ok || len(seqs) != n/2 || lock.steps < 6 {
		t.Fatalf("%v: %d sequences in %d steps", ok, len(seqs), lock.steps)
	}
	for i, seq := range seqs {
		if seq != uint64(2*i+1) {
			t.Fatalf("sequence %d is %d", i, seq)
		}
	}
	m.PrepareLastSeqs(table, &lock, n, lastOf)
	table.Compact()
	if _, ok := m.TakeLastSeqs(table, n); ok {
		t.Error("sequences from another numbering of the subjects were used")
	}
}

func TestPageInSteps(t *testing.T) {
	const n = 4 * StepSubjects
	table := deviceTable(n)
	var names []string
	for id := range ID(n) {
		names = append(names, string(table.Name(id)))
	}
	slices.Sort(names)
	for filter, wantSteps := range map[string]int{">": 2, "*.*.*": 4} {
		table := deviceTable(n)
		p, steps := NewPage(filter, StepSubjects, 10), 1
		for ; !p.ReadStep(table); steps++ {
			table.Intern(fmt.Appendf(nil, "a.new.%d", steps)) // moves the others, but has no messages
		}
		if p.Total != n || steps != wantSteps || len(p.Subjects) != 10 || p.Subjects[0] != (Count{names[StepSubjects], 1}) {
			t.Errorf("%s: %d subjects in %d steps, and the page is %v", filter, p.Total, steps, p.Subjects)
		}
	}
}

// The order and the notes add at most a third to the table.
func TestOrderAddsLittleMemory(t *testing.T) {
	table := deviceTable(100_000)
	rest, added := table.Len()*int(unsafe.Sizeof(Entry{}))+4*len(table.slots), 0
	for _, p := range table.pages {
		rest += len(p.names)
	}
	for _, leaf := range table.order.leaves {
		added += int(unsafe.Sizeof(leaf)) + len(leaf.fence) + 8*cap(leaf.keys)
	}
	if added+4*table.Len() > rest/3 {
		t.Errorf("the order takes %d bytes, and the rest of the table %d", added, rest)
	}
}
