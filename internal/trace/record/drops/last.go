package drops

import (
	"cmp"
	"slices"
)

const (
	// lastCount is the number of records that Last returns for a reason. lastRecent of them are of the latest subjects.
	lastCount  = 5
	lastRecent = 3
	// maxLastSubjectBytes is the length to which Last truncates subjects.
	maxLastSubjectBytes = 128
)

// Last returns a few records of each reason among the items of one account, by the reason's name, the oldest first. It
// takes the newest record of the latest subjects and of the rarest, so that no flood hides a single message. Only if
// there are too few subjects does it repeat one. Last reorders items. [I-30]
func Last(items []*Item) map[string][]Record {
	sortNewestFirst(items)
	byReason := make(map[string][]*Item)
	for _, x := range items {
		if x.Result == nil && x.IsDrop() && !x.isCopy() {
			byReason[x.Reason] = append(byReason[x.Reason], x)
		}
	}
	last := make(map[string][]Record, len(byReason))
	for reason, list := range byReason {
		for _, x := range slices.Backward(chooseLast(list)) {
			r := x.Record
			r.Subject, r.StoredSubject = truncate(r.Subject, maxLastSubjectBytes), truncate(r.StoredSubject, maxLastSubjectBytes)
			r.Mapping = r.Mapping.truncate(maxLastSubjectBytes)
			last[reason] = append(last[reason], r)
		}
	}
	return last
}

// chooseLast chooses among the items of one reason. Both lists have the newest first.
func chooseLast(items []*Item) (chosen []*Item) {
	var repeats []*Item
	counts := make(map[string]int)
	for _, x := range items {
		group := groupOf(x.Subject)
		counts[group]++
		if counts[group] == 1 {
			chosen = append(chosen, x)
		} else if len(repeats) < lastCount {
			repeats = append(repeats, x)
		}
	}
	if len(chosen) > lastCount {
		slices.SortStableFunc(chosen[lastRecent:], func(a, b *Item) int {
			return cmp.Compare(counts[groupOf(a.Subject)], counts[groupOf(b.Subject)])
		})
	}
	chosen = append(chosen, repeats...)
	chosen = chosen[:min(len(chosen), lastCount)]
	sortNewestFirst(chosen)
	return chosen
}
