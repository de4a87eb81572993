package subjects

import (
	"fmt"
	"slices"
	"testing"
)

func TestTableCountsMessages(t *testing.T) {
	var table Table
	for seq := uint64(1); seq <= 10000; seq++ {
		table.AddMessage(table.Intern(fmt.Appendf(nil, "orders.%d.new", seq%1000)), seq)
	}
	if table.NumLive() != 1000 || table.Len() != 1000 {
		t.Fatalf("live %d, len %d; want 1000 both", table.NumLive(), table.Len())
	}
	id, ok := table.GetString("orders.7.new")
	if !ok {
		t.Fatal("orders.7.new is missing")
	}
	if e := table.Entry(id); e.Messages != 10 || e.First != 7 || e.Last != 9007 {
		t.Errorf("entry %+v, want 10 messages from 7 to 9007", *e)
	}
	if _, ok := table.GetString("orders.7"); ok {
		t.Error("found a subject that was never added")
	}
}

func TestCompactForgetsOnlyEmptySubjects(t *testing.T) {
	var table Table
	for i := range 4000 {
		table.AddMessage(table.Intern(fmt.Appendf(nil, "s.%d", i)), uint64(i+1))
	}
	m := NewMatcher([]string{"s.*"})
	m.MatchNewSubjects(&table)
	for i := range 3000 {
		table.SubtractMessages(ID(i), 1)
	}
	if !table.NeedsCompaction() {
		t.Fatal("3000 of 4000 subjects are empty: the table should be wasteful")
	}
	ids := table.Compact()
	if table.Len() != 1000 || table.NumLive() != 1000 {
		t.Errorf("after Compact len %d, live %d; want 1000", table.Len(), table.NumLive())
	}
	if ids[0] != None || string(table.Name(ids[3500])) != "s.3500" || table.Entry(ids[3500]).First != 3501 {
		t.Errorf("renumbering is wrong: %v, %v", ids[0], ids[3500])
	}
	if got := m.MatchNewSubjects(&table); got != 1000 {
		t.Errorf("the filter resolves to %d subjects, want 1000", got)
	}
}

func TestMatchFindsNewSubjects(t *testing.T) {
	var table Table
	literal := NewMatcher([]string{"a.b", "c"})
	wild := NewMatcher([]string{"a.*", "d"})
	all := NewMatcher(nil)
	for _, name := range []string{"x", "a.b", "a.c", "c", "d", "a.b.c"} {
		id := table.Intern([]byte(name))
		table.AddMessage(id, uint64(id)+1)
		literal.MatchNewSubjects(&table)
		wild.MatchNewSubjects(&table)
	}
	names := func(m *Matcher) (list []string) {
		for id := range m.MatchingIDs(&table) {
			list = append(list, string(table.Name(id)))
		}
		return list
	}
	if got := names(literal); !slices.Equal(got, []string{"a.b", "c"}) {
		t.Errorf("literal filters resolve to %q", got)
	}
	if got := names(wild); !slices.Equal(got, []string{"a.b", "a.c", "d"}) {
		t.Errorf("wildcard filters resolve to %q", got)
	}
	if !all.MatchesAll() || !all.MatchesSubject([]byte("anything")) || !all.HasID(5) {
		t.Error("no filter must match everything")
	}
}

func TestInternAllocs(t *testing.T) {
	var table Table
	names := make([][]byte, 1000)
	for i := range names {
		names[i] = fmt.Appendf(nil, "subject.%d", i)
		table.Intern(names[i])
	}
	seq := uint64(0)
	if n := testing.AllocsPerRun(100, func() {
		for _, name := range names {
			seq++
			table.AddMessage(table.Intern(name), seq)
		}
	}); n != 0 {
		t.Errorf("a known subject allocates %v times per 1000, want 0", n)
	}
}

func BenchmarkIntern(b *testing.B) {
	var table Table
	names := make([][]byte, 10000)
	for i := range names {
		names[i] = fmt.Appendf(nil, "orders.%d.created", i)
	}
	i := 0
	b.ReportAllocs()
	for b.Loop() {
		table.Intern(names[i%len(names)])
		i++
	}
}
