package consumer

import (
	"strconv"
	"testing"
)

// MayHave is true for every name that was added, even after the set is full.
func TestNameSetHasNoFalseNegatives(t *testing.T) {
	var names ApproximateNameSet
	for i := range 2 * maxNames {
		name := strconv.Itoa(i)
		if i < maxNames && names.MayHave(name) {
			t.Fatalf("the set is not full, but may have %s before it is added", name)
		}
		names.Add(name)
		if !names.MayHave(name) {
			t.Fatalf("it denies %s", name)
		}
	}
	if n := len(names.set); n > maxNames {
		t.Errorf("it holds %d names, the limit is %d", n, maxNames)
	}
}
