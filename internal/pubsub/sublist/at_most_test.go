package sublist

import "testing"

func TestAtMostYieldsDistinctSubscriptions(t *testing.T) {
	s, total := New[int](), 0
	for _, subj := range []string{"a", "a.b", "a.*", "a.>", "*.b", "*.c.*", "b.*.c", ">"} {
		for _, queue := range []string{"", "", "q", "q", "r"} {
			if err := s.Insert(subj, queue, total); err != nil {
				t.Fatal(err)
			}
			total++
		}
	}
	for n := range total + 2 {
		seen, yielded := map[int]bool{}, 0
		for _, v := range s.AtMost(n) {
			seen[v] = true
			yielded++
		}
		if want := min(n, total); yielded != want || len(seen) != want {
			t.Errorf("AtMost(%d) yields %d subscriptions, %d of them distinct; want %d", n, yielded, len(seen), want)
		}
	}
}
