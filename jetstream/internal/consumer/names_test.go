package consumer

import (
	"strconv"
	"testing"
)

// Names never denies a name that was added, also when it had no room to keep it.
func TestNamesDenyNoAddedName(t *testing.T) {
	var names Names
	for i := range 2 * maxNames {
		name := strconv.Itoa(i)
		if i < maxNames && names.MayHave(name) {
			t.Fatalf("it has room, and may have %s before that is added", name)
		}
		if names.Add(name); !names.MayHave(name) {
			t.Fatalf("it denies %s", name)
		}
	}
	if n := len(names.set); n > maxNames {
		t.Errorf("it holds %d names, the limit is %d", n, maxNames)
	}
}
