package livepage

import (
	"cmp"
	"strings"
)

// compareNames compares names in natural order, in which n2 comes before n10.
func compareNames(a, b string) int {
	x, y := a, b
	for x != "" && y != "" {
		textX, numberX, restX := cutNumber(x)
		textY, numberY, restY := cutNumber(y)
		if c := cmp.Or(strings.Compare(textX, textY), cmp.Compare(len(numberX), len(numberY)), strings.Compare(numberX, numberY)); c != 0 {
			return c
		}
		x, y = restX, restY
	}
	// Break ties by comparing bytes, so that names such as n01 and n1 are not equal.
	return cmp.Or(cmp.Compare(len(x), len(y)), strings.Compare(a, b))
}

// cutNumber splits name into the text before its first number, that number without leading zeros, and the rest.
func cutNumber(name string) (text, number, rest string) {
	const digits = "0123456789"
	from := strings.IndexAny(name, digits)
	if from < 0 {
		return name, "", ""
	}
	rest = strings.TrimLeft(name[from:], digits)
	return name[:from], strings.TrimLeft(name[from:len(name)-len(rest)], "0"), rest
}
