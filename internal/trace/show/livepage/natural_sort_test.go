package livepage

import (
	"slices"
	"strings"
	"testing"
)

func TestNamesInNaturalOrder(t *testing.T) {
	const want = " EAST-1 EAST-2 EAST-10 WEST n n01 n1 n1a n2 n2-3 n2-20 n10 n99999999999999999999999 n100000000000000000000000"
	names := strings.Split(want, " ")
	slices.Reverse(names)
	slices.SortFunc(names, compareNames)
	if got := strings.Join(names, " "); got != want {
		t.Errorf("the order is\n%s, want\n%s", got, want)
	}
}
