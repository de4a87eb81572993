package link

import "testing"

// Another server is told about plain interest only when it begins or ends, and about a queue group whenever the number
// of its members changes.
func TestTallyReportsChanges(t *testing.T) {
	tally := make(InterestCounts)
	plain, group := Interest{Subject: "a"}, Interest{Subject: "a", Queue: "q"}
	for _, step := range []struct {
		i       Interest
		by, now int32
		told    bool
	}{
		{plain, 1, 1, true}, {plain, 1, 2, false}, {plain, -1, 1, false}, {plain, -1, 0, true},
		{group, 2, 2, true}, {group, 3, 5, true}, {group, -4, 1, true}, {group, -1, 0, true},
		{plain, -1, 0, false}, // the count is already zero
	} {
		before, now := tally.Add(step.i, step.by)
		if now != step.now || step.i.ShouldPropagate(before, now) != step.told {
			t.Errorf("%+v: %d before, %d now", step, before, now)
		}
	}
	if len(tally) != 0 {
		t.Errorf("left over: %v", tally)
	}
}
