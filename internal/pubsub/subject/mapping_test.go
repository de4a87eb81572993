package subject

import (
	"math"
	"strings"
	"testing"
)

// outcomes maps a subject n times and counts each resulting subject. A dropped message is counted as "lost", and a
// message that no rule matches as "none".
func outcomes(m *Mappings, subj string, n int) map[string]int {
	counts := make(map[string]int)
	for range n {
		to, matched, lost := m.Map(nil, []byte(subj))
		switch {
		case !matched:
			counts["none"]++
		case lost:
			counts["lost"]++
		default:
			counts[string(to)]++
		}
	}
	return counts
}

func mappings(t *testing.T, cluster string, list ...Mapping) *Mappings {
	t.Helper()
	m, err := NewMappings(list, cluster)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// to returns a destination without cluster.
func to(subj string, percent int) MappingDest { return MappingDest{Subject: subj, Percent: percent} }

// Each destination gets the percentage of messages given by its weight. If the weights total less than 100%, the
// remaining messages keep their subject. But if the source is itself a destination, they are dropped.
func TestMappingWeights(t *testing.T) {
	const total = 10_000
	for name, row := range map[string]struct {
		dests []MappingDest
		want  map[string]float64
	}{
		"all":       {[]MappingDest{to("b", 100)}, map[string]float64{"b": 1}},
		"two":       {[]MappingDest{to("b", 20), to("c", 80)}, map[string]float64{"b": .2, "c": .8}},
		"remainder": {[]MappingDest{to("b", 30)}, map[string]float64{"b": .3, "a": .7}},
		"loss":      {[]MappingDest{to("a", 60), to("b", 10)}, map[string]float64{"a": .6, "b": .1, "lost": .3}},
		"all lost":  {[]MappingDest{to("a", 0)}, map[string]float64{"lost": 1}},
		"nothing":   {nil, map[string]float64{"a": 1}},
	} {
		t.Run(name, func(t *testing.T) {
			got := outcomes(mappings(t, "", Mapping{"a", row.dests}), "a", total)
			for subj, share := range row.want {
				if (share < 1 && !isNearExpectedShare(got[subj], total, share)) || (share == 1 && got[subj] != total) {
					t.Errorf("%s got %d of %d, want a share of %v", subj, got[subj], total, share)
				}
			}
			if len(got) != len(row.want) {
				t.Errorf("outcomes %v", got)
			}
		})
	}
}

// If a mapping has destinations for this server's cluster, only those destinations are used.
func TestMappingClusters(t *testing.T) {
	list := []Mapping{{"a", []MappingDest{to("all", 100), {"east", 50, "EAST"}, {"east2", 50, "EAST"}, {"west", 100, "WEST"}}}}
	for cluster, want := range map[string]string{"": "all", "NORTH": "all", "WEST": "west", "EAST": "east east2"} {
		for subj := range outcomes(mappings(t, cluster, list...), "a", 200) {
			if !strings.Contains(want, subj) {
				t.Errorf("cluster %q: went to %s", cluster, subj)
			}
		}
	}
}

// The first matching rule applies, whether its source is a literal or a pattern. The result is not mapped again.
func TestMappingFirstMatch(t *testing.T) {
	m := mappings(t, "",
		Mapping{"a.b", []MappingDest{to("one", 100)}},
		Mapping{"a.*", []MappingDest{to("two.$1", 100)}},
		Mapping{"a.c", []MappingDest{to("three", 100)}},
		Mapping{"a.b", []MappingDest{to("four", 100)}},
		Mapping{"one", []MappingDest{to("five", 100)}},
		Mapping{"t.>", []MappingDest{to("u.>", 100)}},
	)
	for subj, want := range map[string]string{
		"a.b": "one", "a.c": "two.c", "a.x": "two.x", "one": "five", "t.x.y": "u.x.y", "other": "none", "a": "none",
	} {
		if got := outcomes(m, subj, 1); got[want] != 1 {
			t.Errorf("%s became %v, want %s", subj, got, want)
		}
	}
}

// Invalid mappings are refused.
func TestBadMappings(t *testing.T) {
	for _, list := range [][]Mapping{
		{{"a", []MappingDest{to("b", 60), to("c", 50)}}},
		{{"a", []MappingDest{to("b..c", 100)}}},
		{{"a.*", []MappingDest{to("b.$2", 100)}}},
		{{"a..b", []MappingDest{to("c", 100)}}},
	} {
		if _, err := NewMappings(list, ""); err == nil {
			t.Errorf("%v was taken", list)
		}
	}
	if m, err := NewMappings(nil, ""); m != nil || err != nil {
		t.Errorf("no mappings are %v, %v", m, err)
	}
}

// Mapping allocates nothing, whatever it decides.
func TestMappingAllocs(t *testing.T) {
	m := mappings(t, "", Mapping{"lit", []MappingDest{to("b", 50)}}, Mapping{"a.*", []MappingDest{to("b.$1", 50)}})
	dst := make([]byte, 0, 64)
	for _, subj := range []string{"lit", "a.b", "none"} {
		s := []byte(subj)
		if n := testing.AllocsPerRun(100, func() { m.Map(dst, s) }); n != 0 {
			t.Errorf("%s: %v allocations", subj, n)
		}
	}
}

// isNearExpectedShare reports whether n is within five standard deviations of the expected share of total. A correct
// result fails this check about once in two million runs.
func isNearExpectedShare(n, total int, share float64) bool {
	mean := float64(total) * share
	return math.Abs(float64(n)-mean) < 5*math.Sqrt(mean*(1-share))
}
